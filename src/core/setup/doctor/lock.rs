//! Family `kured-lock`: the location, holders and validity of kured's locks.

use std::collections::BTreeSet;

use super::{CheckResult, Family, FamilyId, Input, KuredObjects, maintenances};
use crate::api::{Evidence, Part, Reason, SourceId, Status};
use crate::facts::{DaemonSet, MaintenanceSummary};
use crate::health::holder_level;
use crate::kured::lock::MANUAL;
use crate::kured::{
    Flag, Holder, LockLocation, LockLocations, find_locks_in, inspect_lock, installations, kured_container,
};
use crate::text::command::Command;
use crate::{command, const_code};

pub(super) const FAMILY: Family = Family {
    id: FamilyId::Lock,
    doc: "the location and holders of kured's lock",
    reads: &[SourceId::Nodes, SourceId::DaemonSets, SourceId::KuredPods, SourceId::Maintenances],
    check,
};

const FIRST_CHECK: &str = concat!("first check with ", const_code!("kubectl get nodes"), " that no node is rebooting");

fn check(input: &Input<'_>) -> Vec<CheckResult> {
    let mut results = Vec::new();
    let KuredObjects { daemon_sets, nodes, .. } = KuredObjects::examine(input, &mut results);
    let (Some(daemon_sets), Some(nodes)) = (daemon_sets, nodes) else { return results };
    let locations = match find_locks_in(&daemon_sets) {
        LockLocations::NotInstalled => {
            if results.is_empty() {
                results.push(CheckResult::not_applicable("kured is not installed, and no lock remains"));
            }
            return results;
        }
        LockLocations::Unreadable(why) => {
            results.push(unknown_location(&daemon_sets, &why));
            return results;
        }
        LockLocations::Found(locations) => locations,
    };
    check_shared_lock(&daemon_sets, &locations, &mut results);
    let runs = maintenances(input, &mut results);
    let names: BTreeSet<&str> = nodes.iter().map(|node| node.metadata.name.as_str()).collect();
    for location in &locations {
        // With several locks, a suggested command must name one.
        let lock_flag = match locations.as_slice() {
            [_] => String::new(),
            _ => format!(" --daemon-set {}/{}", location.namespace, location.name),
        };
        check_lock(input, location, &lock_flag, &names, &runs, &mut results);
    }
    results
}

/// The result for a lock that cannot be located, because a flag is unreadable or kured installations disagree.
fn unknown_location(daemon_sets: &[&DaemonSet], why: &str) -> CheckResult {
    let hidden = installations(daemon_sets).iter().any(|installation| {
        let texts = [Flag::DsNamespace, Flag::DsName, Flag::LockAnnotation];
        texts.into_iter().any(|flag| installation.template.text(flag).is_err())
            || installation.template.int(Flag::Concurrency).is_err()
    });
    let [namespace, name, concurrency] =
        [Flag::DsNamespace, Flag::DsName, Flag::Concurrency].map(|flag| places(daemon_sets, flag));
    let status = if hidden { Status::Unknown } else { Status::Block };
    let message = format!("cannot determine the location and concurrency of kured's lock: {why}");
    CheckResult::new(status, Some(Reason::KuredSettingUnreadable), message)
        .with(Evidence::new(Part::KuredDaemonSets, "lock", "unknown", "one location and one --concurrency"))
        .help(format!(
            "set {namespace}, {name} and {concurrency} to the same literal values in all kured pods that share a lock"
        ))
}

/// Where a change of this flag takes effect, in each installation.
pub(super) fn places(daemon_sets: &[&DaemonSet], flag: Flag) -> String {
    let places: BTreeSet<String> =
        installations(daemon_sets).iter().map(|kured| kured.template.describe(flag)).collect();
    if places.is_empty() { flag.describe() } else { Vec::from_iter(places).join(" or ") }
}

/// Checks that all kured installations share one lock. With separate locks they do not coordinate.
fn check_shared_lock(daemon_sets: &[&DaemonSet], locations: &[LockLocation], results: &mut Vec<CheckResult>) {
    let kureds = installations(daemon_sets).len();
    if kureds < 2 {
        return;
    }
    let objects: Vec<String> = locations.iter().map(|location| location.object().into()).collect();
    if let [only] = objects.as_slice() {
        results.push(CheckResult::pass(format!("{kureds} kured installations share the lock on {only}")));
        return;
    }
    let message = format!(
        "{kureds} kured installations use {} locks ({}): unless maint gates them, each can reboot a node at the \
         same time",
        objects.len(),
        objects.join(", ")
    );
    results.push(
        CheckResult::new(Status::Warn, Some(Reason::KuredSettingRisky), message)
            .with(Evidence::new(Part::KuredDaemonSets, "locks", objects.join(", "), "one"))
            .help(format!(
                "set the same {} and {} in all installations",
                places(daemon_sets, Flag::DsNamespace),
                places(daemon_sets, Flag::DsName)
            )),
    );
}

fn check_lock(
    input: &Input<'_>,
    location: &LockLocation,
    lock_flag: &str,
    nodes: &BTreeSet<&str>,
    maintenances: &[&MaintenanceSummary],
    results: &mut Vec<CheckResult>,
) {
    let field = format!("metadata.annotations[{}]", location.key);
    let text = location.text.clone().unwrap_or_default();
    let free = command!("maint lock release --garbage --yes{lock_flag}");
    if let Err(error) = location.lock() {
        results.push(
            CheckResult::new(
                Status::Block,
                Some(Reason::KuredLockUnreadable),
                format!("the lock on {} {error}; kured cannot take it and reboots no node", location.object()),
            )
            .with(Evidence::new(location.object(), &field, crate::text::shorten(&text, 80), "a lock in kured's format"))
            .help(FIRST_CHECK)
            .help(free),
        );
        return;
    }
    if !location.format_matches() {
        results.push(
            CheckResult::new(
                Status::Block,
                Some(Reason::KuredLockFormat),
                format!(
                    "the format of the lock on {} does not match --concurrency {}",
                    location.object(),
                    location.concurrency
                ),
            )
            .with(Evidence::new(
                location.object(),
                &field,
                crate::text::shorten(&text, 80),
                if location.concurrency > 1 { "a list" } else { "one lock" },
            ))
            .help(FIRST_CHECK)
            .help(free),
        );
        return;
    }
    let observed = inspect_lock(location, nodes, maintenances, input.now);
    if observed.holders.is_empty() {
        results.push(CheckResult::pass(format!(
            "the lock on {} is free (concurrency {})",
            location.object(),
            location.concurrency
        )));
    }
    for holder in &observed.holders {
        let mut result = check_holder(location, lock_flag, &field, holder);
        let status = holder_level(holder, maintenances, input.now).status();
        if result.remedy.is_empty() && status > Status::Pass {
            result = result.help(command!("maint lock show"));
        }
        results.push(CheckResult { status: result.status.max(status), ..result });
    }
    check_orphaned_lock(input, location, &observed.holders, lock_flag, results);
}

fn check_holder(location: &LockLocation, lock_flag: &str, field: &str, holder: &Holder) -> CheckResult {
    let object = location.object();
    let free = holder.release_command().with(lock_flag);
    let since = holder.created.map_or_default(|created| format!(", since {created}"));
    let evidence = Evidence::new(&object, field, &holder.name, "free");
    let name = &holder.name;
    let (status, reason, message, help) = if let Some(maintenance) = &holder.maintenance {
        let message = format!("maint's run {maintenance} holds the lock on {object}{since}");
        (Status::Pass, None, message, None)
    } else if holder.is_maint {
        let message = format!("a maint run that no longer exists holds the lock on {object} ({name}){since}");
        (Status::Block, Some(Reason::KuredLockHeldByMaint), message, Some(free))
    } else if name == MANUAL {
        let message = format!("the lock on {object} is held manually{since}, so kured reboots no node");
        (Status::Block, Some(Reason::KuredLockHeld), message, Some(free))
    } else if !holder.node_exists {
        let message = format!("the lock on {object} is held by nonexistent node {name}{since}");
        (Status::Warn, Some(Reason::KuredLockHeld), message, Some(free))
    } else if holder.expired {
        let message = format!(
            "the lock on {object} held by {name}{since} has expired; its kured will not release it, and other \
             nodes can take it"
        );
        (Status::Warn, Some(Reason::KuredLockHeld), message, Some(free))
    } else {
        let message = format!(
            "node {name} holds the lock on {object}{since}: kured is draining or rebooting it, or it has \
                 just returned"
        );
        (Status::Warn, Some(Reason::KuredLockHeld), message, Some(command!("maint lock show")))
    };
    let result = CheckResult::new(status, reason, message).with(evidence);
    match help {
        Some(help) => result.help(help),
        None => result,
    }
}

fn check_orphaned_lock(
    input: &Input<'_>,
    location: &LockLocation,
    holders: &[Holder],
    lock_flag: &str,
    results: &mut Vec<CheckResult>,
) {
    let mut sets = input.facts.daemon_sets.valid();
    let carrier = sets.find(|set| set.metadata.namespace == location.namespace && set.metadata.name == location.name);
    if carrier.is_some_and(|carrier| kured_container(carrier).is_none()) && !holders.is_empty() {
        let message = format!("{} has a lock but does not run kured", location.object());
        let commands: Vec<Command> = holders.iter().map(|holder| holder.release_command().with(lock_flag)).collect();
        results.push(
            CheckResult::new(Status::Warn, Some(Reason::KuredSettingRisky), message)
                .with(Evidence::new(location.object(), "containers", "no kured container", "kured, or no lock"))
                .help(FIRST_CHECK)
                .help(Command::chain(&commands)),
        );
    }
}
