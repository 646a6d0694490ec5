//! maint's responses to kured's query, which is a Prometheus query for alerts.
//!
//! kured 1.23.0 proceeds on an empty `result` array. It is blocked by a named `firing` sample with value "1", and logs
//! the name. It is also blocked by status `error` with HTTP 422, and logs the text.
//!
//! maint sends only these three forms. A sample without a name or with value "0" lets kured proceed, a `null` result
//! logs nothing useful, and a response that never ends hangs kured.

use jiff::Timestamp;
use serde_json::json;

/// Maximum length of a denial message, in characters. kured logs it on every tick.
pub const TEXT_LIMIT: usize = 200;
/// Prefix of every denial message, which identifies maint in kured's log.
const PREFIX: &str = "maint: ";

/// maint's decision on a kured query.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum QueryDecision {
    /// kured may take its lock once.
    Allow,
    /// kured must wait, for this reason.
    Deny(String),
    /// Something is unreadable or misconfigured. kured is blocked and logs an error.
    Error(String),
}

/// An HTTP response with a JSON body.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Reply {
    /// 200 or 422.
    pub status: u16,
    /// The body.
    pub body: String,
}

impl QueryDecision {
    /// Creates a denial.
    pub fn deny(why: impl AsRef<str>) -> Self {
        Self::Deny(log_line(why.as_ref()))
    }

    /// Creates a denial caused by an error.
    pub fn error(why: impl AsRef<str>) -> Self {
        Self::Error(log_line(why.as_ref()))
    }

    /// `go`, or the denial message: one non-empty line of at most [`TEXT_LIMIT`] characters.
    pub fn message(&self) -> String {
        match self {
            Self::Allow => GO.to_owned(),
            Self::Deny(why) | Self::Error(why) => log_line(why),
        }
    }

    /// Builds the HTTP response. If `filtered` is set, a denial is sent as an error, because `--alert-filter-regexp`
    /// can drop a sample but not an error.
    pub fn reply(&self, filtered: bool, now: Timestamp) -> Reply {
        match self {
            Self::Allow => vector(json!([])),
            Self::Deny(_) if !filtered => vector(json!([{
                "metric": {"__name__": "ALERTS", "alertname": self.message(), "alertstate": "firing"},
                "value": [now.as_second(), "1"],
            }])),
            Self::Deny(_) | Self::Error(_) => {
                let body = json!({"status": "error", "errorType": "execution", "error": self.message()});
                Reply { status: 422, body: body.to_string() }
            }
        }
    }
}

/// A successful response with these samples.
fn vector(samples: serde_json::Value) -> Reply {
    let body = json!({"status": "success", "data": {"resultType": "vector", "result": samples}});
    Reply { status: 200, body: body.to_string() }
}

/// The value that marks an allowed query in the `maint.dev/asked` annotation.
pub const GO: &str = "go";

/// Formats one line that starts with [`PREFIX`], so that text from the cluster cannot corrupt kured's log.
fn log_line(why: &str) -> String {
    let spaced: String = why.chars().map(|character| if character.is_control() { ' ' } else { character }).collect();
    let collapsed = spaced.split_whitespace().collect::<Vec<_>>().join(" ");
    let bare = collapsed.strip_prefix(PREFIX.trim_end()).map_or(collapsed.as_str(), str::trim_start);
    let line = format!("{PREFIX}{}", if bare.is_empty() { "no" } else { bare });
    crate::text::command::plain(&crate::text::shorten(&line, TEXT_LIMIT)).into_owned()
}

#[cfg(test)]
mod tests {
    use serde_json::Value;

    use super::*;

    /// How kured 1.23.0 interprets a response.
    #[derive(Debug, PartialEq)]
    enum Interpretation {
        Go,
        /// A form that some flags turn into permission to reboot.
        Unsafe,
        /// Blocked, and kured logs this text.
        Blocked(String),
        /// Blocked, and kured logs nothing useful.
        Noise,
    }

    fn interpret(status: u16, body: &str) -> Interpretation {
        let Ok(response) = serde_json::from_str::<Value>(body) else { return Interpretation::Noise };
        let text = |value: &Value| value.as_str().filter(|text| !text.is_empty()).map(str::to_owned);
        if !matches!(status, 200 | 307 | 400 | 422) {
            return Interpretation::Noise;
        }
        if response["status"] == "error" {
            return text(&response["error"]).map_or(Interpretation::Noise, Interpretation::Blocked);
        }
        if response["status"] != "success" || response["data"]["resultType"] != "vector" {
            return Interpretation::Noise;
        }
        let Some(samples) = response["data"]["result"].as_array() else { return Interpretation::Noise };
        let Some(first) = samples.first() else { return Interpretation::Go };
        let is_safe = |sample: &Value| {
            let named = text(&sample["metric"]["alertname"]).is_some_and(|name| name.starts_with("maint: "));
            named && sample["metric"]["alertstate"] == "firing" && sample["value"][1] == "1"
        };
        if samples.iter().all(is_safe) {
            text(&first["metric"]["alertname"]).map_or(Interpretation::Noise, Interpretation::Blocked)
        } else {
            Interpretation::Unsafe
        }
    }

    #[test]
    fn classifier_detects_unsafe_responses() {
        let ok = |result: &str| format!(r#"{{"status":"success","data":{{"resultType":"vector","result":{result}}}}}"#);
        let sample = |metric: &str, value: &str| ok(&format!(r#"[{{"metric":{metric},"value":[1,"{value}"]}}]"#));
        let rows = [
            ("empty", 200, ok("[]"), Interpretation::Go),
            ("null", 200, ok("null"), Interpretation::Noise),
            ("no name", 200, sample(r#"{"alertstate":"firing"}"#, "1"), Interpretation::Unsafe),
            ("empty name", 200, sample(r#"{"alertname":"","alertstate":"firing"}"#, "1"), Interpretation::Unsafe),
            ("value 0", 200, sample(r#"{"alertname":"maint: a","alertstate":"firing"}"#, "0"), Interpretation::Unsafe),
            ("pending", 200, sample(r#"{"alertname":"maint: a","alertstate":"pending"}"#, "1"), Interpretation::Unsafe),
            (
                "a name without the prefix",
                200,
                sample(r#"{"alertname":"Watchdog","alertstate":"firing"}"#, "1"),
                Interpretation::Unsafe,
            ),
            ("nothing", 200, String::new(), Interpretation::Noise),
            (
                "scalar",
                200,
                r#"{"status":"success","data":{"resultType":"scalar","result":[1,"1"]}}"#.into(),
                Interpretation::Noise,
            ),
            ("lost body", 404, ok("[]"), Interpretation::Noise),
            (
                "error",
                422,
                r#"{"status":"error","error":"maint: a"}"#.into(),
                Interpretation::Blocked("maint: a".into()),
            ),
        ];
        for (row, status, body, expected) in rows {
            assert_eq!(interpret(status, &body), expected, "{row}");
        }
    }

    #[test]
    fn only_safe_responses_are_sent() {
        let long = "é".repeat(5_000);
        let cut = format!("maint: {}…", "é".repeat(TEXT_LIMIT - 8));
        let rows = [
            ("plain", "worker2 waits", "maint: worker2 waits"),
            ("twice the prefix", "maint: worker2 waits", "maint: worker2 waits"),
            ("empty", "", "maint: no"),
            ("the prefix alone", "maint:", "maint: no"),
            ("lines", "a\nb\r\n\tc\0d", "maint: a b c d"),
            ("escape", "a\u{1b}[31mred", "maint: a [31mred"),
            ("quotes and more", r#"say "no" \ {x} 🚧"#, r#"maint: say "no" \ {x} 🚧"#),
            ("long", long.as_str(), cut.as_str()),
        ];
        let now = Timestamp::from_second(1_796_000_400).expect("a time");
        for (row, why, expected) in rows {
            for response in [
                QueryDecision::deny(why),
                QueryDecision::error(why),
                QueryDecision::Deny(why.into()),
                QueryDecision::Error(why.into()),
            ] {
                for filtered in [false, true] {
                    let reply = response.reply(filtered, now);
                    assert_eq!(
                        interpret(reply.status, &reply.body),
                        Interpretation::Blocked(expected.to_owned()),
                        "{row} {response:?}"
                    );
                    let error = filtered || matches!(response, QueryDecision::Error(_));
                    assert_eq!(reply.status, if error { 422 } else { 200 }, "{row} {response:?}");
                }
                assert!(response.message().chars().count() <= TEXT_LIMIT, "{row}");
            }
        }
        for filtered in [false, true] {
            let go = QueryDecision::Allow.reply(filtered, now);
            assert_eq!(go.body, r#"{"data":{"result":[],"resultType":"vector"},"status":"success"}"#);
            assert_eq!(interpret(go.status, &go.body), Interpretation::Go);
        }
    }
}
