//! The public names of maint: gate IDs, reasons, sources, annotations and JSON kinds.
//!
//! Changing a serialized name is a breaking change for configuration files, dashboards and scripts.

mod author;
mod catalog;
mod crds;
mod custom;
mod denial;
mod explain;
mod finding;
mod gate;
mod gate_table;
pub mod host;
mod hosts;
mod lenient;
pub mod meta;
pub(crate) mod migration;
pub mod names;
mod next_step;
mod owner;
mod phase;
mod power;
mod problem;
mod remediation;
mod source;
mod standing;
mod stopped_pods;
pub(crate) mod stored_text;
mod subject;
mod support;
mod time;
pub mod v1alpha1;
mod verdict;

pub use author::{Author, Verified};
pub use catalog::{Extent, Property, Reason};
pub use crds::{CRD_REMEDY, crds};
pub use custom::{CustomId, InternedName};
pub use denial::Denial;
pub(crate) use explain::{Circumstances, explain_run};
pub use finding::{Evidence, Finding, Status};
pub use gate::names;
pub use gate::{Moment, Policy, Strategy, Trigger, UnknownName};
pub(crate) use gate_table::gate_table;
pub use gate_table::{GateId, Protection};
pub use hosts::{FileOrigin, HostRecord, HostRecords, RebootFile};
pub use lenient::Lenient;
pub use next_step::{
    NextStep, POWER_OFF_SCOPE, WHY_ACTION_OF_SCOPE, accept_command, action_of_scope, approve_command, check_command,
    next_steps, reboot_command,
};
pub use owner::{
    Document, Halt, Hold, LastQuery, Owner, QueryOrigin, Unhalt, UnreadableDocument, VerifiedBoot, is_expired,
};
pub use phase::{Action, MessageKind, Outcome, Phase};
pub use power::{Containers, Shutdown, ShutdownFailure, ShutdownResult, WorkingPods, WorkingRecord};
pub use problem::{Fix, Problem};
pub use remediation::{Remediation, SelfResolving};
pub use source::SourceId;
pub(crate) use source::source_table;
pub use standing::Standing;
pub use stopped_pods::{StoppedPod, StoppedPods, WorkloadName};
pub use subject::{NamedObject, Part, Subject};
pub use support::{OPEN_API_PATH, describe_missing, missing_fields};
pub use time::Time;
pub(crate) use time::after;
pub use v1alpha1::{Acceptance, Attention, CheckStatus, Explanation, ReportKind, RequestCause};
pub use verdict::Verdict;
