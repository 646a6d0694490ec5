//! kured's main loop: window, sentinel, node, blockers, lock, drain and reboot. The order depends on the kured release.

use serde_json::Value;

use super::calls::{self, Call, Failure};
use super::locking::{Operation, Purpose};
use super::log::{Level, duration};
use super::response::{QueryResponse, Verdict, evaluate};
use super::settings::Range;
use super::ticker::after;
use super::{AfterTaint, AfterUncordon, Effect, Kured, State, lock, log};

impl Kured {
    pub(super) fn tick(&mut self) {
        if self.settings.window.contains(self.now) {
            self.check_sentinel(State::TickSentinel);
        } else {
            // kured logs nothing outside the window.
            self.set_taint(false, AfterTaint::EndTick);
        }
    }

    pub(super) fn tick_sentinel(&mut self, required: bool) {
        if !required {
            self.info("Reboot not required");
            self.set_taint(false, AfterTaint::EndTick);
        } else if self.settings.range() == Range::BlockersFirst {
            self.query_blockers();
        } else {
            self.read_node();
        }
    }

    fn read_node(&mut self) {
        let node = self.node.clone();
        self.call(State::TickNode, Call::node(&node));
    }

    pub(super) fn tick_node(&mut self, result: Result<Value, Failure>) {
        let node = match result {
            Err(failure) => {
                return self.fatal(format!("Error retrieving node object via k8s API: {}", failure.message));
            }
            Ok(node) => node,
        };
        let annotated = calls::annotation(&node, calls::IN_PROGRESS).is_some();
        self.object = node;
        self.unschedulable = self.node_is_cordoned();
        if self.settings.annotate_nodes && !annotated {
            let node = self.node.clone();
            self.call(State::AnnotateNode, Call::node(&node));
        } else {
            self.after_annotations();
        }
    }

    pub(super) fn annotate_node(&mut self, result: Result<Value, Failure>) {
        match result {
            Err(failure) => {
                self.log(Level::Error, format!("Error retrieving node object via k8s API: {}", failure.message));
                self.end_tick();
            }
            Ok(object) => {
                let (node, now) = (self.node.clone(), self.now.strftime("%Y-%m-%dT%H:%M:%SZ").to_string());
                for name in [calls::IN_PROGRESS, calls::MOST_RECENT] {
                    self.info(format!("Adding node {node} annotation: {name}={now}"));
                }
                self.call(State::AnnotatePatch, Call::annotate(&node, object, &now));
            }
        }
    }

    pub(super) fn annotated(&mut self, result: &Result<Value, Failure>) {
        match result {
            Ok(_) => self.after_annotations(),
            Err(failure) => {
                self.log(Level::Error, format!("Error adding node annotations via k8s API: {}", failure.message));
                self.end_tick();
            }
        }
    }

    fn after_annotations(&mut self) {
        match self.settings.range() {
            Range::BlockersFirst | Range::LockFirst => self.take_lock(),
            Range::FatalLock | Range::Current => self.query_blockers(),
        }
    }

    fn query_blockers(&mut self) {
        if self.settings.prometheus_url.is_some() { self.send_query() } else { self.query_pods(0) }
    }

    pub(super) fn on_response(&mut self, response: &QueryResponse) {
        let url = self.settings.prometheus_url.as_deref().unwrap_or_default();
        match evaluate(response, url, &self.settings.alerts) {
            Verdict::Go => self.query_pods(0),
            Verdict::Blocked(text) => self.blocked(text),
            Verdict::Stuck => {}
        }
    }

    fn query_pods(&mut self, index: usize) {
        match self.settings.pod_selectors.get(index) {
            None => self.unblocked(),
            Some(selector) => {
                let call = Call::blocking_pods(&self.node, selector);
                self.call(State::Selector(index), call);
            }
        }
    }

    pub(super) fn on_pods(&mut self, index: usize, result: Result<Value, Failure>) {
        let list = match result {
            Err(failure) => return self.blocked(format!("Reboot blocked: pod query error: {}", failure.message)),
            Ok(list) => list,
        };
        let items = list.get("items").and_then(Value::as_array).map_or(&[][..], Vec::as_slice);
        let name = |pod: &Value| pod.pointer("/metadata/name").and_then(Value::as_str).map(str::to_owned);
        let mut names: Vec<String> = items.iter().filter_map(name).collect();
        if names.is_empty() {
            return self.query_pods(index + 1);
        }
        if list.pointer("/metadata/continue").and_then(Value::as_str).is_some_and(|token| !token.is_empty()) {
            names.push("...".to_owned());
        }
        self.blocked(format!("Reboot blocked: matching pods: [{}]", names.join(" ")));
    }

    /// Ends the tick without a taint. A release that takes the lock first keeps it.
    fn blocked(&mut self, text: String) {
        self.log(Level::Warning, text);
        self.end_tick();
    }

    fn unblocked(&mut self) {
        match self.settings.range() {
            Range::BlockersFirst => self.read_node(),
            Range::LockFirst => self.prepare_drain(),
            Range::FatalLock | Range::Current => self.take_lock(),
        }
    }

    fn take_lock(&mut self) {
        self.info("Reboot required");
        self.start_lock_operation(Operation::Holding, Purpose::Tick);
    }

    pub(super) fn tick_holding(&mut self, result: Result<Option<lock::Entry>, String>) {
        match result {
            Ok(Some(_)) => self.locked(),
            Ok(None) => self.start_lock_operation(Operation::Acquire, Purpose::Tick),
            Err(error) if self.settings.range() == Range::Current => {
                self.log(Level::Error, format!("Error testing lock: {error}"));
                self.start_lock_operation(Operation::Acquire, Purpose::Tick);
            }
            Err(error) => self.fatal(format!("Error testing lock: {error}")),
        }
    }

    /// Handles a lock attempt. `None` means acquired; otherwise the result names the holder.
    pub(super) fn tick_acquired(&mut self, result: Result<Option<String>, String>) {
        let holder = match result {
            Ok(None) => return self.locked(),
            Ok(Some(holder)) => holder,
            Err(error) if self.settings.range() == Range::Current => {
                self.log(Level::Error, format!("Error acquiring lock: {error}"));
                String::new()
            }
            Err(error) => return self.fatal(format!("Error acquiring lock: {error}")),
        };
        self.log(Level::Warning, format!("Lock already held: {holder}"));
        self.set_taint(true, AfterTaint::EndTick);
    }

    fn locked(&mut self) {
        if self.settings.range() == Range::LockFirst { self.query_blockers() } else { self.prepare_drain() }
    }

    fn prepare_drain(&mut self) {
        if self.settings.pre_labels.is_empty() {
            return self.delay_drain();
        }
        let call = Call::labels(&self.node, &self.settings.pre_labels);
        self.call(State::PreLabels, call);
    }

    pub(super) fn pre_labelled(&mut self, result: &Result<Value, Failure>) {
        self.labels_logged(result);
        self.delay_drain();
    }

    fn delay_drain(&mut self) {
        let delay = self.settings.drain_delay;
        if delay.is_zero() {
            return self.begin_drain();
        }
        self.info(format!("Delaying drain for {}", duration(delay)));
        self.sleep(State::DrainDelay, after(self.now, delay));
    }

    pub(super) fn begin_drain(&mut self) {
        let node = self.node.clone();
        self.info(format!("Draining node {node}"));
        if self.node_is_cordoned() {
            // kubectl skips the write if the node was already cordoned when it was read.
            return self.evict_pods();
        }
        self.remember_cordon(true);
        self.call(State::Cordon, Call::unschedulable(&node, true));
    }

    pub(super) fn cordoned(&mut self, result: Result<Value, Failure>) {
        match result {
            Ok(_) => self.evict_pods(),
            Err(failure) => {
                self.log(Level::Error, format!("Error cordonning {}: {}", self.node, failure.message));
                self.drained(Err(failure.message));
            }
        }
    }

    pub(super) fn drained(&mut self, result: Result<(), String>) {
        match result {
            Err(error) if !self.settings.force_reboot => {
                let what = "will release lock and retry cordon and drain before rebooting when lock is next acquired";
                self.log(Level::Error, format!("Unable to cordon or drain {}: {error}, {what}", self.node));
                self.start_lock_operation(Operation::Release, Purpose::FailedDrain);
            }
            _ => {
                let delay = self.settings.reboot_delay;
                if delay.is_zero() {
                    return self.reboot();
                }
                self.info(format!("Delaying reboot for {}", duration(delay)));
                self.sleep(State::RebootDelay, after(self.now, delay));
            }
        }
    }

    /// Uncordons after the lock release, regardless of the lock's metadata and of whether the release succeeded.
    pub(super) fn failed_drain_released(&mut self, result: Result<(), String>) {
        if let Err(error) = result {
            self.log(Level::Error, format!("Error releasing lock: {error}"));
        }
        self.info("Performing a best-effort uncordon after failed cordon and drain");
        // The drain helper remembers the node as cordoned, so this always writes.
        self.remember_cordon(true);
        self.uncordon(AfterUncordon::EndTick);
    }

    pub(super) fn reboot(&mut self) {
        self.info(format!("Triggering reboot for node {}", self.node));
        self.awaited = self.next_id();
        self.state = State::Reboot;
        self.effects.push(Effect::Reboot(self.awaited));
    }

    pub(super) fn on_rebooted(&mut self, result: Result<(), String>) {
        match result {
            Err(error) => self.fatal(format!("Unable to reboot node: {error}")),
            Ok(()) => self.wait_for_reboot(),
        }
    }

    pub(super) fn wait_for_reboot(&mut self) {
        self.log(log::Level::Info, "Waiting for reboot");
        self.sleep(State::Rebooting, after(self.now, std::time::Duration::from_secs(60)));
    }
}
