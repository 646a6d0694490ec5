//! Adds hooks and the exclusion from load balancers to the steps of a run.

use super::Step;
use crate::api::Phase;
use crate::api::names::LABEL_EXCLUDED;
use crate::api::v1alpha1::HookStage;
use crate::config::{Hook, Settings};
use crate::facts::Node;
use crate::text::{count, duration};

/// Inserts the steps that follow the cordon, and those that precede the wait for a healthy cluster.
pub(super) fn insert(steps: &mut Vec<Step>, settings: &Settings, node: &Node, scope: &str) {
    let (name, labels) = (&node.metadata.name, &node.metadata.labels);
    let hooks = || settings.hooks.iter().filter(|hook| hook.applies(scope, labels));
    let mut before: Vec<Step> = hooks().filter_map(|hook| describe(hook, HookStage::Pre)).collect();
    let mut after: Vec<Step> = hooks().rev().filter_map(|hook| describe(hook, HookStage::Post)).collect();
    if settings.load_balancers.exclude && !labels.contains_key(LABEL_EXCLUDED.0) {
        let step = |phase, what| Step { phase, what, limit_seconds: None, late: None, is_configured: true };
        let wait = duration(settings.load_balancers.wait_seconds);
        before.insert(0, step(Phase::Cordoning, format!("exclude {name} from external load balancers; wait {wait}")));
        after.insert(0, step(Phase::Settling, format!("include {name} in external load balancers again")));
    }
    for (next, added) in [(Phase::Draining, before), (Phase::Settling, after)] {
        let at = steps.iter().position(|step| step.phase == next).unwrap_or(steps.len());
        steps.splice(at..at, added);
    }
}

fn describe(hook: &Hook, stage: HookStage) -> Option<Step> {
    let how = match &hook.step(stage)?.job {
        Some(job) => format!("Job, {}", job.image),
        None => "HTTP call".to_owned(),
    };
    let what = format!("run {stage}-hook {} ({how})", hook.name);
    let (phase, what, late) = match stage {
        HookStage::Pre => (Phase::Cordoning, what, "on failure or timeout, roll back"),
        HookStage::Post => (
            Phase::Settling,
            format!("{what}, also after a rollback, with up to {}", count(hook.post_attempts, "attempt")),
            "if all fail, hold the run and notify",
        ),
    };
    Some(Step { phase, what, limit_seconds: Some(hook.timeout_seconds), late: Some(late), is_configured: true })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::facts::{Item, Source as _};
    use crate::gates::testing;

    #[test]
    fn lists_the_hooks_that_apply_in_their_order() {
        let text = "load_balancers.exclude = true\nhooks = [\
            {name = 'a', pre.job.image = 'i', post.job.image = 'j'},\
            {name = 'b', selector = 'disk', pre.http.url_env = 'U', post.http.url_env = 'U'},\
            {name = 'c', scopes = ['power-off'], pre.job.image = 'i'},\
            {name = 'd', selector = '!disk', pre.job.image = 'i'}]";
        let settings = Settings::parse(text, "f").expect("settings");
        let mut document = testing::node("worker2");
        document["metadata"]["labels"]["disk"] = json!("ssd");
        let Item::Valid(node) = Node::item(&document) else { panic!("a node") };
        let plain = |phase: Phase| Step {
            phase,
            what: phase.to_string(),
            limit_seconds: None,
            late: None,
            is_configured: false,
        };
        let mut steps = [Phase::Cordoning, Phase::Draining, Phase::Settling].map(plain).to_vec();
        insert(&mut steps, &settings, &node, "reboot");
        let found: Vec<&str> = steps.iter().filter_map(|step| step.what.split(", also").next()).collect();
        let expected = [
            "Cordoning",
            "exclude worker2 from external load balancers; wait 30s",
            "run pre-hook a (Job, i)",
            "run pre-hook b (HTTP call)",
            "Draining",
            "include worker2 in external load balancers again",
            "run post-hook b (HTTP call)",
            "run post-hook a (Job, j)",
            "Settling",
        ];
        assert_eq!(found, expected);
    }
}
