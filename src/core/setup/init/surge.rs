//! Names the workloads that gain from the surge. The values turn it on, because only a Deployment whose own rollout runs two
//! pods at once surges without a rule.

use std::fmt;

use serde::Serialize;

use super::InitInput;
use crate::config::Settings;
use crate::drain::surging_workloads;
use crate::gates::dns_replicas;
use crate::text;

/// The maximum number of workloads that the text names.
const MAX_NAMES: usize = 10;

/// The settings with a rule for all pods. What shows whether a pod can surge is read only under such a rule.
pub fn with_surge(settings: &Settings) -> Settings {
    let mut settings = settings.clone();
    settings.drain.enable_surge();
    settings
}

/// The Deployments that a drain takes down, and that would stay up with the surge, as `namespace/name`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct SurgeOffer(Vec<String>);

impl SurgeOffer {
    /// `None` if no workload is known to gain, or if the `installed` maint already has the surge.
    pub fn from_input(input: &InitInput<'_>, settings: &Settings, installed: Option<&Settings>) -> Option<Self> {
        if installed.is_some_and(|installed| installed.drain.has_surge()) {
            return None;
        }

        // DNS needs a second replica in any case.
        let dns = dns_replicas::deployment(input.facts).map(|deployment| deployment.metadata.full_name());
        let mut workloads = surging_workloads(input.facts, &with_surge(settings), input.now);
        workloads.retain(|name| Some(name) != dns.as_ref());
        (!workloads.is_empty()).then_some(Self(workloads))
    }

    /// The offer as a sentence that names at most `limit` workloads.
    pub fn describe(&self, limit: usize) -> String {
        let (number, names) = (text::count(self.0.len(), "Deployment"), text::list(&self.0, limit));
        format!("{number} with one replica would stay up during a drain: {names}.")
    }
}

impl fmt::Display for SurgeOffer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.describe(MAX_NAMES))
    }
}
