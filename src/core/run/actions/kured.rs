//! Action `kured`, and what the other actions do with kured's lock.

pub mod closing;
pub mod commit;
pub mod grant;
mod installation;
pub mod labels;
pub mod lock;
pub mod not_rebooted;
pub mod request;
pub mod sentinel;
mod status;
