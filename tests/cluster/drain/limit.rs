//! Computes the best possible duration of a drain from the events that a watch recorded.

use std::collections::BTreeMap;

use thiserror::Error;

/// One pod as seen by a watch. Times are seconds on one clock, and `None` means that the event was not seen.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Pod {
    /// The pod's ReplicaSet. Its budget has the same name.
    pub group: String,
    /// Whether the pod is on the drained node. Otherwise it is a replacement.
    pub on_target: bool,
    /// When it was first seen.
    pub created: f64,
    /// When its condition Ready became true.
    pub ready: Option<f64>,
    /// When it was first seen with a deletion timestamp.
    pub ending: Option<f64>,
    /// When it was deleted.
    pub gone: Option<f64>,
}

/// A change of a budget's `status.disruptionsAllowed`.
#[derive(Clone, Debug, PartialEq)]
pub struct Allowed {
    /// The name of the budget and of its group.
    pub group: String,
    /// When it was seen, in seconds.
    pub at: f64,
    /// The new value.
    pub disruptions: i64,
}

/// The events that a watch recorded during one drain.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Timeline {
    pub pods: Vec<Pod>,
    pub allowed: Vec<Allowed>,
}

/// The best possible durations of a drain in seconds, each determined by the slowest group.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Limit {
    /// Sequential steps: waves x (termination time + replacement's time to Ready + controller lag). Without a budget,
    /// or with a single wave, this is the slowest pod's termination time.
    pub steps: f64,
    /// Overlapping steps, as under a ReplicaSet, where a pod terminates while its replacement starts: all replacements
    /// but the last, plus one termination time. No drain that respects the budgets can be faster.
    pub overlapped: f64,
}

/// An event that is needed to compute the limit but was not recorded.
#[derive(Debug, Error, PartialEq, Eq)]
pub enum MissingEvent {
    #[error("no pod of {0} terminated on the drained node")]
    Ending(String),
    #[error("no replacement of {0} became Ready")]
    Replacement(String),
    #[error("the budget of {0} allowed no disruption after a replacement")]
    Lag(String),
}

/// Computes the limit. `max_disruptions` maps each group to the number of disruptions that its budget allows at a time.
pub fn limit(timeline: &Timeline, max_disruptions: &BTreeMap<String, Option<usize>>) -> Result<Limit, MissingEvent> {
    let mut limit = Limit { steps: 0.0, overlapped: 0.0 };
    for (group, allowed) in max_disruptions {
        let times = termination_times(timeline, group);
        let slowest = times.iter().copied().reduce(f64::max).ok_or_else(|| MissingEvent::Ending(group.clone()))?;
        let waves = allowed.map_or(1, |allowed| times.len().div_ceil(allowed.max(1)));
        let (steps, overlapped) = if waves > 1 {
            let own = median(times).unwrap_or(slowest);
            let replaced = replacement_time(timeline, group).ok_or_else(|| MissingEvent::Replacement(group.clone()))?;
            let lag = lag(timeline, group).ok_or_else(|| MissingEvent::Lag(group.clone()))?;
            let waves = f64::from(u32::try_from(waves).unwrap_or(u32::MAX));
            (waves * (own + replaced + lag), (waves - 1.0) * (replaced + lag) + own)
        } else {
            (slowest, slowest)
        };
        limit = Limit { steps: limit.steps.max(steps), overlapped: limit.overlapped.max(overlapped) };
    }
    Ok(limit)
}

/// The time from deletion timestamp to removal for each pod on the drained node.
pub fn termination_times(timeline: &Timeline, group: &str) -> Vec<f64> {
    let drained = timeline.pods.iter().filter(|pod| pod.group == group && pod.on_target);
    drained.filter_map(|pod| Some(pod.gone? - pod.ending?)).collect()
}

/// The median time from a pod's deletion timestamp until its replacement was Ready. A ReplicaSet creates one pod per
/// deleted pod, so they are matched in order.
pub fn replacement_time(timeline: &Timeline, group: &str) -> Option<f64> {
    let mut endings: Vec<f64> =
        timeline.pods.iter().filter(|pod| pod.group == group && pod.on_target).filter_map(|pod| pod.ending).collect();
    endings.sort_by(f64::total_cmp);
    let mut replacements: Vec<&Pod> = timeline.pods.iter().filter(|pod| pod.group == group && !pod.on_target).collect();
    replacements.sort_by(|a, b| a.created.total_cmp(&b.created));
    let times = endings.iter().zip(replacements).filter_map(|(ending, pod)| Some(pod.ready? - ending));
    median(times.collect())
}

/// The median time from a replacement's Ready until the budget allowed a disruption again.
pub fn lag(timeline: &Timeline, group: &str) -> Option<f64> {
    let ready = timeline.pods.iter().filter(|pod| pod.group == group && !pod.on_target).filter_map(|pod| pod.ready);
    let allowed_after = |ready: f64| {
        let later = timeline
            .allowed
            .iter()
            .filter(|sample| sample.group == group && sample.disruptions > 0 && sample.at >= ready);
        later.map(|sample| sample.at).reduce(f64::min)
    };
    median(ready.filter_map(|ready| Some(allowed_after(ready)? - ready)).collect())
}

/// The middle value, or the mean of the two in the middle.
pub fn median(mut values: Vec<f64>) -> Option<f64> {
    values.sort_by(f64::total_cmp);
    let upper = *values.get(values.len() / 2)?;
    if values.len() % 2 == 1 {
        return Some(upper);
    }
    values.get(values.len() / 2 - 1).map(|lower| f64::midpoint(*lower, upper))
}
