//! The stored state of the workloads that a run does not move.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{DowntimeStatus, Incident, MaintenanceStatus};

/// The failing workloads that had no pod on the node, as `namespace/name`. They hold no run.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct OtherWorkloads {
    /// Those that lacked working pods at the cordon.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub failing_before: Vec<String>,
    /// Those that worked at the cordon, and not at the end of the run. The list can be truncated.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub newly_failing: Vec<String>,
}

impl MaintenanceStatus {
    /// See [`OtherWorkloads::newly_failing`].
    pub fn newly_failing(&self) -> &[String] {
        self.other_workloads.as_ref().map_or(&[], |others| &others.newly_failing)
    }

    /// The downtime for a message. It covers only the node's workloads, so it must not say that none was down while
    /// another one is failing, or after another node has failed. An unexpected outage of the API can hide such a failure.
    pub fn reported_downtime(&self) -> Option<&DowntimeStatus> {
        let may_omit = !self.newly_failing().is_empty() || self.incidents.iter().any(may_be_node_failure);
        self.downtime.as_ref().filter(|downtime| !may_omit || downtime.affected().next().is_some())
    }
}

/// Whether another node has failed, or an unexpected outage of the API may have hidden that.
fn may_be_node_failure(incident: &Incident) -> bool {
    incident.unexpected || !incident.node.is_empty()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_downtime_is_claimed_if_another_node_may_have_failed() {
        let rows = [("", false, true), ("", true, false), ("worker3", false, false)];
        for (node, unexpected, is_reported) in rows {
            let status = MaintenanceStatus {
                downtime: Some(DowntimeStatus { complete: true, ..DowntimeStatus::default() }),
                incidents: vec![Incident { node: node.to_owned(), unexpected, ..Incident::default() }],
                ..MaintenanceStatus::default()
            };
            assert_eq!(status.reported_downtime().is_some(), is_reported, "{node} {unexpected}");
        }
    }
}
