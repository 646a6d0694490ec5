//! Firing alerts, read from an Alertmanager or a Prometheus.

use std::collections::BTreeMap;

use jiff::Timestamp;
use serde_json::Value;

use super::{FailureKind, Fields, Item, Listed, Malformed, ObjectName, Observation};

/// A firing alert.
#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct Alert {
    /// The labels, including `alertname`.
    pub labels: BTreeMap<String, String>,
    /// `startsAt`. Prometheus' `ALERTS` series does not provide it.
    pub since: Option<Timestamp>,
}

impl Alert {
    /// Label `alertname`.
    pub fn name(&self) -> &str {
        self.labels.get("alertname").map_or("", String::as_str)
    }

    /// Whether this is one of maint's own alerts: its name starts with the word `maint`, or its `app` label is `maint`.
    pub fn is_own(&self) -> bool {
        Self::is_own_name(self.name()) || self.labels.get("app").is_some_and(|app| app == "maint")
    }

    /// Whether a name begins with the word `maint`, as `maintHeld` and `MaintHeld` do and `maintenance_failed` does not.
    pub fn is_own_name(name: &str) -> bool {
        let rest = name.strip_prefix("maint").or_else(|| name.strip_prefix("Maint"));
        rest.is_some_and(|rest| !rest.starts_with(char::is_lowercase))
    }

    fn require_name(
        labels: BTreeMap<String, String>,
        fields: &Fields<'_>,
    ) -> Result<BTreeMap<String, String>, Malformed> {
        // An alert without a name could never be listed as ignored.
        match labels.get("alertname") {
            Some(name) if !name.is_empty() => Ok(labels),
            _ => Err(fields.malformed("alertname", "is missing")),
        }
    }

    fn from_alertmanager(root: &Fields<'_>) -> Result<Self, Malformed> {
        let labels = Self::require_name(root.string_map("labels")?, &root.object("labels")?)?;
        Ok(Self { labels, since: root.optional_time("startsAt")? })
    }

    fn from_prometheus(root: &Fields<'_>) -> Result<Self, Malformed> {
        let labels = Self::require_name(root.string_map("metric")?, &root.object("metric")?)?;
        Ok(Self { labels, since: None })
    }

    /// Decodes one Alertmanager alert or one Prometheus sample.
    pub fn item(value: &Value) -> Item<Self> {
        let is_prometheus = value.get("metric").is_some();
        let labels = if is_prometheus { value.get("metric") } else { value.get("labels") };
        let name = labels.and_then(|labels| labels.get("alertname")).and_then(Value::as_str);
        let decode = if is_prometheus { Self::from_prometheus } else { Self::from_alertmanager };
        match Fields::root("Alert", value).and_then(|root| decode(&root)) {
            Ok(alert) => Item::Valid(alert),
            Err(malformed) => {
                Item::Malformed(Malformed { object: ObjectName::new("Alert", None, name).into(), ..malformed })
            }
        }
    }

    /// Parses a response from an Alertmanager (`/api/v2/alerts`, a list) or a Prometheus (`/api/v1/query`, a vector).
    pub fn parse_response(server: &str, status: u16, body: &[u8], at: Timestamp) -> Listed<Self> {
        let failed = |detail: String| Observation::Failed { kind: FailureKind::Server, detail, at };
        let Ok(response) = serde_json::from_slice::<Value>(body) else {
            return failed(format!("{server} returned {status} with a body that is not JSON"));
        };
        let success = response.get("status").and_then(Value::as_str) == Some("success");
        let vector = response.pointer("/data/resultType").and_then(Value::as_str) == Some("vector");
        let items = match &response {
            Value::Array(items) => Some(items),
            _ if success && vector => response.pointer("/data/result").and_then(Value::as_array),
            _ => None,
        };
        match items {
            Some(items) if status == 200 => Observation::Known { value: items.iter().map(Self::item).collect(), at },
            _ => {
                let why = response.get("error").or(response.get("message")).and_then(Value::as_str);
                failed(format!("{server} returned {status}: {}", why.unwrap_or("expected a list of alerts")))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_alert_responses() {
        let at = "2026-11-30T01:00:00Z".parse().expect("a time");
        let vector =
            |samples: &str| format!(r#"{{"status":"success","data":{{"resultType":"vector","result":{samples}}}}}"#);
        let rows: [(&str, u16, String, Result<(usize, usize), &str>); 11] = [
            ("Alertmanager, none", 200, "[]".into(), Ok((0, 0))),
            (
                "Alertmanager, one",
                200,
                r#"[{"labels":{"alertname":"A"},"startsAt":"2026-11-30T00:00:00.5Z","status":{"state":"active"}}]"#
                    .into(),
                Ok((1, 0)),
            ),
            ("without a name", 200, r#"[{"labels":{}}, {"labels":{"alertname":""}}, 7, {}]"#.into(), Ok((0, 4))),
            ("invalid time", 200, r#"[{"labels":{"alertname":"A"},"startsAt":"soon"}]"#.into(), Ok((0, 1))),
            ("Prometheus, none", 200, vector("[]"), Ok((0, 0))),
            ("Prometheus, one", 200, vector(r#"[{"metric":{"alertname":"A"},"value":[1,"1"]}]"#), Ok((1, 0))),
            ("Prometheus, null", 200, vector("null"), Err("P returned 200: expected a list of alerts")),
            (
                "a matrix",
                200,
                r#"{"status":"success","data":{"resultType":"matrix","result":[]}}"#.into(),
                Err("P returned 200: expected a list of alerts"),
            ),
            ("an error", 422, r#"{"status":"error","error":"no"}"#.into(), Err("P returned 422: no")),
            ("a list with 500", 500, "[]".into(), Err("P returned 500: expected a list of alerts")),
            ("a page", 200, "<html>".into(), Err("P returned 200 with a body that is not JSON")),
        ];
        for (row, status, body, expected) in rows {
            let got = match Alert::parse_response("P", status, body.as_bytes(), at) {
                Observation::Known { value, .. } => {
                    let malformed = value.iter().filter(|item| matches!(item, Item::Malformed(_))).count();
                    Ok((value.len() - malformed, malformed))
                }
                Observation::Failed { detail, .. } => Err(detail),
                other => panic!("{row}: {other:?}"),
            };
            assert_eq!(got.as_ref().map_err(String::as_str), expected.as_ref().map_err(|why| *why), "{row}");
        }
    }
}
