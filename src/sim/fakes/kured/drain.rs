//! kured's drain, which uses kubectl's library with force, deletes emptyDir data and ignores DaemonSets.
//!
//! It lists the pods, reads the DaemonSet of each pod that has one, and sends all evictions at once. It polls each pod
//! every second until the pod is gone, and retries refused evictions until the timeout.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use serde_json::Value;

use super::calls::{Call, Failure};
use super::log::{Level, duration};
use super::ticker::after;
use super::{Effect, Event, Kured, State};

/// The interval between polls of an evicted pod.
const POLL: Duration = Duration::from_secs(1);

/// The state of a drain.
#[derive(Debug, Clone, PartialEq, Default)]
pub(super) struct Drain {
    /// The ID of the `--drain-timeout` sleep, or 0 if there is no timeout.
    timeout: u64,
    /// Pods whose DaemonSet has not been read yet.
    owners: VecDeque<(Pod, Value)>,
    /// The pods to evict.
    pods: Vec<Pod>,
    /// Pending effects by ID.
    waits: BTreeMap<u64, Wait>,
    errors: Vec<String>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
struct Pod {
    namespace: String,
    name: String,
    uid: String,
    done: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Wait {
    List,
    Owner,
    Support,
    /// An eviction of the n-th pod.
    Evict(usize),
    /// The delay before retrying that eviction.
    Retry(usize),
    /// A read of the n-th pod.
    Get(usize),
    /// The delay before the next read.
    Poll(usize),
}

impl Kured {
    pub(super) fn evict_pods(&mut self) {
        let mut drain = Drain::default();
        let call = Call::pods(&self.node, &self.settings.drain_pod_selector);
        let id = self.send(call);
        drain.waits.insert(id, Wait::List);
        let limit = self.settings.drain_timeout;
        if !limit.is_zero() {
            drain.timeout = self.next_id();
            self.effects.push(Effect::Sleep(drain.timeout, after(self.now, limit)));
        }
        self.state = State::Drain(Box::new(drain));
    }

    pub(super) fn on_drain(&mut self, mut drain: Drain, event: Event) {
        match event {
            Event::Woken(id) if id == drain.timeout => return self.on_drain_timeout(drain),
            Event::Woken(id) => match drain.waits.remove(&id) {
                Some(Wait::Retry(index)) => self.evict(&mut drain, index),
                Some(Wait::Poll(index)) => self.poll_pod(&mut drain, index),
                _ => {}
            },
            Event::Api(id, reply) => {
                let result = reply.result();
                match (drain.waits.remove(&id), result) {
                    (Some(Wait::List), Ok(list)) => return self.listed(drain, list),
                    (Some(Wait::Owner), result) => return self.owner(drain, result),
                    (Some(Wait::Support), Ok(_)) => (0..drain.pods.len()).for_each(|n| self.evict(&mut drain, n)),
                    (Some(Wait::List | Wait::Support), Err(failure)) => return self.end_drain(Err(failure.message)),
                    (Some(Wait::Evict(index)), result) => self.evicted(&mut drain, index, result),
                    (Some(Wait::Get(index)), result) => self.on_pod_polled(&mut drain, index, result),
                    _ => {}
                }
            }
            _ => {}
        }
        self.continue_drain(drain);
    }

    /// Ends the drain if nothing is pending. After an error, it still waits for all other pods.
    fn continue_drain(&mut self, drain: Drain) {
        if drain.waits.is_empty() && drain.owners.is_empty() {
            let result = if drain.errors.is_empty() { Ok(()) } else { Err(aggregate(&drain.errors)) };
            return self.end_drain(result);
        }
        self.state = State::Drain(Box::new(drain));
    }

    fn end_drain(&mut self, result: Result<(), String>) {
        if let Err(error) = &result {
            self.log(Level::Error, format!("Error draining {}: {error}", self.node));
        }
        self.drained(result);
    }

    fn listed(&mut self, mut drain: Drain, list: Value) {
        let items = list.get("items").and_then(Value::as_array).cloned().unwrap_or_default();
        for item in items {
            let text = |pointer: &str| item.pointer(pointer).and_then(Value::as_str).unwrap_or_default().to_owned();
            let pod = Pod {
                namespace: text("/metadata/namespace"),
                name: text("/metadata/name"),
                uid: text("/metadata/uid"),
                done: false,
            };
            let finished = matches!(text("/status/phase").as_str(), "Succeeded" | "Failed");
            let owners = item.pointer("/metadata/ownerReferences").and_then(Value::as_array);
            let controller = owners.into_iter().flatten().find(|owner| owner["controller"] == true).cloned();
            match controller {
                Some(owner) if owner["kind"] == "DaemonSet" && !finished => drain.owners.push_back((pod, owner)),
                _ if item.pointer("/metadata/annotations/kubernetes.io~1config.mirror").is_some() => {}
                _ => drain.pods.push(pod),
            }
        }
        self.next_owner(drain);
    }

    fn next_owner(&mut self, mut drain: Drain) {
        if let Some((pod, owner)) = drain.owners.front() {
            let call = Call::daemonset(&pod.namespace, owner["name"].as_str().unwrap_or_default());
            let id = self.send(call);
            drain.waits.insert(id, Wait::Owner);
        } else if !drain.pods.is_empty() {
            let id = self.send(Call::eviction_support());
            drain.waits.insert(id, Wait::Support);
        }
        self.continue_drain(drain);
    }

    fn owner(&mut self, mut drain: Drain, result: Result<Value, Failure>) {
        let Some((pod, _)) = drain.owners.pop_front() else { return self.continue_drain(drain) };
        match result {
            Ok(_) => {}
            // With force, a pod whose DaemonSet no longer exists is evicted too.
            Err(failure) if failure.code == 404 => drain.pods.push(pod),
            Err(failure) => return self.end_drain(Err(failure.message)),
        }
        self.next_owner(drain);
    }

    fn evict(&mut self, drain: &mut Drain, index: usize) {
        let Some(pod) = drain.pods.get(index) else { return };
        let call = Call::evict(&pod.namespace, &pod.name, self.settings.drain_grace);
        let id = self.send(call);
        drain.waits.insert(id, Wait::Evict(index));
    }

    fn evicted(&mut self, drain: &mut Drain, index: usize, result: Result<Value, Failure>) {
        let Some(pod) = drain.pods.get(index) else { return };
        let name = format!("pods/{:?} -n {:?}", pod.name, pod.namespace);
        match result {
            Ok(_) => self.poll_pod(drain, index),
            Err(failure) if failure.code == 404 => drain.finish(index, None),
            Err(failure) if failure.code == 429 => {
                let pause = self.settings.eviction_retry();
                let text =
                    format!("error when evicting {name} (will retry after {}): {}", duration(pause), failure.message);
                self.log(Level::Error, text);
                let id = self.next_id();
                self.effects.push(Effect::Sleep(id, after(self.now, pause)));
                drain.waits.insert(id, Wait::Retry(index));
            }
            Err(failure) => {
                drain.finish(index, Some(format!("error when evicting {name}: {}", failure.message)));
            }
        }
    }

    fn poll_pod(&mut self, drain: &mut Drain, index: usize) {
        let Some(pod) = drain.pods.get(index) else { return };
        let call = Call::pod(&pod.namespace, &pod.name);
        let id = self.send(call);
        drain.waits.insert(id, Wait::Get(index));
    }

    fn on_pod_polled(&mut self, drain: &mut Drain, index: usize, result: Result<Value, Failure>) {
        let Some(pod) = drain.pods.get(index) else { return };
        match result {
            Err(failure) if failure.code == 404 => drain.finish(index, None),
            Err(failure) => {
                let name = format!("error when waiting for pod {:?} in namespace {:?}", pod.name, pod.namespace);
                drain.finish(index, Some(format!("{name} to terminate: {}", failure.message)));
            }
            // A different pod with the same name means that the original is gone.
            Ok(found) if found.pointer("/metadata/uid").and_then(Value::as_str) != Some(&*pod.uid) => {
                drain.finish(index, None);
            }
            Ok(_) => {
                let id = self.next_id();
                self.effects.push(Effect::Sleep(id, after(self.now, POLL)));
                drain.waits.insert(id, Wait::Poll(index));
            }
        }
    }

    fn on_drain_timeout(&mut self, mut drain: Drain) {
        let limit = duration(self.settings.drain_timeout);
        let late: Vec<String> = drain
            .pods
            .iter()
            .filter(|pod| !pod.done)
            .map(|pod| {
                format!(
                    "error when evicting pods/{:?} -n {:?}: global timeout reached: {limit}",
                    pod.name, pod.namespace
                )
            })
            .collect();
        drain.errors.extend(late);
        if drain.errors.is_empty() {
            drain.errors.push(format!("global timeout reached: {limit}"));
        }
        self.end_drain(Err(aggregate(&drain.errors)));
    }
}

impl Drain {
    fn finish(&mut self, index: usize, error: Option<String>) {
        if let Some(pod) = self.pods.get_mut(index) {
            pod.done = true;
        }
        self.errors.extend(error);
    }
}

/// Formats errors like a Kubernetes aggregate error.
fn aggregate(errors: &[String]) -> String {
    match errors {
        [error] => error.clone(),
        many => format!("[{}]", many.join(", ")),
    }
}
