//! One problem that a gate has found: its subject, state, cause, start and remedy. A finding combines those of one gate.

use jiff::Timestamp;

use super::{Evidence, Explanation, Finding, Reason, Remediation, SelfResolving, Status, Subject};
use crate::text::command::Command;

/// One problem that a gate has found.
#[derive(Debug, Clone, PartialEq, Eq)]
#[must_use]
pub struct Problem {
    /// Whether it blocks, before the gate's policy or an override has lowered the status of the finding.
    pub status: Status,
    /// Its reason.
    pub reason: Reason,
    /// One sentence with names and numbers, without a final period.
    pub message: String,
    /// When it started, if the API reports that.
    pub since: Option<Timestamp>,
    /// The evidence. Gates compare the first entry with the baseline of the run.
    pub evidence: Vec<Evidence>,
    /// How it resolves. The default is that of the reason.
    pub outlook: Remediation,
    /// Its own headline, cause, remedy and evidence, in place of the general ones.
    pub explanation: Option<Box<Explanation>>,
    /// The change that removes it.
    pub fix: Option<Box<Fix>>,
    /// The remedy that ends the message of its finding. `maint init` lists the fix instead.
    pub advice: Option<String>,
}

impl Problem {
    /// A problem with one or several pieces of evidence.
    pub fn new(status: Status, reason: Reason, message: impl Into<String>, evidence: impl Into<Vec<Evidence>>) -> Self {
        let (message, evidence, outlook) = (message.into(), evidence.into(), Remediation::default_for(reason));
        Self { status, reason, message, since: None, evidence, outlook, explanation: None, fix: None, advice: None }
    }

    /// A problem that blocks.
    pub fn block(reason: Reason, message: impl Into<String>, evidence: impl Into<Vec<Evidence>>) -> Self {
        Self::new(Status::Block, reason, message, evidence)
    }

    /// A problem that keeps the gate from being evaluated.
    pub fn unknown(reason: Reason, message: impl Into<String>, evidence: impl Into<Vec<Evidence>>) -> Self {
        Self::new(Status::Unknown, reason, message, evidence)
    }

    /// A problem that does not block.
    pub fn warn(reason: Reason, message: impl Into<String>, evidence: impl Into<Vec<Evidence>>) -> Self {
        Self::new(Status::Warn, reason, message, evidence)
    }

    /// Sets when it started.
    pub fn since(self, since: impl Into<Option<Timestamp>>) -> Self {
        Self { since: since.into(), ..self }
    }

    /// Replaces the remediation.
    pub fn with_outlook(self, outlook: Remediation) -> Self {
        Self { outlook, ..self }
    }

    /// Sets what it takes to resolve the problem.
    pub fn needs(mut self, needs: impl Into<String>) -> Self {
        self.outlook.needs = needs.into();
        self
    }

    /// Says that it resolves by itself at this time, if there is one.
    pub fn until(self, ends: Option<Timestamp>) -> Self {
        if ends.is_some() { self.resolves(SelfResolving::Yes, ends) } else { self }
    }

    /// Says that it needs a person, whatever its reason says.
    pub fn lasting(self) -> Self {
        self.resolves(SelfResolving::No, None)
    }

    /// The same, if the evidence shows that.
    pub fn lasting_if(self, is_lasting: bool) -> Self {
        if is_lasting { self.lasting() } else { self }
    }

    /// Says that it follows from the size of the cluster, and so does not resolve by itself.
    pub fn needs_more_nodes(self, needs: &str) -> Self {
        self.with_outlook(Remediation { needs: needs.to_owned(), heals: SelfResolving::No, wait_ends: None })
    }

    /// Gives it its own headline, cause, remedy and evidence.
    pub fn explained(self, explanation: Explanation) -> Self {
        Self { explanation: Some(Box::new(explanation)), ..self }
    }

    /// Names the change that removes it, and without which it stays.
    pub fn fixed_by(self, fix: Fix) -> Self {
        Self { fix: Some(Box::new(fix)), ..self.lasting() }
    }

    /// Adds a remedy to the message, unless it is empty.
    pub fn advising(self, advice: &str, fix: Option<Fix>) -> Self {
        match (advice, fix) {
            ("", None) => self,
            (_, None) => Self { message: format!("{}; {advice}", self.message), ..self },
            (_, Some(fix)) => Self { advice: Some(advice.to_owned()), ..self.fixed_by(fix) },
        }
    }

    /// Turns a block into a warning if the run has started despite it.
    pub fn accepted_if(self, was_failing: bool) -> Self {
        if !was_failing || self.status != Status::Block {
            return self;
        }
        Self { status: Status::Warn, message: format!("{} (already failing before the run)", self.message), ..self }
    }

    /// Turns it into a warning, and appends why.
    pub fn excused(self, why: &str) -> Self {
        Self { status: Status::Warn, message: format!("{}; {why}", self.message), ..self }
    }

    /// The evidence that identifies it.
    pub fn subject(&self) -> Option<&Evidence> {
        self.evidence.first()
    }

    /// The objects that only cause a warning, if another one blocks.
    pub(crate) fn warned_beside_blocks(parts: &[Self]) -> Vec<String> {
        let blocking: Vec<&Subject> =
            Self::objects(parts.iter().filter(|part| part.status >= Status::Unknown)).collect();
        let others = Self::objects(parts.iter().filter(|part| part.status < Status::Unknown));
        let warned = others.filter(|object| !blocking.is_empty() && !blocking.contains(object));
        warned.take(Finding::MAX_EVIDENCE).map(Subject::to_string).collect()
    }

    /// The objects that these problems are about.
    fn objects<'a>(parts: impl Iterator<Item = &'a Self>) -> impl Iterator<Item = &'a Subject> {
        parts.filter_map(Self::subject).map(|evidence| &evidence.object)
    }

    fn resolves(self, heals: SelfResolving, wait_ends: Option<Timestamp>) -> Self {
        Self { outlook: self.outlook.with_resolution(heals, wait_ends), ..self }
    }
}

/// What removes a problem, in a form that can be listed with the fixes of other objects.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Fix {
    /// What the command achieves and costs, as the start of a sentence. It is the same for all objects of one kind.
    pub purpose: &'static str,
    /// The command.
    pub command: Command,
    /// What to change where the object is defined, if a tool could undo the command.
    pub at_source: Option<String>,
}
