//! Corrupts documents one path at a time, to check that a missing or mistyped field never unblocks a gate.

use serde_json::Value;

use super::mutation;
use super::{Case, World, alerts, known};
use crate::api::{SourceId, Status};
use crate::facts::{Facts, ListVisitor, Listed, LiveRead, Source, SourceSpec, spec_of};
use crate::gates::GateSpec;

/// [`mutation::mutations`] with dotted paths, as in findings: `spec.replicas nulled`.
pub(crate) fn mutations(document: &Value) -> Vec<(String, Value)> {
    let dotted = |description: &str| description.trim_start_matches('/').replace('/', ".").replace("~1", "/");
    mutation::mutations(document).into_iter().map(|(description, mutated)| (dotted(&description), mutated)).collect()
}

/// Mutates every path of every document that the gate reads, one at a time, in a world where the gate blocks.
/// `configure` sets up the rest of the case. Returns the mutations that unblock the gate. The caller must justify each
/// one, for example by a Kubernetes default.
pub(crate) fn survivors(gate: &GateSpec, world: &World, configure: impl FnOnce(&mut Case)) -> Vec<String> {
    let mut case = world.clone().case();
    configure(&mut case);
    let finding = case.evaluate(gate);
    assert_eq!(finding.status, Status::Block, "the fixture must block: {}", finding.message);
    let original = case.facts.clone();
    let mut survivors = Vec::new();
    for source in gate.reads {
        let documents = world.0.get(source).map(Vec::as_slice).unwrap_or_default();
        for (index, document) in documents.iter().enumerate() {
            let name = document["metadata"]["name"].as_str().unwrap_or("?");
            let mut list = documents.to_vec();
            for (description, mutated) in mutations(document) {
                list[index] = mutated;
                case.facts = original.clone();
                replace_list(&mut case.facts, *source, &list);
                if !case.evaluate(gate).blocks() {
                    survivors.push(format!("{source} {name}: {description}"));
                }
            }
        }
    }
    survivors
}

/// Replaces the list of one source with these documents.
fn replace_list(facts: &mut Facts, source: SourceId, documents: &[Value]) {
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
        let description: Vec<String> =
            mutations(&json!({"a": [{"b/c": true}], "d": null})).into_iter().map(|(t, _)| t).collect();
        let expected = [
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
        assert_eq!(description, expected);
    }
}
