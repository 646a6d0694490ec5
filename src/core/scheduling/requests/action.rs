//! Chooses the action that reboots a node. `maint check`, `maint plan`, `maint reboot` and the service's requests all use
//! [`Reboot::routes`], so they agree.

use jiff::Timestamp;
use serde::Serialize;

use super::triggers::triggers_of;
use crate::api::{Action, Phase, Trigger, WHY_ACTION_OF_SCOPE, action_of_scope, names};
use crate::config::{Scope, Settings};
use crate::drain::{Disposition, DrainInput, DrainView, PodEntry, StayInput, StayReason};
use crate::facts::{Distribution, Facts, MaintenanceSummary, Node};
use crate::kured::{Flag, Flags, LockLocations, drain_selects, find_locks, is_gated, kured_container, sentinel_of};
use crate::text::command::Command;
use crate::text::quoted;
use crate::{code, command};

/// The action that a run would use.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct ActionChoice {
    /// The action, if one is available.
    pub action: Option<Action>,
    /// Why this action was chosen, or why none is available.
    pub reason: String,
}

/// An action that the settings and kured's configuration allow.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Route {
    /// The action.
    pub action: Action,
    /// The sentinel file that maint must create for kured, if any.
    pub sentinel: Option<String>,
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

/// Who asks for a reboot.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Requested {
    /// A user.
    Manually {
        /// kured has already queried maint about the node's current boot.
        is_queried: bool,
        /// The user insists on kured. Its flags cannot always be resolved here, and the `kured` gate decides.
        insists_on_kured: bool,
    },
    /// A trigger of `[requests]`.
    ByTrigger,
    /// The node, once it has its sentinel file.
    BySentinel,
}

/// A reboot whose action is to be chosen.
#[derive(Debug, Clone, Copy)]
pub struct Reboot<'a> {
    /// The nodes and the DaemonSets.
    pub facts: &'a Facts,
    /// The leader's settings.
    pub settings: &'a Settings,
    /// The node.
    pub node: &'a str,
    /// Who asks.
    pub requested: Requested,
}

impl Reboot<'_> {
    /// Lists the routes. Fails if it is unknown whether kured is installed, because a pod could then bypass its lock.
    pub fn routes(&self) -> Result<Routes, String> {
        let obstacle = self.obstacle_of_kured()?;
        let has_asked = matches!(self.requested, Requested::Manually { is_queried: true, .. });
        let by_kured = |sentinel, how| Route { action: Action::Kured, sentinel, how };

        let kured = match &obstacle {
            Some(why) => Err(why.clone()),
            None if has_asked => Ok(by_kured(None, "kured has requested this reboot")),
            None if self.requested == Requested::BySentinel => {
                Ok(by_kured(None, "kured queries maint before it reboots a node"))
            }
            None => self
                .sentinel()
                .map(|path| by_kured(Some(path), "maint creates kured's sentinel file, and kured reboots")),
        };
        let has_kured = matches!(find_locks(self.facts), LockLocations::Found(_));
        let pod = if self.requested == Requested::BySentinel && has_kured {
            Err("kured reboots a node that has its sentinel file".to_owned())
        } else if self.settings.action.pod.enabled {
            Ok(Route { action: Action::Pod, sentinel: None, how: "a privileged pod runs the reboot command" })
        } else {
            Err("it is not enabled: set [action.pod] enabled = true".to_owned())
        };

        let mut routes = Routes::default();
        self.add(&mut routes, Action::Kured, kured);
        self.add(&mut routes, Action::Pod, pod);
        // This comes last, because kured leaves its annotation behind if the sentinel is removed.
        if obstacle.is_none()
            && matches!(self.requested, Requested::Manually { .. })
            && !has_asked
            && self.is_annotated()
        {
            self.add(&mut routes, Action::Kured, Ok(by_kured(None, "kured has marked the node as needing a reboot")));
        }
        Ok(routes)
    }

    /// The best action, or why there is none.
    pub fn action(&self) -> Result<Action, String> {
        Ok(self.routes()?.best()?.action)
    }

    /// Whether the node's pods decide between the routes. A reboot that kured has requested stays kured's.
    pub fn depends_on_pods(&self, routes: &Routes) -> bool {
        let actions = || routes.usable.iter().map(|route| route.action);
        matches!(self.requested, Requested::Manually { is_queried: false, .. })
            && actions().next() == Some(Action::Kured)
            && actions().any(|action| action == Action::Pod)
    }

    /// Puts action `pod` first if kured would evict a pod that stays. `facts` must have the node's pods.
    pub fn prefer_staying(&self, routes: &mut Routes, facts: &Facts, scope: &Scope, now: Timestamp) {
        if !self.depends_on_pods(routes) {
            return;
        }

        let stay = StayInput { scope: Some(scope), ..StayInput::default() };
        let input = DrainInput { action: Some(Action::Pod), stay, ..DrainInput::new(self.node, self.settings, now) };
        // If the pods are unknown, one of them may be such a pod.
        if DrainView::build(facts, &input)
            .is_ok_and(|view| !view.entries.iter().any(|entry| self.is_harmed_by_kured(entry, facts)))
        {
            return;
        }

        routes.usable.sort_by_key(|route| route.action != Action::Pod);
        if let Some(route) = routes.usable.first_mut() {
            route.how = "a privileged pod runs the reboot command, so that the pods that need the node can stay";
        }
    }

    /// Whether kured's drain would evict a pod that maint lets stay.
    fn is_harmed_by_kured(&self, entry: &PodEntry<'_>, facts: &Facts) -> bool {
        matches!(entry.disposition, Disposition::Stays(StayReason::Kept(_) | StayReason::Skipped(_)))
            && drain_selects(facts, self.node, entry.pod)
    }

    fn add(&self, routes: &mut Routes, action: Action, route: Result<Route, String>) {
        let configured = if self.requested == Requested::ByTrigger { self.settings.requests.action } else { None };
        let node = self.facts.nodes.named(self.node);

        let route = match (configured, node.and_then(|node| unsupported(self.facts, self.settings, node, action))) {
            (Some(configured), _) if configured != action => Err(format!("[requests] action is `{configured}`")),
            (_, Some(why)) => Err(why),
            _ => route,
        };
        match route {
            Ok(route) => routes.usable.push(route),
            Err(why) => routes.obstacles.push((action, why)),
        }
    }

    fn obstacle_of_kured(&self) -> Result<Option<String>, String> {
        let insists = matches!(self.requested, Requested::Manually { insists_on_kured: true, .. });
        Ok(match find_locks(self.facts) {
            LockLocations::Unreadable(why) => return Err(why),
            LockLocations::NotInstalled => Some("kured is not installed: no DaemonSet runs it".to_owned()),
            LockLocations::Found(_) if insists || is_gated(self.facts, self.settings) => None,
            LockLocations::Found(_) => {
                Some(format!("kured does not query maint before it reboots (see {})", code!("maint doctor")))
            }
        })
    }

    fn is_annotated(&self) -> bool {
        let node = self.facts.nodes.named(self.node);
        node.is_some_and(|node| node.metadata.annotations.contains_key(names::ANNOTATION_KURED_IN_PROGRESS))
    }

    /// The path of the sentinel. Node pools may have different DaemonSets, so one usable sentinel suffices here.
    fn sentinel(&self) -> Result<String, String> {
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
        Ok(path)
    }
}

impl Routes {
    /// The first route, or what rules out each action.
    fn best(mut self) -> Result<Route, String> {
        self.obstacles.dedup_by(|next, first| next.1 == first.1);
        let obstacles: Vec<String> = self.obstacles.iter().map(|(action, why)| format!("{action}: {why}")).collect();
        self.usable.into_iter().next().ok_or_else(|| obstacles.join("; "))
    }
}

/// The action for a node's trigger.
pub fn trigger_action(facts: &Facts, settings: &Settings, node: &Node) -> Result<Action, String> {
    Reboot { facts, settings, node: &node.metadata.name, requested: Requested::ByTrigger }.action()
}

/// A run that has not started.
#[derive(Debug, Clone, Copy)]
pub(crate) struct NextRun<'a> {
    pub node: &'a str,
    pub scope: &'a Scope,
    pub trigger: Trigger,
    /// The node's unfinished Maintenance with this scope, if any.
    pub request: Option<&'a MaintenanceSummary>,
}

/// The action that the run is expected to have.
pub(crate) fn choose_action(run: NextRun<'_>, facts: &Facts, settings: &Settings, now: Timestamp) -> ActionChoice {
    let NextRun { node, scope, trigger, request } = run;
    let chosen = |action, reason: String| ActionChoice { action: Some(action), reason };

    if let Some(request) = request
        && !is_replaced(request, trigger)
        && let Ok(action) = request.action.get()
    {
        let by = request.request.description.as_ref().map_or_default(|by| format!(", requested by {by}"));
        return chosen(action, format!("set by Maintenance {}{by}", request.metadata.name));
    }
    if !scope.reboots {
        let command = command!("maint run NODE --scope {} -- COMMAND", scope.name);
        return chosen(Action::External, format!("this scope does not reboot; use {command}"));
    }
    if let Some(action) = action_of_scope(&scope.name) {
        return chosen(action, WHY_ACTION_OF_SCOPE.to_owned());
    }

    let (requested, cause) = if trigger == Trigger::Manual {
        let is_queried = request.is_some_and(|run| run.action == Action::Kured && run.request.cause.is_none());
        (Requested::Manually { is_queried, insists_on_kured: false }, None)
    } else {
        let cause = facts.nodes.named(node).and_then(|node| triggers_of(facts, node, settings, now).into_iter().next());
        (if cause.is_some() { Requested::ByTrigger } else { Requested::BySentinel }, cause)
    };

    let reboot = Reboot { facts, settings, node, requested };
    let best = reboot.routes().and_then(|mut routes| {
        reboot.prefer_staying(&mut routes, facts, scope, now);
        routes.best()
    });
    match (best, cause) {
        (Ok(route), Some(cause)) => chosen(route.action, format!("chosen for the request by {}", cause.name)),
        (Ok(route), None) => chosen(route.action, route.how.to_owned()),
        (Err(reason), _) => ActionChoice { action: None, reason },
    }
}

/// `maint reboot` replaces an unattended request that waits.
fn is_replaced(request: &MaintenanceSummary, by: Trigger) -> bool {
    by == Trigger::Manual && request.trigger != Trigger::Manual && request.phase == Phase::Pending
}

/// The supported way to reboot Talos, which has no `systemctl`.
pub(crate) fn talos_reboot(node: &str) -> Command {
    command!("maint run {} --scope reboot -- talosctl reboot --nodes ADDRESS", quoted(node))
}

/// Why the node's operating system cannot run the action's command, if so.
fn unsupported(facts: &Facts, settings: &Settings, node: &Node, action: Action) -> Option<String> {
    if node.distribution != Distribution::Talos {
        return None;
    }
    let needs_systemctl = match action {
        Action::Pod => settings.action.pod.command.iter().any(|word| word.contains("systemctl")),
        Action::Kured => {
            let kureds = facts.daemon_sets.valid().filter_map(kured_container);
            // One DaemonSet with another command may be that of the Talos nodes.
            kureds.map(|container| reboots_with_systemctl(&Flags::from_container(container, None))).min() == Some(true)
        }
        Action::External => false,
    };
    needs_systemctl.then(|| format!("Talos has no systemctl: use {}", talos_reboot(&node.metadata.name).code()))
}

fn reboots_with_systemctl(flags: &Flags) -> bool {
    flags.text(Flag::RebootMethod).is_ok_and(|method| method == "command")
        && flags.text(Flag::RebootCommand).is_ok_and(|command| command.contains("systemctl"))
}
