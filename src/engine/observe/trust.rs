//! Reads the evidence for components outside the trusted namespaces, and only as much of it as a verdict needs.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use maint_core::api::SourceId;
use maint_core::config::Settings;
use maint_core::facts::{Facts, Listed, Observation, Pod, Source, SourceSpec};
use maint_core::state::trust::{self, Claim, Memory, Missing, Stage, Verdict};

use super::list;
use crate::ports::{Reader, items_of, typed};
use crate::runtime::Clock;

/// The bindings, the roles and the pods.
const MAX_READS: usize = 3;

/// Separates look-alikes from components. Reuse it, because it remembers its verdicts.
#[derive(Debug)]
pub(crate) struct Trust {
    clock: Clock,
    memory: Mutex<Memory>,
}

impl Trust {
    pub(crate) fn new(clock: Clock) -> Self {
        Self { clock, memory: Mutex::default() }
    }

    fn memory(&self) -> MutexGuard<'_, Memory> {
        self.memory.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Separates the lists of one stage. It sends no request if every component is in a trusted namespace.
    pub(crate) async fn separate(&self, reader: &dyn Reader, settings: &Settings, stage: Stage, facts: &mut Facts) {
        let mut verdicts = BTreeMap::new();
        for claim in trust::claims(facts, settings, stage) {
            let known = self.memory().recall(&claim, self.clock.now());
            let verdict = if let Some(is_accepted) = known {
                Ok(is_accepted)
            } else {
                let verdict = Box::pin(self.judge(reader, settings, stage, &claim, facts)).await;
                self.memory().record(&claim, verdict, self.clock.now())
            };
            verdicts.insert(claim, verdict);
        }
        trust::separate(facts, settings, stage, &verdicts);
    }

    async fn judge(
        &self,
        reader: &dyn Reader,
        settings: &Settings,
        stage: Stage,
        claim: &Claim,
        facts: &mut Facts,
    ) -> Verdict {
        let mut pods = Observation::NotQueried;
        for _ in 0..MAX_READS {
            match trust::judge(claim, facts, &pods, settings, stage) {
                Err(Missing::NotRead(SourceId::ClusterRoleBindings)) => {
                    facts.cluster_role_bindings = self.list_all(reader).await;
                }
                Err(Missing::NotRead(SourceId::ClusterRoles)) => facts.cluster_roles = self.list_all(reader).await,
                Err(Missing::NotRead(_)) => pods = self.list(reader, &Pod::DAEMONS, &claim.namespace).await,
                verdict => return verdict,
            }
        }
        trust::judge(claim, facts, &pods, settings, stage)
    }

    async fn list_all<S: Source>(&self, reader: &dyn Reader) -> Listed<S> {
        self.list(reader, &S::SPEC, "").await
    }

    async fn list<S: Source>(&self, reader: &dyn Reader, spec: &SourceSpec, namespace: &str) -> Listed<S> {
        let selected = [(namespace.to_owned(), String::new())];
        typed(list::read_selected(reader, &self.clock, spec, items_of::<S>, &selected).await)
    }
}
