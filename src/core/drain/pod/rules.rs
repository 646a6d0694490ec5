//! Resolves how a pod is drained, from the configured rules and the pod's label and annotation.

use crate::api::names;
use crate::config::{DrainRule, DrainSettings, PodSelection, Then};
use crate::facts::Pod;

/// Where a pod's treatment comes from.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum TreatmentSource {
    /// No rule or label applies.
    Default,
    /// The drain rule with this name.
    Rule(String),
    /// The pod's own label `cluster.x-k8s.io/drain`.
    Label,
}

impl std::fmt::Display for TreatmentSource {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Default => f.write_str("default"),
            Self::Rule(name) => write!(f, "rule {name}"),
            Self::Label => write!(f, "label {}", names::LABEL_DRAIN),
        }
    }
}

/// How specific a rule with `surge` is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SurgeRule {
    /// It is for all pods, those of some namespaces, or all but some. It says nothing about an application.
    General,
    /// It selects pods by the value of a label, and so states that two of them can run at once.
    ForWorkload,
}

impl SurgeRule {
    /// A rule for the workload counts even if a general one comes first.
    fn for_pod(pod: &Pod, settings: &DrainSettings) -> Self {
        let mut rules = settings.rules.iter().filter(|rule| rule.surge && selects(rule, pod));
        if rules.any(names_a_label_value) { Self::ForWorkload } else { Self::General }
    }
}

/// How one pod is treated.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Treatment {
    /// Whether the pod is evicted, skipped or waited for.
    pub then: Then,
    /// Where `then` comes from.
    pub source: TreatmentSource,
    /// A rule says `then = "evict"`, so the pod moves whatever it leaves on its node.
    pub accepts_move: bool,
    /// Lower values are evicted first.
    pub order: i32,
    /// The grace period in seconds, if a rule sets one.
    pub grace_seconds: Option<i64>,
    /// Evict the pod even without a controller. Set by a rule or by the annotation `maint.dev/evict`.
    pub force: bool,
    /// Whether the pod stays while it is the last Ready replica of its workload.
    pub keep_last_replica: bool,
    /// The rule that asks to start the pod's replacement first, if any.
    pub surge: Option<SurgeRule>,
}

impl Treatment {
    /// Applies the first rule that selects the pod. The pod's label takes precedence over the rule's `then`.
    pub fn for_pod(pod: &Pod, settings: &DrainSettings) -> Self {
        let rule = settings.rules.iter().find(|rule| selects(rule, pod));
        let label = pod.metadata.labels.get(names::LABEL_DRAIN).and_then(|value| parse_drain_label(value));
        let (then, source) = match (label, rule) {
            (Some(then), _) => (then, TreatmentSource::Label),
            (None, Some(rule)) => (rule.then.unwrap_or(Then::Evict), TreatmentSource::Rule(rule.name.clone())),
            (None, None) => (Then::Evict, TreatmentSource::Default),
        };
        let annotated = pod.metadata.annotations.get(names::ANNOTATION_EVICT).is_some_and(|value| value == "true");
        let accepts_move = label.is_none() && rule.is_some_and(accepts_move);
        crate::mutant!(MovesHostData => let accepts_move = true);
        let asks_for_surge = then == Then::Evict && rule.is_some_and(|rule| rule.surge);

        Self {
            then,
            source,
            accepts_move,
            order: rule.map_or(0, |rule| rule.order),
            grace_seconds: rule.and_then(|rule| rule.grace_seconds),
            force: annotated || rule.is_some_and(|rule| rule.force),
            keep_last_replica: rule.is_none_or(|rule| rule.keep_last_replica),
            surge: if asks_for_surge { Some(SurgeRule::for_pod(pod, settings)) } else { None },
        }
    }
}

/// A rule for all pods says nothing about an application. Up to 0.5.0, `maint config show` printed `then` for it too.
fn accepts_move(rule: &DrainRule) -> bool {
    rule.then == Some(Then::Evict) && !(rule.namespaces.is_empty() && rule.pods == PodSelection::default())
}

fn selects(rule: &DrainRule, pod: &Pod) -> bool {
    (rule.namespaces.is_empty() || rule.namespaces.contains(&pod.metadata.namespace))
        && rule.pods.selector().matches(&pod.metadata.labels)
}

fn names_a_label_value(rule: &DrainRule) -> bool {
    let selector = rule.pods.selector();
    selector.expressions.iter().any(|(_, operator, _)| operator == "In") || !selector.match_labels.is_empty()
}

/// Parses the label like Cluster API does: case-insensitively, ignoring unknown values.
fn parse_drain_label(value: &str) -> Option<Then> {
    if value.eq_ignore_ascii_case("skip") {
        Some(Then::Skip)
    } else if value.eq_ignore_ascii_case("wait-completed") {
        Some(Then::WaitForCompletion)
    } else {
        None
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::drain::testing::{pod, settings};

    #[test]
    fn first_rule_applies_and_the_label_overrides_it() {
        let settings = settings(
            "[[drain.rules]]\nname = \"builds\"\nnamespaces = [\"shop\"]\npods = \"app=build\"\nthen = \"wait-for-completion\"\n\
             [[drain.rules]]\nname = \"last\"\npods = \"app in (build,store)\"\norder = 9\ngrace_seconds = 5\nforce = true\n",
        );
        let rows = [
            ("none", json!({"app": "web"}), "evict default 0 None false"),
            ("first", json!({"app": "build"}), "wait-for-completion rule builds 0 None false"),
            ("second", json!({"app": "store"}), "evict rule last 9 Some(5) true"),
            (
                "label",
                json!({"app": "web", "cluster.x-k8s.io/drain": "skip"}),
                "skip label cluster.x-k8s.io/drain 0 None false",
            ),
            (
                "label over a rule",
                json!({"app": "store", "cluster.x-k8s.io/drain": "Wait-Completed"}),
                "wait-for-completion label cluster.x-k8s.io/drain 9 Some(5) true",
            ),
            ("another label", json!({"cluster.x-k8s.io/drain": "later"}), "evict default 0 None false"),
        ];
        for (row, labels, expected) in rows {
            let found = Treatment::for_pod(&pod("web-0", json!({"metadata": {"labels": labels}})), &settings.drain);
            let actual =
                format!("{} {} {} {:?} {}", found.then, found.source, found.order, found.grace_seconds, found.force);
            assert_eq!(actual, expected, "{row}");
        }
        let elsewhere = pod("web-0", json!({"metadata": {"namespace": "ci", "labels": {"app": "build"}}}));
        assert_eq!(Treatment::for_pod(&elsewhere, &settings.drain).source, TreatmentSource::Rule("last".to_owned()));
    }

    #[test]
    fn evict_annotation_must_be_exactly_true() {
        for (value, expected) in [("true", true), ("True", false), ("yes", false), ("", false)] {
            let found = pod("web-0", json!({"metadata": {"annotations": {"maint.dev/evict": value}}}));
            assert_eq!(Treatment::for_pod(&found, &DrainSettings::default()).force, expected, "{value}");
        }
    }
}
