//! Gate `databases`: PostgreSQL clusters are healthy, and a primary on the node can switch over.
//!
//! Checks, for each CloudNativePG cluster:
//! - start: all instances are ready, the cluster is Ready, and there is no switchover or fencing. A primary on the
//!   target needs a Ready instance on another Ready, schedulable node, or standbys that the drain moves to one. A
//!   cluster without an instance on the target only warns. An instance on the target needs a running operator, with the
//!   cluster's plugins. Disabled reconciliation blocks the drain of a primary, and warns for any other instance on the
//!   target. See `replication` for synchronous standbys, WAL archiving and timelines.
//! - handover: there is no switchover, no primary is on the target, and at most one instance is not ready. With
//!   strategy cordon-only, or for a single instance without a budget, only the switchover is checked.
//! - settle: all instances are ready and there is no switchover. A problem that is no worse than at the start only
//!   warns.
//!
//! An instance is ready only if both the status of its cluster and its pod say so.
//!
//! Hibernated clusters without pods are skipped. For each database in `[[databases]]`, all pods must be Ready at start
//! and settle, and one must be Ready on another node at handover after a drain.
//!
//! A database that has lost an instance to another run, and has none on the target, is left to that run.
//!
//! Why: the cordon triggers a switchover, which needs a Ready instance on another node. Without one, the primary's
//! budget makes the drain hang (cloudnative-pg#2570, #8882, #10103), and without a budget the database goes down.
//!
//! Source of truth: `postgresql.cnpg.io/v1` Clusters, their pods (label `cnpg.io/cluster`) and core Nodes. The API does
//! not show whether a replica's WAL receiver is active. Gate `workloads` covers node-bound volumes, and gate `backups`
//! covers backups.
//!
//! Scopes: all, because a cordon alone moves primaries.
//!
//! When unknown: a list could not be read, an object is malformed, or there are fewer pods than ready instances.
//!
//! Runbook: `runbooks/reasons/Database*.md`

mod cluster;
mod labeled;
pub(super) mod operator;
mod replication;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;

use super::support::batch::{AffectedIndex, Affects, nodes_that};
use super::support::parallel::OtherRuns;
use super::support::reading::require_readable;
use super::support::storage::{NodeIndex, required};
use super::{Batch, Check, GateInput, GateSpec, Options, Read};
use crate::api::{Finding, GateId, Moment, Policy, Reason, SourceId};
use crate::scheduling::fleet::cnpg_group;
use cluster::ClusterCheck;
pub(crate) use cluster::baseline;

pub(super) const GATE: GateSpec = GateSpec {
    id: GateId::Databases,
    moments: &[Moment::Start, Moment::Handover, Moment::Settle],
    reads: &[
        SourceId::Nodes,
        SourceId::CnpgClusters,
        SourceId::CnpgPods,
        SourceId::CnpgOperators,
        SourceId::CnpgOperatorPods,
        SourceId::CnpgPlugins,
        SourceId::DatabasePods,
        SourceId::PersistentVolumes,
    ],
    reasons: &[
        Reason::DatabasePrimaryCannotMove,
        Reason::DatabasePrimaryOnTarget,
        Reason::DatabaseIncomplete,
        Reason::DatabaseInTransition,
        Reason::DatabaseGoesDown,
        Reason::DatabaseOperatorNotReady,
        Reason::DatabaseNotReconciled,
        Reason::DatabaseArchivingFails,
        Reason::DatabaseStandbyDiverged,
    ],
    default_policy: Policy::Require,
    doc: "CloudNativePG clusters and label-selected databases are healthy; a primary on the node can switch over",
    check,
    options: Options { batch: Batch::UniformExcept(outliers), unused_at, ..Options::DEFAULT },
};

fn unused_at(moment: Moment) -> &'static [SourceId] {
    match moment {
        Moment::Start => &[SourceId::CnpgOperatorPods],
        Moment::Handover => &[SourceId::CnpgPlugins, SourceId::PersistentVolumes],
        _ => &[SourceId::CnpgOperators, SourceId::CnpgOperatorPods, SourceId::CnpgPlugins, SourceId::PersistentVolumes],
    }
}

/// The workers whose finding at moment `start` may differ from that of the other workers.
fn outliers<'a>(input: &'a GateInput<'a>) -> BTreeSet<&'a str> {
    let mut apart = BTreeSet::new();
    for source in GATE.reads {
        let pods = match source {
            SourceId::Nodes
            | SourceId::CnpgClusters
            | SourceId::CnpgOperators
            | SourceId::CnpgOperatorPods
            | SourceId::CnpgPlugins
            | SourceId::PersistentVolumes => {
                continue;
            }
            SourceId::CnpgPods => &input.facts.cnpg_pods,
            SourceId::DatabasePods => &input.facts.database_pods,
            // An unrecognized source could tie a database to any node.
            _ => return nodes_that(input, |_| true),
        };
        apart.extend(pods.valid().filter_map(|pod| pod.node_name.as_deref()));
    }
    apart
}

fn check(input: &GateInput<'_>) -> Finding {
    let mut check = Check::new(GateId::Databases, input);
    labeled::check(&mut check, input);
    let others = input.settings.databases.len();
    let labelled = format!("{} passed", crate::text::count(others, "label-selected database"));
    let clusters = match check.read(SourceId::CnpgClusters, &input.facts.cnpg_clusters) {
        Read::Known(clusters) => clusters,
        Read::Unreadable => return check.finish_early(),
        Read::NotQueried | Read::Absent if others > 0 => return check.finish(labelled),
        Read::NotQueried => return check.not_applicable(Reason::NotAsked, "the input contains no PostgreSQL clusters"),
        Read::Absent => {
            let message = "CloudNativePG is not installed (no clusters.postgresql.cnpg.io)";
            return check.not_applicable(Reason::NotInstalled, message);
        }
    };
    if clusters.is_empty() {
        return check.finish(if others > 0 { labelled.as_str() } else { "there are no PostgreSQL clusters" });
    }
    let has_nodes = NodeIndex::read(&mut check, input).is_some();
    let pods = required(&mut check, SourceId::CnpgPods, &input.facts.cnpg_pods, "there are PostgreSQL clusters");
    if has_nodes && let Some(pods) = pods {
        let by_namespace = AffectedIndex::new(pods.items, |pod| {
            Affects::from_nodes(pod.metadata.namespace.is_empty(), [pod.metadata.namespace.as_str()])
        });
        let (other_runs, mut needs_operator) = (OtherRuns::from_input(input), false);
        let (mut plugins, mut has_moved) = (BTreeSet::new(), false);
        for cluster in clusters.iter().filter(|cluster| cluster.metadata.deletion_timestamp.is_none()) {
            let of_cluster = ClusterCheck::new(input, &by_namespace.of(&cluster.metadata.namespace), cluster);
            let is_theirs = other_runs.members(&cnpg_group(&cluster.metadata.namespace, &cluster.metadata.name)) > 0;
            if is_theirs && !of_cluster.has_instance_on_target() {
                continue;
            }
            of_cluster.check(&mut check);
            if of_cluster.has_instance_on_target() {
                needs_operator = true;
                plugins.extend(&cluster.plugins);
            }
            has_moved |= operator::has_moved_instance(input, cluster);
        }
        if needs_operator && input.moment == Moment::Start {
            operator::check(&mut check, input, &plugins);
            require_readable(&mut check, SourceId::PersistentVolumes, &input.facts.persistent_volumes);
        } else if has_moved && input.moment == Moment::Handover {
            operator::check_handover(&mut check, input);
        }
    }
    let all = crate::text::count(clusters.len(), "PostgreSQL cluster");
    let summary = match input.moment {
        Moment::Start => format!("{all} can tolerate losing {}", input.target),
        Moment::Handover => format!("no primary is on {} ({all} checked)", input.target),
        _ => format!("{all} {} healthy", crate::text::plural(clusters.len(), "is", "are")),
    };
    check.finish(if others > 0 { format!("{summary}; {labelled}") } else { summary })
}
