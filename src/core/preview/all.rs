//! Previews many nodes in a time that grows linearly with their number.

use std::collections::BTreeMap;

use jiff::Timestamp;

use super::{Input, Intended, Preview, clock, finish, intended, is_active};
use crate::api::{Moment, Trigger, UnknownName};
use crate::config::{Scope, Settings};
use crate::facts::{Facts, MaintenanceSummary};
use crate::gates::BatchEvaluation;
use crate::scheduling::requests::held_back;
use crate::state::FindingTimes;

/// An [`Input`] without the facts.
#[derive(Debug, Clone, Copy)]
pub struct Options<'a> {
    /// See [`Input::settings`].
    pub settings: &'a Settings,
    /// See [`Input::leader`].
    pub leader: Option<&'a str>,
    /// See [`Input::scope`].
    pub scope: Option<&'a str>,
    /// See [`Input::manual`].
    pub manual: bool,
    /// See [`Input::now`].
    pub now: Timestamp,
    /// See [`Input::at`].
    pub at: Option<Timestamp>,
}

impl<'a> Options<'a> {
    /// The input for these facts.
    pub const fn with(self, facts: &'a Facts) -> Input<'a> {
        let Self { settings, leader, scope, manual, now, at } = self;
        Input { facts, settings, leader, scope, manual, now, at }
    }
}

/// Nodes whose gates have the same input.
struct Group {
    /// The scope, with the strategy of these runs.
    scope: Scope,
    trigger: Trigger,
    names: Vec<String>,
    /// The position of each node in the result, and its run.
    runs: Vec<(usize, Intended<'static>)>,
}

/// Returns the result of [`super::node`] for each name, in order. `convert` reduces a preview to what the caller keeps.
/// The facts that it gets are complete only for that node. `facts` is modified temporarily and restored before returning.
pub(super) fn nodes<T>(
    facts: &mut Facts,
    options: Options<'_>,
    names: &[String],
    mut convert: impl FnMut(&Input<'_>, Preview) -> T,
) -> Result<Vec<T>, UnknownName> {
    let active: Vec<MaintenanceSummary> =
        facts.maintenances.valid().filter(|maintenance| is_active(maintenance)).cloned().collect();
    let mut by_node: BTreeMap<&str, Vec<&MaintenanceSummary>> = BTreeMap::new();
    for maintenance in &active {
        by_node.entry(&maintenance.node_name).or_default().push(maintenance);
    }
    let active_on = |name: &str| by_node.get(name).map_or(&[][..], Vec::as_slice);
    let mut groups: Vec<Group> = Vec::new();
    for (position, name) in names.iter().enumerate() {
        let run = intended(&options.with(facts), name, active_on(name))?;
        let (scope, trigger) = (Scope { strategy: run.strategy, ..run.scope.clone() }, run.trigger);
        match groups.iter_mut().find(|group| group.scope == scope && group.trigger == trigger) {
            Some(group) => {
                group.names.push(name.clone());
                group.runs.push((position, run));
            }
            None => groups.push(Group { scope, trigger, names: vec![name.clone()], runs: vec![(position, run)] }),
        }
    }
    let since = FindingTimes::from_facts(facts, options.settings);
    let held = held_back(facts, options.settings, options.now);
    let mut results = BTreeMap::new();
    for Group { scope, trigger, names, runs } in groups {
        let Options { settings, now, at, .. } = options;
        let batch = BatchEvaluation { settings, scope: &scope, moment: Moment::Start, trigger, now };
        let later = at.map_or_default(|at| clock::findings_at(&batch, facts, &names, at));
        let mut runs = runs.into_iter().zip(&names);
        batch.map(facts, &names, |facts, index, mut findings| {
            let Some(((position, run), name)) = runs.next() else { return };
            clock::replace(&mut findings, &later, index);
            let input = options.with(facts);
            let preview = finish(&input, name, run, findings, active_on(name), &since, held.get(name).cloned());
            results.insert(position, convert(&input, preview));
        });
    }
    Ok(results.into_values().collect())
}
