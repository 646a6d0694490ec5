//! Admission webhooks that make the API server reject requests while they are unavailable.

use super::source::{Namespaces, Source, SourceSpec};
use super::{Fields, Malformed};
use crate::api::SourceId;

/// A ValidatingWebhookConfiguration or a MutatingWebhookConfiguration.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Webhooks {
    /// The webhooks that have rules, fail closed and are served inside the cluster.
    pub fail_closed: Vec<FailClosedWebhook>,
}

/// A webhook with `failurePolicy: Fail`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FailClosedWebhook {
    /// `name`
    pub name: String,
    /// `clientConfig.service.namespace`
    pub namespace: String,
    /// `clientConfig.service.name`
    pub service: String,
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
                closed.push(FailClosedWebhook {
                    name: webhook.str("name")?.to_owned(),
                    namespace: service.str("namespace")?.to_owned(),
                    service: service.str("name")?.to_owned(),
                });
            }
        }
        Ok(Self { fail_closed: closed })
    }
}
