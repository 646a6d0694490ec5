//! Integration with kured: its version, flags and window, the location and formats of its lock, how maint holds that
//! lock, and how maint responds to kured's queries.

pub mod backoff;
mod chart;
mod command_line;
mod drain;
mod duration;
pub mod filter;
mod flag;
mod flags;
mod gating;
pub mod hold;
mod inspect;
mod installation;
mod labels;
mod lint;
mod location;
pub mod lock;
pub mod metrics;
mod node_lock;
mod pods;
pub mod query;
mod redact;
pub mod release;
pub mod request;
mod resolver;
pub mod response;
mod sentinel;
mod version;
mod window;
mod zone;

pub use drain::{append_arguments, drain_selector_argument, drain_selects, patch_command, selector_remedy};
pub use flag::{Flag, Kind as FlagKind, Spec as FlagSpec};
pub use flags::{FlagProblem, Flags, Origin as FlagOrigin};
pub use gating::{Gating, gating, without_drain};
pub use inspect::{Holder, ObservedLock, inspect_lock};
pub use installation::{Installation, installations, lags_only_away, pods_of, template_flags};
pub(crate) use lint::recommended_period;
pub use lint::{
    ConfigIssue, DRAIN_SELECTOR, filters_alerts, flux_strips_lock, is_gated, lint_alert_filter, lint_flags,
    queries_any_installation, validate_url,
};
pub use location::pod_selectors;
pub use location::{
    LockLocation, LockLocations, container_of, find_locks, find_locks_in, kured_container, lock_annotations,
};
pub use node_lock::{NodeLock, NodeLocks};
pub(crate) use pods::is_pod_of;
pub use pods::{drain_grace_seconds, flags_for_node};
pub use redact::redacted;
pub use resolver::lint_resolver;
pub use sentinel::{SentinelError, sentinel_of};
pub use version::{UnknownVersion, Version};
pub use window::Window;
