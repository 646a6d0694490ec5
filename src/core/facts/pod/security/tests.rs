//! Tests for the controls of the Pod Security Standards.

use serde_json::{Value, json};

use super::SecurityLevel::{Baseline, Restricted};
use super::*;
use crate::dump::snapshot::reduced;
use crate::facts::{Item, Pod, Source as _};

/// A pod that level `restricted` admits, with these members set.
fn hardened(changes: &[(&str, Value)]) -> Value {
    let context = json!({"allowPrivilegeEscalation": false, "capabilities": {"drop": ["ALL"]}});
    let containers = json!([{"securityContext": context}]);
    let mut pod = json!({"metadata": {"name": "web"}, "status": {}, "spec": {
        "securityContext": {"runAsNonRoot": true, "seccompProfile": {"type": "RuntimeDefault"}},
        "containers": containers, "initContainers": containers}});
    for (pointer, value) in changes {
        let (parent, key) = pointer.rsplit_once('/').expect("a pointer");
        pod.pointer_mut(parent).expect(pointer)[key] = value.clone();
    }
    pod
}

/// The controls that a snapshot of the pod violates.
fn violated(pod: &Value, level: SecurityLevel, version: Option<u16>) -> String {
    let Item::Valid(saved) = Pod::item(&reduced(&Pod::SPEC, pod)) else { panic!("malformed: {pod}") };
    saved.violations.under(SecurityPolicy { level, version }, None).join(", ")
}

#[test]
#[rustfmt::skip]
fn each_control_has_its_level() {
    let unconfined = json!({"type": "Unconfined"});
    let of_pod = [
        ("/spec/hostNetwork", json!(true), "hostNetwork", "hostNetwork"),
        ("/spec/hostPID", json!(true), "hostPID", "hostPID"),
        ("/spec/hostIPC", json!(true), "hostIPC", "hostIPC"),
        ("/spec/volumes", json!([{"hostPath": {"path": "/"}}]), "hostPath", "hostPath"),
        ("/spec/volumes", json!([{"nfs": {"path": "/"}}]), "", "volume types"),
        ("/spec/volumes", json!([{"secret": {"secretName": "a"}}, {"image": {}}]), "", ""),
        ("/spec/ephemeralContainers", json!([{"securityContext": {"privileged": true}}]), "", ""),
        ("/spec/securityContext/sysctls", json!([{"name": "net.ipv4.ip_forward"}]), "sysctls", "sysctls"),
        ("/spec/securityContext/sysctls", json!([{"name": "net.ipv4.tcp_syncookies"}]), "", ""),
        ("/spec/securityContext/runAsNonRoot", Value::Null, "", "runAsNonRoot"),
        ("/spec/securityContext/seccompProfile", Value::Null, "", "seccompProfile"),
        ("/spec/securityContext/seccompProfile", unconfined.clone(), "seccompProfile", "seccompProfile"),
        ("/metadata/annotations", json!({"container.apparmor.security.beta.kubernetes.io/app": "unconfined"}), "appArmorProfile", "appArmorProfile"),
    ];
    let of_container = [
        ("ports", json!([{"hostPort": 53}]), "hostPort", "hostPort"),
        ("ports", json!([{"containerPort": 53, "hostPort": 0}]), "", ""),
        ("lifecycle", json!({"preStop": {"httpGet": {"host": "a"}}}), "probe or lifecycle host", "probe or lifecycle host"),
        ("securityContext", Value::Null, "", "allowPrivilegeEscalation, capabilities"),
        ("securityContext/privileged", json!(true), "privileged", "privileged"),
        ("securityContext/capabilities/add", json!(["NET_ADMIN"]), "capabilities", "capabilities"),
        ("securityContext/capabilities/add", json!(["CHOWN"]), "", "capabilities"),
        ("securityContext/capabilities/add", json!(["NET_BIND_SERVICE"]), "", ""),
        ("securityContext/procMount", json!("Unmasked"), "procMount", "procMount"),
        ("securityContext/appArmorProfile", unconfined, "appArmorProfile", "appArmorProfile"),
        ("securityContext/seLinuxOptions", json!({"type": "spc_t"}), "seLinuxOptions", "seLinuxOptions"),
        ("securityContext/seLinuxOptions", json!({"level": "s0:c1"}), "", ""),
        ("securityContext/windowsOptions", json!({"hostProcess": true}), "hostProcess", "hostProcess"),
        ("securityContext/runAsUser", json!(0), "", "runAsUser"),
        ("securityContext/runAsNonRoot", json!(false), "", "runAsNonRoot"),
    ];
    let check = |pointer: &str, value: Value, expected: [&str; 2]| {
        let pod = hardened(&[(pointer, value)]);
        assert_eq!([Baseline, Restricted].map(|level| violated(&pod, level, None)), expected, "{pod}");
    };
    for (pointer, value, baseline, restricted) in of_pod {
        check(pointer, value, [baseline, restricted]);
    }
    for (field, value, baseline, restricted) in of_container {
        for list in ["containers", "initContainers"] {
            check(&format!("/spec/{list}/0/{field}"), value.clone(), [baseline, restricted]);
        }
    }
}

#[test]
fn versions_add_and_relax_controls() {
    let probe = ("/spec/containers/0/livenessProbe", json!({"tcpSocket": {"host": "a"}}));
    let sysctl = ("/spec/securityContext/sysctls", json!([{"name": "net.ipv4.tcp_rmem"}]));
    let root = [("/spec/hostUsers", json!(false)), ("/spec/securityContext/runAsUser", json!(0))];
    let windows = [("/spec/os", json!({"name": "windows"})), ("/spec/securityContext/seccompProfile", Value::Null)];
    for (pod, version, expected) in [
        (hardened(&[probe]), 34, ["", "probe or lifecycle host"]),
        (hardened(&[sysctl]), 32, ["sysctls", ""]),
        (hardened(&root), 35, ["runAsUser", ""]),
        (hardened(&windows), 25, ["seccompProfile", ""]),
    ] {
        assert_eq!([version - 1, version].map(|minor| violated(&pod, Restricted, Some(minor))), expected, "{pod}");
    }
}
