//! Finds the labels by which a Prometheus of the Prometheus Operator selects maint's ServiceMonitor and rules.

use std::collections::BTreeMap;

use crate::api::meta::selector::{LabelSelector, Labels};
use crate::facts::custom::AnyObject;
use crate::facts::{Fields, Listed, Malformed, Metadata, Observation, Source, SourceSpec};

/// The label that the chart gives to all its objects.
const PART_OF: (&str, &str) = ("app.kubernetes.io/part-of", "maint");

/// A `Prometheus` object. Only `maint init --values` reads it, with the user's permissions.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Prometheus {
    metadata: Metadata,
    /// For ServiceMonitors and for rules. Without a selector, it selects no object.
    objects: [Option<LabelSelector>; 2],
    /// The same for their namespaces. Without a selector, it selects only its own.
    namespaces: [Option<LabelSelector>; 2],
}

impl Source for Prometheus {
    const SPEC: SourceSpec = SourceSpec {
        group: "monitoring.coreos.com",
        version: "v1",
        kind: "Prometheus",
        resource: "prometheuses",
        ..AnyObject::SPEC
    };

    fn decode(root: &Fields<'_>) -> Result<Self, Malformed> {
        let spec = root.object("spec")?;
        let selector = |key: &'static str| spec.optional_object(key)?.as_ref().map(LabelSelector::decode).transpose();
        Ok(Self {
            metadata: Metadata::decode(root)?,
            objects: [selector("serviceMonitorSelector")?, selector("ruleSelector")?],
            namespaces: [selector("serviceMonitorNamespaceSelector")?, selector("ruleNamespaceSelector")?],
        })
    }
}

impl Prometheus {
    /// The labels with which it selects both objects in a new namespace, if there are any.
    fn labels_for(&self, namespace: &str) -> Option<BTreeMap<String, String>> {
        let mut labels = BTreeMap::new();
        for selector in self.objects.iter().flatten() {
            for (key, operator, values) in &selector.expressions {
                if ["In", "Exists"].contains(&operator.as_str()) {
                    labels
                        .entry(key.clone())
                        .or_insert_with(|| values.first().map_or(PART_OF.1, String::as_str).into());
                }
            }
            labels.extend(selector.match_labels.entries().map(|(key, value)| (key.clone(), value.clone())));
        }
        labels.remove(PART_OF.0);
        let all: Labels = labels.iter().map(|(key, value)| (key.as_str(), value.as_str())).chain([PART_OF]).collect();
        let of_namespace = Labels::from_iter([("kubernetes.io/metadata.name", namespace)]);
        let selects_objects = self.objects.iter().all(|selector| selector.as_ref().is_some_and(|by| by.matches(&all)));
        let selects_namespace = self.namespaces.iter().all(|selector| match selector {
            Some(by) => by.matches(&of_namespace),
            None => self.metadata.namespace == namespace,
        });
        (selects_objects && selects_namespace).then_some(labels)
    }
}

/// The name of the first Prometheus that can select maint's objects, and the labels that they need.
/// Fails with a warning if there may be a Prometheus, but none is known to select them.
pub(super) fn find(
    listed: &Listed<Prometheus>,
    namespace: &str,
) -> Result<Option<(String, BTreeMap<String, String>)>, String> {
    let found = listed.valid().find_map(|each| Some((each.metadata.full_name(), each.labels_for(namespace)?)));
    match listed {
        Observation::Failed { detail, .. } => {
            Err(format!("monitoring is off, because Prometheus is unknown: {detail}"))
        }
        Observation::Known { value, .. } if found.is_none() && !value.is_empty() => Err(format!(
            "monitoring is off, because no Prometheus selects both ServiceMonitors and rules in namespace {namespace}: \
             change its selectors, or set monitoring.enabled and monitoring.labels yourself"
        )),
        _ => Ok(found),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::facts::FailureKind;
    use crate::testing::{absent, failed, valid};

    fn prometheus(objects: &Value, namespaces: &Value) -> Value {
        json!({"metadata": {"name": "main", "namespace": "monitoring"}, "spec": {
            "serviceMonitorSelector": objects, "ruleSelector": objects,
            "serviceMonitorNamespaceSelector": namespaces, "ruleNamespaceSelector": namespaces,
        }})
    }

    #[test]
    fn finds_the_labels_that_a_prometheus_selects() {
        let labels = |labels: Value| json!({"matchLabels": labels});
        let any_of = json!({"matchExpressions": [{"key": "team", "operator": "In", "values": ["a", "b"]}]});
        // The selectors for objects and namespaces, maint's namespace, and the labels.
        let rows = [
            (labels(json!({"release": "stack"})), json!({}), "maint", Some(json!({"release": "stack"}))),
            (json!({}), json!({}), "maint", Some(json!({}))),
            (any_of, json!({}), "maint", Some(json!({"team": "a"}))),
            (json!({}), Value::Null, "monitoring", Some(json!({}))),
            (json!({}), Value::Null, "maint", None),
            (json!({}), labels(json!({"monitored": "true"})), "maint", None),
            (Value::Null, json!({}), "maint", None),
            (labels(json!({"app.kubernetes.io/part-of": "shop"})), json!({}), "maint", None),
        ];
        for (objects, namespaces, namespace, expected) in rows {
            let found = find(&valid(&[prometheus(&objects, &namespaces)]), namespace);
            let found = found.ok().map(|found| json!(found.expect("a Prometheus").1));
            assert_eq!(found, expected, "{objects} in {namespaces}");
        }
        assert_eq!(find(&absent(), "maint"), Ok(None));
        assert!(find(&failed(FailureKind::Forbidden), "maint").is_err());
    }
}
