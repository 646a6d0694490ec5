//! Reads a dump: a snapshot, or files with the output of `kubectl get KIND -A -o yaml|json`.
//!
//! Missing information is never treated as healthy:
//! - A kind without a file is *unknown* if it is built in or in the dump's CRD list. It is *absent* if the CRD list
//!   lacks its group.
//! - An empty `List` is unknown without `--complete`, because kubectl also writes one when access is forbidden. The
//!   typed lists of `kubectl get --raw` are not ambiguous.
//! - A kind with only single objects (`kubectl get KIND NAME`) is unknown without `--complete`, because there may be
//!   others.
//! - A pod list that contradicts the controllers and budgets in the dump is unknown.
//! - An object that appears twice with different contents is an error, because resourceVersions cannot be compared.
//!
//! A snapshot states which lists it has, so it needs none of these rules.

mod clock;
mod coverage;
mod documents;
mod error;
mod file_names;
mod files;
mod load;
mod objects;
mod reader;
mod yaml;

use std::path::Path;

use maint_core::config::Settings;
use maint_core::config::custom::{CustomCheck, CustomGate};
use maint_core::dump::snapshot::Snapshot;
use maint_core::facts::custom::CustomResults;
use maint_core::facts::{Facts, FailureKind, KuredPod, Lease, ListSource, Listed, Observation, Pod, Source};
use maint_core::jiff::Timestamp;
use maint_core::state::installation::Traces;
use maint_core::state::trust::{self, Stage};

use clock::NewestTimestamp;
use objects::Objects;
use reader::{Reader, item, renew_time};

pub use error::DumpError;
pub use files::Limits;

/// A dump that was read completely.
#[derive(Debug)]
pub struct Dump {
    objects: Objects,
    complete: bool,
    newest_lease: Option<Timestamp>,
    /// The clock, if neither a snapshot nor the Leases show the time.
    pub newest_timestamp: Option<NewestTimestamp>,
    /// What was skipped, one line each.
    pub notes: Vec<String>,
}

impl Dump {
    /// Reads a file, a directory, or stdin for `-`.
    /// Fails if nothing is Kubernetes output, or a file is damaged, inconsistent or over the limits.
    pub fn read(path: &Path, complete: bool, limits: Limits) -> Result<Self, DumpError> {
        let (objects, notes) = load::load(path, limits)?;
        let newest_lease = objects.of(&Lease::SPEC).iter().filter_map(renew_time).max();
        let newest_timestamp =
            if objects.snapshot.is_some() { None } else { clock::newest_timestamp(&objects, newest_lease) };
        Ok(Self { objects, complete, newest_lease, newest_timestamp, notes })
    }

    /// The description of the snapshot, if the dump is one.
    pub const fn snapshot(&self) -> Option<&Snapshot> {
        self.objects.snapshot.as_ref()
    }

    /// Returns the results that a snapshot saved, or evaluates CEL expressions on other dumps. HTTP gates are not
    /// queried, because a response would not reflect the time of the dump.
    pub async fn evaluate_custom_gates(
        &self,
        queries: Vec<(&CustomGate, String, CustomCheck)>,
        settings: &Settings,
        at: Timestamp,
    ) -> CustomResults {
        let mut results = CustomResults::new();
        for (gate, node, query) in queries {
            let result = match (self.snapshot().map(|snapshot| snapshot.custom_result(gate, &node)), query) {
                (Some(Some(saved)), _) => saved,
                // An expression may read fields that the snapshot lacks.
                (Some(None), CustomCheck::Cel(_)) => {
                    let detail = "the snapshot has no result of this gate; take it with this configuration".to_owned();
                    Observation::Failed { kind: FailureKind::Partial, detail, at }
                }
                (None, CustomCheck::Cel(cel)) => {
                    let listed = Reader { dump: self, settings, at }.list(&cel.source_spec());
                    maint_engine::cel::evaluate_gate(cel, listed).await
                }
                _ => Observation::NotQueried,
            };
            results.insert((gate.id, node), result);
        }
        results
    }

    /// The newest `renewTime` of all Leases. Kubelets renew every ten seconds, so this approximates the time of the
    /// dump, by the clock that is furthest ahead.
    pub const fn newest_lease(&self) -> Option<Timestamp> {
        self.newest_lease
    }

    /// The objects in any namespace that reveal an installation of maint. Single objects suffice.
    pub fn traces(&self, at: Timestamp) -> Traces {
        fn all<S: Source>(objects: &Objects, at: Timestamp) -> Listed<S> {
            let of_maint =
                objects.of(&S::SPEC).iter().filter(|object| object.name.contains(maint_core::api::names::LEASE));
            Observation::Known { value: of_maint.map(|object| item::<S>(&S::SPEC, object)).collect(), at }
        }
        let objects = &self.objects;
        Traces { states: all(objects, at), leases: all(objects, at), deployments: all(objects, at) }
    }

    /// Lists a kind that no gate reads, if the dump has it.
    pub fn list_all<S: Source>(&self, settings: &Settings, at: Timestamp) -> Listed<S> {
        Reader { dump: self, settings, at }.list_optional(&S::SPEC)
    }

    /// Returns the facts that live lists would return for these settings and this node, observed at `at`.
    pub fn facts(&self, settings: &Settings, node: Option<&str>, at: Timestamp) -> Facts {
        let mut facts = Facts::default();
        let mut reader = Reader { dump: self, settings, at };
        facts.fill(&mut reader);
        match self.snapshot() {
            Some(snapshot) => snapshot.restore(&mut facts),
            None => maint_core::dump::mark_partial_pods(&mut facts, settings),
        }
        let has_security_contexts = self.snapshot().is_none_or(Snapshot::has_security_contexts);
        let has_claims = !trust::claims(&facts, settings, Stage::Components).is_empty();
        trust::separate_saved(&mut facts, settings, Stage::Components, has_security_contexts);
        // Look-alikes select no pods. If the pods are unknown, so are these lists already.
        if has_claims && facts.target_pods.known().is_some() {
            facts.kured_pods = reader.list_with(&KuredPod::SPEC, Some(&facts.daemon_sets));
            facts.network_agent_pods = reader.list_with(&Pod::NETWORK_AGENTS, Some(&facts.daemon_sets));
        }
        maint_core::dump::select_pods(&mut facts, settings, node);
        trust::separate_saved(&mut facts, settings, Stage::Operators, has_security_contexts);
        facts
    }
}

#[cfg(test)]
mod tests;
