//! Merges a partial refresh into existing facts.

use super::{Facts, Item, Listed, Node, Observation};
use crate::api::source_table;

/// Replaces a source that was requested again. A failed read also replaces it, so old data never hides a failure.
fn refresh<T>(known: &mut Observation<T>, newer: Observation<T>) {
    if !matches!(newer, Observation::NotQueried) {
        *known = newer;
    }
}

/// Replaces one node. The list keeps its older observation time.
fn refresh_node(known: &mut Listed<Node>, newer: Listed<Node>, name: &str) {
    match (known, newer) {
        (Observation::Known { value: known, .. }, Observation::Known { value: newer, .. }) => {
            // The order of the nodes shows in findings.
            let at = known.iter().position(|item| is_named(item, name)).unwrap_or(known.len());
            known.retain(|item| !is_named(item, name));
            known.splice(at..at, newer.into_iter().filter(|item| is_named(item, name)));
        }
        // A single node cannot stand in for an unknown list.
        (_, Observation::Known { .. }) => {}
        (known, newer) => refresh(known, newer),
    }
}

fn is_named(item: &Item<Node>, name: &str) -> bool {
    match item {
        Item::Valid(node) => node.metadata.name == name,
        Item::Malformed(malformed) => malformed.object.is_named(name),
    }
}

macro_rules! declare_overlay {
    ($($(#[$doc:meta])* $id:ident = $name:literal, $field:ident: $type:ty, $($column:ident),*;)*) => {
        impl Facts {
            /// Takes every source that `newer` requested, but only `node` from its nodes. Each fact keeps its own
            /// observation time, so retained facts continue to age.
            pub fn overlay(&mut self, mut newer: Self, node: &str) {
                // `take` leaves `NotAsked`, which `renew` ignores below.
                refresh_node(&mut self.nodes, std::mem::take(&mut newer.nodes), node);
                let Self {
                    $($field,)* api_servers, matrix, alerts, kured_alerts, shutdown_policy, missing_fields, custom, relayed
                } = newer;
                self.relayed.extend(relayed);
                $(refresh(&mut self.$field, $field);)*
                refresh(&mut self.api_servers, api_servers);
                refresh(&mut self.matrix, matrix);
                refresh(&mut self.alerts, alerts);
                refresh(&mut self.kured_alerts, kured_alerts);
                refresh(&mut self.shutdown_policy, shutdown_policy);
                refresh(&mut self.missing_fields, missing_fields);
                self.custom.extend(custom);
            }
        }
    };
}
source_table!(declare_overlay);

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::facts::{FailureKind, Source as _};

    #[test]
    fn refreshed_sources_replace_old_ones_even_on_failure() {
        fn known<T>(time: &str) -> Listed<T> {
            Observation::Known { value: Vec::new(), at: time.parse().expect("a time") }
        }
        let failed = || Observation::Failed {
            kind: FailureKind::Timeout,
            detail: "no answer".to_owned(),
            at: "2026-11-30T01:00:05Z".parse().expect("a time"),
        };
        let mut facts = Facts {
            nodes: known("2026-11-30T01:00:00Z"),
            target_pods: known("2026-11-30T01:00:00Z"),
            pod_disruption_budgets: known("2026-11-30T01:00:00Z"),
            ..Facts::default()
        };
        let newer =
            Facts { target_pods: known("2026-11-30T01:00:05Z"), pod_disruption_budgets: failed(), ..Facts::default() };
        facts.overlay(newer, "n1");
        assert_eq!(facts.nodes, known("2026-11-30T01:00:00Z"), "not requested");
        assert_eq!(facts.target_pods, known("2026-11-30T01:00:05Z"), "refreshed");
        assert_eq!(facts.pod_disruption_budgets, failed(), "refresh failed");
    }
    #[test]
    fn one_node_is_replaced_among_the_others() {
        let at = |seconds: u8| format!("2026-11-30T01:00:0{seconds}Z").parse().expect("a time");
        let node = |name: &str, unschedulable: bool| {
            Node::item(&json!({"metadata": {"name": name}, "spec": {"unschedulable": unschedulable},
                "status": {"nodeInfo": {"bootID": "b"}}}))
        };
        let listed = |items: Vec<Item<Node>>, seconds: u8| Observation::Known { value: items, at: at(seconds) };
        let malformed = || Node::item(&json!({"metadata": {"name": "n1"}}));
        let failed = || Observation::Failed { kind: FailureKind::Timeout, detail: "no answer".to_owned(), at: at(5) };
        let before = || listed(vec![node("n1", false), node("n2", false)], 0);
        let rows = [
            (
                "changed",
                before(),
                listed(vec![node("n1", true)], 5),
                listed(vec![node("n1", true), node("n2", false)], 0),
            ),
            ("gone", before(), listed(vec![], 5), listed(vec![node("n2", false)], 0)),
            ("malformed", before(), listed(vec![malformed()], 5), listed(vec![malformed(), node("n2", false)], 0)),
            (
                "valid again",
                listed(vec![malformed()], 0),
                listed(vec![node("n1", true)], 5),
                listed(vec![node("n1", true)], 0),
            ),
            (
                "others with it",
                before(),
                listed(vec![node("n1", true), node("n2", true)], 5),
                listed(vec![node("n1", true), node("n2", false)], 0),
            ),
            ("not read", before(), failed(), failed()),
            ("the others are not known", failed(), listed(vec![node("n1", true)], 5), failed()),
        ];
        for (row, known, newer, expected) in rows {
            let mut facts = Facts { nodes: known, ..Facts::default() };
            facts.overlay(Facts { nodes: newer, ..Facts::default() }, "n1");
            assert_eq!(facts.nodes, expected, "{row}");
        }
    }
}
