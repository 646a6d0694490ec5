//! The Jobs and servers of hooks, and the invariants of hooks.

use jiff::Timestamp;
use serde_json::json;

use super::super::world::{Scene, TARGET, later};
use crate::api::v1alpha1::HookStage;
use crate::api::{SourceId, names};
use crate::run::{Effect, HookAttempt, HookResponse, Step};

/// How a step behaves.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::run::tests) enum Behavior {
    Passes,
    Fails,
    /// Only the first attempt fails.
    FailsOnce,
    /// It never ends. A deleted pod takes 20 seconds to terminate.
    Hangs,
    /// Its pod does not terminate either.
    NeverStops,
}

#[derive(Debug, Clone, Default)]
pub(in crate::run::tests) struct Hooks {
    /// The steps that do not pass, by names such as `a-pre`.
    pub behaviors: Vec<(&'static str, Behavior)>,
    pub response: Option<HookResponse>,
    /// Each attempt that reached the cluster or a server, once.
    pub attempts: Vec<HookAttempt>,
    /// When the pod of a deleted Job is gone.
    terminating: Vec<(Timestamp, String)>,
}

fn step_name(attempt: &HookAttempt) -> String {
    format!("{}-{}", attempt.hook, attempt.stage)
}

impl Hooks {
    /// `a-pre a-post:verified`
    pub(in crate::run::tests) fn line(&self) -> String {
        let entry = |attempt: &HookAttempt| {
            format!("{}:{}", step_name(attempt), attempt.result).trim_end_matches(':').to_owned()
        };
        self.attempts.iter().map(entry).collect::<Vec<_>>().join(" ")
    }

    fn behavior(&self, id: &str) -> Behavior {
        match self.behaviors.iter().find(|(step, _)| id.starts_with(step)) {
            Some((step, Behavior::FailsOnce)) if id.starts_with(&format!("{step}-1-")) => Behavior::Fails,
            None | Some((_, Behavior::FailsOnce)) => Behavior::Passes,
            Some((_, behavior)) => *behavior,
        }
    }
}

impl Scene {
    fn start_attempt(&mut self, attempt: &HookAttempt) -> Behavior {
        let status = self.maintenance.as_ref().and_then(|maintenance| maintenance.status.as_ref()).expect("a status");
        let hook = status.hooks.iter().find(|hook| hook.name == attempt.hook).expect("a stored hook");
        assert!(hook.started && hook.step(attempt.stage).is_some_and(|step| step.attempt > 0), "no stored intent");
        if !self.hooks.attempts.iter().any(|known| known.id == attempt.id) {
            let mut pods = self.world.of(SourceId::HookPods).iter().filter(|pod| pod["status"]["phase"] == "Running");
            let prefix = format!("{}-pre", attempt.hook);
            let overlaps = pods.any(|pod| pod["metadata"]["name"].as_str().is_some_and(|id| id.starts_with(&prefix)));
            assert!(!overlaps, "{} started while its pre step runs", attempt.id);
            self.hooks.attempts.push(attempt.clone());
        }
        self.hooks.behavior(&attempt.id)
    }

    pub(in crate::run::tests) fn call_hook(&mut self, attempt: &HookAttempt) {
        let result = match self.start_attempt(attempt) {
            Behavior::Passes => Ok(()),
            Behavior::Hangs | Behavior::NeverStops => return,
            Behavior::Fails | Behavior::FailsOnce => Err("HTTP 500 Internal Server Error".to_owned()),
        };
        self.hooks.response = Some(HookResponse { id: attempt.id.clone(), result });
    }

    pub(in crate::run::tests) fn create_hook_job(&mut self, attempt: &HookAttempt) {
        if self.world.of(SourceId::HookJobs).iter().any(|job| job["metadata"]["name"] == attempt.id.as_str()) {
            return;
        }
        let exit = json!([{"name": "hook", "restartCount": 0, "state": {"terminated": {"exitCode": 3, "message": "a secret"}}}]);
        let (condition, pod_status) = match self.start_attempt(attempt) {
            Behavior::Passes => ("Complete", json!({"phase": "Succeeded"})),
            Behavior::Fails | Behavior::FailsOnce => ("Failed", json!({"phase": "Failed", "containerStatuses": exit})),
            Behavior::Hangs | Behavior::NeverStops => ("Other", json!({"phase": "Running"})),
        };
        let mut metadata = json!({"name": attempt.id, "namespace": names::HOOKS, "uid": attempt.id});
        let status = json!({"conditions": [{"type": condition, "status": "True"}]});
        self.world.of(SourceId::HookJobs).push(json!({"metadata": metadata, "spec": {}, "status": status}));
        metadata["ownerReferences"] = json!([{"kind": "Job", "name": attempt.id, "controller": true}]);
        let pod = json!({"metadata": metadata, "spec": {"nodeName": "worker1"}, "status": pod_status});
        self.world.of(SourceId::HookPods).push(pod);
    }

    pub(in crate::run::tests) fn delete_hook_job(&mut self, name: &str) {
        self.world.of(SourceId::HookJobs).retain(|job| job["metadata"]["name"] != name);
        self.hooks.terminating.push((later(self.now, 20), name.to_owned()));
    }

    pub(in crate::run::tests) fn end_hook_pods(&mut self) {
        for (at, name) in &self.hooks.terminating {
            if *at <= self.now && self.hooks.behavior(name) != Behavior::NeverStops {
                self.world.of(SourceId::HookPods).retain(|pod| pod["metadata"]["name"] != name.as_str());
            }
        }
    }

    /// The value of the target's label for load balancers.
    pub(in crate::run::tests) fn excluded(&mut self) -> Option<String> {
        self.find(TARGET)?["metadata"]["labels"][names::LABEL_EXCLUDED.0].as_str().map(str::to_owned)
    }

    pub(in crate::run::tests) fn label_excluded(&mut self, value: Option<&str>) {
        let labels = self.find(TARGET).expect("a node")["metadata"]["labels"].as_object_mut().expect("labels");
        labels.remove(names::LABEL_EXCLUDED.0);
        labels.extend(value.map(|value| (names::LABEL_EXCLUDED.0.to_owned(), json!(value))));
        self.touch(TARGET);
    }

    fn attempts_of<'a>(&'a self, hook: &'a str, stage: HookStage) -> impl Iterator<Item = &'a HookAttempt> {
        self.hooks.attempts.iter().filter(move |attempt| attempt.hook == hook && attempt.stage == stage)
    }

    /// No eviction or action without the pre steps, or after a post step.
    pub(in crate::run::tests) fn check_hooks(&self, decided: &Step) {
        let acts = |effect: &Effect| matches!(effect, Effect::Evict(_) | Effect::CreateActionPod { .. });
        if !decided.effects.iter().any(acts) && decided.status.phase != crate::api::Phase::Acting {
            return;
        }
        for hook in decided.status.hooks.iter().filter(|hook| hook.pre.is_some()) {
            assert!(self.attempts_of(&hook.name, HookStage::Pre).next().is_some(), "{} did not run", hook.name);
            let is_undone = self.attempts_of(&hook.name, HookStage::Post).next().is_some();
            let offers = decided.status.intent.is_some() || decided.effects.iter().any(acts);
            assert!(!(is_undone && offers), "{} was undone before the action", hook.name);
        }
    }

    /// Each pre step that ran is followed by its post step, unless a user accepted the failure.
    pub(in crate::run::tests) fn assert_hooks_are_reverted(&mut self, row: &str) {
        let is_marked =
            |node: &mut serde_json::Value| !node["metadata"]["annotations"][names::ANNOTATION_EXCLUDED].is_null();
        assert!(!self.find(TARGET).is_some_and(is_marked), "{row}: the node is still excluded");
        let status = self.maintenance.as_ref().and_then(|maintenance| maintenance.status.as_ref());
        let may_be_accepted =
            status.is_none_or(|status| status.warnings.iter().any(|warning| warning.contains("accepted that")));
        for hook in self.settings.hooks.iter().filter(|hook| hook.post.is_some() && !may_be_accepted) {
            let [pre, post] =
                [HookStage::Pre, HookStage::Post].map(|stage| self.attempts_of(&hook.name, stage).count());
            assert!(pre == 0 || post > 0, "{row}: {}", self.hooks.line());
        }
    }
}
