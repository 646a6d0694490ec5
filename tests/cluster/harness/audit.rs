//! Reads the audit logs of the three API servers and merges them by time.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use serde_json::{Value, json};

use super::net::NODES;

/// Logs the clients under test: writes with their bodies, reads without. Cluster components and the harness are
/// excluded as noise.
pub const POLICY: &str = r#"apiVersion: audit.k8s.io/v1
kind: Policy
omitStages: [RequestReceived]
rules:
- {level: RequestResponse, users: ["system:serviceaccount:kube-system:kured"]}
- {level: None, users: ["system:apiserver", "system:kube-controller-manager", "system:kube-scheduler", "harness"]}
- {level: None, userGroups: ["system:nodes", "system:serviceaccounts:kube-system"]}
- {level: RequestResponse, verbs: [create, update, patch, delete, deletecollection]}
- {level: Metadata}
"#;

/// The file of server `i`.
pub fn path(run: &Path, i: usize) -> PathBuf {
    run.join("logs").join(format!("audit{i}.json"))
}

/// A completed request, or the start of a long-running one such as a watch (see `stage`).
#[derive(Clone, Debug)]
pub struct Entry {
    /// When the request was received, in RFC 3339 with microseconds. Sorts as text.
    pub time: String,
    /// When this stage was reached, in the same format.
    pub done: String,
    /// The API server that handled the request, counted from 1.
    pub server: usize,
    /// `ResponseComplete`, `ResponseStarted` or `Panic`.
    pub stage: String,
    pub verb: String,
    pub uri: String,
    /// The impersonated user, if there is one.
    pub user: String,
    /// The user that authenticated.
    pub sender: String,
    pub user_agent: String,
    /// 0 if there was no response.
    pub code: u16,
    /// `nodes`, `pods/eviction`, and so on. Empty for non-resource paths.
    pub resource: String,
    pub namespace: String,
    pub name: String,
    /// The body that was sent, null for reads.
    pub request: Value,
}

impl Entry {
    fn parse(server: usize, line: &str) -> Option<Self> {
        let event: Value = serde_json::from_str(line).ok()?;
        let text = |value: &Value| value.as_str().unwrap_or("").to_string();
        let object = &event["objectRef"];
        let resource = match (object["resource"].as_str(), object["subresource"].as_str()) {
            (Some(resource), Some(sub)) => format!("{resource}/{sub}"),
            (Some(resource), None) => resource.to_string(),
            _ => String::new(),
        };
        Some(Self {
            time: text(&event["requestReceivedTimestamp"]),
            done: text(&event["stageTimestamp"]),
            server,
            stage: text(&event["stage"]),
            verb: text(&event["verb"]),
            uri: text(&event["requestURI"]),
            user: text(&event.get("impersonatedUser").unwrap_or(&event["user"])["username"]),
            sender: text(&event["user"]["username"]),
            user_agent: text(&event["userAgent"]),
            code: event["responseStatus"]["code"].as_u64().and_then(|code| u16::try_from(code).ok()).unwrap_or(0),
            resource,
            namespace: text(&object["namespace"]),
            name: text(&object["name"]),
            request: event["requestObject"].clone(),
        })
    }

    /// Whether the request completed with a status of 2xx.
    pub fn succeeded(&self) -> bool {
        self.stage == "ResponseComplete" && (200..300).contains(&self.code)
    }

    /// Whether the request changes nothing but maint's conditions of a node.
    pub fn only_sets_conditions(&self) -> bool {
        let is_own = |condition: &Value| condition["reason"] == "MaintRun" || condition["$patch"] == "delete";
        let conditions = self.request["status"]["conditions"].as_array();
        self.resource == "nodes/status" && conditions.is_some_and(|conditions| conditions.iter().all(is_own))
    }

    /// Whether it writes annotation `maint.dev/proven` of a node, and nothing else.
    pub fn only_marks_verified(&self) -> bool {
        let sent = &self.request["metadata"];
        let annotation = json!({ "maint.dev/proven": sent["annotations"]["maint.dev/proven"] });
        self.resource == "nodes"
            && self.request
                == json!({ "metadata": { "resourceVersion": sent["resourceVersion"], "annotations": annotation } })
    }

    /// The value of `spec.unschedulable` that this merge patch, JSON patch or update set.
    pub fn sets_unschedulable(&self) -> Option<bool> {
        if self.resource != "nodes" || !matches!(self.verb.as_str(), "patch" | "update") {
            return None;
        }
        if let Some(steps) = self.request.as_array() {
            let step = steps.iter().rev().find(|step| step["path"] == "/spec/unschedulable" && step["op"] != "test")?;
            return Some(step["value"].as_bool().unwrap_or(false));
        }
        let spec = self.request.get("spec")?;
        match spec.get("unschedulable") {
            Some(value) => Some(value.as_bool().unwrap_or(false)),
            // An update without the field clears it. A patch without the field leaves it unchanged.
            None => (self.verb == "update").then_some(false),
        }
    }
}

/// A cheap timestamp check that avoids parsing most lines of a long log.
fn is_older(line: &str, since: &str) -> bool {
    const RECEIVED: &str = "\"requestReceivedTimestamp\":\"";
    line.rfind(RECEIVED).and_then(|at| line.get(at + RECEIVED.len()..)).is_some_and(|rest| rest < since)
}

/// The merged log of a span of time.
#[derive(Clone, Debug, Default)]
pub struct Log(pub Vec<Entry>);

impl Log {
    /// Everything received at or after the mark.
    pub fn read(run: &Path, since: &str) -> Result<Self> {
        let mut entries = Vec::new();
        for i in 1..=NODES {
            let path = path(run, i);
            // The last line may be incomplete. It fails to parse, and the next read picks it up.
            let text = fs::read_to_string(&path).with_context(|| format!("cannot read {}", path.display()))?;
            entries.extend(
                text.lines()
                    .filter(|line| !is_older(line, since))
                    .filter_map(|line| Entry::parse(i, line))
                    .filter(|entry| entry.time.as_str() >= since),
            );
        }
        entries.sort_by(|a, b| a.time.cmp(&b.time));
        Ok(Self(entries))
    }

    /// The requests of a user, including those as another user. A denied impersonation has only the sender's name.
    pub fn sent_by(&self, user: &str) -> Self {
        Self(self.0.iter().filter(|entry| entry.sender == user).cloned().collect())
    }

    /// The requests of one client, selected by user name or user agent prefix.
    pub fn by(&self, who: &str) -> Self {
        Self(self.0.iter().filter(|entry| entry.user == who || entry.user_agent.starts_with(who)).cloned().collect())
    }

    /// Successful cordons of a node.
    pub fn cordons(&self, node: &str) -> Vec<&Entry> {
        self.unschedulable(node, true)
    }

    /// Successful uncordons of a node.
    pub fn uncordons(&self, node: &str) -> Vec<&Entry> {
        self.unschedulable(node, false)
    }

    fn unschedulable(&self, node: &str, expected: bool) -> Vec<&Entry> {
        self.0
            .iter()
            .filter(|entry| entry.succeeded() && entry.name == node && entry.sets_unschedulable() == Some(expected))
            .collect()
    }

    /// Eviction requests, including rejected ones (see `code`).
    pub fn evictions(&self) -> Vec<&Entry> {
        self.0.iter().filter(|entry| entry.resource == "pods/eviction" && entry.verb == "create").collect()
    }

    /// Successful deletions of a resource, such as `pods`.
    pub fn deletes(&self, resource: &str) -> Vec<&Entry> {
        let deletes = |entry: &&Entry| matches!(entry.verb.as_str(), "delete" | "deletecollection");
        self.0.iter().filter(|entry| entry.succeeded() && entry.resource == resource).filter(deletes).collect()
    }

    /// All successful writes. A dry run and a SelfSubjectReview store nothing.
    pub fn writes(&self) -> Vec<&Entry> {
        let writes = |entry: &&Entry| {
            matches!(entry.verb.as_str(), "create" | "update" | "patch" | "delete" | "deletecollection")
                && entry.resource != "selfsubjectreviews"
        };
        self.0.iter().filter(|entry| entry.succeeded() && !entry.uri.contains("dryRun=All")).filter(writes).collect()
    }
}
