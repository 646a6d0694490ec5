//! Validation rules for `[[custom]]`.

use super::kured::url_problem;
use super::{Violations, is_dns_label, path};
use crate::api::{GateId, Moment};
use crate::config::Settings;
use crate::config::custom::{Cel, CustomCheck, CustomGate, MAX_GATES, MAX_SOURCE_BYTES};

/// The gate check at the hand-over waits for custom gates, and must finish well within a grant.
const MAX_TIMEOUT_SECONDS: u64 = 10;

/// The dotted keys of a gate, each with its problem, if any.
type Checks = Vec<(&'static str, Option<String>)>;

pub(super) fn gates(s: &Settings) -> Violations {
    let mut violations = Violations::new();
    for (index, gate) in s.custom.iter().enumerate() {
        let seconds = gate.timeout_seconds;
        let mut checks = vec![
            (
                "id",
                problem_if(
                    s.custom.iter().take(index).any(|other| other.id == gate.id),
                    "is already used by another gate",
                ),
            ),
            ("id", problem_if(index == MAX_GATES, &format!("exceeds the limit of {MAX_GATES} custom gates"))),
            ("moments", problem_if(gate.moments.is_empty(), "is empty, so the gate would never be evaluated")),
            (
                "moments",
                problem_if(
                    gate.moments.contains(&Moment::Cordoned),
                    "includes cordoned, which custom gates do not support",
                ),
            ),
            (
                "timeout_seconds",
                problem_if(
                    !(1..=MAX_TIMEOUT_SECONDS).contains(&seconds),
                    &format!("is {seconds}, expected 1 to {MAX_TIMEOUT_SECONDS}"),
                ),
            ),
            ("runbook", too_long(&gate.runbook)),
        ];
        let has_typo = gate.check().is_some_and(CustomCheck::has_invalid_placeholder);
        checks.push((
            "id",
            problem_if(has_typo, "has an unknown placeholder: only `$node` is supported, and not in `promql.url`"),
        ));
        checks.extend(validate_check(gate));
        violations.extend(checks.into_iter().filter_map(|(key, problem)| {
            Some((format!("custom.{index}.{key}").split('.').map(str::to_owned).collect(), problem?))
        }));
    }
    for id in s.gates.keys().filter(|id| matches!(id, GateId::Custom(_))) {
        if !s.custom.iter().any(|gate| gate.gate() == *id) {
            violations.push((path(&["gates", id.as_str()]), "does not match any [[custom]] gate".to_owned()));
        }
    }
    violations
}

fn validate_check(gate: &CustomGate) -> Checks {
    // The name has the same length as `$node`, so reported sizes match the file.
    match gate.check_for("node1") {
        Some(CustomCheck::Cel(cel)) => validate_cel(&cel),
        Some(CustomCheck::PromQl(query)) => vec![
            ("promql.url", validate_source(&query.url).or_else(|| url_problem(&query.url))),
            ("promql.query", validate_source(&query.query)),
        ],
        Some(CustomCheck::Http(probe)) => {
            let location = probe.url_without_query();
            vec![
                (
                    "http.url",
                    too_long(&probe.url).or_else(|| validate_source(location)).or_else(|| url_problem(location)),
                ),
                (
                    "http.status",
                    problem_if(!(200..600).contains(&probe.status), "is not a status code from 200 to 599"),
                ),
                ("http.contains", too_long(&probe.contains)),
            ]
        }
        None if gate.cel.is_none() && gate.promql.is_none() => {
            vec![("cel", Some("is missing: set one of `cel`, `promql` and `http`".to_owned()))]
        }
        None => vec![("id", Some("has more than one of `cel`, `promql` and `http`".to_owned()))],
    }
}

fn validate_cel(cel: &Cel) -> Checks {
    let (api_version, kind, resource) = (cel.api_version.as_str(), cel.kind.as_str(), cel.resource.as_str());
    let version = api_version.split_once('/').map_or(api_version, |(_, version)| version);
    let secret = api_version == "v1" && (resource == "secrets" || kind == "Secret");
    vec![
        (
            "cel.api_version",
            problem_if(
                !version.starts_with('v') || !is_dns_label(version),
                "is not a valid API version, such as v1 or apps/v1",
            ),
        ),
        ("cel.resource", problem_if(!is_dns_label(resource), "is not a plural resource name, such as deployments")),
        (
            "cel.resource",
            problem_if(secret, "selects Secrets, which maint never reads because findings are not confidential"),
        ),
        ("cel.namespace", problem_if(!cel.namespace.as_deref().is_none_or(is_dns_label), "is not a valid namespace")),
        ("cel.name", problem_if(!cel.name.as_deref().is_none_or(is_object_name), "is not a valid object name")),
        ("cel.expression", validate_source(&cel.expression)),
    ]
}

fn is_object_name(name: &str) -> bool {
    !name.is_empty() && name.chars().all(|c| c.is_ascii_alphanumeric() || "-._:".contains(c))
}

fn problem_if(is: bool, problem: &str) -> Option<String> {
    is.then(|| problem.to_owned())
}

fn validate_source(text: &str) -> Option<String> {
    too_long(text).or_else(|| problem_if(text.trim().is_empty(), "is empty"))
}

fn too_long(text: &str) -> Option<String> {
    (text.len() > MAX_SOURCE_BYTES).then(|| format!("has {} bytes, expected at most {MAX_SOURCE_BYTES}", text.len()))
}

#[cfg(test)]
mod tests {
    use super::*;

    const HTTP: &str = "[[custom]]\nid = 'custom-a'\nhttp = { url = 'http://$node:80/ready?all' }\n";
    const CEL: &str = "[[custom]]\nid = 'custom-a'\n[custom.cel]\napi_version = 'v1'\nkind = 'Pod'\nresource = 'pods'\nexpression = 'true'\n";

    #[test]
    fn each_mistake_gives_one_error() {
        let many = |count: usize| (0..count).map(|n| HTTP.replace("-a", &format!("-{n}"))).collect::<String>();
        for valid in [many(16), CEL.replace("true", &"x".repeat(4096)), format!("{HTTP}timeout_seconds = 10")] {
            let settings = Settings::parse(&valid, "f").expect("settings");
            assert_eq!(Settings::parse(&settings.to_toml().expect("TOML"), "f"), Ok(settings));
        }
        let rows = [
            (many(17), "f:50:6: `custom[16].id` exceeds the limit of 16"),
            (HTTP.repeat(2), "f:5:6: `custom[1].id` is already used by another"),
            (HTTP.replace("custom-a", "control"), "f:2:6: `control` is not a valid custom gate ID"),
            (HTTP.replace("$node", "me:word@host"), "contains `@`"),
            (HTTP.replace("http://", "file://"), "expected http://"),
            (HTTP.replace(" }", ", status = 99 }"), "is not a status code"),
            (format!("{HTTP}timeout_seconds = 11"), "f:4:19: `custom[0].timeout_seconds` is 11"),
            (format!("{HTTP}moments = []"), "would never be evaluated"),
            (format!("{HTTP}moments = ['cordoned']"), "includes cordoned"),
            (format!("{HTTP}promql = {{ url = 'http://p', query = 'up' }}"), "has more than one"),
            (format!("{HTTP}[gates]\ncustom-b = 'off'"), "`gates.custom-b` does not match any"),
            ("[[custom]]\nid = 'custom-a'".to_owned(), "set one of"),
            (CEL.replace("true", &"x".repeat(4097)), "f:7:14: `custom[0].cel.expression` has 4097 bytes"),
            (CEL.replace("true", "${node}"), "unknown placeholder"),
            (CEL.replace("true", "$NODE"), "unknown placeholder"),
            (CEL.replace("true", "$nodename"), "unknown placeholder"),
            (CEL.replace("pods", "secrets"), "selects Secrets"),
            (CEL.replace("pods", "nodes/a/proxy"), "is not a plural resource name"),
            (CEL.replace("v1", "../api/v1"), "f:4:15: `../api/v1` is not a valid API name"),
            (CEL.replace("v1", "apps/v1/namespaces/a"), "is not a valid API version"),
            (format!("{CEL}name = 'a,b=c'"), "is not a valid object name"),
            (format!("{CEL}namespace = '..'"), "is not a valid namespace"),
            (format!("{CEL}label = 'a'"), "unknown key `label`"),
        ];
        for (text, expected) in rows {
            let lines = Settings::parse(&text, "f").expect_err(expected).lines();
            assert!(lines.len() == 1 && lines[0].contains(expected), "{expected}: {lines:?}");
        }
    }
}
