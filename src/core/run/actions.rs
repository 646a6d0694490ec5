//! The actions that reboot a node or restart its service: `kured`, `pod` and `external`.

pub mod external;
pub mod failure;
mod intent;
pub mod kured;
pub mod pod;
pub mod retry;
