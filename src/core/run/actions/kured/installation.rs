//! Finds kured's locks, its pods on the node and their flags.

use crate::facts::{DaemonSet, Item, Observation, Pod};
use crate::kured::{Flags, LockLocation, LockLocations, find_locks, template_flags};
use crate::run::state::Run;

impl<'a> Run<'a> {
    /// kured's pods on the node, or `None` if they could not be read.
    pub fn kured_pods(&self) -> Option<Vec<&'a Pod>> {
        let LockLocations::Found(locations) = self.locks() else { return None };
        let items = self.current(&self.input.facts.target_pods, Pod::ON_TARGET.max_age_seconds)?;
        let mut found = Vec::new();
        for item in items {
            match item {
                Item::Valid(pod) if locations.iter().any(|location| location.is_taken_by(pod)) => found.push(pod),
                Item::Valid(_) => {}
                // The malformed pod may be kured's.
                Item::Malformed(_) => return None,
            }
        }
        Some(found)
    }

    /// The flags of the kured on the node, if known.
    pub fn kured_flags(&self) -> Option<Flags> {
        template_flags(self.input.facts, &self.kured_pods()?)
    }

    /// The seconds that kured sleeps between its lock and the reboot. Zero for other actions.
    pub fn kured_delay_seconds(&self) -> i64 {
        let Some(flags) = self.kured_flags() else { return 0 };
        if !self.uses_kured() {
            return 0;
        }
        Flags::DELAYS.into_iter().filter_map(|flag| flags.seconds(flag).ok()).map(|delay| delay.max(0)).sum()
    }

    pub fn kured_pod_ids(&self) -> String {
        let mut ids: Vec<String> = self.kured_pods().unwrap_or_default().into_iter().map(process_id).collect();
        ids.sort_unstable();
        ids.join(",")
    }

    /// The kured installation for the node: the one with a pod on it, otherwise the first.
    pub fn kured_location(&self) -> Option<LockLocation> {
        let LockLocations::Found(locations) = self.locks() else { return None };
        let pods = self.kured_pods().unwrap_or_default();
        let here = locations.iter().find(|location| pods.iter().any(|pod| location.is_taken_by(pod)));
        here.or_else(|| locations.first()).cloned()
    }

    /// kured's locks. Stale DaemonSets count as unreadable.
    pub fn locks(&self) -> LockLocations {
        let daemon_sets = &self.input.facts.daemon_sets;
        let known = matches!(daemon_sets, Observation::Known { .. });
        if known && self.current(daemon_sets, <DaemonSet as crate::facts::Source>::SPEC.max_age_seconds).is_none() {
            return LockLocations::Unreadable("the DaemonSet data is stale".to_owned());
        }
        find_locks(self.input.facts)
    }
}

pub fn process_id(pod: &Pod) -> String {
    format!("{}/{}", pod.metadata.uid, pod.restarts)
}
