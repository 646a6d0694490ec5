//! The Plan kind of system-upgrade-controller (`upgrade.cattle.io/v1`).

use super::source::{Namespaces, Source, SourceSpec};
use super::{Condition, Fields, Malformed, Metadata, TriState};
use crate::api::SourceId;

/// An upgrade plan: the nodes to upgrade, the version and the concurrency.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Plan {
    /// Name, namespace, deletion.
    pub metadata: Metadata,
    /// `spec.concurrency`: the number of nodes upgraded at a time. The API omits 0, which means that no upgrade starts.
    pub concurrency: i64,
    /// Whether `spec.cordon` or `spec.drain` is set. The controller then removes any cordon of a node that it has upgraded.
    pub cordons: bool,
    /// `status.applying`: the names of the nodes being upgraded. The API omits an empty list.
    pub applying: Vec<String>,
    /// `status.conditions`
    pub conditions: Vec<Condition>,
}

impl Plan {
    /// The `Complete` condition, which means that all selected nodes run the latest version. It is absent in older
    /// releases and when the plan's spec was rejected.
    pub fn complete(&self) -> Option<&Condition> {
        self.conditions.iter().find(|condition| condition.kind == "Complete")
    }

    /// Whether the plan is incomplete and can start on a node by itself, when its window opens or on a retry.
    pub fn is_pending(&self) -> bool {
        self.concurrency > 0 && self.complete().is_some_and(|complete| complete.status != TriState::True)
    }
}

impl Source for Plan {
    const SPEC: SourceSpec = SourceSpec {
        id: SourceId::UpgradePlans,
        group: "upgrade.cattle.io",
        version: "v1",
        kind: "Plan",
        resource: "plans",
        namespaces: Namespaces::All,
        label_selector: None,
        max_age_seconds: 30,
        built_in: false,
    };

    fn decode(root: &Fields<'_>) -> Result<Self, Malformed> {
        // A plan without a status has not been reconciled yet and can start at any time, so it counts as malformed.
        let (spec, status) = (root.object("spec")?, root.object("status")?);
        Ok(Self {
            metadata: Metadata::decode(root)?,
            concurrency: spec.optional_i64("concurrency")?.unwrap_or(0),
            cordons: spec.optional_bool("cordon")? == Some(true) || spec.optional_object("drain")?.is_some(),
            applying: status.strings("applying")?,
            conditions: Condition::list(&status)?,
        })
    }
}
