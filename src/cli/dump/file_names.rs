//! What the name of a damaged file shows about its content.

use std::path::Path;

use maint_core::facts::SOURCES;

use super::coverage::{Subject, long_name};
use super::objects::Objects;

const CRD_GROUP: &str = "apiextensions.k8s.io";
const CRDS: &str = "customresourcedefinitions";

/// Kubernetes' other resources by API group. A name that is not listed might stand for anything, such as `all`.
const OTHER_RESOURCES: [(&str, &str); 15] = [
    ("", "componentstatuses endpoints events limitranges podtemplates resourcequotas secrets serviceaccounts"),
    (
        "admissionregistration.k8s.io",
        "mutatingadmissionpolicies mutatingadmissionpolicybindings validatingadmissionpolicies \
         validatingadmissionpolicybindings",
    ),
    ("apiregistration.k8s.io", "apiservices"),
    ("apps", "controllerrevisions"),
    ("batch", "cronjobs"),
    ("certificates.k8s.io", "certificatesigningrequests"),
    ("coordination.k8s.io", "leasecandidates"),
    ("events.k8s.io", "events"),
    ("flowcontrol.apiserver.k8s.io", "flowschemas prioritylevelconfigurations"),
    ("networking.k8s.io", "ingressclasses ingresses ipaddresses networkpolicies servicecidrs"),
    ("node.k8s.io", "runtimeclasses"),
    ("rbac.authorization.k8s.io", "rolebindings roles"),
    ("resource.k8s.io", "deviceclasses resourceclaims resourceclaimtemplates resourceslices"),
    ("scheduling.k8s.io", "priorityclasses"),
    ("storage.k8s.io", "csidrivers csinodes csistoragecapacities storageclasses volumeattributesclasses"),
];

/// The kinds that a file is named after, if maint reads none of them. Empty if maint might need the file.
pub(super) fn unread_kinds(file: &Path, objects: &Objects) -> Vec<Subject> {
    let stem = stem(file);
    let (resource, group) = stem.split_once('.').unwrap_or((&stem, ""));
    let resource = long_name(resource);
    let built_in = OTHER_RESOURCES.iter().flat_map(|(group, all)| all.split(' ').map(move |name| (name, *group)));
    let custom =
        objects.of_kind(CRD_GROUP, "CustomResourceDefinition").iter().filter_map(|crd| crd.name.split_once('.'));
    let mut kinds: Vec<(&str, &str)> =
        built_in.chain(custom).filter(|known| known.0 == resource && (group.is_empty() || known.1 == group)).collect();
    // Another group can have a resource of the same name, so only a known group rules out the one that maint reads.
    if is_read(resource) && (group.is_empty() || kinds.is_empty()) {
        return Vec::new();
    }
    // `kubectl get` leaves an empty file for a kind that is not installed.
    if kinds.is_empty() && is_full_name(resource, group) {
        kinds.push((resource, group));
    }
    let subjects = kinds.into_iter().map(|(resource, group)| Subject::Kind((group.to_owned(), resource.to_owned())));
    let subjects: Vec<Subject> = subjects.collect();
    if subjects.iter().any(Subject::is_read) { Vec::new() } else { subjects }
}

/// Whether a word of the name is a resource that maint reads, as in `pods-media.json`.
pub(super) fn mentions_read_kind(file: &Path) -> bool {
    stem(file).split(|c: char| !c.is_ascii_alphabetic()).any(|word| is_read(long_name(word)))
}

fn stem(file: &Path) -> String {
    file.file_stem().unwrap_or_default().to_string_lossy().to_ascii_lowercase()
}

fn is_read(resource: &str) -> bool {
    resource == CRDS || SOURCES.iter().any(|spec| spec.resource == resource)
}

/// Whether the parts have the form of a custom resource's full name, such as `certificates.cert-manager.io`.
fn is_full_name(resource: &str, group: &str) -> bool {
    let is_plural = resource.ends_with('s') && resource.bytes().all(|byte| byte.is_ascii_lowercase());
    is_plural && group.rsplit_once('.').is_some_and(|(_, top)| ["io", "com", "org", "dev", "sh", "net"].contains(&top))
}
