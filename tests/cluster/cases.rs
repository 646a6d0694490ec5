//! The cluster test cases. Each case restores what it broke, and the cluster is also reset between cases.

mod advice;
mod authors;
mod chat;
pub mod check;
mod conformance;
mod demo;
mod deploy;
mod drain;
mod drain_claims;
mod drain_names;
mod drain_recovery;
mod drain_run;
mod drain_waits;
mod helm;
mod installation;
mod kured_faults;
mod kured_night;
mod kured_partner;
mod matrix;
mod overdue;
mod pod_log;
mod policies;
mod power;
mod reset;
mod retention;
mod run;
mod run_canary;
mod run_commands;
mod run_dns;
mod run_leaders;
mod run_outdated;
mod run_parallel;
mod run_roll;
mod run_steering;
mod run_stops;
mod run_users;
mod shutdown;
mod surge;
mod tenant;

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;

use anyhow::Result;

use crate::harness::Cluster;
use crate::harness::wait::Limit;

/// The future that a case returns.
type Run = Pin<Box<dyn Future<Output = Result<()>> + Send>>;

/// One test.
pub struct Case {
    pub name: &'static str,
    pub limit: Limit,
    pub run: Box<dyn Fn(Arc<Cluster>) -> Run + Send + Sync>,
}

/// Creates a case from an async function.
pub fn case<F, R>(name: &'static str, run: F) -> Case
where
    F: Fn(Arc<Cluster>) -> R + Send + Sync + 'static,
    R: Future<Output = Result<()>> + Send + 'static,
{
    Case { name, limit: Limit::seconds("case", 240), run: Box::new(move |cluster| Box::pin(run(cluster))) }
}

/// One case per feature. The others run with `--include-ignored`, or when a filter names them.
pub const PER_COMMIT: &[&str] = &[
    "conformance::real_server",
    "demo::kubectl_works_on_it",
    "matrix::each_path_cut_in_both_ways",
    "check::healthy",
    "check::volume_rebuilding",
    "check::pods_forbidden",
    "check::dump_saved_as_documented",
    "post_check::cut_tunnel",
    "run::pod_reboots_a_node",
    "run::service_restart_evicts_nothing",
    "run::steering_keeps_replicas_apart",
    "run::halt_while_draining",
    "run::skip_while_draining",
    "drain::webhook_refusal_delays_only_its_pod",
    "deploy::manifests_are_accepted_without_a_warning",
    "deploy::probe_is_confined",
    "deploy::user_roles_are_minimal",
    "policies::bound_the_service",
    "surge::under_a_budget",
    "shutdown::pods_return_to_their_nodes",
    "authors::names_are_real",
    "installation::look_alike_does_not_divert_the_halt",
    "retention::deletes_only_expired_records",
    "pod_log::least_privilege",
    "kured::leader_changes_between_go_and_lock",
    "tenant::look_alikes_change_no_verdict",
    "tenant::look_alikes_change_no_run",
];

/// Every case, in the order in which they run.
pub fn all() -> Vec<Case> {
    [
        conformance::cases(),
        demo::cases(),
        matrix::cases(),
        check::cases(),
        reset::cases(),
        run::cases(),
        drain::cases(),
        deploy::cases(),
        helm::cases(),
        advice::cases(),
        policies::cases(),
        surge::cases(),
        authors::cases(),
        installation::cases(),
        power::cases(),
        shutdown::cases(),
        retention::cases(),
        overdue::cases(),
        chat::cases(),
        pod_log::cases(),
        kured_night::cases(),
        kured_faults::cases(),
        tenant::cases(),
    ]
    .into_iter()
    .flatten()
    .collect()
}
