//! The overall verdict of a set of findings. It determines the exit code and the first line of output.

use crate::api::{Finding, Status};

crate::api::names! {
    /// Whether maintenance of the node may proceed.
    Verdict, "verdict", {
        /// No gate blocks or is unknown.
        Clear = "clear",
        /// No gate blocks, but at least one could not be evaluated.
        Unknown = "unknown",
        /// At least one gate blocks.
        Blocked = "blocked",
    }
}

impl Verdict {
    /// Combines findings into a verdict. A block takes precedence over an unknown.
    pub fn from_findings(findings: &[Finding]) -> Self {
        if findings.iter().any(|finding| finding.status == Status::Block) {
            Self::Blocked
        } else if findings.iter().any(|finding| finding.status == Status::Unknown) {
            Self::Unknown
        } else {
            Self::Clear
        }
    }

    /// The process exit code: 0 clear, 3 blocked, 4 unknown.
    pub const fn exit_code(self) -> u8 {
        match self {
            Self::Clear => 0,
            Self::Blocked => 3,
            Self::Unknown => 4,
        }
    }
}
