//! Spoils documents path by path: what stops must not become fine because a field is gone or odd.

use serde_json::Value;

use super::mutation;
use super::{Case, World, alerts, known};
use crate::api::{SourceId, Status};
use crate::facts::{Facts, ListVisitor, Listed, LiveRead, Source, SourceSpec, spec_of};
use crate::gates::GateSpec;

/// [`mutation::mutations`] with the paths as findings write them: `spec.replicas nulled`.
pub(crate) fn mutations(document: &Value) -> Vec<(String, Value)> {
    let dotted = |told: &str| told.trim_start_matches('/').replace('/', ".").replace("~1", "/");
    mutation::mutations(document).into_iter().map(|(told, spoilt)| (dotted(&told), spoilt)).collect()
}

/// Spoils every path of every document that a gate reads, one at a time, in a world where the gate blocks; `shape`
/// makes the rest of the case. Returns what no longer stops: each must be allowed for a reason of its own, such as a
/// default that Kubernetes itself defines.
pub(crate) fn survivors(gate: &GateSpec, world: &World, shape: impl FnOnce(&mut Case)) -> Vec<String> {
    let mut case = world.clone().case();
    shape(&mut case);
    let stands = case.ask(gate);
    assert_eq!(stands.status, Status::Block, "the fixture blocks: {}", stands.message);
    let whole = case.facts.clone();
    let mut left = Vec::new();
    for source in gate.reads {
        let documents = world.0.get(source).map(Vec::as_slice).unwrap_or_default();
        for (index, document) in documents.iter().enumerate() {
            let name = document["metadata"]["name"].as_str().unwrap_or("?");
            let mut list = documents.to_vec();
            for (told, spoilt) in mutations(document) {
                list[index] = spoilt;
                case.facts = whole.clone();
                list_anew(&mut case.facts, *source, &list);
                if !case.ask(gate).stops() {
                    left.push(format!("{source} {name}: {told}"));
                }
            }
        }
    }
    left
}

/// Puts documents in the place of one list.
fn list_anew(facts: &mut Facts, source: SourceId, documents: &[Value]) {
    struct Replace<'d>(SourceId, &'d [Value]);
    impl<'a> ListVisitor<'a> for Replace<'_> {
        fn visit<S: Source>(&mut self, spec: &SourceSpec, _: LiveRead, listed: &'a mut Listed<S>) {
            if spec.id == self.0 {
                *listed = known(self.1);
            }
        }
    }
    match source {
        SourceId::Alerts => facts.alerts = alerts(documents),
        _ if spec_of(source).is_some() => facts.visit_lists(&mut Replace(source, documents)),
        other => unreachable!("{other} has no documents"),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn every_path_is_deleted_nulled_and_retyped() {
        let told: Vec<String> =
            mutations(&json!({"a": [{"b/c": true}], "d": null})).into_iter().map(|(t, _)| t).collect();
        let wanted = [
            "a.0.b/c deleted",
            "a.0.b/c nulled",
            "a.0.b/c retyped",
            "a.0 deleted",
            "a.0 nulled",
            "a.0 retyped",
            "a deleted",
            "a nulled",
            "a retyped",
            "d deleted",
            "d retyped",
        ];
        assert_eq!(told, wanted);
    }
}
