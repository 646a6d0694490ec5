//! The runbooks, embedded in the binary. A reason without `runbooks/reasons/<Reason>.md` does not compile.

use maint_core::api::{GateId, Moment, Reason};
use maint_core::gates::spec_of;

const MEANWHILE: &str = "\n## What maint does meanwhile\n";
const OVERRIDE: &str = "\n## Override\n";
/// The sentence by which a page says that its reason never blocks.
const ONLY_WARNS: &str = "This is only a warning.";
/// The start of an Override section that has a link in place of the command.
const RISK: &str = "Risk of [overriding ";

macro_rules! runbooks {
    ($($(#[$doc:meta])* $reason:ident: $($column:expr),+;)*) => {
        /// The page of a reason, as it is in the repository.
        pub(super) const fn page_of(reason: Reason) -> &'static str {
            match reason {
                $(Reason::$reason => include_str!(concat!("../../../runbooks/reasons/", stringify!($reason), ".md")),)*
            }
        }
    };
}
maint_core::reason_table!(runbooks);

/// The runbook of a reason that these gates report. The gate table supplies the sections that its page leaves out.
pub(super) fn for_reason(reason: Reason, gates: &[GateId]) -> String {
    let page = page_of(reason);
    if gates.is_empty() {
        return page.to_owned();
    }
    let (page, own_override) = split_at_heading(page, OVERRIDE);
    let (page, own_meanwhile) = split_at_heading(page, MEANWHILE);
    let only_warns = page.contains(ONLY_WARNS);
    let meanwhile = match own_meanwhile {
        Some(text) => text.to_owned(),
        None if only_warns => "maint reports it, and the run continues.".to_owned(),
        None => while_blocked(gates),
    };
    let how = match own_override {
        Some(text) => match text.strip_prefix(RISK).and_then(|link| link.split_once("):")) {
            Some((_, risk)) => format!("{}\nRisk: {}", override_flags(reason, gates), risk.trim_start()),
            None => text.to_owned(),
        },
        None if only_warns => "Not needed.".to_owned(),
        None => override_flags(reason, gates),
    };
    format!("{page}\n{MEANWHILE}{meanwhile}\n{OVERRIDE}{how}\n")
}

/// The text before a heading, and the text after it if the page has that heading.
fn split_at_heading<'a>(page: &'a str, heading: &str) -> (&'a str, Option<&'a str>) {
    match page.split_once(heading) {
        Some((before, after)) => (before.trim_end(), Some(after.trim())),
        None => (page.trim_end(), None),
    }
}

/// What a run does at each moment at which one of the gates is evaluated.
fn while_blocked(gates: &[GateId]) -> String {
    let mut lines = vec!["maint repairs nothing. If the gate blocks:", ""];
    for moment in Moment::ALL {
        if gates.iter().copied().filter_map(spec_of).any(|gate| gate.moments.contains(moment)) {
            lines.push(match moment {
                Moment::Start => "- At the start, the run waits, and the node is unchanged.",
                Moment::Cordoned => {
                    "- During the drain, evictions stop. The run rolls back after `handover_timeout_seconds`."
                }
                Moment::Handover => {
                    "- Just before the reboot, the run waits. It rolls back after `handover_timeout_seconds`."
                }
                Moment::Verify => {
                    "- After the reboot, no other node starts. The run is held after `verify_timeout_seconds`."
                }
                Moment::Settle => {
                    "- After the uncordon, no other node starts. The run is held after `settle_timeout_seconds`\n  \
                     without progress. A fault from before the run blocks only if it worsens."
                }
            });
        }
    }
    lines.join("\n")
}

/// The flags that pass the reason in one run, or that there are none. The command depends on the run's scope.
fn override_flags(reason: Reason, gates: &[GateId]) -> String {
    if !gates.iter().all(|gate| gate.can_override(reason)) {
        return "None. `--override` does not apply to this reason.".to_owned();
    }
    let flags: Vec<String> = gates.iter().map(|gate| format!("--override {gate}=WHY")).collect();
    format!("For one run, add `{}` to its command.", flags.join(" "))
}
