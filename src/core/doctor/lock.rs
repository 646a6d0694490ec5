//! Family `kured-lock`: where the locks are, who is in them, and what is not understood.

use std::collections::BTreeSet;

use super::{CheckResult, Family, FamilyId, Input, KuredObjects, maintenances};
use crate::api::{Evidence, Reason, SourceId, Status};
use crate::facts::{DaemonSet, Maintenance};
use crate::kured::lock::{Lock, MANUAL};
use crate::kured::{
    Flag, Holder, LockLocation, LockLocations, find_locks_in, inspect_lock, installations, kured_container,
};

/// The row of this family.
pub(super) const FAMILY: Family = Family {
    id: FamilyId::Lock,
    doc: "where kured's lock is and who is in it",
    reads: &[SourceId::Nodes, SourceId::DaemonSets, SourceId::KuredPods, SourceId::Maintenances],
    check,
};

fn check(input: &Input<'_>) -> Vec<CheckResult> {
    let mut results = Vec::new();
    let KuredObjects { daemon_sets, nodes, .. } = KuredObjects::of(input, &mut results);
    let (Some(daemon_sets), Some(nodes)) = (daemon_sets, nodes) else { return results };
    let places = match find_locks_in(&daemon_sets) {
        LockLocations::NotInstalled => {
            if results.is_empty() {
                results.push(CheckResult::not_applicable("kured is not installed, and left no lock behind"));
            }
            return results;
        }
        LockLocations::Unreadable(why) => {
            results.push(unknown_location(&daemon_sets, &why));
            return results;
        }
        LockLocations::Found(places) => places,
    };
    check_shared_lock(&daemon_sets, &places, &mut results);
    let records = maintenances(input, &mut results);
    let names: BTreeSet<&str> = nodes.iter().map(|node| node.metadata.name.as_str()).collect();
    for place in &places {
        // Where there are several, a command must say which.
        let lock_flag = match places.as_slice() {
            [_] => String::new(),
            _ => format!(" --daemon-set {}/{}", place.namespace, place.name),
        };
        check_lock(input, (place, &lock_flag), &names, &records, &mut results);
    }
    results
}

/// Where a lock has no place that is known: a flag that cannot be read, or kureds that disagree.
fn unknown_location(daemon_sets: &[&DaemonSet], why: &str) -> CheckResult {
    let hidden = installations(daemon_sets).iter().any(|one| {
        let texts = [Flag::DsNamespace, Flag::DsName, Flag::LockAnnotation];
        texts.into_iter().any(|flag| one.template.text(flag).is_err()) || one.template.int(Flag::Concurrency).is_err()
    });
    let status = if hidden { Status::Unknown } else { Status::Block };
    let message = format!("where kured's lock is, and for how many nodes, is not known: {why}");
    CheckResult::new(status, Some(Reason::KuredSettingUnreadable), message)
        .with(Evidence::new("kured's DaemonSets", "their lock", "not known", "one place, one --concurrency"))
        .help(format!(
            "{}, {} and {} must agree for all kureds that share a lock, and stand in their pods",
            Flag::DsNamespace.describe(),
            Flag::DsName.describe(),
            Flag::Concurrency.describe()
        ))
}

/// Several kureds: on one lock they take turns, on several they do not know of each other.
fn check_shared_lock(daemon_sets: &[&DaemonSet], places: &[LockLocation], results: &mut Vec<CheckResult>) {
    let kureds = installations(daemon_sets).len();
    if kureds < 2 {
        return;
    }
    let objects: Vec<String> = places.iter().map(LockLocation::object).collect();
    if let [only] = objects.as_slice() {
        results.push(CheckResult::pass(format!("{kureds} kureds share the lock on {only}")));
        return;
    }
    let message = format!(
        "{kureds} kureds have {} locks ({}): they may reboot a node each at the same time where maint does not ask",
        objects.len(),
        objects.join(", ")
    );
    results.push(
        CheckResult::new(Status::Warn, Some(Reason::KuredSettingRisky), message)
            .with(Evidence::new("kured's DaemonSets", "locks", objects.join(", "), "one"))
            .help(format!("set the same {} and {} for all", Flag::DsNamespace.describe(), Flag::DsName.describe())),
    );
}

fn check_lock(
    input: &Input<'_>,
    (place, lock_flag): (&LockLocation, &str),
    nodes: &BTreeSet<&str>,
    records: &[&Maintenance],
    results: &mut Vec<CheckResult>,
) {
    let field = format!("metadata.annotations[{}]", place.key);
    let text = place.text.clone().unwrap_or_default();
    let free = format!(
        "maint lock release --garbage --yes{lock_flag}   after `kubectl get nodes` shows that none is rebooting"
    );
    if let Some(Err(error)) = place.text.as_deref().map(Lock::parse) {
        results.push(
            CheckResult::new(
                Status::Block,
                Some(Reason::KuredLockUnreadable),
                format!("the lock on {} {error}: no kured takes it, and none reboots", place.object()),
            )
            .with(Evidence::new(
                place.object(),
                &field,
                text.chars().take(80).collect::<String>(),
                "a lock that kured wrote",
            ))
            .help(free),
        );
        return;
    }
    if !place.format_matches() {
        results.push(
            CheckResult::new(
                Status::Block,
                Some(Reason::KuredLockFormat),
                format!("the lock on {} has not the format of --concurrency {}", place.object(), place.concurrency),
            )
            .with(Evidence::new(
                place.object(),
                &field,
                text.chars().take(80).collect::<String>(),
                if place.concurrency > 1 { "a list" } else { "one lock" },
            ))
            .help(free),
        );
        return;
    }
    let observed = inspect_lock(place, nodes, records, input.now);
    if observed.holders.is_empty() {
        results.push(CheckResult::pass(format!(
            "the lock on {} is free, for {} at a time",
            place.object(),
            place.concurrency
        )));
    }
    results.extend(observed.holders.iter().map(|holder| check_holder(place, lock_flag, &field, holder)));
    check_orphaned_lock(input, place, results);
}

fn check_holder(place: &LockLocation, lock_flag: &str, field: &str, holder: &Holder) -> CheckResult {
    let object = place.object();
    let free = format!("maint lock release --holder {} --yes{lock_flag}", holder.name);
    let since = holder.created.map_or_else(String::new, |created| format!(", since {created}"));
    let evidence = Evidence::new(&object, field, &holder.name, "free");
    let name = &holder.name;
    let (status, reason, message, help) = if let Some(record) = &holder.record {
        let message = format!("the run {record} of maint holds the lock on {object}{since}");
        (Status::Pass, None, message, None)
    } else if holder.is_maint {
        let message = format!("a run of maint that is gone holds the lock on {object} ({name}){since}");
        (Status::Block, Some(Reason::KuredLockHeldByMaint), message, Some(free))
    } else if name == MANUAL {
        let message = format!("a person holds the lock on {object} by hand{since}: no kured reboots anything");
        (Status::Block, Some(Reason::KuredLockHeld), message, Some(free))
    } else if !holder.node_exists {
        let message = format!("the lock on {object} names {name}, and there is no such node: a ghost{since}");
        (
            Status::Warn,
            Some(Reason::KuredLockHeld),
            message,
            Some(format!("maint lock release --holder {name}{lock_flag}")),
        )
    } else if holder.expired {
        let message = format!(
            "the lock of {name} on {object} has expired{since}: kured there never gives it back, and others take it"
        );
        (Status::Warn, Some(Reason::KuredLockHeld), message, Some(free))
    } else {
        let message =
            format!("node {name} holds the lock on {object}{since}: its kured drains, reboots or has just come back");
        (Status::Warn, Some(Reason::KuredLockHeld), message, Some("maint lock show".to_owned()))
    };
    let result = CheckResult::new(status, reason, message).with(evidence);
    match help {
        Some(help) => result.help(help),
        None => result,
    }
}

fn check_orphaned_lock(input: &Input<'_>, place: &LockLocation, results: &mut Vec<CheckResult>) {
    let of = |one: &&DaemonSet| one.metadata.namespace == place.namespace && one.metadata.name == place.name;
    let carrier = input.facts.daemon_sets.good().find(of);
    if carrier.is_some_and(|carrier| kured_container(carrier).is_none()) && place.text.is_some() {
        results.push(
            CheckResult::new(
                Status::Warn,
                Some(Reason::KuredSettingRisky),
                format!("{} carries a lock and runs no kured", place.object()),
            )
            .with(Evidence::new(place.object(), "containers", "none runs kured", "kured, or no lock"))
            .help("maint lock release --holder HOLDER --yes"),
        );
    }
}
