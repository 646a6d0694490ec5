//! What `[[custom]]` must hold.

use super::super::Settings;
use super::super::custom::{Cel, CustomCheck, CustomGate, MAX_GATES, MAX_SOURCE_BYTES};
use super::kured::url_problem;
use super::{Violations, is_dns_label, path};
use crate::api::{GateId, Moment};

/// A look at the handover waits for it, and must end well within a grant.
const MAX_TIMEOUT_SECONDS: u64 = 10;

/// Dotted keys below a gate, each with what is wrong with it, if anything.
type Checks = Vec<(&'static str, Option<String>)>;

pub(super) fn gates(s: &Settings) -> Violations {
    let mut violations = Violations::new();
    for (index, gate) in s.custom.iter().enumerate() {
        let seconds = gate.timeout_seconds;
        let mut checks = vec![
            ("id", problem_if(s.custom.iter().take(index).any(|other| other.id == gate.id), "is that of another gate")),
            ("id", problem_if(index == MAX_GATES, &format!("is one gate more than {MAX_GATES}"))),
            ("moments", problem_if(gate.moments.is_empty(), "is empty, so it would never be asked")),
            ("moments", problem_if(gate.moments.contains(&Moment::Cordoned), "has cordoned, at which it is not asked")),
            (
                "timeout_seconds",
                problem_if(
                    !(1..=MAX_TIMEOUT_SECONDS).contains(&seconds),
                    &format!("is {seconds}, wanted 1 to {MAX_TIMEOUT_SECONDS}"),
                ),
            ),
            ("runbook", too_long(&gate.runbook)),
        ];
        let has_typo = gate.check().is_some_and(CustomCheck::has_invalid_placeholder);
        checks.push((
            "id",
            problem_if(has_typo, "has an unknown placeholder: write `$node`, as a word, and not in `promql.url`"),
        ));
        checks.extend(validate_check(gate));
        violations.extend(checks.into_iter().filter_map(|(key, problem)| {
            Some((format!("custom.{index}.{key}").split('.').map(str::to_owned).collect(), problem?))
        }));
    }
    for id in s.gates.keys().filter(|id| matches!(id, GateId::Custom(_))) {
        if !s.custom.iter().any(|gate| gate.gate() == *id) {
            violations.push((path(&["gates", id.as_str()]), "is the id of no [[custom]]".to_owned()));
        }
    }
    violations
}

fn validate_check(gate: &CustomGate) -> Checks {
    // A name as long as its placeholder, so that sizes are those of the file.
    match gate.check_for("node1") {
        Some(CustomCheck::Cel(cel)) => validate_cel(&cel),
        Some(CustomCheck::PromQl(query)) => vec![
            ("promql.url", validate_source(&query.url).or_else(|| url_problem(&query.url))),
            ("promql.query", validate_source(&query.query)),
        ],
        Some(CustomCheck::Http(probe)) => {
            let place = probe.url_without_query();
            vec![
                ("http.url", too_long(&probe.url).or_else(|| validate_source(place)).or_else(|| url_problem(place))),
                ("http.status", problem_if(!(200..600).contains(&probe.status), "is no status from 200 to 599")),
                ("http.contains", too_long(&probe.contains)),
            ]
        }
        None if gate.cel.is_none() && gate.promql.is_none() => {
            vec![("cel", Some("is missing, and so are `promql` and `http`: wanted one of them".to_owned()))]
        }
        None => vec![("id", Some("has several of `cel`, `promql` and `http`, wanted one".to_owned()))],
    }
}

fn validate_cel(cel: &Cel) -> Checks {
    let (api_version, kind, resource) = (cel.api_version.as_str(), cel.kind.as_str(), cel.resource.as_str());
    let version = api_version.split_once('/').map_or(api_version, |(_, version)| version);
    let is_name =
        |name: &String| !name.is_empty() && name.chars().all(|c| c.is_ascii_alphanumeric() || "-._:".contains(c));
    let secret = api_version == "v1" && (resource == "secrets" || kind == "Secret");
    vec![
        (
            "cel.api_version",
            problem_if(!version.starts_with('v') || !is_dns_label(version), "is none such as v1 or apps/v1"),
        ),
        ("cel.resource", problem_if(!is_dns_label(resource), "is no plural name such as deployments")),
        ("cel.resource", problem_if(secret, "names Secrets, which maint never reads: findings are no secret")),
        ("cel.namespace", problem_if(!cel.namespace.as_deref().is_none_or(is_dns_label), "is no namespace")),
        ("cel.name", problem_if(!cel.name.as_ref().is_none_or(is_name), "is no name of an object")),
        ("cel.expression", validate_source(&cel.expression)),
    ]
}

fn problem_if(is: bool, problem: &str) -> Option<String> {
    is.then(|| problem.to_owned())
}

fn validate_source(text: &str) -> Option<String> {
    too_long(text).or_else(|| problem_if(text.trim().is_empty(), "is empty"))
}

fn too_long(text: &str) -> Option<String> {
    (text.len() > MAX_SOURCE_BYTES).then(|| format!("has {} bytes, wanted at most {MAX_SOURCE_BYTES}", text.len()))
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
            (many(17), "f:50:6: `custom[16].id` is one gate more"),
            (HTTP.repeat(2), "f:5:6: `custom[1].id` is that of another"),
            (HTTP.replace("custom-a", "control"), "f:2:6: `control` is no id"),
            (HTTP.replace("$node", "me:word@host"), "has a user or password"),
            (HTTP.replace("http://", "file://"), "wanted http://"),
            (HTTP.replace(" }", ", status = 99 }"), "is no status"),
            (format!("{HTTP}timeout_seconds = 11"), "f:4:19: `custom[0].timeout_seconds` is 11"),
            (format!("{HTTP}moments = []"), "would never be asked"),
            (format!("{HTTP}moments = ['cordoned']"), "has cordoned"),
            (format!("{HTTP}promql = {{ url = 'http://p', query = 'up' }}"), "has several"),
            (format!("{HTTP}[gates]\ncustom-b = 'off'"), "`gates.custom-b` is the id of no"),
            ("[[custom]]\nid = 'custom-a'".to_owned(), "wanted one of them"),
            (CEL.replace("true", &"x".repeat(4097)), "f:7:14: `custom[0].cel.expression` has 4097 bytes"),
            (CEL.replace("true", "${node}"), "unknown placeholder"),
            (CEL.replace("true", "$NODE"), "unknown placeholder"),
            (CEL.replace("true", "$nodename"), "unknown placeholder"),
            (CEL.replace("pods", "secrets"), "names Secrets"),
            (CEL.replace("pods", "nodes/a/proxy"), "is no plural name"),
            (CEL.replace("v1", "../api/v1"), "f:4:15: `../api/v1` is no name"),
            (CEL.replace("v1", "apps/v1/namespaces/a"), "is none such as"),
            (format!("{CEL}name = 'a,b=c'"), "is no name of an object"),
            (format!("{CEL}namespace = '..'"), "is no namespace"),
            (format!("{CEL}label = 'a'"), "unknown key `label`"),
        ];
        for (text, expected) in rows {
            let lines = Settings::parse(&text, "f").expect_err(expected).lines();
            assert!(lines.len() == 1 && lines[0].contains(expected), "{expected}: {lines:?}");
        }
    }
}
