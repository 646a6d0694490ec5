//! What a user does next about a run. Notifications, `maint show`, `maint status` and `maint doctor` all use it.

use std::fmt;

use serde::Serialize;

use super::v1alpha1::{
    FindingStatus, Maintenance, MaintenanceSpec, MaintenanceStatus, MessageTopic, Regression, StoppedBy,
};
use super::{Action, GateId, Outcome, Phase, Reason, Trigger};
use crate::text::command::Command;
use crate::text::{lowercase_first, quoted};
use crate::{command, const_code};

/// The scope of `maint reboot` without `--scope`.
const DEFAULT_SCOPE: &str = "reboot";
/// The scope in which the user switches the node off. maint's own actions would reboot it.
pub const POWER_OFF_SCOPE: &str = "power-off";

/// A command, and when to run it. It is displayed as `advice: command`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct NextStep {
    /// What to do first or what the command is for, as a sentence without a period that leads to the command.
    pub advice: String,
    /// The command.
    pub command: Command,
    /// Whether the user has to act. Otherwise the command is only an option.
    pub required: bool,
}

impl NextStep {
    /// A step that the user has to take.
    pub fn required(advice: impl Into<String>, command: Command) -> Self {
        Self { advice: advice.into(), command, required: true }
    }

    /// The step for the workloads that the run `name` has left down.
    pub fn for_unrecovered(name: &str, workloads: &[Regression]) -> Self {
        if Regression::are_unread(workloads) {
            let advice = "No other node starts until maint can read the workloads. To find the cause";
            return Self::required(advice, command!("maint doctor"));
        }

        let is_late = workloads.iter().all(|workload| workload.software.is_some());
        let advice = format!(
            "No {} starts until the workloads are back. Repair them, scale down or delete a Deployment or \
             StatefulSet, or accept their state",
            if is_late { "node with older software" } else { "other node" }
        );
        Self::required(advice, accept_command(name))
    }

    /// The alternative to the return of the pods that the finished run `name` has left away from their data.
    pub fn to_accept_move(name: &str) -> Self {
        Self::optional("If the data is not needed, accept the move", accept_command(name))
    }

    /// The step as the remedy of an explanation.
    pub(crate) fn as_remedy(&self) -> String {
        format!("{}: {}", lowercase_first(&self.advice), self.command.code())
    }

    /// A step that the user may take.
    pub fn optional(advice: impl Into<String>, command: Command) -> Self {
        Self { required: false, ..Self::required(advice, command) }
    }
}

impl fmt::Display for NextStep {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.advice, self.command)
    }
}

impl Maintenance {
    /// See [`next_steps`].
    pub fn next_steps(&self) -> Vec<NextStep> {
        let name = self.metadata.name.as_deref().unwrap_or_default();
        self.status.as_ref().map_or_default(|status| next_steps(name, &self.spec, status))
    }
}

impl Regression {
    /// The step that leads to the remedy.
    pub fn next_step(&self) -> NextStep {
        match &self.remedy {
            Some(remedy) => NextStep::required(&remedy.advice, Command::new(&remedy.command)),
            None if self.is_away_from_data() => {
                NextStep::required("Let it return to its node; see", Command::explain(&self.reason))
            }
            None => NextStep::required("Fix the new problem; see", Command::explain(&self.reason)),
        }
    }
}

/// The commands that apply to the run `name` in this status. The first is the one that helps, and the others are
/// alternatives. The list is empty if there is nothing to do.
pub fn next_steps(name: &str, spec: &MaintenanceSpec, status: &MaintenanceStatus) -> Vec<NextStep> {
    let run = Subject { name: quoted(name), node: quoted(&spec.node_name), spec, status };
    match status.phase.effective() {
        Phase::Held => run.held(),
        Phase::Succeeded | Phase::Failed | Phase::Cancelled => {
            let mut steps = run.finished();
            steps.extend(status.open_regressions(spec.resume.as_ref()).next().map(Regression::next_step));
            let down = status.left_down();
            if !down.is_empty() {
                // A retry would be blocked, but an uncordon may be all that the pods need.
                let is_on_hold = status.outcome == Outcome::NodeOnHold && status.cordon_off_at.is_none();
                if is_on_hold && let Some(uncordon) = steps.first_mut() {
                    uncordon.required = true;
                }
                let position = if is_on_hold || status.phase == Phase::Succeeded { steps.len() } else { 0 };
                steps.insert(position, NextStep::for_unrecovered(name, &down));
            }
            if status.away_from_data().next().is_some() {
                steps.splice(..0, status.away_from_data().map(Regression::next_step));
                steps.push(NextStep::to_accept_move(name));
            }
            steps.extend(run.newly_failing());
            steps.sort_by_key(|step| !step.required);
            steps
        }
        // The first is set only before the commit.
        _ if status.halted_since.is_some() || status.message_topic == MessageTopic::Halt => {
            vec![NextStep::required("To continue after the halt", command!("maint unhalt"))]
        }
        Phase::Pending => run.pending().into_iter().collect(),
        Phase::Returning => run.returning(),
        _ => Vec::new(),
    }
}

/// The command that approves the requests of these nodes, which are all that wait for an approval.
pub fn approve_command(nodes: &[String]) -> Command {
    match nodes {
        [only] => command!("maint approve {}", quoted(only)),
        _ => command!("maint approve --all"),
    }
}

/// The only action that suits a scope, if the others would do something else to the node.
pub fn action_of_scope(scope: &str) -> Option<Action> {
    (scope == POWER_OFF_SCOPE).then_some(Action::External)
}

/// Why a scope has that action, for a plan.
pub const WHY_ACTION_OF_SCOPE: &str = "you switch the node off and on yourself";

/// The `maint reboot` that requests a run in this scope. `nodes` are shell words. It names `action` unless that is
/// kured, which is the first choice anyway.
pub fn reboot_command(nodes: &str, scope: &str, action: Option<Action>) -> Command {
    let action = match action_of_scope(scope).or(action) {
        Some(action @ (Action::Pod | Action::External)) => format!(" --action {action}"),
        Some(Action::Kured) | None => String::new(),
    };
    command!("maint reboot {nodes}{}{action}", scope_flag(scope))
}

/// The `maint check` that evaluates the gates as such a run does.
pub fn check_command(node: &str, scope: &str, is_manual: bool) -> Command {
    let manual = if is_manual { " --manual" } else { "" };
    command!("maint check {}{}{manual}", quoted(node), scope_flag(scope))
}

fn scope_flag(scope: &str) -> String {
    if scope == DEFAULT_SCOPE { String::new() } else { format!(" --scope {}", quoted(scope)) }
}

/// The command that accepts the workloads that the run `name` has left down.
pub fn accept_command(name: &str) -> Command {
    command!("maint resume {} --accept", quoted(name))
}

impl MaintenanceStatus {
    /// The gate because of which a run is held or has failed. While a post-hook holds a rollback, that is no gate.
    pub(crate) fn stopping_gate(&self) -> Option<&StoppedBy> {
        if self.held_from.is_some() {
            return None;
        }
        self.stopped_by.as_ref()
    }

    /// The finding because of which a run is held or has failed. Of a held run, that is one that still blocks. `current`
    /// are the findings of this step, if there is one, whose text is newer than the stored.
    pub(crate) fn stopping_finding<'a>(&'a self, current: &'a [FindingStatus]) -> Option<&'a FindingStatus> {
        let all = if current.is_empty() { &self.findings } else { current };
        let mut blocking = all.iter().filter(|finding| finding.blocks() && finding.gate != GateId::Control.as_str());
        let by = self.stopping_gate()?;

        match blocking.clone().find(|finding| finding.gate == by.gate) {
            None if self.phase == Phase::Held => blocking.next(),
            of_gate => of_gate,
        }
    }

    /// Whether that finding is about workloads that lack pods.
    pub(crate) fn is_stopped_by_workloads(&self, current: &[FindingStatus]) -> bool {
        self.stopping_finding(current).is_some_and(|finding| finding.failing_workloads().next().is_some())
    }
}

/// A run, with its name and its node's name as shell words.
struct Subject<'a> {
    name: String,
    node: String,
    spec: &'a MaintenanceSpec,
    status: &'a MaintenanceStatus,
}

impl Subject<'_> {
    /// The gate reason that is the outcome, or else that of the finding that has stopped the run or blocks first.
    fn cause(&self) -> Option<Reason> {
        if let Some(reason) = self.status.outcome.reason() {
            return Some(reason);
        }
        let stopping = self.status.stopping_finding(&[]);
        let finding = stopping.or_else(|| self.status.findings.iter().find(|finding| finding.blocks()))?;
        finding.reason.known()
    }

    fn was_cordoned(&self) -> bool {
        self.status.node.as_ref().is_some_and(|node| node.was_unschedulable)
    }

    /// What gives the node a new boot with action `external`, as the start of a sentence.
    fn manual_action(&self) -> String {
        let node = &self.node;
        if self.spec.scope == POWER_OFF_SCOPE { format!("Switch {node} off and on") } else { format!("Reboot {node}") }
    }

    fn pending(&self) -> Option<NextStep> {
        if self.cause() == Some(Reason::ApprovalRequired) {
            return Some(NextStep::required("To approve it", command!("maint approve {}", self.name)));
        }
        if !self.status.last_daemon_pods().is_empty() {
            let accept = command!("maint resume {} --accept", self.name);
            return Some(NextStep::required("Repair the DaemonSet, or go on without it", accept));
        }
        match self.status.findings.iter().find(|finding| finding.standing().needs_fix()) {
            Some(finding) => Some(NextStep::required("Fix the cause; see", Command::explain(&finding.reason))),
            None => self.cause().map(|reason| NextStep::optional("To see what blocks it", Command::explain(reason))),
        }
    }

    fn returning(&self) -> Vec<NextStep> {
        let Self { name, spec, status, .. } = self;
        let (done, abort) = (command!("maint done {name}"), command!("maint cancel {name} --accept"));
        let by_user = spec.action == Action::External && !spec.command_waits;
        match (&spec.action_done, &spec.cancel) {
            (None, None) if by_user => vec![
                if status.reboots {
                    let advice =
                        format!("{}. The run continues when it has booted; to follow it", self.manual_action());
                    NextStep::required(advice, command!("maint show {name}"))
                } else {
                    NextStep::required("Perform the action, then report it", done)
                },
                NextStep::optional("To uncordon the node and end the run instead", abort),
            ],
            (None, Some(_)) if by_user => {
                let mut steps =
                    vec![NextStep::required("If nobody has acted, uncordon the node and end the run", abort)];
                if !status.reboots {
                    steps.push(NextStep::optional("If you have acted", done));
                }
                steps
            }
            _ if by_user && status.outcome == Outcome::NodeDidNotReboot => {
                vec![NextStep::required(
                    format!("{}, or else uncordon it and end the run", self.manual_action()),
                    abort,
                )]
            }
            _ if spec.action == Action::External
                || (status.action_failure.is_some() && spec.action != Action::Kured) =>
            {
                vec![NextStep::optional("If no reboot is coming, stop waiting for it", abort)]
            }
            _ => Vec::new(),
        }
    }

    fn held(&self) -> Vec<NextStep> {
        let Self { name, node, spec, status } = self;
        let resume = command!("maint resume {name}");
        let if_still_held = NextStep::optional("If the run is still held after that", resume.clone());
        let mut steps = match status.outcome.get() {
            Ok(Outcome::NodeOnHold) => {
                let advice = match status.cordon_off_at {
                    Some(_) => "The node is already uncordoned. To let the run finish",
                    None => "When the node may be used again",
                };
                return vec![NextStep::required(advice, command!("maint release {node}"))];
            }
            Ok(Outcome::PostHookFailed) => {
                return vec![
                    NextStep::required("Fix the post-hook, then run it again", resume.clone()),
                    NextStep::optional("If you have done its work manually", resume.with(" --accept")),
                ];
            }
            Ok(outcome @ Outcome::NodeNotBack) => vec![
                NextStep::required(format!("Check the console and power of {node}; see"), Command::explain(outcome)),
                if_still_held,
            ],
            Ok(outcome @ (Outcome::ActionFailed | Outcome::NodeDidNotReboot)) => match spec.action.get() {
                _ if !status.reboots => {
                    vec![NextStep::required("Finish the work manually, then verify it", resume.clone())]
                }
                Ok(Action::Pod) => {
                    // A run does not wait for an inhibitor if gate `host` is overridden or only warns.
                    let inhibitor = status.host.as_ref().and_then(|host| host.before.as_ref()?.inhibitors.first());
                    let advice = match inhibitor {
                        Some(holder) => format!("Let the shutdown inhibitor end ({holder}), then retry"),
                        None => "Fix the reboot command, then retry".to_owned(),
                    };
                    vec![NextStep::required(advice, resume.clone())]
                }
                Ok(Action::Kured) => {
                    // A node that is no longer drained needs a new run.
                    let then = if status.cordon_off_at.is_some() { "end the run" } else { "retry" };
                    let advice = format!("Fix the reboot command, restart kured's pod on {node}, then {then}");
                    vec![NextStep::required(advice, resume.clone())]
                }
                Ok(Action::External) | Err(_) => {
                    let advice = format!("{} manually; see", self.manual_action());
                    vec![NextStep::required(advice, Command::explain(outcome)), if_still_held]
                }
            },
            _ => match self.cause() {
                Some(reason) => vec![NextStep::required("Fix the cause; see", Command::explain(reason)), if_still_held],
                None => vec![NextStep::required("To verify the node again", resume.clone())],
            },
        };
        if status.matrix.as_ref().is_some_and(|matrix| !matrix.broken.is_empty()) {
            steps.push(NextStep::optional("To check all paths again", command!("maint matrix")));
        }
        steps.push(NextStep::optional("To continue without verification", resume.with(" --accept")));
        let end =
            if status.cordon_off_at.is_some() { "To end the run" } else { "To uncordon the node and end the run" };
        steps.push(NextStep::optional(end, command!("maint cancel {name} --accept")));
        steps
    }

    fn newly_failing(&self) -> Option<NextStep> {
        if self.status.newly_failing().is_empty() {
            return None;
        }
        let advice = "Check the other workloads that were failing at the end of the run";
        Some(NextStep::required(advice, command!("kubectl get pods --all-namespaces")))
    }

    fn finished(&self) -> Vec<NextStep> {
        let node = &self.node;
        let retry = |first: &str| NextStep::required(format!("{first}, then retry"), self.request());
        let post_check = command!("maint post-check --nodes {node}");
        let step = match self.status.outcome.get() {
            _ if self.status.phase == Phase::Succeeded && self.was_cordoned() => NextStep::required(
                "The node was cordoned before the run. To use it",
                command!("kubectl uncordon {node}"),
            ),
            Ok(
                Outcome::Proven
                | Outcome::RebootedElsewhere
                | Outcome::Cancelled
                | Outcome::Superseded
                | Outcome::WishWithdrawn
                | Outcome::RecordDeleted,
            ) => return Vec::new(),
            Ok(Outcome::AcceptedUnproven) => NextStep::optional("To verify the node", post_check),
            Ok(Outcome::NodeReplaced) => NextStep::required("Check the cluster", command!("maint post-check")),
            Ok(Outcome::NodeOnHold) if self.status.cordon_off_at.is_some() => {
                NextStep::optional("If the node is still on hold and may reboot", command!("maint release {node}"))
            }
            Ok(Outcome::NodeOnHold) => {
                let uncordon = if self.was_cordoned() { String::new() } else { format!(" && kubectl uncordon {node}") };
                NextStep::optional("When the node may be used again", command!("maint release {node}{uncordon}"))
            }
            Ok(Outcome::WindowClosed) => {
                NextStep::optional("maint retries in the next window. To retry now", self.request())
            }
            Ok(Outcome::RollStopped) => NextStep::optional("To request it again", self.request()),
            Ok(Outcome::CordonRemoved) => retry("Find out who changed the cordon"),
            Ok(Outcome::DrainDeadline) => retry("Fix the pods that did not leave"),
            Ok(Outcome::EvictionsRefused | Outcome::ActionNotStarted) => {
                retry(concat!("Fix the cause (", const_code!("maint doctor"), " checks the setup)"))
            }
            Ok(Outcome::HandoverTimeout | Outcome::StartTimeout | Outcome::OtherNodeUnavailable) => {
                let is_pulling = self.status.pre_pull.as_ref().is_some_and(|state| !state.unfinished().is_empty());
                match self.status.findings.iter().find(|finding| finding.blocks() && is_found_only_by_run(finding)) {
                    Some(finding) => retry(&format!("Follow {}", Command::explain(&finding.reason).code())),
                    None if is_pulling && self.status.node.is_none() => retry("Give the pull a longer --wait"),
                    None => retry(&format!("Fix what {} reports", self.check().code())),
                }
            }
            Ok(Outcome::PreHookFailed) => retry("Fix the pre-hook"),
            Ok(outcome @ Outcome::ReplacementCrashed) => NextStep::required(
                "Make sure that the application works on the other nodes; see",
                Command::explain(outcome),
            ),
            Ok(Outcome::KuredDrainFailed) => retry("Fix the error in kured's log"),
            Ok(Outcome::ActionFailed | Outcome::NodeDidNotReboot) => retry("Fix the reboot command"),
            // A run with one of these outcomes is Held.
            Ok(Outcome::NodeNotBack | Outcome::NotVerified | Outcome::NotSettled | Outcome::PostHookFailed) => {
                NextStep::required("Check the node", post_check)
            }
            Err(_) => match self.cause() {
                // A manual retry would do what the user has ruled out.
                Some(reason @ (Reason::KuredBlockingPod | Reason::ObserveMode)) => {
                    NextStep::optional("For details, see", Command::explain(reason))
                }
                // The failure has its own alert, and a retry would be blocked until it ends.
                Some(reason @ (Reason::WorkloadNotRecovered | Reason::KernelSuspected))
                    if self.status.phase == Phase::Cancelled =>
                {
                    NextStep::optional("For details, see", Command::explain(reason))
                }
                Some(reason) => retry(&format!("Follow {}", Command::explain(reason).code())),
                None if self.status.phase == Phase::Failed => retry("Fix the cause"),
                None => return Vec::new(),
            },
        };
        vec![step]
    }

    fn check(&self) -> Command {
        check_command(&self.spec.node_name, &self.spec.scope, self.spec.trigger == Trigger::Manual)
    }

    /// The command that requests the same maintenance again.
    fn request(&self) -> Command {
        let Self { node, spec, status, .. } = self;
        if spec.command_waits || !(status.reboots || spec.scope == DEFAULT_SCOPE) {
            return command!("maint run {node} --scope {} -- COMMAND", quoted(&spec.scope));
        }
        reboot_command(node, &spec.scope, spec.action.known())
    }
}

/// Only a run examines the host, pulls images and starts a canary.
fn is_found_only_by_run(finding: &FindingStatus) -> bool {
    finding.gate == GateId::Host.as_str()
        || matches!(finding.reason.known(), Some(Reason::ImagePullFailed | Reason::CanaryFailed))
}
