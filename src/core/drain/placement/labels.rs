//! Finds the labels by which a rule or an affinity can select the pods of one workload.

use std::collections::BTreeMap;

use crate::drain::model::view::DrainView;
use crate::drain::pod::workload::is_same_workload;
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

/// The labels that differ between the pods of a workload, or between its versions.
const CHANGING_LABELS: [&str; 8] = [
    "pod-template-hash",
    "controller-revision-hash",
    "statefulset.kubernetes.io/pod-name",
    "apps.kubernetes.io/pod-index",
    "app.kubernetes.io/version",
    "helm.sh/chart",
    "chart",
    "version",
];

type Selector<'p> = BTreeMap<&'p str, &'p String>;

/// The labels that are known to last, for an affinity. `None` if they would also select a pod of another workload.
pub(in crate::drain) fn identifying_labels<'p>(view: &DrainView<'_>, pod: &'p Pod) -> Option<Selector<'p>> {
    unique_labels(view, pod, |key| NAME_LABELS.contains(&key))
}

/// The same for a drain rule, which can use the user's own labels too. If one of those changes, the pod only stays again.
pub(in crate::drain) fn labels_for_rule<'p>(view: &DrainView<'_>, pod: &'p Pod) -> Option<Selector<'p>> {
    identifying_labels(view, pod).or_else(|| unique_labels(view, pod, |key| !CHANGING_LABELS.contains(&key)))
}

fn unique_labels<'p>(view: &DrainView<'_>, pod: &'p Pod, is_used: impl Fn(&str) -> bool) -> Option<Selector<'p>> {
    let all = pod.metadata.labels.entries().map(|(key, value)| (key.as_str(), value));
    let labels: Selector<'p> = all.filter(|(key, _)| is_used(key)).collect();
    if labels.is_empty() {
        return None;
    }

    for other in view.facts.target_pods.valid().chain(view.facts.other_pods.valid()) {
        if other.metadata.namespace == pod.metadata.namespace
            && !is_same_workload(other, pod)
            && labels.iter().all(|(key, value)| other.metadata.labels.get(key) == Some(value))
        {
            return None;
        }
    }
    Some(labels)
}
