//! A conformance suite for the Kubernetes API behaviors that maint relies on. It runs against both the in-memory API
//! server and a real kube-apiserver. Each case sends raw requests through a `kube::Client` to check status codes,
//! headers and bodies.
//!
//! Only tests compile it. `tests/cluster` includes these files, so they may use nothing of this crate but `clock`.
//!
//! All cases were run against kube-apiserver 1.34.4, with and without kube-controller-manager.

mod custom;
mod evictions;
mod lists;
mod nodes;
mod objects;
mod patches;
mod pods;
mod probe;
mod watches;

use std::future::Future;
use std::pin::Pin;

use probe::{Failure, Probe, Reply};

/// What the suite may use.
#[derive(Debug, Clone)]
pub struct Capabilities {
    /// An existing dedicated namespace that contains only what controllers create.
    pub namespace: String,
    /// A node that the suite may cordon and add status conditions to. It needs a label, as every real node has, because
    /// field ownership is not tracked for an object without `managedFields`.
    pub node: Option<String>,
    /// Whether the suite may create pods in the namespace and patch their status to Ready. They are bound to a
    /// nonexistent node, so no kubelet manages them.
    pub pods: bool,
    /// Whether the suite may create a namespace and leave it terminating.
    pub namespaces: bool,
    /// Whether CustomResourceDefinitions may be created.
    pub definitions: bool,
    /// A revision that the server no longer retains. On a real API server, revision 1 qualifies only after a restart
    /// that follows the first writes.
    pub compacted_revision: Option<u64>,
}

/// The capability that a case requires.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Needs {
    Nothing,
    Node,
    Pods,
    Namespaces,
    Definitions,
    Forgotten,
}

type Run = for<'a> fn(&'a Probe) -> Pin<Box<dyn Future<Output = Result<(), Failure>> + Send + 'a>>;

/// A named conformance case.
struct Behaviour {
    name: &'static str,
    needs: Needs,
    run: Run,
}

/// Builds a module's table of cases from function names.
macro_rules! behaviours {
    ($needs:expr, [$($name:ident),+ $(,)?]) => {
        /// The cases of this module.
        pub(super) const BEHAVIOURS: &[super::Behaviour] = &[$(super::Behaviour {
            name: stringify!($name),
            needs: $needs,
            run: |probe| Box::pin($name(probe)),
        }),+];
    };
}
use behaviours;

fn all() -> impl Iterator<Item = &'static Behaviour> {
    [
        objects::BEHAVIOURS,
        patches::BEHAVIOURS,
        lists::BEHAVIOURS,
        watches::BEHAVIOURS,
        watches::WITH_COMPACTED_REVISION,
        custom::BEHAVIOURS,
        nodes::BEHAVIOURS,
        pods::BEHAVIOURS,
        evictions::BEHAVIOURS,
        evictions::IN_NAMESPACES,
    ]
    .into_iter()
    .flatten()
}

/// Runs the cases that the capabilities allow, in sequence. Skipped cases are omitted from the result.
pub async fn run_all(client: kube::Client, capabilities: &Capabilities) -> Vec<(&'static str, Result<(), Failure>)> {
    let mut found = Vec::new();
    for behaviour in all() {
        let allowed = match behaviour.needs {
            Needs::Nothing => true,
            Needs::Node => capabilities.node.is_some(),
            Needs::Pods => capabilities.pods,
            Needs::Namespaces => capabilities.namespaces,
            Needs::Definitions => capabilities.definitions,
            Needs::Forgotten => capabilities.compacted_revision.is_some(),
        };
        if allowed {
            let probe = Probe::new(client.clone(), capabilities, behaviour.name);
            found.push((behaviour.name, (behaviour.run)(&probe).await));
        }
    }
    found
}
