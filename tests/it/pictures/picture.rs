//! One picture: a cluster, what is asked of it, and the conclusion.

use std::collections::BTreeMap;

use jiff::SignedDuration;
use maint_core::api::{Finding, GateId, Moment, Status, Trigger};
use maint_core::config::{Scope, Settings};
use maint_core::facts::{Facts, Node};
use maint_core::gates::{GateInput, HardStop, RunContext, daemon_sets_of, evaluate};
use serde::Deserialize;
use serde_json::Value;

use super::cluster::{Cluster, NOW};
use super::observe::Observed;

/// As it stands in its file; `tests/fixtures/pictures/README.md` tells what each key means.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Written {
    name: String,
    target: Option<String>,
    moment: Option<Moment>,
    scope: Option<String>,
    given: Vec<Value>,
    #[serde(default)]
    then: Vec<Value>,
    #[serde(default)]
    expect: BTreeMap<GateId, String>,
}

/// A picture that is ready to be asked.
pub struct Picture {
    pub name: String,
    /// The node that it is about; none where it holds of any.
    pub only: Option<String>,
    pub moment: Moment,
    pub settings: Settings,
    pub scope: Scope,
    /// `status`, `status Reason` or `status Reason | words | more words`.
    pub expect: BTreeMap<GateId, String>,
    /// At its moment.
    pub cluster: Cluster,
    at_start: Cluster,
}

impl From<Written> for Picture {
    fn from(Written { name, target, moment, scope, given, then, expect }: Written) -> Self {
        let mut at_start = Cluster::default();
        at_start.draw(&given);
        let mut cluster = at_start.clone();
        cluster.draw(&then);
        let text = toml::to_string(&cluster.settings).expect("settings that TOML can hold");
        let settings = Settings::parse(&text, &name).unwrap_or_else(|errors| panic!("{}", errors.render(false)));
        let scope = Scope::find(&settings, scope.as_deref().unwrap_or(Scope::DEFAULT)).expect("a scope");
        Self { name, only: target, moment: moment.unwrap_or(Moment::Start), settings, scope, expect, cluster, at_start }
    }
}

impl Picture {
    pub fn target(&self) -> &str {
        self.only.as_deref().unwrap_or("n2")
    }

    /// The gates that are concluded to stop the run.
    pub fn stoppers(&self) -> Vec<GateId> {
        let stops = |text: &str| text.starts_with("block") || text.starts_with("unknown");
        self.expect.iter().filter(|(_, text)| stops(text)).map(|(gate, _)| *gate).collect()
    }

    /// Makes ready to ask about a node. Past the start there is a run, which remembers what it saw then.
    pub fn about<'a>(&'a self, target: &'a str, moment: Moment) -> Asking<'a> {
        let of = |cluster, moment, run| {
            let observed = Observed::of(cluster, &self.settings, target);
            Asking { picture: self, target, moment, run, observed }
        };
        let run = (moment != Moment::Start).then(|| of(&self.at_start, Moment::Start, None).begin());
        of(&self.cluster, moment, run)
    }

    /// In what the findings differ from the conclusion. Where nothing is to stop, no other gate may even warn.
    pub fn differences(&self, findings: &[Finding]) -> Vec<String> {
        let unasked = self.expect.keys().filter(|gate| findings.iter().all(|finding| finding.gate != **gate));
        let mut wrong: Vec<String> = unasked.map(|gate| format!("{gate} was not asked")).collect();
        for finding in findings {
            let wanted = self.expect.get(&finding.gate);
            let right = match wanted {
                Some(wanted) => agrees(wanted, finding),
                None => finding.status <= Status::Pass || !self.stoppers().is_empty(),
            };
            if !right {
                wrong.push(format!("wanted `{}`, {}", wanted.map_or("pass", String::as_str), told(finding)));
            }
        }
        wrong
    }
}

fn agrees(wanted: &str, finding: &Finding) -> bool {
    let mut parts = wanted.split(" | ");
    let head = parts.next().unwrap_or_default();
    let said = format!("{} {:?}", finding.message, finding.evidence);
    (head == finding.status.as_str() || head == format!("{} {}", finding.status, finding.reason))
        && parts.all(|words| said.contains(words))
}

/// A finding in one line.
pub fn told(finding: &Finding) -> String {
    format!("{} says {} {}: {}", finding.gate, finding.status, finding.reason, finding.message)
}

/// A question of an unattended run about one node of a picture.
pub struct Asking<'a> {
    pub observed: Observed<'a>,
    picture: &'a Picture,
    target: &'a str,
    moment: Moment,
    run: Option<RunContext>,
}

impl Asking<'_> {
    pub fn input(&self) -> GateInput<'_> {
        let Picture { settings, scope, .. } = self.picture;
        GateInput {
            facts: &self.observed.facts,
            settings,
            target: self.target,
            scope,
            strategy: scope.strategy,
            moment: self.moment,
            trigger: Trigger::Unattended,
            run: self.run.as_ref(),
            now: NOW,
        }
    }

    pub fn findings(&self) -> Vec<Finding> {
        evaluate(&self.input())
    }

    /// The run that begins on these facts, and whose node was back five minutes before it is asked.
    fn begin(&self) -> RunContext {
        let Facts { nodes, target_pods, .. } = &self.observed.facts;
        let node: &Node = nodes.good().find(|node| node.metadata.name == self.target).expect("the target");
        let baseline: Vec<Finding> = self.findings().into_iter().filter(|one| one.status > Status::Pass).collect();
        if let Some(stop) = baseline.iter().find(|finding| finding.stops()) {
            panic!("{}: no run would have begun: {}", self.picture.name, told(stop));
        }
        RunContext {
            maintenance_uid: "uid-run".to_owned(),
            term: 1,
            boot_id_before: Some(node.boot_id.clone()),
            addresses_before: node.addresses(),
            returned_at: Some(NOW - SignedDuration::from_mins(5)),
            hard_stop: Some(HardStop { opening: "nightly".to_owned(), at: Some(NOW + SignedDuration::from_hours(3)) }),
            daemon_sets: daemon_sets_of(target_pods, self.target),
            baseline,
            ..RunContext::default()
        }
    }
}
