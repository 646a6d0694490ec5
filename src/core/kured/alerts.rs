//! Parses the upstream Prometheus response to `ALERTS` and kured's own metrics.

use serde_json::Value;

use crate::config::KuredSettings;
use crate::facts::Alert;

/// Maximum number of alert names in a message.
const SHOWN: usize = 5;

/// The result of querying the upstream Prometheus.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Alerts {
    /// No Prometheus is configured.
    NotConfigured,
    /// The pending or firing alerts that are not ignored, sorted and deduplicated.
    Known(Vec<String>),
    /// The query failed or the response was invalid.
    Failed(String),
}

impl Alerts {
    /// Parses the response to the query `ALERTS`. Pending alerts count as firing, as they do for kured without
    /// `--alert-firing-only`. Ignored alerts and maint's own (`maint...` or label `app="maint"`) are skipped.
    pub fn parse(status: u16, body: &[u8], settings: &KuredSettings) -> Self {
        let Ok(response) = serde_json::from_slice::<Value>(body) else {
            return Self::Failed(format!("Prometheus returned HTTP {status} with a body that is not JSON"));
        };
        if status != 200 || response.get("status").and_then(Value::as_str) != Some("success") {
            let why = response.get("error").and_then(Value::as_str).unwrap_or("query failed");
            return Self::Failed(format!("Prometheus returned HTTP {status}: {why}"));
        }
        let vector = response.pointer("/data/resultType").and_then(Value::as_str) == Some("vector");
        let samples = response.pointer("/data/result").and_then(Value::as_array).filter(|_| vector);
        let Some(samples) = samples else {
            return Self::Failed("the Prometheus result for ALERTS is not a vector".to_owned());
        };
        let mut names = Vec::new();
        for sample in samples {
            let label = |name: &str| sample.get("metric").and_then(|metric| metric.get(name)).and_then(Value::as_str);
            // An alert without a readable name cannot be ignored.
            let name = label("alertname").filter(|name| !name.is_empty()).unwrap_or("an alert without a name");
            let is_own = Alert::is_own_name(name) || label("app") == Some("maint");
            if !is_own && !settings.ignore_alerts.iter().any(|ignored| ignored == name) {
                names.push(name.to_owned());
            }
        }
        names.sort();
        names.dedup();
        Self::Known(names)
    }

    /// Formats alert names for a message.
    pub fn format_names(names: &[String]) -> String {
        let more = names.len().saturating_sub(SHOWN);
        let shown = names.iter().take(SHOWN).cloned().collect::<Vec<_>>().join(", ");
        if more == 0 { shown } else { format!("{shown} and {more} more") }
    }
}

/// Reads a node's `kured_reboot_required` from kured's `/metrics` output. Returns `None` if the metric is missing or is
/// neither 0 nor 1.
pub fn reboot_required(metrics: &str, node: &str) -> Option<bool> {
    let expected = format!("kured_reboot_required{{node=\"{node}\"}}");
    let value = metrics.lines().find_map(|line| line.trim().strip_prefix(&expected)?.split_whitespace().next())?;
    match value.parse::<f64>() {
        Ok(number) if number.to_bits() == 1.0_f64.to_bits() => Some(true),
        Ok(number) if number.to_bits() == 0.0_f64.to_bits() => Some(false),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_alerts_and_rejects_invalid_responses() {
        let settings = KuredSettings { ignore_alerts: vec!["Watchdog".into()], ..KuredSettings::default() };
        let vector =
            |samples: &str| format!(r#"{{"status":"success","data":{{"resultType":"vector","result":[{samples}]}}}}"#);
        let alert = |name: &str, more: &str| {
            format!(r#"{{"metric":{{"alertname":"{name}","alertstate":"firing"{more}}},"value":[1,"1"]}}"#)
        };
        let known = |names: &[&str]| Alerts::Known(names.iter().map(|name| (*name).to_owned()).collect());
        let failed = |why: &str| Alerts::Failed(why.to_owned());
        let rows = [
            ("none", 200, vector(""), known(&[])),
            (
                "sorted and deduplicated, including pending",
                200,
                vector(
                    &[alert("B", ""), r#"{"metric":{"alertname":"A","alertstate":"pending"}}"#.into(), alert("B", "")]
                        .join(","),
                ),
                known(&["A", "B"]),
            ),
            (
                "maint's own and ignored",
                200,
                vector(&[alert("maintHeld", ""), alert("X", r#","app":"maint""#), alert("Watchdog", "")].join(",")),
                known(&[]),
            ),
            ("without a name", 200, vector(r#"{"metric":{},"value":[1,"1"]}"#), known(&["an alert without a name"])),
            (
                "null",
                200,
                r#"{"status":"success","data":{"resultType":"vector","result":null}}"#.into(),
                failed("the Prometheus result for ALERTS is not a vector"),
            ),
            (
                "matrix",
                200,
                r#"{"status":"success","data":{"resultType":"matrix","result":[]}}"#.into(),
                failed("the Prometheus result for ALERTS is not a vector"),
            ),
            ("error", 422, r#"{"status":"error","error":"no"}"#.into(), failed("Prometheus returned HTTP 422: no")),
            ("success of a 500", 500, vector(""), failed("Prometheus returned HTTP 500: query failed")),
            ("a page", 200, "<html>".into(), failed("Prometheus returned HTTP 200 with a body that is not JSON")),
        ];
        for (row, status, body, expected) in rows {
            assert_eq!(Alerts::parse(status, body.as_bytes(), &settings), expected, "{row}");
        }
        let many: Vec<String> = ["a", "b", "c", "d", "e", "f", "g"].map(str::to_owned).to_vec();
        assert_eq!(Alerts::format_names(&many), "a, b, c, d, e and 2 more");
        assert_eq!(Alerts::format_names(&many[..2]), "a, b");
    }

    #[test]
    fn parses_reboot_required_for_the_node() {
        let rows = [
            ("required", "# TYPE kured_reboot_required gauge\nkured_reboot_required{node=\"worker2\"} 1\n", Some(true)),
            ("not required", "kured_reboot_required{node=\"worker2\"} 0\n", Some(false)),
            ("with a time", "kured_reboot_required{node=\"worker2\"} 1 1796000400000\n", Some(true)),
            ("another node", "kured_reboot_required{node=\"worker3\"} 1\n", None),
            ("NaN", "kured_reboot_required{node=\"worker2\"} NaN\n", None),
            ("commented", "# kured_reboot_required{node=\"worker2\"} 1\n", None),
            ("nothing", "", None),
        ];
        for (row, metrics, expected) in rows {
            assert_eq!(reboot_required(metrics, "worker2"), expected, "{row}");
        }
    }
}
