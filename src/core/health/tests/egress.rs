//! A missing leader under NetworkPolicies.

use super::*;

fn policy(name: &str, egress: &Value) -> Value {
    json!({"metadata": {"name": name, "namespace": "maint"},
        "spec": {"podSelector": {}, "policyTypes": ["Ingress", "Egress"], "egress": egress}})
}

/// The replica has stopped renewing the Lease, under a default-deny policy and one with these rules.
fn cut_off(egress: &Value) -> Cluster {
    let mut cluster = Cluster::healthy();
    cluster.lease = Some(lease("maint-0", 90));
    cluster.network_policies = vec![policy("deny", &json!(null)), policy("allow", egress)];
    cluster.edit = |facts| {
        facts.endpoint_slices = known(&[json!({
            "metadata": {"name": "kubernetes", "namespace": "default", "labels": {"kubernetes.io/service-name": "kubernetes"}},
            "ports": [{"name": "https", "port": 6443}],
        })]);
    };
    cluster
}

fn cause(cluster: &Cluster) -> String {
    cluster.assess().find(ProblemKind::NoLeader).expect("no leader").details[1..].concat()
}

#[test]
fn rules_that_miss_the_api_server_are_named() {
    for egress in [
        json!(null),
        // The port of the Service.
        json!([{"ports": [{"port": 443}, {"port": 53, "protocol": "UDP"}]}]),
        json!([{"ports": [{"port": 6443, "protocol": "UDP"}, {"port": "https"}]}]),
        json!([{"to": [{"namespaceSelector": {}}]}]),
    ] {
        let cluster = cut_off(&egress);
        let expected = "the replicas' egress is limited by NetworkPolicy maint/deny, maint/allow, and no NetworkPolicy \
                        admits the API server (port 6443)";
        let cause = cause(&cluster);
        assert!(cause.starts_with(expected) && cause.contains("networkPolicy.egress"), "{egress}: {cause}");
        // A policy that maint does not read may admit it, and the replicas may have another fault.
        assert!(cluster.assess().problems[0].next.to_string().contains("Check the replicas"));
    }
}

#[test]
fn a_rule_with_addresses_is_only_a_possible_cause() {
    let cluster = cut_off(&json!([{"to": [{"ipBlock": {"cidr": "10.0.0.0/8"}}]}]));
    assert!(cause(&cluster).contains("only a rule with addresses can admit the API server"));
    assert!(cluster.assess().problems[0].next.to_string().contains("Check the replicas"));
}

#[test]
fn policies_that_admit_the_api_server_are_not_blamed() {
    for egress in [
        json!([{}]),
        json!([{"ports": [{"port": 443}, {"port": 6443}]}]),
        json!([{"ports": [{"port": 6000, "endPort": 7000}]}]),
        json!([{"ports": [{"protocol": "TCP"}]}]),
        json!("unreadable"),
    ] {
        assert_eq!(cause(&cut_off(&egress)), "", "{egress}");
    }
}

#[test]
fn policies_are_blamed_only_if_they_limit_a_replica_that_should_lead() {
    let changes: [fn(&mut Cluster); _] = [
        |cluster| cluster.network_policies[0]["spec"]["policyTypes"] = json!(["Ingress"]),
        |cluster| cluster.network_policies[0]["spec"]["podSelector"] = json!({"matchLabels": {"app": "other"}}),
        |cluster| cluster.pods.clear(),
        |cluster| cluster.lease = Some(lease("", 2)),
    ];
    for change in changes {
        let mut cluster = cut_off(&json!(null));
        cluster.network_policies.pop();
        assert_ne!(cause(&cluster), "");
        change(&mut cluster);
        assert_eq!(cause(&cluster), "");
    }
}

#[test]
fn without_the_port_only_a_policy_that_admits_no_port_is_blamed() {
    for (egress, is_blamed) in [(json!(null), true), (json!([{"ports": [{"port": 443}]}]), false)] {
        let cluster = Cluster { edit: |_| {}, ..cut_off(&egress) };
        assert_eq!(cause(&cluster).contains("admits the API server;"), is_blamed);
    }
}
