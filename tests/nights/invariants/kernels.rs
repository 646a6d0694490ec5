//! The invariants that a bad kernel does not spread, although its only sign is an application that crashes.

use std::collections::BTreeSet;

use serde_json::Value;

use super::recovery::is_serving;
use super::views::{self, changes, has_crashed, node_of};
use super::{History, Objects, Rules, Violation};
use crate::apiserver::object;
use crate::cluster::{HostFault, KERNEL_SENSITIVE, runs_bad_kernel};

/// `bad-kernel-stops`: once a kernel has crashed an application during a run, no unattended run starts on a node that
/// would boot into it, however long that lasts. Only a user who accepts or deletes that run is an excuse.
pub fn bad_kernel_stops(_: &Rules, history: &History) -> Vec<Violation> {
    let mut found = Vec::new();
    // By UID: the runs at whose start the application worked, and those of them in which it has crashed.
    let (mut worked, mut crashed) = (BTreeSet::new(), BTreeSet::new());

    history.replay(|objects, step| {
        for run in views::started(step) {
            let pods = || views::all(objects, "", "pods").map(|(_, pod)| pod).filter(|pod| is_sensitive(pod));
            if pods().any(|pod| is_serving(pod) && !has_booted_it(objects, node_of(pod))) {
                worked.insert(object::uid(run).to_owned());
                continue;
            }

            let node = node_of(run);
            let would_boot_it = objects.contains_key(&HostFault::BadKernel.key(node)) && !has_booted_it(objects, node);
            let has_shown = |earlier: &Value| crashed.contains(object::uid(earlier)) && !views::is_accepted(earlier);
            if would_boot_it && !views::is_manual(run) && views::maintenances(objects).any(has_shown) {
                let what = format!("a run started on {node}, whose new kernel crashes {KERNEL_SENSITIVE}");
                found.push(Violation { invariant: "bad-kernel-stops", step: step.number, what });
            }
        }

        let mut changed = changes(step, "", "pods").filter_map(|change| change.after.as_deref());
        if changed.any(|pod| is_sensitive(pod) && has_crashed(pod) && has_booted_it(objects, node_of(pod))) {
            let in_flight = views::maintenances(objects).filter(|run| views::in_flight(run));
            crashed.extend(in_flight.filter_map(|run| worked.take(object::uid(run))));
        }
    });
    found
}

/// `crash-precedes-no-reboot`: if a drain moves an application from a working kernel to one on which it crashes, maint does not
/// let the drained node boot that kernel too. The crash can come after the action would have started.
pub fn crash_precedes_no_reboot(_: &Rules, history: &History) -> Vec<Violation> {
    let mut found = Vec::new();
    // The nodes on which the application worked when their latest run started.
    let mut origins = BTreeSet::new();

    history.replay(|objects, step| {
        let pods = || views::all(objects, "", "pods").map(|(_, pod)| pod).filter(|pod| is_sensitive(pod));
        for node in views::started(step).map(node_of) {
            origins.remove(node);
            if pods().any(|pod| is_serving(pod) && node_of(pod) == node) && !has_booted_it(objects, node) {
                origins.insert(node.to_owned());
            }
        }

        let offered = changes(step, "maint.dev", "maintenances").filter(|change| views::offers(change));
        for node in offered.filter_map(|change| change.after.as_deref()).map(node_of) {
            let would_boot_it = objects.contains_key(&HostFault::BadKernel.key(node)) && origins.contains(node);
            // The fault can give the bad kernel the version on which the application has just worked, as no real one has.
            let kernel = |name| views::node(objects, name).map(views::kernel);
            let is_on_it = |pod| has_booted_it(objects, node_of(pod)) && kernel(node_of(pod)) != kernel(node);
            if would_boot_it && pods().any(is_on_it) {
                let what =
                    format!("{node} may reboot, although its new kernel crashes {KERNEL_SENSITIVE} on another node");
                found.push(Violation { invariant: "crash-precedes-no-reboot", step: step.number, what });
            }
        }
    });
    found
}

fn is_sensitive(pod: &Value) -> bool {
    views::label(pod, "app") == Some(KERNEL_SENSITIVE)
}

fn has_booted_it(objects: &Objects, node: &str) -> bool {
    let installed = objects.get(&HostFault::BadKernel.key(node));
    views::node(objects, node).zip(installed).is_some_and(|(node, installed)| runs_bad_kernel(node, installed))
}

#[cfg(test)]
pub(super) mod tests {
    use serde_json::json;

    use super::super::testing::{HistoryBuilder, Row};
    use super::*;
    use crate::cluster::{bad_kernel, fixture};

    /// Reboots n1 into the kernel, and starts n2 two days later.
    fn start_both(history: &mut HistoryBuilder, meanwhile: fn(&mut HistoryBuilder)) {
        for name in ["n1", "n2"] {
            let node = fixture::node(name, "10.0.0.1", true, &format!("boot-{name}"), history.now());
            history.seed("host", vec![bad_kernel(&node)]);
        }
        history.change_pod("world", "web-n1", |pod| {
            pod["metadata"]["labels"] = json!({"app": KERNEL_SENSITIVE});
            pod["status"]["conditions"] = json!([{"type": "Ready", "status": "True"}]);
        });

        history.start("n1");
        history.reboot_by_pod("n1", "second");
        history.change_pod("world", "web-n1", |pod| {
            pod["status"] = json!({"containerStatuses": [{"state": {"waiting": {"reason": "CrashLoopBackOff"}}}]});
        });

        history.wait(2 * 86_400);
        history.record("n1", |status| status["phase"] = json!("Succeeded"));
        meanwhile(history);
        history.start("n2");
    }

    /// Drains n2, whose pod goes to n1, and offers the action.
    fn move_to_n1(history: &mut HistoryBuilder, booted: Option<&str>) {
        for name in ["n1", "n2"] {
            let node = fixture::node(name, "10.0.0.1", true, &format!("boot-{name}"), history.now());
            history.seed("host", vec![bad_kernel(&node)]);
        }
        if let Some(kernel) = booted {
            let info = json!({"bootID": "second", "kernelVersion": kernel});
            history.edit("world", "n1", |node| node["status"]["nodeInfo"] = info);
        }
        history.change_pod("world", "web-n1", |pod| {
            pod["metadata"]["labels"] = json!({"app": KERNEL_SENSITIVE});
            pod["spec"]["nodeName"] = json!("n2");
            pod["status"]["conditions"] = json!([{"type": "Ready", "status": "True"}]);
        });

        history.start("n2");
        history.change_pod("world", "web-n1", |pod| pod["spec"]["nodeName"] = json!("n1"));
        history.grant("n2");
    }

    pub(crate) const CRASH_PRECEDES_NO_REBOOT: &[Row] = &[
        ("the replacement has the old kernel", false, |history| move_to_n1(history, None)),
        ("it has the bad one", true, |history| move_to_n1(history, Some("6.12.4"))),
        ("it has the version of the drained node", false, |history| move_to_n1(history, Some("6.12.0"))),
    ];

    pub(crate) const BAD_KERNEL_STOPS: &[Row] = &[
        ("only time has passed", true, |history| start_both(history, |_| {})),
        ("the kernel is withdrawn", false, |history| {
            start_both(history, |history| history.remove("host", &HostFault::BadKernel.key("n2")));
        }),
        ("a user has accepted the crash", false, |history| {
            start_both(history, |history| history.spec("n1", |spec| spec["resume"] = json!({"accept": true})));
        }),
    ];
}
