//! Proposes, checks and removes an installation, and derives its RBAC rules.

pub mod doctor;
mod heartbeat;
pub mod init;
pub mod rbac;
pub mod uninstall;
