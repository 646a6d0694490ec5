//! The leader's latest results of queries outside the Kubernetes API: alerts, and custom HTTP and Prometheus gates.
//!
//! Their URLs work only inside the cluster, so the command line uses these results in place of its own queries.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use super::document::to_json;
use crate::api::v1alpha1::EvidenceStatus;
use crate::api::{GateId, Moment, Policy, Reason, SourceId, names};
use crate::config::Settings;
use crate::config::custom::CustomGate;
use crate::facts::custom::CustomResult;
use crate::facts::{Alert, Facts, FailureKind, Item, Observation};
use crate::text;

/// An older result is unknown, in seconds. An idle leader queries once an hour.
const MAX_AGE_SECONDS: i64 = 2 * 3600;
/// Minimum interval, in seconds, between writes that only update the time of a result.
const REFRESH_SECONDS: i64 = 300;
/// The size limit of one result. A larger one is stored as an error.
const MAX_RESULT_BYTES: usize = 32 * 1024;
/// The size limit of all results. The oldest are dropped.
const MAX_TOTAL_BYTES: usize = 128 * 1024;
/// The labels of an alert that gates read at the start of a run. Others are not stored.
const ALERT_LABELS: [&str; 8] = ["alertname", "alertstate", "app", "instance", "namespace", "node", "pod", "severity"];

/// The results by gate, or by `gate/node` for a gate that depends on the node.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(transparent)]
pub struct QueryResults(BTreeMap<String, QueryResult>);

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct QueryResult {
    at: Timestamp,
    outcome: Outcome,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
enum Outcome {
    Alerts(BTreeSet<(BTreeMap<String, String>, Option<Timestamp>)>),
    Problems(Vec<(Reason, EvidenceStatus)>),
    Failed(FailureKind, String),
}

impl QueryResults {
    /// The sources whose results the leader publishes under these settings.
    pub fn sources(settings: &Settings) -> BTreeSet<SourceId> {
        let custom = settings.custom.iter().filter(|gate| is_external(gate)).flat_map(|gate| &gate.moments);
        let mut sources: BTreeSet<SourceId> = custom.filter_map(|at: &Moment| SourceId::custom_at(*at)).collect();
        if settings.gates.get(&GateId::Alerts).is_some_and(|policy| *policy != Policy::Off) {
            sources.extend(settings.alerts.endpoint().map(|_| SourceId::Alerts));
        }
        sources.extend(settings.kured.endpoint().map(|_| SourceId::KuredAlerts));
        sources
    }

    /// Collects the results that the facts contain.
    pub(super) fn from_facts(facts: &Facts, settings: &Settings) -> Self {
        let mut results = BTreeMap::new();
        for (gate, listed) in [(GateId::Alerts, &facts.alerts), (GateId::Kured, &facts.kured_alerts)] {
            if let Some(result) = QueryResult::from_observation(listed, |items| alerts(items)) {
                results.insert(key(gate, ""), result);
            }
        }
        for ((id, node), observed) in &facts.custom {
            if settings.custom.iter().any(|gate| gate.id == *id && is_external(gate))
                && let Some(result) = QueryResult::from_observation(observed, problems)
            {
                results.insert(key(GateId::Custom(*id), node), result);
            }
        }
        Self(results)
    }

    /// Reads the data of `maint-state`. Results that cannot be parsed count as missing, which is unknown.
    pub fn read(data: &BTreeMap<String, String>) -> Self {
        data.get(names::STATE_QUERIES_KEY).and_then(|text| serde_json::from_str(text).ok()).unwrap_or_default()
    }

    /// Adds later results.
    pub(super) fn merge(&mut self, later: Self) {
        self.0.extend(later.0);
    }

    /// Adds the results that differ from the stored ones or are much newer, and keeps within the limits.
    pub(super) fn update(&mut self, observed: &Self) {
        for (key, new) in &observed.0 {
            if !self.0.get(key).is_some_and(|old| old.can_stand_for(new)) {
                self.0.insert(key.clone(), new.clone());
            }
        }
        let mut newest_first: Vec<_> = std::mem::take(&mut self.0).into_iter().collect();
        newest_first.sort_by_key(|(_, result)| std::cmp::Reverse(result.at));
        let mut bytes = 0;
        self.0.extend(newest_first.into_iter().take_while(|entry| {
            bytes += to_json(entry).len();
            bytes <= MAX_TOTAL_BYTES
        }));
    }

    /// Replaces the facts of all queries outside the Kubernetes API, and records their times in [`Facts::relayed`].
    pub fn apply(&self, facts: &mut Facts, settings: &Settings, now: Timestamp) {
        let Facts { alerts, kured_alerts, custom, relayed, .. } = facts;
        let configured = [
            (GateId::Alerts, alerts, settings.alerts.endpoint()),
            (GateId::Kured, kured_alerts, settings.kured.endpoint()),
        ];
        for (gate, listed, endpoint) in configured {
            if endpoint.is_some() {
                *listed = observation(self.relay(gate, "", relayed, now).and_then(Outcome::into_alerts), now);
            }
        }
        for ((id, node), observed) in custom {
            if settings.custom.iter().any(|gate| gate.id == *id && is_external(gate)) {
                let outcome = self.relay(GateId::Custom(*id), node, relayed, now);
                *observed = observation(outcome.and_then(Outcome::into_problems), now);
            }
        }
    }

    /// The outcome of one query, unless it has failed or is too old. Records its time in `relayed`.
    fn relay(
        &self,
        gate: GateId,
        node: &str,
        relayed: &mut BTreeMap<(GateId, String), Timestamp>,
        now: Timestamp,
    ) -> Result<Outcome, Failure> {
        let found = self.0.get(&key(gate, node)).ok_or_else(|| unknown("has published no result yet"))?;
        relayed.insert((gate, node.to_owned()), found.at);
        if now.duration_since(found.at).as_secs() > MAX_AGE_SECONDS {
            return Err(unknown(&format!("has not done so within {}", text::duration(MAX_AGE_SECONDS))));
        }
        match &found.outcome {
            Outcome::Failed(kind, detail) => Err((*kind, detail.clone())),
            outcome => Ok(outcome.clone()),
        }
    }
}

impl QueryResult {
    /// Whether a new result has the same outcome, and is not much newer.
    fn can_stand_for(&self, new: &Self) -> bool {
        let newer_by = new.at.duration_since(self.at).as_secs();
        self.outcome == new.outcome && (0..REFRESH_SECONDS).contains(&newer_by)
    }

    fn from_observation<T>(observed: &Observation<T>, outcome: impl FnOnce(&T) -> Outcome) -> Option<Self> {
        let (at, mut outcome) = match observed {
            Observation::Known { value, at } => (at, outcome(value)),
            Observation::Failed { kind, detail, at } => (at, Outcome::Failed(*kind, detail.clone())),
            Observation::NotQueried | Observation::Absent { .. } => return None,
        };
        if to_json(&outcome).len() > MAX_RESULT_BYTES {
            outcome = Outcome::Failed(FailureKind::Partial, "the leader's result is too large to publish".to_owned());
        }
        Some(Self { at: Timestamp::from_second(at.as_second()).unwrap_or(*at), outcome })
    }
}

type Failure = (FailureKind, String);

impl Outcome {
    fn into_alerts(self) -> Result<Vec<Item<Alert>>, Failure> {
        let Self::Alerts(alerts) = self else { return Err(unknown("has published a result of another kind")) };
        Ok(alerts.into_iter().map(|(labels, since)| Item::Valid(Alert { labels, since })).collect())
    }

    fn into_problems(self) -> Result<CustomResult, Failure> {
        let Self::Problems(problems) = self else { return Err(unknown("has published a result of another kind")) };
        Ok(problems.iter().map(|(reason, evidence)| (*reason, evidence.into())).collect())
    }
}

fn unknown(why: &str) -> Failure {
    (FailureKind::Partial, format!("only the leader can run this query, and it {why}"))
}

/// The gates check the age of a fact against seconds, so a relayed one is dated now. Its finding shows the real age.
fn observation<T>(result: Result<T, Failure>, at: Timestamp) -> Observation<T> {
    match result {
        Ok(value) => Observation::Known { value, at },
        Err((kind, detail)) => Observation::Failed { kind, detail, at },
    }
}

fn problems(found: &CustomResult) -> Outcome {
    Outcome::Problems(found.iter().map(|(reason, evidence)| (*reason, evidence.into())).collect())
}

fn alerts(items: &[Item<Alert>]) -> Outcome {
    let mut stored = BTreeSet::new();
    for item in items {
        match item {
            Item::Valid(Alert { labels, since }) => {
                let mut labels = labels.clone();
                labels.retain(|key, _| ALERT_LABELS.contains(&key.as_str()));
                stored.insert((labels, *since));
            }
            Item::Malformed(malformed) => return Outcome::Failed(FailureKind::Server, malformed.to_string()),
        }
    }
    Outcome::Alerts(stored)
}

const fn is_external(gate: &CustomGate) -> bool {
    gate.cel.is_none()
}

fn key(gate: GateId, node: &str) -> String {
    if node.is_empty() { gate.to_string() } else { format!("{gate}/{node}") }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::{Evidence, Status, Trigger};
    use crate::config::Scope;
    use crate::gates::{GateInput, evaluate};

    const SETTINGS: &str = "gates.alerts = 'require'\nalerts.alertmanager = 'http://alerts:9093'\n\
                            custom = [{ id = 'custom-ups', http.url = 'http://$node/ups' }]";

    fn time(seconds: i64) -> Timestamp {
        Timestamp::from_second(1_800_000_000 + seconds).expect("a time")
    }

    /// What the leader observes: these alerts, and a custom gate that is false for worker1.
    fn observed(settings: &Settings, names: &[String], seconds: i64) -> QueryResults {
        let alert = |name: &String| {
            let labels = [("alertname".to_owned(), name.clone()), ("token".to_owned(), "hunter2".to_owned())].into();
            Item::Valid(Alert { labels, since: None })
        };
        let at = time(seconds);
        let problem = (Reason::CustomGateFalse, Evidence::new("ups", "status", "503", "200"));
        let facts = Facts {
            alerts: Observation::Known { value: names.iter().map(alert).collect(), at },
            custom: [((settings.custom[0].id, "worker1".to_owned()), Observation::Known { value: vec![problem], at })]
                .into(),
            ..Facts::default()
        };
        QueryResults::from_facts(&facts, settings)
    }

    #[test]
    fn findings_show_the_result_of_the_leader_and_its_age() {
        let settings = Settings::parse(SETTINGS, "f").expect("settings");
        let scope = Scope::find(&settings, Scope::DEFAULT).expect("a scope");
        let (firing, many) = (["DiskFull".to_owned()], (0..2000).map(|n| format!("Alert{n}")).collect::<Vec<_>>());
        let custom = settings.custom[0].gate();
        let rows: [(&[String], i64, GateId, &str, Status, &str); 6] = [
            (&[], 300, GateId::Alerts, "worker1", Status::Pass, "(alerts queried by the leader 5m ago)"),
            (&firing, 300, GateId::Alerts, "worker1", Status::Block, "DiskFull"),
            (&[], 7300, GateId::Alerts, "worker1", Status::Unknown, "has not done so within 2h"),
            (&many, 0, GateId::Alerts, "worker1", Status::Unknown, "too large"),
            (&[], 60, custom, "worker1", Status::Block, "(queried by the leader 1m ago)"),
            (&[], 60, custom, "worker2", Status::Unknown, "has published no result yet"),
        ];
        for (alerts, age, gate, target, status, part) in rows {
            let text = to_json(&observed(&settings, alerts, 0));
            assert!(!text.contains("hunter2"), "{text}");
            let results = QueryResults::read(&[(names::STATE_QUERIES_KEY.to_owned(), text)].into());
            let mut facts = Facts::default();
            facts.custom.insert((settings.custom[0].id, target.to_owned()), Observation::NotQueried);
            results.apply(&mut facts, &settings, time(age));
            let findings = evaluate(&GateInput {
                facts: &facts,
                settings: &settings,
                target,
                scope: &scope,
                strategy: scope.strategy,
                moment: Moment::Start,
                trigger: Trigger::Manual,
                action: None,
                run: None,
                now: time(age),
            });
            let finding = findings.iter().find(|finding| finding.gate == gate).expect("a finding");
            assert!(finding.status == status && finding.message.contains(part), "{part}: {finding:?}");
        }
    }

    #[test]
    fn an_unchanged_result_is_rewritten_rarely() {
        let settings = Settings::parse(SETTINGS, "f").expect("settings");
        let stored = observed(&settings, &[], 0);
        for (alerts, seconds, changes) in [(vec![], 299, false), (vec![], 300, true), (vec!["A".to_owned()], 1, true)] {
            let mut next = stored.clone();
            next.update(&observed(&settings, &alerts, seconds));
            assert_eq!(next != stored, changes, "{alerts:?} after {seconds}s");
        }
        assert_eq!(QueryResults::sources(&settings), [SourceId::Alerts, SourceId::CustomAtStart].into());
        assert_eq!(QueryResults::sources(&Settings::default()), BTreeSet::new());
    }
}
