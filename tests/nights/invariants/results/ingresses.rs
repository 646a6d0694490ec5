//! The result of a run says that every Ingress was down if their controller was, and only then.

use jiff::SignedDuration;
use serde_json::Value;

use super::{LIST_AGE, ROUNDING, Run};
use crate::apiserver::object;
use crate::invariants::Objects;
use crate::invariants::staying::is_traefik;
use crate::invariants::views::{self, all};
use crate::trace::Step;

impl Run<'_> {
    /// What the result of a successful run omits or invents about the Ingresses.
    pub(super) fn untold_ingresses(&self, objects: &Objects, maintenance: &Value, step: &Step) -> Vec<String> {
        let Some(cordoned) = self.cordoned.filter(|_| views::phase(maintenance) == "Succeeded") else {
            return Vec::new();
        };
        let result = object::text(maintenance, "/status/message");
        let notification = views::outbox(maintenance).last().map_or("", |entry| object::text(entry, "/text"));

        let mut wrong = Vec::new();
        for (_, pod) in all(objects, "", "pods") {
            let Some(workload) = self.pods.workload_of(pod) else { continue };
            let claim = format!("every Ingress of {workload} ");
            if !is_traefik(pod) {
                wrong.extend(result.contains(&claim).then(|| format!("takes {workload} for an ingress controller")));
                continue;
            }

            let is_of_run = self.evicted.contains(&workload) || self.at_cordon.contains(&workload);
            let down: SignedDuration = self.pods.outages(workload, cordoned, step.sent - LIST_AGE).into_iter().sum();
            if is_of_run && down.as_secs() > ROUNDING {
                let silent = [result, notification].into_iter().find(|text| !text.contains(&claim));
                wrong.extend(silent.map(|text| format!("took every Ingress of {workload} down, and says: {text}")));
            }
        }
        wrong
    }
}
