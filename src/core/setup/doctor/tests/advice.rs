//! Follows the advice of `init` and `doctor` about a kured from its chart, and examines the result.

use std::collections::BTreeSet;

use serde_json::{Map, Value, json};

use super::*;
use crate::kured::Flag;
use crate::setup::init::{self, InitInput, ValuesInput};

/// The flags of these tests, in the order in which the chart renders `configuration`.
const ORDER: [Flag; 19] = {
    use Flag::*;
    [
        MetricsPort,
        LockTtl,
        LockReleaseDelay,
        AlertFilterRegexp,
        BlockingPodSelector,
        EndTime,
        Period,
        ForceReboot,
        DrainDelay,
        DrainTimeout,
        PrometheusUrl,
        RebootDays,
        RebootSentinelCommand,
        RebootCommand,
        StartTime,
        TimeZone,
        AnnotateNodes,
        PreferNoScheduleTaint,
        Concurrency,
    ]
};

/// A template's `if` takes these values as false.
fn is_set(value: &Value) -> bool {
    ![json!(null), json!(false), json!(0), json!("")].contains(value)
}

/// A cluster whose kured has the arguments that its chart renders from these values.
fn installed(values: &Value) -> World {
    let argument = |key: &str, value: &Value| match value {
        _ if !is_set(value) => format!("--{key}"),
        Value::String(text) => format!("--{key}={text}"),
        other => format!("--{key}={other}"),
    };
    let mut args = vec!["--ds-name=kured".to_owned(), "--ds-namespace=kube-system".to_owned()];
    let mut configuration = json!({"metricsPort": 8080, "rebootCommand": "/bin/systemctl reboot"});
    merge(&mut configuration, &values["configuration"]);
    for flag in ORDER {
        let value = &configuration[flag.spec().helm.trim_start_matches("configuration.")];
        let each = value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice);
        args.extend(each.iter().filter(|value| is_set(value)).map(|value| argument(flag.as_str(), value)));
    }
    let extra = values["extraArgs"].as_object().into_iter().flatten();
    let sorted: std::collections::BTreeMap<_, _> = extra.collect();
    args.extend(sorted.into_iter().map(|(key, value)| argument(key, value)));

    let mut container = crate::gates::testing::kured_container();
    container["args"] = json!(args);
    container["env"]
        .as_array_mut()
        .expect("a list")
        .extend(values["extraEnvVars"].as_array().cloned().unwrap_or_default());
    let mut world = World::healthy().with_kured();
    let set = world.named(SourceId::DaemonSets, "kured");
    set["metadata"]["labels"] = json!({"helm.sh/chart": "kured-6.1.0"});
    set["spec"]["template"]["spec"]["containers"] = json!([container]);
    for pod in world.of(SourceId::KuredPods) {
        pod["spec"]["containers"] = json!([container]);
    }
    world
}

fn merge(values: &mut Value, change: &Value) {
    for (key, value) in change.as_object().into_iter().flatten() {
        values[key] = value.clone();
    }
}

/// The problems of kured's settings.
fn problems(values: &Value, settings: &Settings) -> Vec<CheckResult> {
    let facts = installed(values).case().facts;
    let families = examine(&input(&facts, settings));
    let (_, results) = families.into_iter().find(|(family, _)| family.id == FamilyId::Settings).expect("the family");
    results.into_iter().filter(|result| result.status != Status::Pass).collect()
}

/// The same wrong settings in each place that the chart has for them.
fn in_each_place(wrong: &[(Flag, &str)]) -> [Value; 4] {
    let entry = |key: &str, value: &str| (key.to_owned(), json!(value));
    let in_configuration = |flag: Flag| flag.spec().helm.trim_start_matches("configuration.");
    let own: Map<_, _> = wrong.iter().map(|(flag, value)| entry(in_configuration(*flag), value)).collect();
    let extra: Map<_, _> = wrong.iter().map(|(flag, value)| entry(flag.as_str(), value)).collect();
    let variables: Vec<Value> =
        wrong.iter().map(|(flag, value)| json!({"name": flag.variable(), "value": value})).collect();
    [
        json!({"configuration": own}),
        json!({"extraArgs": extra}),
        json!({"configuration": own, "extraArgs": extra}),
        json!({"extraEnvVars": variables}),
    ]
}

const WRONG: [(Flag, &str); 6] = [
    (Flag::PrometheusUrl, "http://prometheus.monitoring:9090"),
    (Flag::Period, "1h"),
    (Flag::LockTtl, "1h"),
    (Flag::LockReleaseDelay, "10m"),
    (Flag::ForceReboot, "true"),
    (Flag::DrainTimeout, "0s"),
];

#[test]
fn the_change_of_init_connects_kured_wherever_its_flags_were_set() {
    let window =
        [(Flag::StartTime, "2:00"), (Flag::EndTime, "2:10"), (Flag::RebootDays, "sat"), (Flag::TimeZone, "CET")];
    for mut values in in_each_place(&[WRONG.as_slice(), &window].concat()) {
        let facts = installed(&values).case().facts;
        let init = InitInput { facts: &facts, namespace: "maint", context: None, zone: None, now: now() };
        let prometheuses = &crate::testing::absent();
        let steps = init::values(&ValuesInput { init, image: None, prometheuses, installed: None, chart: None }).steps;
        let step = steps.iter().find(|step| step.text.starts_with("Connect kured")).expect("a step");
        if let Some(variables) = values.get_mut("extraEnvVars").and_then(Value::as_array_mut) {
            variables.retain(|variable| !step.text.contains(variable["name"].as_str().expect("a name")));
        }
        for line in &step.lines {
            let (key, change) = line.line().split_once(": ").expect("a key");
            merge(&mut values[key], &serde_json::from_str(change).expect("JSON"));
        }
        assert_eq!(problems(&values, &Settings::default()), [], "{values}");
    }
}

/// Applies `set --FLAG (chart: KEY): YAML` or `remove --FLAG (chart: KEY)`, or sets a variable.
fn follow(values: &mut Value, remedy: &str) {
    let (_, rest) = remedy.split_once("(chart: ").expect("a chart value");
    let (key, value) = rest.split_once(')').expect("its end");
    let Some((table, key)) = key.split_once('.') else {
        let mut variables = values[key].as_array_mut().expect("a list").iter_mut();
        let variable = variables.find(|variable| remedy.contains(variable["name"].as_str().expect("a name")));
        variable.expect("the variable")["value"] = json!(value.strip_prefix(": ").expect("a value"));
        return;
    };
    match value.strip_prefix(": ") {
        Some(text) => values[table][key] = serde_json::from_str(text).unwrap_or_else(|_| json!(text)),
        None => drop(values[table].as_object_mut().expect("a table").remove(key)),
    }
}

#[test]
fn each_remedy_of_the_doctor_removes_its_finding_and_adds_none() {
    let settings = Settings::default();
    let messages = |values: &Value| -> BTreeSet<String> {
        problems(values, &settings).into_iter().map(|result| result.message).collect()
    };
    let removable = [(Flag::ForceReboot, "true"), (Flag::AlertFilterRegexp, ".*"), (Flag::DrainDelay, "1m")];
    let [own, extra, ..] = in_each_place(&removable);
    for values in in_each_place(&WRONG).into_iter().chain([own, extra]) {
        let found = problems(&values, &settings);
        assert!(found.len() >= WRONG.len(), "{values}: {found:#?}");
        for CheckResult { message, remedy, .. } in found {
            let (mut changed, mut expected) = (values.clone(), messages(&values));
            follow(&mut changed, &remedy[0]);
            expected.remove(&message);
            assert_eq!(messages(&changed), expected, "{remedy:?} on {values}");
        }
    }
}

#[test]
fn the_advised_period_fits_a_short_hand_over_timeout() {
    let mut settings = Settings::default();
    settings.run.handover_timeout_seconds = 20;
    let mut values = json!({"configuration": {
        "prometheusUrl": "http://maint.maint/kured/$(KURED_NODE_ID)", "period": "10s", "drainTimeout": "15m",
    }});
    let found = problems(&values, &settings);
    follow(&mut values, &found[0].remedy[0]);
    assert_eq!(problems(&values, &settings), []);
}

#[test]
fn the_advised_concurrency_takes_effect_wherever_it_was_set() {
    let settings = crate::scheduling::fleet::testing::settings("pools = [{ name = 'all', max_unavailable = 2 }]");
    let advice = |values: &Value| -> Vec<String> {
        let mut world = installed(values);
        world.of(SourceId::Nodes).extend(["a1", "a2"].map(crate::gates::testing::node));
        for node in world.of(SourceId::Nodes) {
            node["metadata"]["labels"] = json!({});
        }
        pools::check(&world.case().facts, &settings).into_iter().flat_map(|result| result.remedy).collect()
    };
    for mut values in in_each_place(&[(Flag::Concurrency, "1")]) {
        let remedy = advice(&values).pop().expect("a remedy");
        follow(&mut values, &remedy);
        assert_eq!(advice(&values), [""; 0], "{values}");
    }
}

#[test]
fn a_sentinel_command_stays_and_action_pod_resolves_its_warning() {
    let values = json!({"configuration": {
        "prometheusUrl": "http://maint.maint/kured/$(KURED_NODE_ID)", "period": "10s", "drainTimeout": "15m",
        "rebootSentinelCommand": "sh -c \"! needs-restarting --reboothint\"",
    }});
    let mut settings = Settings::default();
    let found = problems(&values, &settings);
    let [CheckResult { remedy, .. }] = found.as_slice() else { panic!("{found:#?}") };
    assert!(remedy[0].starts_with("keep the command") && remedy[0].ends_with("[action.pod] enabled = true"));
    settings.action.pod.enabled = true;
    assert_eq!(problems(&values, &settings), []);
}
