//! Small JSON documents that maint stores in annotations and in its ConfigMap: cordon owner, hold, verified boot, halt
//! and kured's last query.
//!
//! Users may edit them by hand. An invalid document is therefore an error ([`UnreadableDocument`]) that gates report as
//! unknown; it is never treated as absent. Unknown fields are ignored.

use jiff::Timestamp;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::Author;

/// Node annotation `maint.dev/owner`: the run that owns the cordon. It is written in the same request as the cordon.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Owner {
    /// UID of the Maintenance. Never empty.
    pub maintenance: String,
    /// Term of the leader that last wrote the annotation.
    pub term: i64,
}

/// Node annotation `maint.dev/hold`: maint does not change the node until the hold ends.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Hold {
    /// The user who set the hold.
    pub by: String,
    /// The API server's name for that user, if the client recorded it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub username: Option<String>,
    /// The reason for the hold.
    pub reason: String,
    /// When the hold expires. If unset, it lasts until `maint release`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub until: Option<Timestamp>,
    /// Set by `maint skip`: the hold only prevents the action, and maint still removes its cordon.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub skip: bool,
}

/// Node annotation `maint.dev/proven`: the boot that a run or a post-check verified.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct VerifiedBoot {
    /// `status.nodeInfo.bootID` of that boot. Never empty.
    #[serde(rename = "bootID")]
    pub boot_id: String,
    /// When the boot was verified.
    pub at: Timestamp,
}

/// Key `halt` of ConfigMap `maint-control`: all runs wait until the halt ends.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Halt {
    /// The user who set the halt.
    pub by: String,
    /// The API server's name for that user, if the client recorded it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub username: Option<String>,
    /// The reason for the halt.
    pub reason: String,
    /// When the halt started.
    pub since: Timestamp,
    /// When the halt expires. If unset, it lasts until `maint unhalt`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub until: Option<Timestamp>,
}

/// Key `unhalt` of ConfigMap `maint-control`: who last ran `maint unhalt`. It is used only for the notification.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Unhalt {
    /// The user who removed the halt.
    pub by: String,
    /// The API server's name for that user, if the client recorded it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub username: Option<String>,
    /// When the halt was removed.
    pub at: Timestamp,
}

/// Maintenance annotation `maint.dev/asked`: kured's last recorded query for the node. Any replica writes it, at most
/// every ten minutes and once for each new `epoch`.
///
/// `epoch` orders events without comparing clocks. The leader increments `status.kured.askEpoch` after it observes a
/// change (the cordon, or the lock being taken). A replica records the epoch that it read *after* the query arrived,
/// and refuses the reboot. kured's ticks are sequential, so whatever kured does after that response is based on a later
/// view of the cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct LastQuery {
    /// When the query arrived, by the receiving replica's clock. Used for display and to expire a reboot request.
    pub at: Timestamp,
    /// The response: `go`, or the name of the refusal.
    #[serde(rename = "answer")]
    pub response: String,
    /// `status.kured.askEpoch` as read after the query arrived, or 0 if it was not set yet.
    #[serde(default)]
    pub epoch: i64,
    /// Where the query came from.
    pub source: QueryOrigin,
    /// Whether kured's metric `kured_reboot_required` was 1. It is read only for a query from elsewhere.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub reboot_required: bool,
}

impl LastQuery {
    /// Whether the query's address or kured's metric shows that kured wants the reboot.
    pub fn is_confirmed(&self) -> bool {
        self.source == QueryOrigin::Kured || self.reboot_required
    }
}

/// Where a query came from, based on the sender's address.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum QueryOrigin {
    /// The address of kured's pod on the node, or of the node.
    Kured,
    /// Any other address: either the source address was translated, or the sender was not kured.
    Elsewhere,
}

/// A document that exists but cannot be parsed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("is not a valid {kind} document: {problem}")]
pub struct UnreadableDocument {
    /// `owner`, `hold`, `proven`, `halt` or `asked`.
    pub kind: &'static str,
    /// The problem, including the field path.
    pub problem: String,
}

/// A JSON document stored in an annotation or a ConfigMap.
pub trait Document: DeserializeOwned {
    /// The document's key, also used as its name in errors.
    const KIND: &'static str;

    /// Checks what serde cannot, such as an empty UID.
    fn validate(&self) -> Result<(), String> {
        Ok(())
    }

    /// Parses and validates the document.
    /// Fails if the text is not a JSON object with the expected fields.
    fn parse(text: &str) -> Result<Self, UnreadableDocument> {
        let unreadable = |problem: String| UnreadableDocument { kind: Self::KIND, problem };
        let value: serde_json::Value = serde_json::from_str(text).map_err(|error| unreadable(error.to_string()))?;
        // Derived deserializers also accept an array for a struct.
        if !value.is_object() {
            return Err(unreadable("expected a JSON object".to_owned()));
        }
        let document: Self = serde_path_to_error::deserialize(value).map_err(|error| unreadable(error.to_string()))?;
        document.validate().map_err(unreadable)?;
        Ok(document)
    }
}

impl Document for Owner {
    const KIND: &'static str = "owner";

    fn validate(&self) -> Result<(), String> {
        if self.maintenance.is_empty() {
            Err("maintenance is empty".to_owned())
        } else if self.term < 0 {
            Err("term is negative".to_owned())
        } else {
            Ok(())
        }
    }
}

impl Hold {
    /// Who set the hold.
    pub fn author(&self) -> Author {
        Author::new(&self.by, self.username.as_deref())
    }
}

impl Document for Hold {
    const KIND: &'static str = "hold";
}

impl Document for VerifiedBoot {
    const KIND: &'static str = "proven";

    fn validate(&self) -> Result<(), String> {
        if self.boot_id.is_empty() { Err("bootID is empty".to_owned()) } else { Ok(()) }
    }
}

impl Halt {
    /// Who set the halt.
    pub fn author(&self) -> Author {
        Author::new(&self.by, self.username.as_deref())
    }
}

impl Document for Halt {
    const KIND: &'static str = "halt";
}

impl Unhalt {
    /// Who removed the halt.
    pub fn author(&self) -> Author {
        Author::new(&self.by, self.username.as_deref())
    }
}

impl Document for Unhalt {
    const KIND: &'static str = "unhalt";
}

impl Document for LastQuery {
    const KIND: &'static str = "asked";

    fn validate(&self) -> Result<(), String> {
        if self.epoch < 0 { Err("epoch is negative".to_owned()) } else { Ok(()) }
    }
}

/// Whether `until` has been reached. `None` never expires.
pub fn is_expired(until: Option<Timestamp>, now: Timestamp) -> bool {
    until.is_some_and(|until| now >= until)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn documents_round_trip() {
        let at: Timestamp = "2026-11-30T01:00:00Z".parse().expect("a time");
        let owner = Owner { maintenance: "u-1".into(), term: 7 };
        let proven = VerifiedBoot { boot_id: "b-1".into(), at };
        let hold = Hold { by: "anna".into(), username: None, reason: "disk".into(), until: None, skip: false };
        let halt = Halt { by: "anna".into(), username: None, reason: "disk".into(), since: at, until: Some(at) };
        let text = |value: serde_json::Result<String>| value.expect("JSON");
        let rows = [
            (text(serde_json::to_string(&owner)), r#"{"maintenance":"u-1","term":7}"#),
            (text(serde_json::to_string(&proven)), r#"{"bootID":"b-1","at":"2026-11-30T01:00:00Z"}"#),
            (text(serde_json::to_string(&hold)), r#"{"by":"anna","reason":"disk"}"#),
            (
                text(serde_json::to_string(&halt)),
                r#"{"by":"anna","reason":"disk","since":"2026-11-30T01:00:00Z","until":"2026-11-30T01:00:00Z"}"#,
            ),
        ];
        for (written, wanted) in rows {
            assert_eq!(written, wanted);
        }
        assert_eq!(Owner::parse(r#"{"maintenance":"u-1","term":7}"#), Ok(owner));
        assert_eq!(VerifiedBoot::parse(r#"{"bootID":"b-1","at":"2026-11-30T01:00:00Z"}"#), Ok(proven));
        assert_eq!(Hold::parse(r#"{"by":"anna","reason":"disk","until":null,"later":[1]}"#), Ok(hold));
    }

    #[test]
    fn invalid_documents_report_the_problem() {
        let rows = [
            ("empty", "", "EOF while parsing a value"),
            ("a bare word", "true", "expected a JSON object"),
            ("a list", r#"["u-1", 7]"#, "expected a JSON object"),
            ("a field is missing", r#"{"term": 7}"#, "missing field `maintenance`"),
            ("null", r#"{"maintenance": null, "term": 7}"#, "maintenance: invalid type: null"),
            ("wrong type", r#"{"maintenance": "u-1", "term": "7"}"#, "term: invalid type: string"),
            ("negative", r#"{"maintenance": "u-1", "term": -7}"#, "term is negative"),
            ("empty uid", r#"{"maintenance": "", "term": 7}"#, "maintenance is empty"),
        ];
        for (row, text, problem) in rows {
            let error = Owner::parse(text).expect_err(row);
            assert!(error.problem.contains(problem), "{row}: {error}");
            assert!(error.to_string().starts_with("is not a valid owner document: "), "{row}: {error}");
        }
        assert!(Hold::parse(r#"{"by":"anna","reason":"disk","until":"tomorrow"}"#).is_err());
        assert!(Hold::parse(r#"{"by":"anna","reason":"disk","until":0}"#).is_err());
        assert!(VerifiedBoot::parse(r#"{"bootID":"","at":"2026-11-30T01:00:00Z"}"#).is_err());
        assert!(Halt::parse(r#"{"by":"anna","reason":"disk"}"#).is_err());
    }

    #[test]
    fn expires_at_the_exact_second() {
        let at = |second| Timestamp::from_second(second).expect("a time");
        let rows = [(None, false), (Some(at(99)), true), (Some(at(100)), true), (Some(at(101)), false)];
        for (until, over) in rows {
            assert_eq!(is_expired(until, at(100)), over, "{until:?}");
        }
    }
}
