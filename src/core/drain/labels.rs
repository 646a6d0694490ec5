//! Finds the labels by which a rule or an affinity can select the pods of one workload.

use std::collections::BTreeMap;

use super::guard::is_same_workload;
use super::view::DrainView;
use crate::facts::Pod;

/// The labels that name an application, and stay the same when it is upgraded.
const NAME_LABELS: [&str; 8] = [
    "app.kubernetes.io/name",
    "app.kubernetes.io/instance",
    "app.kubernetes.io/component",
    "app.kubernetes.io/controller",
    "app",
    "component",
    "k8s-app",
    "name",
];

/// `None` if they would also select a known pod of another workload in its namespace.
pub(super) fn identifying_labels<'p>(view: &DrainView<'_>, pod: &'p Pod) -> Option<BTreeMap<&'static str, &'p String>> {
    let labels: BTreeMap<&str, &String> =
        NAME_LABELS.into_iter().filter_map(|key| Some((key, pod.metadata.labels.get(key)?))).collect();
    let is_mistaken = |other: &Pod| {
        other.metadata.namespace == pod.metadata.namespace
            && !is_same_workload(other, pod)
            && labels.iter().all(|(key, value)| other.metadata.labels.get(key) == Some(value))
    };

    let mut known = view.facts.target_pods.valid().chain(view.facts.other_pods.valid());
    (!labels.is_empty() && !known.any(is_mistaken)).then_some(labels)
}
