//! Stores the DNS statistics, the downtime and the matrix in the status.

use std::borrow::Cow;
use std::collections::BTreeSet;

use crate::api::v1alpha1::{DnsStatus, DowntimeStatus, WorkloadStatus};
use crate::api::{Moment, Phase};
use crate::drain::workload_of;
use crate::facts::cnpg::Database;
use crate::facts::components::serves_ingresses;
use crate::gates::parallel::busy_nodes;
use crate::matrix::PathVerdict;
use crate::run::measure::downtime::{self, DATABASE_KIND, MAX_MEASURED};
use crate::run::state::Run;

/// Maximum number of failed paths in the status.
const MAX_PATHS: usize = 8;

impl Run<'_> {
    /// Stores the DNS statistics while the run is in flight. They are part of its result.
    pub fn store_dns(&mut self) {
        if let Some(dns) = self.input.dns
            && self.input.maintenance.phase().is_in_flight()
        {
            self.status.dns = Some(dns.clone());
        }
    }

    /// Avoids a write when only the DNS timers or the downtime advanced. They are written with the next other change. A
    /// held run can wait days for one, so it also writes when a workload goes down or recovers.
    pub fn skip_idle_write(&mut self) {
        let Some(written) = &self.input.maintenance.status else { return };
        let counters = |dns: &DnsStatus| (dns.changes, dns.min_ready);
        let counted = std::mem::replace(&mut self.status.dns, written.dns.clone());
        let measured = std::mem::replace(&mut self.status.downtime, written.downtime.clone());
        let down = |downtime: &DowntimeStatus| downtime.affected().filter(|workload| workload.still_down).count();
        if self.status != *written
            // The measurement of a database begins with the cordon, which changes nothing else.
            || (measured.is_some() && written.downtime.is_none())
            || counted.as_ref().map(counters) != written.dns.as_ref().map(counters)
            || (written.phase == Phase::Held && measured.as_ref().map(down) != written.downtime.as_ref().map(down))
        {
            (self.status.dns, self.status.downtime) = (counted, measured);
        }
    }

    /// The matrix summary, such as `9/9`, and the paths that did not pass. The nodes of other runs are left out.
    pub fn matrix_line(&self) -> Option<(String, Vec<String>)> {
        let mut matrix = Cow::Borrowed(self.input.facts.matrix.known()?);
        let other_runs = self.with_gate_input(Moment::Verify, |input| {
            busy_nodes(input).into_iter().map(str::to_owned).collect::<Vec<_>>()
        });
        if other_runs.iter().any(|node| node != self.node_name()) {
            matrix.to_mut().paths.retain(|path| path.node == self.node_name() || !other_runs.contains(&path.node));
        }
        let broken = matrix
            .paths
            .iter()
            .filter(|path| path.verdict != PathVerdict::Reachable)
            .take(MAX_PATHS)
            .map(|path| format!("{} -> {}: {} ({})", path.server, path.node, path.verdict, path.detail))
            .collect();
        Some((matrix.summary(), broken))
    }

    /// Starts to measure the databases whose primary is on the node, because the cordon alone makes them switch over.
    pub fn start_database_downtime(&mut self) {
        let here = Database::all(self.input.facts).filter(|database| database.has_primary_on(self.node_name()));
        let keys =
            here.map(|one| downtime::key(&one.cluster.metadata.namespace, DATABASE_KIND, &one.cluster.metadata.name));
        let workloads: Vec<_> = keys.map(|key| downtime::unaffected(&key, self.input.now)).collect();
        if !workloads.is_empty() && self.status.downtime.is_none() {
            self.status.downtime = Some(DowntimeStatus { workloads, ..Default::default() }.truncated(MAX_MEASURED));
        }
    }

    /// Starts the measurement, once the run's workloads are stored.
    pub fn start_downtime(&mut self) {
        let mut downtime = downtime::initial(&self.status, self.input.facts, self.node_name(), self.input.now);
        self.mark_ingress_controllers(&mut downtime);
        self.status.downtime = Some(downtime);
    }

    /// Adds a workload that joins the run later. Its pods may not account for the time since the start.
    pub fn measure_downtime(&mut self, workload: &WorkloadStatus) {
        let since = self.status.started_at().unwrap_or(self.input.now);
        let Some(downtime) = &mut self.status.downtime else { return };
        let new = downtime::key(&workload.namespace, &workload.kind, &workload.name);
        if downtime.workloads.iter().any(|one| downtime::key(&one.namespace, &one.kind, &one.name) == new) {
            return;
        }
        if downtime.workloads.len() < MAX_MEASURED {
            downtime.workloads.push(downtime::unaffected(&new, since));
        } else {
            downtime.workloads_left_out = downtime.workloads_left_out.saturating_add(1);
        }
    }

    /// Stores the figures while the run is in flight.
    pub fn store_downtime(&mut self) {
        if let Some(tracker) = self.input.downtime
            && downtime::measured(self.input.maintenance).is_some()
            && let Some(downtime) = tracker.record()
        {
            self.set_downtime(downtime);
        }
    }

    /// Stores the final figures.
    pub fn end_downtime(&mut self) {
        if let Some(downtime) = self.input.downtime.and_then(|tracker| tracker.result(self.input.now)) {
            self.set_downtime(downtime);
        }
    }

    fn set_downtime(&mut self, mut downtime: DowntimeStatus) {
        let failing: BTreeSet<_> = self.status.broken_before().map(WorkloadStatus::key).collect();
        for one in &mut downtime.workloads {
            one.failing_before = failing.contains(&(one.namespace.as_str(), one.kind.as_str(), one.name.as_str()));
        }
        self.mark_ingress_controllers(&mut downtime);
        self.status.downtime = Some(downtime.truncated(MAX_MEASURED));
    }

    /// Only a pod shows that its workload is one, so the stored figures keep that for the steps that see none.
    fn mark_ingress_controllers(&self, downtime: &mut DowntimeStatus) {
        let mut known = BTreeSet::new();
        for one in self.status.downtime.iter().flat_map(|stored| &stored.workloads) {
            if one.ingress_controller {
                known.insert((one.namespace.as_str(), one.kind.as_str(), one.name.as_str()));
            }
        }
        let facts = self.input.facts;
        for pod in facts.target_pods.valid().chain(facts.workload_pods.valid()).filter(|pod| serves_ingresses(pod)) {
            known.extend(workload_of(pod).map(|(kind, name)| (pod.metadata.namespace.as_str(), kind, name)));
        }

        for one in &mut downtime.workloads {
            one.ingress_controller = known.contains(&(one.namespace.as_str(), one.kind.as_str(), one.name.as_str()));
        }
    }
}
