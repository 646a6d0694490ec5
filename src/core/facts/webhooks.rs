//! Admission webhooks that make the API server reject requests while they are unavailable.

use super::source::{Namespaces, Source, SourceSpec};
use super::{Fields, Malformed, Namespace};
use crate::api::SourceId;
use crate::meta::selector::{LabelSelector, Labels};

/// A ValidatingWebhookConfiguration or a MutatingWebhookConfiguration.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Webhooks {
    /// The webhooks that have rules, fail closed and are served inside the cluster.
    pub fail_closed: Vec<FailClosedWebhook>,
}

/// A webhook with `failurePolicy: Fail`.
#[derive(Debug, Clone, PartialEq, Eq)]
#[expect(clippy::struct_excessive_bools, reason = "a webhook can match any combination of requests")]
pub struct FailClosedWebhook {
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
    /// `namespaceSelector`
    pub namespace_selector: LabelSelector,
    /// `objectSelector`
    pub object_selector: LabelSelector,
    /// Whether one of the `matchConditions` negates something and names the Service's namespace. maint does not
    /// evaluate them, and assumes that any other condition is true.
    pub exempts_own_namespace: bool,
}

impl FailClosedWebhook {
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

    fn of(webhook: &Fields<'_>, service: &Fields<'_>) -> Result<Self, Malformed> {
        let selector = |key: &str| match webhook.optional_object(key)? {
            Some(selector) => LabelSelector::of(&selector),
            None => Ok(LabelSelector::default()),
        };
        let (namespace, object_selector) = (service.str("namespace")?, selector("objectSelector")?);
        let mut exempts_own_namespace = false;
        for condition in webhook.objects("matchConditions")? {
            let expression = condition.str("expression")?;
            exempts_own_namespace |=
                expression.contains('!') && expression.split(['"', '\'']).any(|literal| literal == namespace);
        }
        let on_pod = |operation, subresource| has_rule(webhook, operation, "pods", subresource);
        let on_subresource = on_pod("CREATE", "binding")? || on_pod("CREATE", "eviction")?;
        Ok(Self {
            name: webhook.str("name")?.to_owned(),
            namespace: namespace.to_owned(),
            service: service.str("name")?.to_owned(),
            on_create: on_pod("CREATE", "")?,
            on_kubelet: on_pod("DELETE", "")? || on_pod("UPDATE", "status")?,
            on_cordon: has_rule(webhook, "UPDATE", "nodes", "")?,
            on_subresource: on_subresource && object_selector.matches(&Labels::default()),
            namespace_selector: selector("namespaceSelector")?,
            object_selector,
            exempts_own_namespace,
        })
    }
}

/// Whether a rule matches an operation on `pods` or `nodes`, or on a subresource unless that is empty. Follows the API
/// server's `webhook/predicates/rules`, where `pods/*` also matches the pod itself.
fn has_rule(webhook: &Fields<'_>, operation: &str, resource: &str, subresource: &str) -> Result<bool, Malformed> {
    let fits = |pattern: &str, value: &str| pattern == "*" || pattern == value;
    for rule in webhook.objects("rules")? {
        let has = |key: &str, value: &str| rule.strings(key).map(|all| all.iter().any(|pattern| fits(pattern, value)));
        let has_resource = rule.strings("resources")?.iter().any(|entry| {
            let (main, sub) = entry.split_once('/').unwrap_or((entry.as_str(), ""));
            fits(main, resource) && fits(sub, subresource)
        });
        let other_scope = if resource == "nodes" { "Namespaced" } else { "Cluster" };
        if has_resource
            && rule.optional_str("scope")? != Some(other_scope)
            && has("operations", operation)?
            && has("apiGroups", "")?
            && has("apiVersions", "v1")?
        {
            return Ok(true);
        }
    }
    Ok(false)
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
        let mut closed = Vec::new();
        for webhook in root.objects("webhooks")? {
            // Not set means Fail (admissionregistration.k8s.io/v1).
            if webhook.optional_str("failurePolicy")? == Some("Ignore") || webhook.objects("rules")?.is_empty() {
                continue;
            }
            if let Some(service) = webhook.object("clientConfig")?.optional_object("service")? {
                closed.push(FailClosedWebhook::of(&webhook, &service)?);
            }
        }
        Ok(Self { fail_closed: closed })
    }
}
