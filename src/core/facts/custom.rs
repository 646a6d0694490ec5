//! The results of custom gates, and the evaluation of their HTTP and Prometheus responses.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use super::{Fields, Malformed, Metadata, Namespaces, ObjectName, Observation, Source, SourceSpec};
use crate::api::{CustomId, Evidence, Part, Policy, Reason, SourceId, Subject};
use crate::config::Settings;
use crate::config::custom::{Cel, CustomGate, Expect, Http, PromQl};
use crate::matrix::classify::one_line;

/// The maximum number of objects or samples that one gate evaluates.
pub const MAX_ITEMS: usize = 500;
/// The largest cluster in which a check of all nodes evaluates a gate for each node.
pub const MAX_NODES: usize = 20;

/// Results by gate and node. The node is empty for a gate that does not use `$node`. `NotAsked` means that a dump
/// cannot provide the result.
pub type CustomResults = BTreeMap<(CustomId, String), Observation<CustomResult>>;

/// The problems that a gate found. Empty if it passes.
pub type CustomResult = Vec<(Reason, Evidence)>;

/// Returns the enabled custom gates whose results these sources provide.
pub fn gates_for<'a>(settings: &'a Settings, sources: &BTreeSet<SourceId>) -> Vec<&'a CustomGate> {
    settings
        .custom
        .iter()
        .filter(|gate| gate.policy_in(settings) != Policy::Off && is_provided_by(gate, sources))
        .collect()
}

fn is_provided_by(gate: &CustomGate, sources: &BTreeSet<SourceId>) -> bool {
    gate.moments.iter().filter_map(|moment| SourceId::custom_at(*moment)).any(|source| sources.contains(&source))
}

/// An object of any kind, complete except for `metadata.managedFields`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AnyObject {
    /// Name, namespace, labels.
    pub metadata: Metadata,
    /// The document.
    pub value: Value,
}

impl AnyObject {
    /// `Kind namespace/name`
    pub fn name(&self, kind: &str) -> String {
        ObjectName::from_object(kind, &self.value).to_string()
    }
}

impl Source for AnyObject {
    /// A template without a kind, which [`Cel::source_spec`] fills in.
    const SPEC: SourceSpec = SourceSpec {
        id: SourceId::CustomAtStart,
        group: "",
        version: "",
        kind: "object",
        resource: "",
        namespaces: Namespaces::All,
        label_selector: None,
        max_age_seconds: 60,
        built_in: false,
    };

    fn decode(root: &Fields<'_>) -> Result<Self, Malformed> {
        let mut value: Value = root.deserialize()?;
        if let Some(metadata) = value.get_mut("metadata").and_then(Value::as_object_mut) {
            metadata.remove("managedFields");
        }
        Ok(Self { metadata: Metadata::decode(root)?, value })
    }
}

impl Cel {
    /// Returns the source that lists the expression's kind.
    pub fn source_spec(&self) -> SourceSpec {
        let api_version = self.api_version.as_str();
        let (group, version) = api_version.split_once('/').unwrap_or(("", api_version));
        let built_in = !group.contains('.') || group.ends_with(".k8s.io");
        SourceSpec {
            group,
            version,
            kind: self.kind.as_str(),
            resource: self.resource.as_str(),
            built_in,
            ..AnyObject::SPEC
        }
    }

    /// Whether the gate selects this object.
    pub fn selects(&self, metadata: &Metadata) -> bool {
        self.namespace.as_ref().is_none_or(|namespace| *namespace == metadata.namespace)
            && self.name.as_ref().is_none_or(|name| *name == metadata.name)
            && self.labels.selector().matches(&metadata.labels)
    }
}

impl Http {
    /// Evaluates a response. The body never appears in the result.
    pub fn evaluate(&self, status: u16, body: &[u8]) -> CustomResult {
        let url = one_line(self.url_without_query());
        let evidence = if status != self.status {
            Evidence::new(Subject::verbatim(url), "status", status.to_string(), self.status.to_string())
        } else if !String::from_utf8_lossy(body).contains(&self.contains) {
            Evidence::new(Subject::verbatim(url), "body", "text not found", one_line(&self.contains))
        } else {
            return Vec::new();
        };
        vec![(Reason::CustomGateFalse, evidence)]
    }
}

impl PromQl {
    /// Evaluates a response from `/api/v1/query`.
    /// Fails if the response is not a complete instant vector or scalar.
    pub fn evaluate(&self, status: u16, body: &[u8]) -> Result<CustomResult, String> {
        let invalid = |why: &str| format!("Prometheus returned {status}: {}", one_line(why));
        let document: Value = serde_json::from_slice(body).map_err(|_| invalid("the body is not JSON"))?;
        if status != 200 || document["status"] != "success" {
            return Err(invalid(document["error"].as_str().unwrap_or("the query failed")));
        }
        // This signals that a store did not respond, so failing series might be missing.
        if document["warnings"].get(0).is_some() || document["isPartial"] == true {
            return Err(invalid(document["warnings"][0].as_str().unwrap_or("partial result")));
        }
        let result = &document["data"]["result"];
        let samples: Vec<(&Value, &Value)> = match (document["data"]["resultType"].as_str(), result.as_array()) {
            (Some("vector"), Some(all)) if all.len() > MAX_ITEMS => {
                return Err(invalid(&format!("more than {MAX_ITEMS} samples")));
            }
            (Some("vector"), Some(all)) => all.iter().map(|sample| (&sample["metric"], &sample["value"][1])).collect(),
            (Some("scalar"), Some(_)) => vec![(&Value::Null, &result[1])],
            _ => return Err(invalid("expected an instant vector or a scalar")),
        };
        if samples.is_empty() && self.expect == Expect::Ones {
            return Ok(vec![(Reason::CustomGateSelectorEmpty, Evidence::new(Part::Query, "samples", "0", ">= 1"))]);
        }
        let mut faults = CustomResult::new();
        for (labels, value) in samples {
            let number: f64 =
                value.as_str().and_then(|text| text.parse().ok()).ok_or_else(|| invalid("a sample is not a number"))?;
            let expected = match self.expect {
                Expect::Ones if number.total_cmp(&1.0).is_eq() => continue,
                Expect::Ones => "1",
                Expect::Nothing => "no sample",
            };
            let labels: Vec<String> =
                labels.as_object().into_iter().flatten().map(|(key, value)| format!("{key}={value}")).collect();
            let series = one_line(&format!("series {{{}}}", labels.join(",")));
            faults.push((
                Reason::CustomGateFalse,
                Evidence::new(Subject::verbatim(series), "value", number.to_string(), expected),
            ));
        }
        // Prometheus returns series in any order, and findings must be stable.
        faults.sort_by(|a, b| a.1.object.cmp(&b.1.object));
        Ok(faults)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::gates::testing::mutations;

    fn vector(values: &[&str]) -> Value {
        let samples: Vec<Value> =
            values.iter().map(|value| json!({"metric": {"job": "a"}, "value": [1, value]})).collect();
        json!({"status": "success", "data": {"resultType": "vector", "result": samples}})
    }

    fn outcome(expect: Expect, status: u16, body: &str) -> &'static str {
        let result =
            PromQl { url: String::new(), query: String::new(), expect, auth: crate::config::HttpAuth::default() }
                .evaluate(status, body.as_bytes());
        result.map_or("error", |faults| faults.first().map_or("passes", |(reason, _)| reason.as_str()))
    }

    #[test]
    fn only_a_complete_prometheus_response_passes() {
        let mut partial = vector(&[]);
        partial["warnings"] = json!(["a store is away"]);
        let of_type =
            |kind: &str, result: Value| json!({"status": "success", "data": {"resultType": kind, "result": result}});
        let no = "CustomGateFalse";
        let rows = [
            (vector(&["1"; MAX_ITEMS]), "passes", no),
            (vector(&["1"; MAX_ITEMS + 1]), "error", "error"),
            (vector(&["1", "0"]), no, no),
            (vector(&["2"]), no, no),
            (vector(&["NaN"]), no, no),
            (vector(&["yes"]), "error", "error"),
            (vector(&[]), "CustomGateSelectorEmpty", "passes"),
            (of_type("scalar", json!([1, "1"])), "passes", no),
            (of_type("matrix", json!([])), "error", "error"),
            (of_type("vector", Value::Null), "error", "error"),
            (partial, "error", "error"),
            (json!([]), "error", "error"),
        ];
        for (body, ones, nothing) in rows {
            let body = body.to_string();
            assert_eq!(
                (outcome(Expect::Ones, 200, &body), outcome(Expect::Nothing, 200, &body)),
                (ones, nothing),
                "{body}"
            );
            assert_eq!(outcome(Expect::Nothing, 503, &body), "error");
        }
        assert_eq!(outcome(Expect::Nothing, 200, &"[".repeat(100_000)), "error");
        for (mutation, mutated) in mutations(&vector(&["0"])) {
            assert_ne!(outcome(Expect::Ones, 200, &mutated.to_string()), "passes", "{mutation}");
        }
    }

    #[test]
    fn http_check_requires_status_and_text() {
        let probe = Http { url: "http://a".to_owned(), status: 200, contains: "ONLINE".to_owned() };
        assert_eq!(probe.evaluate(200, b"\xff ONLINE"), []);
        assert_eq!(probe.evaluate(302, b"ONLINE")[0].1.field, "status");
        assert_eq!(probe.evaluate(200, b"")[0].1.field, "body");
    }
}
