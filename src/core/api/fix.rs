//! A change to the cluster that removes a problem for good.

use crate::text::command::Command;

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
