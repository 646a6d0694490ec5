//! What maint knows of kured: its version and flags as it reads them itself, its window, where its lock is, the lock's
//! two formats, how maint holds it, what kured hears when it asks, and what comes of its question.

pub mod alerts;
mod command_line;
mod duration;
pub mod filter;
mod flag;
mod flags;
pub mod hold;
mod inspect;
mod installation;
mod lint;
mod location;
pub mod lock;
pub mod query;
pub mod release;
pub mod request;
pub mod response;
mod selectors;
mod sentinel;
mod version;
mod window;

pub use flag::{Flag, Kind as FlagKind, Spec as FlagSpec};
pub use flags::{FlagProblem, Flags, Origin as FlagOrigin};
pub use inspect::{Holder, ObservedLock, inspect_lock};
pub use installation::{Installation, installations, pods_of};
pub use lint::{ConfigIssue, filters_alerts, flux_strips_lock, is_gated, lint_flags, validate_url};
pub use location::{
    LockLocation, LockLocations, container_of, find_locks, find_locks_in, kured_container, lock_annotations,
};
pub use selectors::pod_selectors;
pub use sentinel::{SentinelError, sentinel_of};
pub use version::{UnknownVersion, Version};
pub use window::Window;
