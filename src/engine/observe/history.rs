//! Reads Maintenances and reports into facts, however many there are (decision 0033).
//!
//! A history of one page is listed for every read. A longer one is *scanned* once, and reduced to the runs that
//! decisions depend on. Each read then lists only the unfinished runs, and reads by name those that have left that list.
//! The leader reports every run that it works on, so it misses none. Any other process would miss a run that begins and
//! ends between two reads, and so scans more often.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use maint_core::config::Settings;
use maint_core::facts::{
    FailureKind, Item, Listed, MaintenanceReport, MaintenanceSummary, Node, Observation, Source as _,
};
use maint_core::report::history::FinishedRuns;

use super::list;
use crate::ports::{MAX_HISTORY_PAGES, Reader, UNFINISHED};
use crate::runtime::{Clock, Instant};

/// How long the leader uses a scan. The next one finds what others have deleted, and more runs that have expired.
const LEADER_SCAN_AGE: Duration = Duration::from_secs(3_600);
/// How long any other process uses a scan.
const SCAN_AGE: Duration = Duration::from_secs(300);
/// Interval between reads of the finished runs that may still change.
const RECHECK_INTERVAL: Duration = Duration::from_secs(60);

/// What a process remembers of a long history.
#[derive(Debug, Default)]
pub struct History {
    state: Mutex<State>,
    /// The scan in progress. It is locked while a task advances it, and the next task continues an interrupted one.
    scan: tokio::sync::Mutex<Option<Scan>>,
}

#[derive(Debug, Default)]
struct State {
    is_leader: bool,
    /// The Maintenances do not fit in one page.
    is_long: bool,
    /// The reports do not fit in one page.
    has_many_reports: bool,
    scanned: Option<Scanned>,
    /// Why the last scan failed.
    failure: Option<Listed<MaintenanceSummary>>,
    /// The runs to read by name once they are not among the unfinished.
    tracked: BTreeSet<String>,
    /// The runs that were read by name since the last scan started, which may not contain them.
    since_scan: BTreeSet<String>,
}

#[derive(Debug)]
struct Scanned {
    finished: FinishedRuns,
    /// An object that is unreadable and has no name.
    nameless: Option<Item<MaintenanceSummary>>,
    at: Instant,
    rechecked_at: Instant,
}

#[derive(Debug)]
struct Scan {
    result: Scanned,
    /// The unfinished and the malformed runs.
    others: BTreeSet<String>,
    token: Option<String>,
    /// The number of runs after the last thinning.
    kept: usize,
}

fn name_of(item: &Item<MaintenanceSummary>) -> Option<&str> {
    match item {
        Item::Valid(run) => Some(&run.metadata.name),
        Item::Malformed(malformed) => malformed.object.name.as_deref(),
    }
}

fn failed<T>(detail: &str, clock: &Clock) -> Observation<T> {
    Observation::Failed { kind: FailureKind::Partial, detail: detail.to_owned(), at: clock.now() }
}

impl Scan {
    fn add(&mut self, items: Vec<Item<MaintenanceSummary>>) {
        for item in items {
            match (name_of(&item).map(str::to_owned), item) {
                (_, Item::Valid(run)) if run.is_finished() => self.result.finished.insert(run),
                (Some(name), _) => self.others.extend([name]),
                (None, item) => self.result.nameless = Some(item),
            }
        }
        // Thinning takes time in proportion to all runs, so it waits until they have grown by half.
        if 2 * self.result.finished.runs().len() > 3 * self.kept {
            self.result.finished.thin();
            self.kept = self.result.finished.runs().len();
        }
    }
}

impl History {
    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Whether the Maintenances are known not to fit in one page.
    pub fn is_long(&self) -> bool {
        self.state().is_long
    }

    /// Whether the history is long and has not been scanned.
    pub fn is_missing(&self) -> bool {
        let state = self.state();
        state.is_long && state.scanned.is_none()
    }

    /// How many finished runs the facts lack.
    pub fn left_out(&self) -> usize {
        self.state().scanned.as_ref().map_or(0, |scanned| scanned.finished.left_out())
    }

    pub(super) fn has_many_reports(&self) -> bool {
        self.state().has_many_reports
    }

    /// Forgets everything, because another leader may have finished runs. No read may be in progress.
    pub(super) fn start_term(&self) {
        *self.state() = State { is_leader: true, ..State::default() };
        if let Ok(mut scan) = self.scan.try_lock() {
            *scan = None;
        }
    }

    /// Makes the following reads cover this run.
    pub(super) fn track(&self, name: &str) {
        let mut state = self.state();
        if state.is_long {
            state.tracked.insert(name.to_owned());
        }
    }

    /// Whether a scan is needed. The leader's last one stays valid, and is replaced only by a caller that `may_refresh`.
    fn needs_scan(&self, clock: &Clock, may_refresh: bool) -> bool {
        let mut state = self.state();
        let age = state.scanned.as_ref().map(|scanned| clock.instant().duration_since(scanned.at));
        if !state.is_leader && age > Some(SCAN_AGE) {
            state.scanned = None;
        }
        state.is_long && (state.scanned.is_none() || (may_refresh && age > Some(LEADER_SCAN_AGE)))
    }

    /// Scans a long history if that is due. [`Self::runs`] reports a failure.
    pub(super) async fn prepare(&self, reader: &dyn Reader, clock: &Clock, settings: &Settings, may_refresh: bool) {
        if !self.needs_scan(clock, may_refresh) {
            return;
        }
        let mut progress = self.scan.lock().await;
        if !self.needs_scan(clock, may_refresh) {
            return;
        }
        let max_age = if self.state().is_leader { LEADER_SCAN_AGE } else { SCAN_AGE };
        if progress.as_ref().is_none_or(|scan| clock.instant().duration_since(scan.result.at) > max_age) {
            self.state().since_scan.clear();
            *progress = Some(start_scan(reader, clock, settings).await);
        }
        let mut failure = failed("listing maintenances: the list does not end", clock);
        for _ in 0..MAX_HISTORY_PAGES {
            let Some(scan) = progress.as_mut() else { return };
            let page = match list::page::<MaintenanceSummary>(reader, clock, scan.token.as_deref()).await {
                Observation::Known { value, .. } => value,
                other => {
                    failure = other.map(|_| Vec::new());
                    break;
                }
            };
            scan.add(page.items);
            let Some(next) = page.continue_token else {
                if let Some(scan) = progress.take() {
                    self.finish(scan, clock);
                }
                return;
            };
            scan.token = Some(next);
        }
        // Otherwise the token may have expired.
        if !matches!(failure, Observation::Failed { kind: FailureKind::Timeout | FailureKind::Transport, .. }) {
            *progress = None;
        }
        self.state().failure = Some(failure);
    }

    fn finish(&self, Scan { mut result, others, token, .. }: Scan, clock: &Clock) {
        result.finished.thin();
        let (kept, left_out) = (result.finished.runs().len(), result.finished.left_out());
        tracing::debug!(kept, left_out, "read the finished runs");
        let mut state = self.state();
        let since_scan = std::mem::take(&mut state.since_scan);
        // A read in progress has already passed these runs, and the scan may have seen them unfinished.
        for name in &since_scan {
            match state.scanned.as_ref().and_then(|earlier| earlier.finished.get(name)) {
                Some(run) => result.finished.insert(run.clone()),
                None => result.finished.remove(name),
            }
        }
        state.tracked.extend(others.into_iter().chain(since_scan));
        (state.is_long, state.failure) = (token.is_some(), None);
        state.scanned = state.is_long.then_some(Scanned { at: clock.instant(), ..result });
    }

    /// Reads the unfinished runs, and the finished ones that decisions depend on. It fails while the scan is missing.
    pub(super) async fn runs(&self, reader: &dyn Reader, clock: &Clock) -> Listed<MaintenanceSummary> {
        if !self.is_long() {
            match list::page::<MaintenanceSummary>(reader, clock, None).await {
                Observation::Known { value, at } if value.continue_token.is_none() => {
                    return Observation::Known { value: value.items, at };
                }
                Observation::Known { .. } => self.state().is_long = true,
                other => return other.map(|_| Vec::new()),
            }
        }
        if self.is_missing() {
            return self.missing(clock);
        }
        let (unfinished, at) = match list::read_by_fields::<MaintenanceSummary>(reader, clock, UNFINISHED).await {
            Observation::Known { value, at } => (value, at),
            other => return other,
        };
        let mut current: BTreeMap<Option<String>, Item<MaintenanceSummary>> =
            unfinished.into_iter().map(|item| (name_of(&item).map(str::to_owned), item)).collect();
        for name in self.departed(&current, clock) {
            let selector = format!("metadata.name={name}");
            let found = match list::read_by_fields::<MaintenanceSummary>(reader, clock, &selector).await {
                Observation::Known { value, .. } => {
                    value.into_iter().find(|item| name_of(item).is_none_or(|found| found == name))
                }
                other => return other,
            };
            match found {
                Some(Item::Valid(run)) if run.is_finished() => self.settle(name, Some(run)),
                None => self.settle(name, None),
                Some(item) => current.extend([(Some(name), item)]),
            }
        }
        let state = self.state();
        let Some(scanned) = &state.scanned else {
            drop(state);
            return self.missing(clock);
        };
        for run in scanned.finished.runs() {
            current.entry(Some(run.metadata.name.clone())).or_insert_with(|| Item::Valid(run.clone()));
        }
        Observation::Known { value: current.into_values().chain(scanned.nameless.clone()).collect(), at }
    }

    fn missing(&self, clock: &Clock) -> Listed<MaintenanceSummary> {
        self.state().failure.clone().unwrap_or_else(|| failed("the finished runs have not been read yet", clock))
    }

    /// Tracks the unfinished runs, and returns the tracked runs that are not among them.
    fn departed(&self, unfinished: &BTreeMap<Option<String>, Item<MaintenanceSummary>>, clock: &Clock) -> Vec<String> {
        let State { scanned, tracked, .. } = &mut *self.state();
        if let Some(scanned) = scanned
            && clock.instant().duration_since(scanned.rechecked_at) >= RECHECK_INTERVAL
        {
            scanned.rechecked_at = clock.instant();
            tracked.extend(scanned.finished.may_change(clock.now()).map(str::to_owned));
        }
        tracked.extend(unfinished.keys().flatten().cloned());
        tracked.iter().filter(|name| !unfinished.contains_key(&Some((*name).clone()))).cloned().collect()
    }

    /// Records that a run has finished, or that it was deleted.
    fn settle(&self, name: String, run: Option<MaintenanceSummary>) {
        let mut state = self.state();
        let Some(scanned) = &mut state.scanned else { return };
        match run {
            Some(run) => scanned.finished.insert(run),
            None => scanned.finished.remove(&name),
        }
        state.tracked.remove(&name);
        state.since_scan.insert(name);
    }

    /// Reads the reports. Of several pages only the open and the malformed ones are kept, because gates and the health
    /// verdict read no others. With `only_if_few`, several pages are a failure.
    pub(super) async fn reports(
        &self,
        reader: &dyn Reader,
        clock: &Clock,
        only_if_few: bool,
    ) -> Listed<MaintenanceReport> {
        let (at, mut items, mut token) = (clock.now(), Vec::new(), None::<String>);
        for _ in 0..MAX_HISTORY_PAGES {
            let page = match list::page::<MaintenanceReport>(reader, clock, token.as_deref()).await {
                Observation::Known { value, .. } => value,
                Observation::Absent { .. } if token.is_some() => break,
                other => return other.map(|_| Vec::new()),
            };
            let is_one_page = token.is_none() && page.continue_token.is_none();
            self.state().has_many_reports = !is_one_page;
            items.extend(page.items.into_iter().filter(|item| is_one_page || is_open_or_malformed(item)));
            token = page.continue_token;
            if token.is_none() {
                return Observation::Known { value: items, at };
            }
            if only_if_few {
                break;
            }
        }
        failed(&format!("listing {}: the list is incomplete", MaintenanceReport::SPEC.resource), clock)
    }
}

async fn start_scan(reader: &dyn Reader, clock: &Clock, settings: &Settings) -> Scan {
    let request = list::ListRequest::for_source::<Node>(&Node::SPEC, list::NodeFilter::default());
    let nodes = crate::ports::typed::<Node>(list::read(reader, clock, settings, request).await);
    let names = nodes.known().and_then(|nodes| nodes.iter().map(node_name).collect());
    let (finished, now) = (FinishedRuns::new(names, settings, clock.now()), clock.instant());
    let result = Scanned { finished, nameless: None, at: now, rechecked_at: now };
    Scan { result, others: BTreeSet::new(), token: None, kept: 0 }
}

fn node_name(node: &Item<Node>) -> Option<String> {
    match node {
        Item::Valid(node) => Some(node.metadata.name.clone()),
        Item::Malformed(malformed) => malformed.object.name.clone(),
    }
}

fn is_open_or_malformed(report: &Item<MaintenanceReport>) -> bool {
    match report {
        Item::Valid(report) => report.is_open(),
        Item::Malformed(_) => true,
    }
}
