//! ClusterRoles and ClusterRoleBindings, which show the namespaces that an administrator has given power over the cluster.

use std::collections::BTreeSet;

use super::source::{Namespaces, Source, SourceSpec};
use super::{Fields, Malformed};
use crate::api::SourceId;

const GROUP: &str = "rbac.authorization.k8s.io";

/// The resources whose writer can take over nodes or other namespaces, by API group.
const POWERFUL: [(&str, &str); 8] = [
    ("", "nodes"),
    ("", "nodes/status"),
    ("", "pods"),
    ("", "persistentvolumes"),
    ("admissionregistration.k8s.io", "mutatingwebhookconfigurations"),
    ("admissionregistration.k8s.io", "validatingwebhookconfigurations"),
    ("cilium.io", "ciliumnodes"),
    (GROUP, "clusterrolebindings"),
];

/// What a ClusterRole allows. Each level counts as including the previous one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Power {
    /// Nothing that a cluster component needs, as with the role `view`.
    Ordinary,
    /// It can read all Nodes.
    ReadsNodes,
    /// It can write all Nodes, or all objects of a kind that is as powerful.
    Writes,
}

/// A ClusterRole.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClusterRole {
    /// `metadata.name`
    pub name: String,
    /// The most that any of its `rules` allows.
    pub power: Power,
}

impl Source for ClusterRole {
    const SPEC: SourceSpec = SourceSpec {
        id: SourceId::ClusterRoles,
        group: GROUP,
        version: "v1",
        kind: "ClusterRole",
        resource: "clusterroles",
        namespaces: Namespaces::All,
        label_selector: None,
        max_age_seconds: 30,
        built_in: true,
    };

    fn decode(root: &Fields<'_>) -> Result<Self, Malformed> {
        let mut power = Power::Ordinary;
        for rule in root.objects("rules")? {
            let rule = PolicyRule::decode(&rule)?;
            if POWERFUL.into_iter().any(|resource| rule.allows(resource, ["create", "update", "patch"])) {
                power = Power::Writes;
            } else if rule.allows(("", "nodes"), ["get", "list", "watch"]) {
                power = power.max(Power::ReadsNodes);
            }
        }
        Ok(Self { name: root.object("metadata")?.str("name")?.to_owned(), power })
    }
}

/// An entry of a ClusterRole's `rules`.
struct PolicyRule {
    groups: Vec<String>,
    resources: Vec<String>,
    verbs: Vec<String>,
    names: Vec<String>,
}

impl PolicyRule {
    fn decode(rule: &Fields<'_>) -> Result<Self, Malformed> {
        Ok(Self {
            groups: rule.strings("apiGroups")?,
            resources: rule.strings("resources")?,
            verbs: rule.strings("verbs")?,
            names: rule.strings("resourceNames")?,
        })
    }

    /// Whether it allows one of these verbs on all objects of a resource.
    fn allows(&self, (group, resource): (&str, &str), verbs: [&str; 3]) -> bool {
        self.names.is_empty()
            && includes(&self.groups, group)
            && includes(&self.resources, resource)
            && verbs.iter().any(|verb| includes(&self.verbs, verb))
    }
}

fn includes(list: &[String], wanted: &str) -> bool {
    list.iter().any(|entry| entry == wanted || entry == "*")
}

/// A ClusterRoleBinding.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClusterRoleBinding {
    /// `metadata.name`
    pub name: String,
    /// `roleRef.name`
    pub role: String,
    /// The namespaces whose service accounts are among its `subjects`.
    pub namespaces: BTreeSet<String>,
}

impl ClusterRoleBinding {
    /// The namespace of the service accounts that a subject stands for. A group of all service accounts has none.
    /// Fails if a field has the wrong type.
    pub fn namespace_of<'a>(subject: &Fields<'a>) -> Result<Option<&'a str>, Malformed> {
        let name = subject.str("name")?;
        Ok(match subject.str("kind")? {
            "ServiceAccount" => subject.optional_str("namespace")?,
            "User" => name.strip_prefix("system:serviceaccount:").and_then(|rest| Some(rest.split_once(':')?.0)),
            "Group" => name.strip_prefix("system:serviceaccounts:"),
            _ => None,
        })
    }
}

impl Source for ClusterRoleBinding {
    const SPEC: SourceSpec = SourceSpec {
        id: SourceId::ClusterRoleBindings,
        kind: "ClusterRoleBinding",
        resource: "clusterrolebindings",
        ..ClusterRole::SPEC
    };

    fn decode(root: &Fields<'_>) -> Result<Self, Malformed> {
        let mut namespaces = BTreeSet::new();
        for subject in root.objects("subjects")? {
            namespaces.extend(Self::namespace_of(&subject)?.map(str::to_owned));
        }
        let name = root.object("metadata")?.str("name")?.to_owned();
        Ok(Self { name, role: root.object("roleRef")?.str("name")?.to_owned(), namespaces })
    }
}
