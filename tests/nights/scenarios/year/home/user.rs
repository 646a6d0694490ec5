//! The user, who reads the chat in the morning and acts only if a message asks for that.

use std::sync::Arc;

use jiff::tz::Offset;
use maint_core::api::Time;
use maint_core::api::v1alpha1::Acceptance;
use maint_engine::request::Field;
use serde_json::Value;

use super::figures::{COMMANDS, NEEDLESS_COMMANDS};
use super::{Case, DAY, MORNING, Problem, REACTION};
use crate::apiserver::object;
use crate::invariants::views::{is_accepted, phase};
use crate::message::Message;
use crate::scenarios::year::Year;
use crate::scenarios::year::calendar::local;
use crate::scenarios::{Person, round};

const HOLIDAY_DAYS: u32 = 14;

/// What the user does about a problem.
#[derive(Clone, Copy)]
enum Response {
    Repair,
    Accept,
}

impl Problem {
    /// The response, and for how many days after the first alert the user puts it off.
    const fn response(self) -> (Response, u32) {
        match self {
            Self::AbandonedApp | Self::BadRollout => (Response::Accept, 1),
            Self::AcceptedApp | Self::BrokenDaemonSet | Self::RemovedDisk | Self::PowerCut | Self::LateBoot => {
                (Response::Accept, 0)
            }
            // The cause is hard to find, so the hold must outlast the day after which others end.
            Self::BadKernel | Self::BadKernelAfterMove | Self::CrashBeforeNextDrain | Self::UnbootableKernel => {
                (Response::Repair, 2)
            }
            Self::RepairedApp
            | Self::DeletedTag
            | Self::HungApt
            | Self::CrashLoopWithBudget
            | Self::BarePod
            | Self::RetryingChart
            | Self::DeadNode
            | Self::FaultedVolume
            | Self::LateCrash
            | Self::Relapse
            | Self::SecondVictim
            | Self::DailyCrash
            | Self::AcceptedRelapse
            | Self::BadUpdate
            | Self::BadSetting => (Response::Repair, 0),
        }
    }
}

impl Year {
    /// Responds to the alerts, once each morning.
    pub(super) async fn read_messages(&mut self) {
        let now = self.now();
        let morning = local(Offset::UTC.to_datetime(now).date(), MORNING, 0);
        let is_away = self.home.case.is_some_and(|case| case.episode.is_away && now < case.began + HOLIDAY_DAYS * DAY);
        if is_away || !(morning..morning + REACTION).contains(&now) || self.home.read_at >= Some(morning) {
            return;
        }
        self.home.read_at = Some(now);

        let alerts = std::mem::take(&mut self.home.unread);
        let Some(mut case) = self.home.unrepaired() else { return };
        let (response, days) = case.episode.problem.response();
        if alerts.is_empty() || case.first_alert.is_none_or(|first| now < first + days * DAY) {
            return;
        }

        match response {
            Response::Repair => {
                self.count_command("the user repairs the cause", case.episode.problem != Problem::RetryingChart);
                case.repair(&self.sim);
                case.is_repaired = true;
                if case.episode.problem == Problem::UnbootableKernel {
                    // The repair is a newer kernel, which the revived node tries.
                    self.sim.with(|world, _, _| *world.settings().installed_kernel.get_or_insert(0) += 1);
                    self.request(case.nodes[0]);
                }
            }
            Response::Accept => self.accept(&mut case, &alerts).await,
        }
        self.home.case = Some(case);
    }

    /// Accepts every run and post-check that still waits for the user.
    async fn accept(&mut self, case: &mut Case, alerts: &[Message]) {
        let sim = Arc::clone(&self.sim);
        let person = Person::new(&sim, "person");
        let mut commands = Vec::new();

        let has_left_workload = |run: &Value| !run["status"]["unrecovered"][0].is_null() && !is_accepted(run);
        let is_offered = |run: &Value| {
            let command = format!("maint resume {} --accept", object::name(run));
            phase(run) == "Pending" && alerts.iter().any(|alert| alert.text.contains(&command))
        };
        let waits = |run: &Value| phase(run) == "Held" || has_left_workload(run) || is_offered(run);
        for run in round::maintenances(&sim).iter().filter(|run| waits(run)) {
            person.send_to(object::name(run), Field::Resume, true).await;
            commands.push(format!("maint resume {} --accept", object::name(run)));
        }

        let reports: Vec<_> = sim.cluster.lock().store.all("maint.dev", "maintenancereports").cloned().collect();
        for report in reports.iter().filter(|report| is_red_post_check(report)) {
            let round = report["status"]["check"]["round"].as_i64().unwrap_or_default();
            let (by, reason) = ("person".to_owned(), "not important".to_owned());
            let acceptance = Acceptance { by, verified: None, at: Time::from(self.now()), reason, round };
            person.accept_report(object::name(report), &acceptance).await;
            commands.push("maint report post-check --accept".to_owned());
        }

        // Only a user can know that a DaemonSet is optional and may lose its last pod, or end a hold on its first day.
        let needed = match case.episode.problem {
            Problem::BrokenDaemonSet => 2,
            Problem::AcceptedApp => 1,
            _ => 0,
        };
        for command in commands {
            self.count_command(&command, case.acceptances < needed);
            self.home.truth.accept(case.episode.problem.application());
            case.acceptances += 1;
        }
    }

    fn count_command(&mut self, command: &str, is_needed: bool) {
        self.result.count(COMMANDS);
        if !is_needed {
            self.result.count(NEEDLESS_COMMANDS);
        }
        self.note(&format!("{}: {command}", if is_needed { "command" } else { "needless command" }));
        self.agenda.stay_until(self.now() + REACTION);
    }
}

fn is_red_post_check(report: &Value) -> bool {
    report["spec"]["kind"] == "post-check"
        && matches!(object::text(report, "/status/verdict"), "blocked" | "unknown")
        && report["spec"]["accepted"]["round"] != report["status"]["check"]["round"]
}
