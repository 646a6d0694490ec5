//! Admission webhooks whose absence makes the API server reject requests, or create pods unchanged.

use super::source::{Namespaces, Source, SourceSpec};
use super::{Endpoint, EndpointSlice, Facts, Fields, Malformed, Namespace, Pod};
use crate::api::meta::selector::{LabelSelector, Labels};
use crate::api::{SourceId, names};

/// The API groups and resources that a shutdown, its start or the leader writes, apart from pods and nodes.
const OWN_OBJECTS: [(&str, &str, &str); 6] = [
    ("", "configmaps", ""),
    ("coordination.k8s.io", "leases", ""),
    ("rbac.authorization.k8s.io", "roles", ""),
    ("rbac.authorization.k8s.io", "rolebindings", ""),
    (names::GROUP, "maintenancereports", ""),
    (names::GROUP, "maintenancereports", "status"),
];

/// A ValidatingWebhookConfiguration or a MutatingWebhookConfiguration.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Webhooks {
    /// The webhooks that have rules, fail closed and are served inside the cluster.
    pub fail_closed: Vec<Webhook>,
    /// Those that fail open and are called for new pods. See [`Facts::injectors`].
    fail_open: Vec<Webhook>,
}

/// A webhook that is served inside the cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
#[expect(clippy::struct_excessive_bools, reason = "a webhook can match any combination of requests")]
pub struct Webhook {
    /// `name`
    pub name: String,
    /// `clientConfig.service.namespace`
    pub namespace: String,
    /// `clientConfig.service.name`
    pub service: String,
    /// Whether a rule matches the creation of a pod.
    pub on_create: bool,
    /// Whether it is called for the Binding or the Eviction of a pod. These objects have no labels.
    pub on_subresource: bool,
    /// Whether it is called when a kubelet reports a pod's status or removes a terminated pod.
    pub on_kubelet: bool,
    /// Whether it is called for a change of a Node, such as a cordon.
    pub on_cordon: bool,
    /// Whether it is called for the creation or a change of the kinds in which maint keeps its state.
    pub on_own_objects: bool,
    /// `namespaceSelector`
    pub namespace_selector: LabelSelector,
    /// `objectSelector`
    pub object_selector: LabelSelector,
    /// Whether one of the `matchConditions` negates something and names the Service's namespace. maint does not
    /// evaluate them, and assumes that any other condition is true.
    pub exempts_own_namespace: bool,
}

impl Webhook {
    /// Whether it can reject the eviction of a pod or its replacement.
    pub const fn affects_pods(&self) -> bool {
        self.on_create || self.on_subresource || self.on_kubelet
    }

    /// Whether it is called between the eviction of a pod with these labels and the start of its replacement, if it
    /// applies to the pod's namespace.
    pub fn selects(&self, labels: &Labels) -> bool {
        self.on_subresource || ((self.on_create || self.on_kubelet) && self.object_selector.matches(labels))
    }

    /// Whether it can reject any request that a drain depends on.
    pub const fn affects_drain(&self) -> bool {
        self.affects_pods() || self.on_cordon
    }

    /// Whether it can reject any request that a shutdown or its start depends on.
    pub const fn affects_shutdown(&self) -> bool {
        self.affects_drain() || self.on_own_objects
    }

    /// Whether it may apply to the objects of a namespace. One that was not read may have any labels.
    pub fn may_cover(&self, name: &str, facts: &Facts) -> bool {
        let namespace = facts.namespaces.named(name);
        if self.excludes_namespace(name) {
            return false;
        }
        match namespace {
            Some(namespace) if self.needs_namespace_labels() => {
                self.namespace_selector.matches(&namespace.metadata.labels)
            }
            _ => true,
        }
    }

    /// Whether it may be called between the deletion of the pod and the start of its replacement.
    pub fn may_intercept(&self, pod: &Pod, facts: &Facts) -> bool {
        self.selects(&pod.metadata.labels) && self.may_cover(&pod.metadata.namespace, facts)
    }

    /// The endpoints of its Service that accept requests.
    pub fn ready_endpoints<'a>(&self, slices: impl Iterator<Item = &'a EndpointSlice>) -> Vec<&'a Endpoint> {
        let own = slices.filter(|slice| slice.belongs_to(&self.namespace, &self.service));
        own.flat_map(|slice| &slice.endpoints).filter(|endpoint| endpoint.ready && !endpoint.terminating).collect()
    }

    /// Whether its Service is known to be an alias for a host outside the cluster, which maint does not check.
    pub fn is_external(&self, facts: &Facts) -> bool {
        let mut aliases = facts.webhook_services.valid().filter(|service| service.is_external_name);
        aliases.any(|service| service.metadata.namespace == self.namespace && service.metadata.name == self.service)
    }

    /// Whether its namespace selector depends on more than the name of the namespace.
    pub fn needs_namespace_labels(&self) -> bool {
        let LabelSelector { match_labels, expressions } = &self.namespace_selector;
        match_labels.keys().chain(expressions.iter().map(|(key, ..)| key)).any(|key| key != Namespace::NAME_LABEL)
    }

    /// Whether the name of a namespace is enough to show that the webhook does not apply to it.
    pub fn excludes_namespace(&self, name: &str) -> bool {
        let mut by_name = self.namespace_selector.clone();
        by_name.match_labels =
            by_name.match_labels.entries().filter(|(key, _)| *key == Namespace::NAME_LABEL).collect();
        by_name.expressions.retain(|(key, ..)| key == Namespace::NAME_LABEL);
        (self.exempts_own_namespace && name == self.namespace)
            || !by_name.matches(&Labels::from_iter([(Namespace::NAME_LABEL, name)]))
    }

    fn decode(webhook: &Fields<'_>, service: &Fields<'_>) -> Result<Self, Malformed> {
        let (namespace, object_selector) = (service.str("namespace")?, selector(webhook, "objectSelector")?);
        let mut exempts_own_namespace = false;
        for condition in webhook.objects("matchConditions")? {
            let expression = condition.str("expression")?;
            exempts_own_namespace |=
                expression.contains('!') && expression.split(['"', '\'']).any(|literal| literal == namespace);
        }
        let on_pod = |operation, subresource| has_rule(webhook, operation, ("", "pods", subresource));
        let on_subresource = on_pod("CREATE", "binding")? || on_pod("CREATE", "eviction")?;

        let mut on_own_objects = false;
        for kind in OWN_OBJECTS {
            on_own_objects |= has_rule(webhook, "CREATE", kind)? || has_rule(webhook, "UPDATE", kind)?;
        }

        Ok(Self {
            name: webhook.str("name")?.to_owned(),
            namespace: namespace.to_owned(),
            service: service.str("name")?.to_owned(),
            on_create: on_pod("CREATE", "")?,
            on_kubelet: on_pod("DELETE", "")? || on_pod("UPDATE", "status")?,
            on_cordon: has_rule(webhook, "UPDATE", ("", "nodes", ""))?,
            on_own_objects,
            on_subresource: on_subresource && object_selector.matches(&Labels::default()),
            namespace_selector: selector(webhook, "namespaceSelector")?,
            object_selector,
            exempts_own_namespace,
        })
    }
}

/// A missing selector matches everything.
fn selector(webhook: &Fields<'_>, key: &str) -> Result<LabelSelector, Malformed> {
    match webhook.optional_object(key)? {
        Some(selector) => LabelSelector::decode(&selector),
        None => Ok(LabelSelector::default()),
    }
}

/// Whether a rule matches an operation on a resource of an API group, or on its subresource unless that is empty. Follows
/// the API server's `webhook/predicates/rules`, where `pods/*` also matches the pod itself.
fn has_rule(webhook: &Fields<'_>, operation: &str, kind: (&str, &str, &str)) -> Result<bool, Malformed> {
    let (group, resource, subresource) = kind;
    let version = if group == names::GROUP { "v1alpha1" } else { "v1" };
    let other_scope = if resource == "nodes" || group == names::GROUP { "Namespaced" } else { "Cluster" };

    for rule in webhook.objects("rules")? {
        let has = |key: &str, value: &str| rule.strings(key).map(|all| all.iter().any(|pattern| fits(pattern, value)));
        let has_resource = rule.strings("resources")?.iter().any(|entry| {
            let (main, sub) = entry.split_once('/').unwrap_or((entry.as_str(), ""));
            fits(main, resource) && fits(sub, subresource)
        });
        if has_resource
            && rule.optional_str("scope")? != Some(other_scope)
            && has("operations", operation)?
            && has("apiGroups", group)?
            && has("apiVersions", version)?
        {
            return Ok(true);
        }
    }
    Ok(false)
}

fn fits(pattern: &str, value: &str) -> bool {
    pattern == "*" || pattern == value
}

impl Facts {
    /// The webhooks that make the API server reject requests while they are unavailable.
    pub fn fail_closed_webhooks(&self) -> impl Iterator<Item = &Webhook> {
        let configurations = self.validating_webhooks.valid().chain(self.mutating_webhooks.valid());
        configurations.flat_map(|configuration| &configuration.fail_closed)
    }

    /// The webhooks that change new pods and fail open. A pod that is created while one is unavailable lacks what it
    /// adds, such as a sidecar.
    pub fn injectors(&self) -> impl Iterator<Item = &Webhook> {
        self.mutating_webhooks.valid().flat_map(|configuration| &configuration.fail_open)
    }
}

impl Webhooks {
    /// The source spec for MutatingWebhookConfigurations.
    pub const MUTATING: SourceSpec = SourceSpec {
        id: SourceId::MutatingWebhooks,
        kind: "MutatingWebhookConfiguration",
        resource: "mutatingwebhookconfigurations",
        ..<Self as Source>::SPEC
    };
}

impl Source for Webhooks {
    const SPEC: SourceSpec = SourceSpec {
        id: SourceId::ValidatingWebhooks,
        group: "admissionregistration.k8s.io",
        version: "v1",
        kind: "ValidatingWebhookConfiguration",
        resource: "validatingwebhookconfigurations",
        namespaces: Namespaces::All,
        label_selector: None,
        max_age_seconds: 30,
        built_in: true,
    };
    const DISPLAY_NAME: &'static str = "webhook configuration";

    fn decode(root: &Fields<'_>) -> Result<Self, Malformed> {
        let mut found = Self { fail_closed: Vec::new(), fail_open: Vec::new() };
        for fields in root.objects("webhooks")? {
            if fields.objects("rules")?.is_empty() {
                continue;
            }
            let Some(service) = fields.object("clientConfig")?.optional_object("service")? else { continue };
            let webhook = Webhook::decode(&fields, &service)?;

            // Not set means Fail (admissionregistration.k8s.io/v1).
            if fields.optional_str("failurePolicy")? != Some("Ignore") {
                found.fail_closed.push(webhook);
            } else if webhook.on_create {
                found.fail_open.push(webhook);
            }
        }
        Ok(found)
    }
}
