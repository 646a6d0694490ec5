//! The ways in which a manual reboot could take a node down, in order of preference.

use jiff::Timestamp;

use crate::api::{Action, names};
use crate::config::{Scope, Settings};
use crate::const_code;
use crate::facts::Facts;
use crate::kured::{LockLocations, find_locks, is_gated, kured_container, sentinel_of};
use crate::run::Preflight;
use crate::scheduling::requests::{keeps_pods, unsupported};

/// An action that the settings and kured's configuration allow.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Route {
    /// The action.
    pub action: Action,
    /// The pod that maint must be able to create for it.
    pub pod: Option<Preflight>,
    /// How it works.
    pub how: &'static str,
}

/// The usable routes, and why the others are not.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Routes {
    /// The routes, best first.
    pub usable: Vec<Route>,
    /// What rules out an action, with the remedy.
    pub obstacles: Vec<(Action, String)>,
}

/// What is known about a manual reboot.
#[derive(Debug, Clone, Copy)]
pub struct Reboot<'a> {
    /// The nodes and the DaemonSets.
    pub facts: &'a Facts,
    /// The leader's settings.
    pub settings: &'a Settings,
    /// The node.
    pub node: &'a str,
    /// Whether kured has already queried maint about the node's current boot.
    pub is_queried: bool,
    /// Whether the user insists on kured. Its flags cannot always be resolved here, and the `kured` gate decides.
    pub insists_on_kured: bool,
}

impl Reboot<'_> {
    /// Lists the routes. Fails if it is unknown whether kured is installed, because a pod could then bypass its lock.
    pub fn routes(&self) -> Result<Routes, String> {
        let mut routes = Routes::default();
        let mut add = |action, result: Result<(Option<Preflight>, &'static str), String>| match self
            .unsupported(action)
            .map_or(result, Err)
        {
            Ok((pod, how)) => routes.usable.push(Route { action, pod, how }),
            Err(why) => routes.obstacles.push((action, why)),
        };
        let obstacle = match find_locks(self.facts) {
            LockLocations::Unreadable(why) => return Err(why),
            LockLocations::NotInstalled => Some("kured is not installed: no DaemonSet runs it"),
            LockLocations::Found(_) if self.insists_on_kured || is_gated(self.facts, self.settings) => None,
            LockLocations::Found(_) => {
                Some(concat!("kured does not query maint before it reboots (see ", const_code!("maint doctor"), ")"))
            }
        };
        let by_kured = match obstacle {
            Some(why) => Err(why.to_owned()),
            None if self.is_queried => Ok((None, "kured has requested this reboot")),
            None => self.sentinel().map(|pod| (Some(pod), "maint creates kured's sentinel file, and kured reboots")),
        };
        add(Action::Kured, by_kured);
        let by_pod = if self.settings.action.pod.enabled {
            Ok((Some(Preflight::ActionPod), "a privileged pod runs the reboot command"))
        } else {
            Err("it is not enabled: set [action.pod] enabled = true".to_owned())
        };
        add(Action::Pod, by_pod);
        // This comes last, because kured leaves its annotation behind if the sentinel is removed.
        if obstacle.is_none() && !self.is_queried && self.is_annotated() {
            add(Action::Kured, Ok((None, "kured has marked the node as needing a reboot")));
        }
        Ok(routes)
    }

    /// Whether the node's pods decide between the routes. A reboot that kured has requested stays kured's.
    pub fn depends_on_pods(&self, routes: &Routes) -> bool {
        let actions = || routes.usable.iter().map(|route| route.action);
        !self.is_queried && actions().next() == Some(Action::Kured) && actions().any(|action| action == Action::Pod)
    }

    /// Puts action `pod` first if kured's drain would harm a pod that can stay. `facts` must have the node's pods.
    pub fn prefer_staying(&self, routes: &mut Routes, facts: &Facts, scope: &Scope, now: Timestamp) {
        if !self.depends_on_pods(routes) || !keeps_pods(facts, self.settings, self.node, scope, now) {
            return;
        }

        routes.usable.sort_by_key(|route| route.action != Action::Pod);
        if let Some(route) = routes.usable.first_mut() {
            route.how = "a privileged pod runs the reboot command, so that the pods that need the node can stay";
        }
    }

    /// Why the node's operating system cannot run the action's command, if so.
    pub fn unsupported(&self, action: Action) -> Option<String> {
        unsupported(self.facts, self.settings, self.facts.nodes.named(self.node)?, action)
    }

    fn is_annotated(&self) -> bool {
        let node = self.facts.nodes.named(self.node);
        node.is_some_and(|node| node.metadata.annotations.contains_key(names::ANNOTATION_KURED_IN_PROGRESS))
    }

    /// The sentinel pod. Node pools may have different DaemonSets, so one usable sentinel suffices here.
    fn sentinel(&self) -> Result<Preflight, String> {
        let paths = self.facts.daemon_sets.valid().filter_map(|set| {
            let path = sentinel_of(kured_container(set)?);
            Some(path.map_err(|why| format!("{why} (DaemonSet {})", set.metadata.full_name())))
        });
        let path = paths.min_by_key(Result::is_err).ok_or("no DaemonSet runs kured")??;
        if !self.settings.kured.sentinel.is_enabled() {
            return Err("kured has not requested a reboot, and the pod that creates its sentinel file is not \
                        enabled: set [kured.sentinel] enabled = true"
                .to_owned());
        }
        Ok(Preflight::Sentinel(path))
    }
}
