//! Proposes, checks and removes an installation, and derives its RBAC rules.

pub mod doctor;
mod heartbeat;
pub mod init;
pub mod rbac;
mod rollout;
pub mod sentinel;
pub mod uninstall;

use crate::api::Reason;

/// The reasons that only `doctor` and `init` report.
pub const REASONS: &[Reason] = &[Reason::NamespaceNotTrusted, Reason::KuredSentinelNotWritten];
