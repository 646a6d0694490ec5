//! The runbooks, embedded in the binary. A reason without `runbooks/reasons/<Reason>.md` does not compile.

use maint_core::api::Reason;

macro_rules! runbooks {
    ($($(#[$doc:meta])* $reason:ident: $extent:ident, $heals:ident, $needs:literal;)*) => {
        /// The runbook of a reason.
        pub const fn of(reason: Reason) -> &'static str {
            match reason {
                $(Reason::$reason => include_str!(concat!("../../../runbooks/reasons/", stringify!($reason), ".md")),)*
            }
        }
    };
}
maint_core::reason_table!(runbooks);
