//! Installing, checking and removing an installation: `maint init`, `maint doctor`, the RBAC rules and `maint pre-delete`.

pub mod doctor;
pub mod init;
pub mod rbac;
pub mod uninstall;
