//! Check `load-balancers`: each Service of that type has an address. Without one, Ready pods serve no client from outside.
//! It only warns, because such a Service also stays without an address in a cluster that has no load balancer.

use super::{PassResult, PostCheckInput, onset};
use crate::api::{Evidence, Reason, SourceId, Subject};
use crate::facts::{Observation, Service};
use crate::gates::other_pods::is_small_cluster;
use crate::gates::{Check, GateInput};

pub(super) fn load_balancers<'a>(
    check: &mut Check<'a>,
    _: &PostCheckInput<'a>,
    input: &'a GateInput<'a>,
) -> PassResult {
    let services = &input.facts.load_balancers;
    if let Observation::Failed { kind, detail, .. } = services {
        let evidence = Evidence::new(SourceId::LoadBalancers, "read", kind.as_str(), "a list");
        check.warn(Reason::ObservationFailed, format!("the Services were not checked ({kind}): {detail}"), evidence);
    }

    for name in services.valid().filter(|service| lacks_address(service)).map(|service| service.metadata.full_name()) {
        let message = format!("Service {name} of type LoadBalancer has no address; {}", onset::UNKNOWN);
        let evidence =
            Evidence::new(Subject::new("Service", &name), "status.loadBalancer.ingress", "empty", "an address");
        check.warn(Reason::LoadBalancerWithoutAddress, message, evidence);
    }

    // The Services of a large cluster are not all listed.
    if !services.is_complete() || !is_small_cluster(input.facts, input.settings) {
        return PassResult::skipped("not all Services were read");
    }
    "no Service lacks the address of its load balancer".to_owned().into()
}

fn lacks_address(service: &Service) -> bool {
    service.awaits_address && service.metadata.deletion_timestamp.is_none()
}
