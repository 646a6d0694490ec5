//! Tests whether each response allows a reboot, blocks it with a log line, or hangs kured. Also tests redirects and
//! fallbacks.

use crate::fakes::kured::log;
use crate::fakes::kured::response::{ClientAction, QueryResponse, Verdict, client_action, evaluate};
use crate::fakes::kured::settings::AlertFilter;

const URL: &str = "http://maint.maint.svc:8090/kured/node-1";
const ERROR: &str = "Reboot blocked: prometheus query error: ";

enum Expected {
    Go,
    /// The complete text.
    Logs(&'static str),
    /// The prefix. The rest comes from the decoder.
    Error(&'static str),
    Stuck,
}

use Expected::{Error, Go, Logs, Stuck};

fn vector(result: &str) -> String {
    format!(r#"{{"status":"success","data":{{"resultType":"vector","result":{result}}}}}"#)
}

fn sample(name: &str, state: &str, value: &str) -> String {
    let name = serde_json::Value::from(name);
    format!(
        r#"{{"metric":{{"__name__":"ALERTS","alertname":{name},"alertstate":"{state}","pod":"x"}},"value":[1.5,{value}]}}"#
    )
}

fn samples(list: &[String]) -> QueryResponse {
    QueryResponse::http(200, &vector(&format!("[{}]", list.join(","))))
}

fn one(name: &str, state: &str, value: &str) -> QueryResponse {
    samples(&[sample(name, state, value)])
}

fn rows() -> Vec<(&'static str, QueryResponse, Expected)> {
    let ok = |body: &str| QueryResponse::http(200, body);
    let of = |kind: &str, result: &str| {
        ok(&format!(r#"{{"status":"success","data":{{"resultType":"{kind}","result":{result}}}}}"#))
    };
    let error_body = r#"{"status":"error","errorType":"execution","error":"maint says no"}"#;
    let many: Vec<String> = (0..12).map(|index| sample(&format!("n{index:02}"), "firing", "\"1\"")).collect();
    vec![
        ("empty vector", QueryResponse::allow(), Go),
        (
            "empty vector with warnings",
            ok(r#"{"status":"success","warnings":["w"],"data":{"resultType":"vector","result":[]}}"#),
            Go,
        ),
        ("no alertname", ok(&vector(r#"[{"metric":{"__name__":"ALERTS"},"value":[1,"1"]}]"#)), Go),
        ("no value", ok(&vector(r#"[{"metric":{"alertname":"a"}}]"#)), Go),
        ("value 0", one("maint: no", "firing", "\"0\""), Go),
        (
            "firing",
            one("maint: longhorn volume pvc-1 degraded", "firing", "\"1\""),
            Logs("Reboot blocked: 1 active alerts: [maint: longhorn volume pvc-1 degraded]"),
        ),
        ("pending", one("maint: no", "pending", "\"1\""), Logs("Reboot blocked: 1 active alerts: [maint: no]")),
        (
            "the blocking response helper",
            QueryResponse::block("maint: no"),
            Logs("Reboot blocked: 1 active alerts: [maint: no]"),
        ),
        (
            "two names and one of them twice",
            samples(&["second", "first", "second"].map(|n| sample(&format!("maint: {n} reason"), "firing", "\"1\""))),
            Logs("Reboot blocked: 2 active alerts: [maint: first reason maint: second reason]"),
        ),
        (
            "twelve names",
            samples(&many),
            Logs("Reboot blocked: 12 active alerts: [n00 n01 n02 n03 n04 n05 n06 n07 n08 n09 ...]"),
        ),
        (
            "newline, quotes, emoji",
            one("a\n\"b\" 🦀", "firing", "\"1\""),
            Logs("Reboot blocked: 1 active alerts: [a\n\"b\" 🦀]"),
        ),
        ("value that is no string", one("maint: no", "firing", "1"), Error("")),
        ("value that is no number", one("maint: no", "firing", "\"x\""), Error("strconv.ParseFloat")),
        ("result null", ok(&vector("null")), Error("")),
        ("no result", ok(r#"{"status":"success","data":{"resultType":"vector"}}"#), Error("")),
        ("no data", ok(r#"{"status":"success"}"#), Error("")),
        ("{}", ok("{}"), Error("")),
        ("empty body", ok(""), Error("bad_response: ")),
        ("204", QueryResponse::http(204, ""), Error("")),
        ("plain text", ok("no"), Error("bad_response: ")),
        ("matrix", of("matrix", "[]"), Error("unexpected value type ")),
        ("scalar", of("scalar", r#"[1,"1"]"#), Error("unexpected value type ")),
        ("string", of("string", r#"[1,"x"]"#), Error("unexpected value type ")),
        ("status error, 200", ok(error_body), Logs("Reboot blocked: prometheus query error: execution: maint says no")),
        (
            "status error, 400",
            QueryResponse::http(400, error_body),
            Logs("Reboot blocked: prometheus query error: execution: maint says no"),
        ),
        (
            "status error, 422",
            QueryResponse::http(422, error_body),
            Logs("Reboot blocked: prometheus query error: execution: maint says no"),
        ),
        ("422 that says success", QueryResponse::http(422, &vector("[]")), Error("bad_response: inconsistent body")),
        (
            "403",
            QueryResponse::http(403, error_body),
            Logs("Reboot blocked: prometheus query error: client_error: client error: 403"),
        ),
        (
            "404",
            QueryResponse::http(404, ""),
            Logs("Reboot blocked: prometheus query error: client_error: client error: 404"),
        ),
        (
            "500",
            QueryResponse::http(500, ""),
            Logs("Reboot blocked: prometheus query error: server_error: server error: 500"),
        ),
        (
            "503",
            QueryResponse::http(503, error_body),
            Logs("Reboot blocked: prometheus query error: server_error: server error: 503"),
        ),
        (
            "refused",
            QueryResponse::Refused,
            Logs(
                "Reboot blocked: prometheus query error: Post \"http://maint.maint.svc:8090/kured/node-1/api/v1/query\": dial tcp maint.maint.svc:8090: connect: connection refused",
            ),
        ),
        (
            "closed",
            QueryResponse::Closed,
            Logs(
                "Reboot blocked: prometheus query error: Post \"http://maint.maint.svc:8090/kured/node-1/api/v1/query\": EOF",
            ),
        ),
        ("reset", QueryResponse::Reset, Error("Post ")),
        (
            "no DNS",
            QueryResponse::Unresolved,
            Logs(
                "Reboot blocked: prometheus query error: Post \"http://maint.maint.svc:8090/kured/node-1/api/v1/query\": dial tcp: lookup maint.maint.svc: i/o timeout",
            ),
        ),
        (
            "SYN dropped",
            QueryResponse::Dropped,
            Logs(
                "Reboot blocked: prometheus query error: Post \"http://maint.maint.svc:8090/kured/node-1/api/v1/query\": dial tcp maint.maint.svc:8090: i/o timeout",
            ),
        ),
        ("accepted, no response", QueryResponse::Hang, Stuck),
    ]
}

fn check(row: &str, found: &Verdict, expected: &Expected) {
    match (found, expected) {
        (Verdict::Go, Go) | (Verdict::Stuck, Stuck) => {}
        (Verdict::Blocked(text), Logs(expected)) => assert_eq!(text, expected, "{row}"),
        (Verdict::Blocked(text), Error(rest)) => assert!(text.starts_with(&format!("{ERROR}{rest}")), "{row}: {text}"),
        _ => panic!("{row}: {found:?}"),
    }
}

#[test]
fn responses_are_evaluated_like_the_real_kured() {
    let rows = rows();
    for (row, response, expected) in &rows {
        check(row, &evaluate(response, URL, &AlertFilter::default()), expected);
    }
    println!("figure kured.answers {} rows", rows.len());
}

#[test]
fn alert_filters_can_hide_a_blocking_alert() {
    let regexp = |text: &str| Some(regex::Regex::new(text).expect("a pattern"));
    for (row, filter, state, go) in [
        ("pending under firing-only", AlertFilter { firing_only: true, ..AlertFilter::default() }, "pending", true),
        ("firing under firing-only", AlertFilter { firing_only: true, ..AlertFilter::default() }, "firing", false),
        ("excluded", AlertFilter { regexp: regexp("^maint"), ..AlertFilter::default() }, "firing", true),
        (
            "another is excluded",
            AlertFilter { regexp: regexp("^RebootRequired$"), ..AlertFilter::default() },
            "firing",
            false,
        ),
        (
            "not matched under match-only",
            AlertFilter { regexp: regexp("^Node"), match_only: true, firing_only: false },
            "firing",
            true,
        ),
        (
            "matched under match-only",
            AlertFilter { regexp: regexp("^maint"), match_only: true, firing_only: false },
            "firing",
            false,
        ),
        ("match-only without a pattern", AlertFilter { match_only: true, ..AlertFilter::default() }, "firing", false),
    ] {
        let verdict = evaluate(&one("maint: no", state, "\"1\""), URL, &filter);
        assert_eq!(verdict == Verdict::Go, go, "{row}: {verdict:?}");
    }
}

#[test]
fn client_retries_and_follows_redirects() {
    for (row, status, by_post, expected) in [
        ("405 to a POST", 405, true, ClientAction::RetryWithGet),
        ("501 to a POST", 501, true, ClientAction::RetryWithGet),
        ("405 to a GET", 405, false, ClientAction::Evaluate),
        ("403 is final", 403, true, ClientAction::Evaluate),
        ("404 is final", 404, true, ClientAction::Evaluate),
        ("307", 307, true, ClientAction::Follow),
        ("302 loses the form", 302, true, ClientAction::FollowWithGet),
        ("200", 200, true, ClientAction::Evaluate),
    ] {
        assert_eq!(client_action(status, by_post), expected, "{row}");
    }
}

#[test]
fn log_lines_match_the_real_format() {
    let at = "2026-11-30T02:00:00.25Z".parse().expect("a time");
    for (row, level, text, expected) in [
        (
            "a sentence",
            log::Level::Info,
            "Reboot required",
            r#"time="2026-11-30T02:00:00Z" level=info msg="Reboot required""#,
        ),
        ("a word", log::Level::Warning, "word", r#"time="2026-11-30T02:00:00Z" level=warning msg=word"#),
        ("escaped", log::Level::Fatal, "a\n\"b\"", r#"time="2026-11-30T02:00:00Z" level=fatal msg="a\n\"b\"""#),
    ] {
        assert_eq!(log::line(at, level, text), expected, "{row}");
    }
    let durations =
        [(20_000, "20s"), (1_800_000, "30m0s"), (3_600_000, "1h0m0s"), (1_500, "1.5s"), (200, "200ms"), (0, "0s")];
    for (millis, expected) in durations {
        assert_eq!(log::duration(std::time::Duration::from_millis(millis)), expected);
    }
}
