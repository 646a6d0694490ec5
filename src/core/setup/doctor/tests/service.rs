//! Tests of the checks of maint's own installation, before and after it.

use serde_json::{Value, json};

use super::super::*;
use super::{OF_MAINT, input};
use crate::api::NextStep;
use crate::facts::FailureKind;
use crate::gates::testing::{World, known, now};
use crate::health::{HealthEntry, Level, ProblemKind};
use crate::shutdown::Warning;
use crate::shutdown::admission::Replacements;
use crate::state::VERSION;
use crate::testing::failed;

struct Setup {
    facts: Facts,
    settings: Settings,
    live: Live,
}

fn read<T>(value: T) -> Observation<T> {
    Observation::Known { value, at: now() }
}

fn replica(ready: &str) -> Value {
    json!({
        "metadata": {"name": "maint-0", "namespace": "maint", "labels": {"app.kubernetes.io/name": "maint"}},
        "spec": {}, "status": {"phase": "Running", "conditions": [{"type": "Ready", "status": ready}]},
    })
}

const NIGHT: &str = "{ name = 'night', days = ['mon'], start = '01:00', duration = '1h', zone = 'UTC' }";

fn settings(text: &str) -> Settings {
    Settings::parse(&format!("{text}\n[[notify.slack]]\nname = 'ops'\nurl_env = 'URL'"), "f").expect("settings")
}

impl Setup {
    fn healthy() -> Self {
        let mut facts = World::healthy().with_kured().case().facts;
        facts.own_pods = known(&[replica("True")]);
        (facts.maintenances, facts.maintenance_reports) = (known(&[]), known(&[]));
        let live = Live {
            stored: 0,
            unknown_settings: None,
            health: Health { level: Level::Ok, problems: Vec::new() },
            kubernetes: read("v1.31.0+k3s1".to_owned()),
            missing_fields: read(Vec::new()),
            leader_version: Some(VERSION.to_owned()),
            denied: read(Vec::new()),
            is_probe_unconfined: read(false),
            is_action_unconfined: read(false),
            replacements: Replacements::default(),
            is_in_cluster: false,
        };
        Self { facts, settings: settings(&format!("mode = 'auto'\nwindows = [{NIGHT}]")), live }
    }

    fn examine(&self, stage: Stage) -> Vec<(&'static Family, Vec<CheckResult>)> {
        examine(&Input { stage, live: Some(&self.live), ..input(&self.facts, &self.settings) })
    }

    fn report(&mut self, kind: ProblemKind, level: Level) {
        let next = NextStep::required("Do this", crate::command!("maint unhalt"));
        let summary = format!("a problem: {kind}");
        self.live.health.problems.push(HealthEntry {
            kind,
            level,
            summary,
            details: Vec::new(),
            explanation: None,
            since: None,
            accept: None,
            undrained: Vec::new(),
            blocked: Vec::new(),
            is_cause: false,
            is_down: false,
            next,
        });
    }

    fn drop_crd_field(&mut self) {
        self.live.missing_fields = read(vec!["Maintenance.status.outbox.lastError".to_owned()]);
    }

    fn deny_evictions(&mut self) {
        let needed = service_access(&self.facts, &self.settings);
        self.live.denied = read(needed.into_iter().filter(|access| access.resource == "pods/eviction").collect());
    }

    fn deny_canary(&mut self) {
        let mut settings = self.settings.clone();
        settings.canary.enabled = true;
        let needed = service_access(&self.facts, &settings);
        self.live.denied = read(needed.into_iter().filter(|access| access.namespace == "maint-canary").collect());
    }

    fn break_prometheus(&mut self) {
        self.settings.kured.prometheus = "http://prometheus:9090".to_owned();
        self.facts.kured_alerts = failed(FailureKind::Transport);
    }
}

#[test]
fn a_healthy_installation_passes() {
    let mut setup = Setup::healthy();
    (setup.live.stored, setup.settings.retention.days) = (50_000, 90);
    let found = setup.examine(Stage::Installed);
    for (family, results) in found.iter().filter(|(family, _)| OF_MAINT.contains(&family.id)) {
        assert!(
            !results.is_empty() && results.iter().all(|result| result.status == Status::Pass),
            "{}: {results:?}",
            family.id
        );
    }
}

#[test]
fn a_refused_replacement_warns_and_an_untried_one_does_not() {
    use Status::{NotApplicable, Warn};
    let rows: [(usize, usize, &[Status], &str); 3] = [
        (1, 0, &[Warn], "shop/db may not start again"),
        (7, 0, &[Warn; 6], "refuses new pods of 2 more workloads"),
        (0, 3, &[NotApplicable], "admits new pods of 3 workloads"),
    ];
    for (refused, unknown, expected, last) in rows {
        let mut setup = Setup::healthy();
        let refused = vec![Warning::new("shop/db may not start again".to_owned()); refused];
        setup.live.replacements = Replacements { refused, unknown };

        let mut results =
            (cluster::FAMILY.check)(&Input { live: Some(&setup.live), ..input(&setup.facts, &setup.settings) });
        results.retain(|result| result.status != Status::Pass);
        assert_eq!(results.iter().map(|result| result.status).collect::<Vec<_>>(), expected, "{results:?}");
        assert!(results.last().is_some_and(|result| result.message.ends_with(last)), "{results:?}");
    }
}

#[test]
fn reports_each_fault_of_the_installation() {
    use Status::{Block, Unknown, Warn};
    #[rustfmt::skip]
    let rows: &[(fn(&mut Setup), Status, &str)] = &[
        (|s| s.live.kubernetes = read("v1.30.14-eks-1".into()), Block, "Kubernetes v1.30.14-eks-1 is too old"),
        (|s| s.live.kubernetes = failed(FailureKind::Server), Unknown, "cannot read the Kubernetes version"),
        (|s| { s.facts.own_pods = known(&[]); s.report(ProblemKind::NoLeader, Level::Broken); }, Block, "not installed, but kured queries it"),
        (|s| s.facts.own_pods = known(&[replica("False")]), Block, "0 of 1 replica Ready"),
        (|s| s.facts.own_pods = known(&[replica("True"), replica("False")]), Warn, "1 of 2 replicas Ready"),
        (|s| s.facts.own_pods = failed(FailureKind::Timeout), Unknown, "cannot read own-pods"),
        (|s| s.live.leader_version = Some("9.0.0".into()), Warn, "the leader is version 9.0.0"),
        (|s| s.live.leader_version = None, Warn, "the leader publishes no version that you may read"),
        (|s| s.facts.maintenance_reports = Observation::Absent { at: now() }, Block, "CRDs are not installed"),
        (Setup::drop_crd_field, Block, "drops Maintenance.status.outbox.lastError"),
        (|s| { s.drop_crd_field(); s.live.leader_version = Some("0.0.1".into()); }, Warn, "the CRDs are outdated"),
        (|s| s.live.stored = 2_000, Warn, "2000 runs and reports are stored and retention is off"),
        (Setup::deny_evictions, Block, "the service may not create pods/eviction"),
        (Setup::deny_canary, Warn, "may not create pods in maint-canary"),
        (|s| s.live.denied = failed(FailureKind::Forbidden), Warn, "RBAC was not checked"),
        (|s| s.live.denied = failed(FailureKind::Server), Unknown, "RBAC could not be checked"),
        (|s| s.settings = settings("mode = 'auto'"), Block, "no window is configured"),
        (|s| s.settings = settings(""), Warn, "mode is observe"),
        (|s| s.settings.expected_duration_seconds = 3_601, Block, "window night is never open for the 1h"),
        (|s| s.settings.election.lease_seconds = 21, Block, "`maint serve` refuses these settings"),
        (|s| s.settings.notify = crate::config::Notify::default(), Warn, "no receiver is configured"),
        (Setup::break_prometheus, Warn, "was not checked from inside the cluster"),
        (|s| { s.break_prometheus(); s.live.is_in_cluster = true; }, Block, "blocks every run with kured"),
        (|s| s.report(ProblemKind::RunFailed, Level::Attention), Block, "a problem: run-failed"),
        (|s| s.report(ProblemKind::Halted, Level::Warning), Warn, "a problem: halted"),
    ];
    for (change, status, message) in rows {
        let mut setup = Setup::healthy();
        change(&mut setup);
        let results: Vec<CheckResult> = setup.examine(Stage::Installed).into_iter().flat_map(|(_, all)| all).collect();
        let found = results.iter().find(|result| result.message.contains(message));
        assert_eq!(found.map(|result| result.status), Some(*status), "{message}: {results:#?}");
        assert!(*status == Unknown || found.is_some_and(|result| !result.remedy.is_empty()), "{message}: no remedy");
    }
}

/// Each row has settings with one fault, a part of the remedy, and the settings after that change.
#[test]
fn each_advised_setting_removes_its_finding_and_adds_none() {
    let auto = |rest: &str| format!("mode = 'auto'\nwindows = [{NIGHT}]\n{rest}");
    let blackout = |dates: &str| auto(&format!("blackouts = [{{ name = 'b', zone = 'UTC', {dates} }}]"));
    let cron = |cron: &str| {
        format!("mode = 'auto'\nwindows = [{{ name = 'w', cron = '{cron}', duration = '1h', zone = 'UTC' }}]")
    };
    let rows = [
        (format!("windows = [{NIGHT}]"), "set mode = \"approve\" or \"auto\"", auto("")),
        ("mode = 'auto'".to_owned(), "add [[windows]]", auto("")),
        (cron("0 2 1-7 * MON"), "write `+` before the day of the week", cron("0 2 1-7 * +MON")),
        (blackout("from = '2020-12-24', to = '2020-12-26'"), "omit the year", blackout("from = '12-24', to = '12-26'")),
        (
            blackout("from = '01-08', to = '10-08'"),
            "write from = \"08-01\" and to = \"08-10\"",
            blackout("from = '08-01', to = '08-10'"),
        ),
        (auto("limits.ignore_nodes = ['worker9']"), "correct or remove the name", auto("")),
    ];
    let remedies = |text: &str| -> Vec<Vec<String>> {
        let mut setup = Setup::healthy();
        setup.settings = settings(text);
        let families = setup.examine(Stage::Installed).into_iter().filter(|(family, _)| OF_MAINT.contains(&family.id));
        let problems = families.flat_map(|(_, results)| results).filter(|result| result.status >= Status::Warn);
        problems.map(|result| result.remedy).collect()
    };
    for (faulty, advice, changed) in rows {
        let found = remedies(&faulty);
        assert!(matches!(found.as_slice(), [remedy] if remedy.concat().contains(advice)), "{faulty}: {found:?}");
        assert_eq!(remedies(&changed), Vec::<Vec<String>>::new(), "{changed}");
    }
}

#[test]
fn a_short_window_is_useful_only_next_to_another() {
    let short = |start: &str| NIGHT.replace("night", "short").replace("01:00", start).replace("1h", "10m");
    for (start, warnings) in [("02:00", 0), ("00:50", 0), ("03:00", 1)] {
        let results = lint(&settings(&format!("mode = 'auto'\nwindows = [{NIGHT}, {}]", short(start))), now());
        assert!(results.len() == warnings && results.iter().all(|result| result.status == Status::Warn), "{results:?}");
    }
}

#[test]
fn before_the_installation_only_the_cluster_can_block() {
    let mut setup = Setup::healthy();
    let mut world = World::healthy().with_kured();
    world.named(SourceId::KuredPods, "kured-worker1")["spec"]["containers"][0]["args"] = json!([]);
    setup.facts = world.case().facts;
    setup.report(ProblemKind::NoLeader, Level::Broken);
    let worst = |setup: &Setup, stage| {
        setup.examine(stage).into_iter().flat_map(|(_, all)| all).map(|result| result.status).max()
    };
    assert_eq!(worst(&setup, Stage::Installed), Some(Status::Block));
    assert_eq!(worst(&setup, Stage::BeforeInstall), Some(Status::Warn));
    setup.live.denied = read(install_access(&setup.settings).into_iter().collect());
    assert_eq!(worst(&setup, Stage::BeforeInstall), Some(Status::Block));
}

#[test]
fn the_reviewed_permissions_follow_the_settings() {
    let mut setup = Setup::healthy();
    let needs = |setup: &Setup, text: &str| {
        service_access(&setup.facts, &setup.settings).iter().any(|access| access.to_string() == text)
    };
    assert!(needs(&setup, "patch daemonsets of API group apps named kured in kube-system"));
    assert!(needs(&setup, "get nodes/proxy") && !needs(&setup, "create pods in maint-canary"));
    setup.settings.namespace = "ops".to_owned();
    setup.settings.matrix.probe = crate::matrix::Probe::PodLog;
    setup.settings.canary.enabled = true;
    assert!(!needs(&setup, "create jobs of API group batch in maint-hooks"));
    setup.settings.hooks.push(toml::from_str("post.job.image = 'i'").expect("a hook"));
    assert!(needs(&setup, "create jobs of API group batch in maint-hooks"));
    assert!(needs(&setup, "create configmaps in ops") && needs(&setup, "create pods in maint-canary"));
    assert!(needs(&setup, "get pods/log in maint-probe") && !needs(&setup, "get nodes/proxy"));
}

#[test]
fn only_a_refused_impersonation_is_called_one() {
    for (detail, expected) in [("User \"a\" cannot impersonate resource", true), ("Unauthorized", false)] {
        let mut setup = Setup::healthy();
        let kind = FailureKind::Forbidden;
        setup.live.is_probe_unconfined = Observation::Failed { kind, detail: detail.to_owned(), at: now() };
        let results: Vec<CheckResult> = setup.examine(Stage::Installed).into_iter().flat_map(|(_, all)| all).collect();
        let says = |text: &str| results.iter().any(|result| result.message.contains(text));
        assert_eq!((says("you may not impersonate"), says(detail)), (expected, !expected), "{results:?}");
    }
}

#[test]
fn an_action_that_is_admitted_with_any_command_is_a_warning() {
    let mut setup = Setup::healthy();
    setup.live.is_action_unconfined = Observation::Known { value: true, at: now() };
    let mut results = setup.examine(Stage::Installed).into_iter().flat_map(|(_, all)| all);
    assert!(results.any(|one| one.status == Status::Warn && one.message.contains("maint-configured does not confine")));
}

#[test]
fn an_installation_with_unknown_settings_is_not_ready() {
    let mut setup = Setup::healthy();
    setup.live.unknown_settings = Some(crate::state::installation::UnknownSettings::Starting);
    let found = setup.examine(Stage::Installed);
    let (_, results) = found.iter().find(|(family, _)| family.id == FamilyId::Configuration).expect("the family");
    assert!(results[0].status == Status::Unknown && results[0].message.contains("first leader"), "{results:?}");
}
