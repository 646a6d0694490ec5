//! What is known to be safe, and what a rule for the workload can accept.

use super::*;

const SURGES: &str = "shop/a (grace 30s) surges";
const WRITERS: &str = "two pods could write to its";
const BLOCK: &str = "is a block device";
const UNKNOWN: &str = "is not known to be";
const ADDRESS: &str = "has a fixed IP or MAC address";
const STOPS_FIRST: &str = "stop the old pod first";
const ONE_NODE: &str = "only one node can use its claim data";

impl World {
    fn select(&mut self, selection: &str) {
        self.settings = settings(&format!("[[drain.rules]]\nname = 'web'\nsurge = true\n{selection}"));
    }

    fn inline(&mut self, kind: &str, source: Value) -> &mut Self {
        self.pod(json!({"spec": {"volumes": [{"name": "v", kind: source}]}}));
        self.mount("containers", false)
    }

    fn shared(&mut self, over: Value) -> &mut Self {
        let mut spec = json!({"accessModes": ["ReadWriteMany"]});
        merge(&mut spec, over);
        self.volume(spec);
        self.inline("persistentVolumeClaim", json!({"claimName": "data"}))
    }

    fn mount(&mut self, list: &str, read_only: bool) -> &mut Self {
        self.pod(json!({"spec": {list: [{"volumeMounts": [{"name": "v", "readOnly": read_only}]}]}}));
        self
    }

    fn scratch(&mut self) -> &mut Self {
        self.pod(json!({"spec": {"containers": [{"volumeMounts": [{"name": "v", "mountPath": "/tmp"}]}]}}));
        self
    }

    /// A claim of a volume with both modes.
    fn claim(&mut self, mode: Option<&str>) -> &mut Self {
        let claim = |mode| json!({"metadata": {"name": "data", "namespace": "shop"}, "spec": {"accessModes": [mode]}});
        self.claims.extend(mode.map(claim));
        self.shared(json!({"accessModes": ["ReadWriteOnce", "ReadWriteMany"], "nfs": {"server": "nas"}}))
    }

    fn annotate(&mut self, key: &str, value: &str) {
        self.pod(json!({"metadata": {"annotations": {key: value}}}));
    }

    fn tailscale(&mut self, list: &str, secret: &str) {
        self.pod(json!({"spec": {list: [{"env": [{"name": "TS_KUBE_SECRET", "value": secret}]}]}}));
    }

    fn max_unavailable(&mut self, value: Value) {
        self.deployment(json!({"spec": {"strategy": {"rollingUpdate": {"maxUnavailable": value}}}}));
    }

    /// Checks the plan under the rule for all pods, and under a rule for the workload.
    fn check(&mut self, row: &str, for_all: &str, opted_in: &str) {
        assert!(self.plan().contains(for_all), "{row}: {}", self.plan());
        let offered = surging_workloads(&self.facts(), &self.settings, now());
        assert_eq!(offered == ["shop/web"], for_all == SURGES, "{row}");
        let advises_two = with_view(&self.facts(), &self.settings, now(), |view| view.entries[0].scalable);
        assert_eq!(advises_two, [SURGES, STOPS_FIRST].contains(&for_all), "{row}");
        self.select("pods = 'app=web'");
        assert!(self.plan().contains(opted_in), "{row}, opted in: {}", self.plan());
    }
}

fn nfs() -> Value {
    json!({"nfs": {"server": "nas"}})
}

fn csi(driver: &str) -> Value {
    json!({"csi": {"driver": driver}})
}

#[test]
fn volumes_must_be_ephemeral_or_read_only_unless_a_rule_accepts_shared_files() {
    type Volume = fn(&mut World) -> &mut World;
    #[rustfmt::skip]
    let rows: &[(&str, Volume, &str, &str)] = &[
        ("emptyDir", |w| w.inline("emptyDir", json!({})).scratch(), SURGES, SURGES),
        ("projected", |w| w.inline("projected", json!({})), SURGES, SURGES),
        ("its own claim", |w| w.inline("ephemeral", json!({})).scratch(), SURGES, SURGES),
        ("inline secrets", |w| w.inline("csi", json!({"driver": "secrets-store.csi.k8s.io"})), SURGES, SURGES),
        ("inline SMB", |w| w.inline("csi", json!({"driver": "smb.csi.k8s.io"})), WRITERS, SURGES),
        ("another inline driver", |w| w.inline("csi", json!({"driver": "example.com"})), UNKNOWN, UNKNOWN),
        ("an unknown type", |w| w.inline("future", json!({"readOnly": true})).mount("containers", true), UNKNOWN, UNKNOWN),
        ("NFS", |w| w.inline("nfs", json!({})), WRITERS, SURGES),
        ("read-only NFS", |w| w.inline("nfs", json!({"readOnly": true})), SURGES, SURGES),
        ("iSCSI", |w| w.inline("iscsi", json!({})), BLOCK, BLOCK),
        ("read-only iSCSI", |w| w.inline("iscsi", json!({"readOnly": true})), SURGES, SURGES),
        ("a disk that only the node writes", |w| w.inline("fc", json!({})).mount("containers", true), BLOCK, BLOCK),
        ("a shared claim", |w| w.shared(nfs()), WRITERS, SURGES),
        ("a read-only mount", |w| w.shared(nfs()).mount("containers", true), SURGES, SURGES),
        ("an init container writes", |w| w.shared(nfs()).mount("containers", true).mount("initContainers", false), WRITERS, SURGES),
        ("a read-only claim", |w| w.shared(csi("example.com")).inline("persistentVolumeClaim", json!({"claimName": "data", "readOnly": true})), SURGES, SURGES),
        ("readOnly in the PersistentVolume", |w| w.shared(json!({"nfs": {"server": "nas", "readOnly": true}})), WRITERS, SURGES),
        ("ReadOnlyMany prevents no write", |w| w.shared(json!({"accessModes": ["ReadOnlyMany"], "cephfs": {}})), WRITERS, SURGES),
        ("Longhorn", |w| w.shared(csi("driver.longhorn.io")), WRITERS, SURGES),
        ("a migratable disk", |w| w.shared(json!({"csi": {"driver": "driver.longhorn.io", "volumeAttributes": {"migratable": "true"}}})), BLOCK, BLOCK),
        ("CephFS", |w| w.shared(csi("rook-ceph.cephfs.csi.ceph.com")), WRITERS, SURGES),
        ("RBD", |w| w.shared(csi("rook-ceph.rbd.csi.ceph.com")), BLOCK, BLOCK),
        ("a claim of iSCSI", |w| w.shared(json!({"iscsi": {}})), BLOCK, BLOCK),
        ("a raw device", |w| w.shared(json!({"volumeMode": "Block", "csi": {"driver": "driver.longhorn.io"}})), BLOCK, BLOCK),
        ("NFS by its type", |w| w.shared(json!({"csi": {"driver": "example.com", "fsType": "nfs"}})), WRITERS, SURGES),
        ("another driver", |w| w.shared(csi("example.com")), UNKNOWN, UNKNOWN),
        ("claimed for one node", |w| w.claim(Some("ReadWriteOnce")), ONE_NODE, ONE_NODE),
        ("claimed for many", |w| w.claim(Some("ReadWriteMany")), WRITERS, SURGES),
        ("an unread claim", |w| w.claim(None), ONE_NODE, ONE_NODE),
        ("an unread volume", |w| w.inline("persistentVolumeClaim", json!({"claimName": "data"})), WRITERS, "may not surge: cannot read the volumes"),
    ];
    for (row, change, for_all, opted_in) in rows {
        change(&mut World::new(|_| {})).check(row, for_all, opted_in);
    }
}

#[test]
fn pod_needs_no_fixed_identity_and_a_rollout_that_waits() {
    const MULTUS: &str = "k8s.v1.cni.cncf.io/networks";
    const OVN: &str = "ovn.kubernetes.io/ip_address";
    #[rustfmt::skip]
    let rows: &[(&str, Change, &str, &str)] = &[
        ("an address by Multus", |w| w.annotate(MULTUS, r#"[{"name": "lan", "ips": ["10.0.0.53/24"]}]"#), ADDRESS, ADDRESS),
        ("in its arguments", |w| w.annotate(MULTUS, r#"[{"cni-args": {"ips": ["10.0.0.53"]}}]"#), ADDRESS, ADDRESS),
        ("a reserved address", |w| w.annotate("ovn.kubernetes.io/vip", "web"), ADDRESS, ADDRESS),
        ("a claimed device", |w| w.pod(json!({"spec": {"resourceClaims": [{"name": "nic"}]}})), "devices", "devices"),
        ("a network by name", |w| w.annotate(MULTUS, "lan"), "a Multus network", SURGES),
        ("requested from Calico", |w| w.annotate("cni.projectcalico.org/ipAddrs", r#"["10.0.0.53"]"#), ADDRESS, ADDRESS),
        ("assigned by Calico", |w| w.annotate("cni.projectcalico.org/podIP", "10.0.0.53/32"), SURGES, SURGES),
        ("assigned by Kube-OVN", |w| w.annotate(OVN, "10.0.0.53"), SURGES, SURGES),
        ("requested from it", |w| w.deployment(json!({"spec": {"template": {"metadata": {"annotations": {OVN: "10.0.0.53"}}}}})), ADDRESS, ADDRESS),
        ("the host network", |w| w.pod(json!({"spec": {"hostNetwork": true}})), "network of its node", SURGES),
        ("a host name", |w| w.pod(json!({"spec": {"hostname": "web"}})), "fixed host name", SURGES),
        ("Tailscale", |w| w.tailscale("containers", "state"), "a fixed Tailscale identity", SURGES),
        ("as a sidecar", |w| w.tailscale("initContainers", "state"), "a fixed Tailscale identity", SURGES),
        ("without a state", |w| w.tailscale("containers", ""), SURGES, SURGES),
        ("with a state for each pod", |w| w.tailscale("containers", "ts-$(POD_NAME)"), SURGES, SURGES),
        ("maxUnavailable 0", |w| w.max_unavailable(json!(0)), SURGES, SURGES),
        ("maxUnavailable 99%", |w| w.max_unavailable(json!("99%")), SURGES, SURGES),
        ("maxUnavailable 1", |w| w.max_unavailable(json!(1)), STOPS_FIRST, SURGES),
        ("maxUnavailable 100%", |w| w.max_unavailable(json!("100%")), STOPS_FIRST, SURGES),
    ];
    for (row, change, for_all, opted_in) in rows {
        World::new(*change).check(row, for_all, opted_in);
    }
}

#[test]
fn only_a_rule_that_names_a_label_value_opts_in() {
    for (selection, expected) in [
        ("namespaces = ['shop']", WRITERS),
        ("pods = 'app!=db'", WRITERS),
        ("pods = 'app'", WRITERS),
        ("pods = 'app in (web,blog)'", SURGES),
        ("[[drain.rules]]\nname = 'later'\npods = 'app=web'\nsurge = true", SURGES),
        ("[[drain.rules]]\nname = 'later'\npods = 'app=web'", WRITERS),
    ] {
        let mut world = World::new(|_| {});
        world.shared(nfs()).select(selection);
        assert!(world.plan().contains(expected), "{selection}: {}", world.plan());
    }
}

#[test]
fn pod_that_another_controller_would_adopt_does_not_surge() {
    let labels = json!({"matchLabels": {"app": "web"}});
    let hash = |operator| json!({"matchExpressions": [{"key": "pod-template-hash", "operator": operator}]});
    let rows = [
        ("DaemonSet", "shop", labels.clone(), true),
        ("DaemonSet", "blog", labels.clone(), false),
        ("DaemonSet", "shop", hash("DoesNotExist"), true),
        ("DaemonSet", "shop", hash("Exists"), false),
        ("ReplicaSet", "shop", labels.clone(), true),
        ("ReplicaSet", "shop", json!({"matchLabels": {"app": "web", "pod-template-hash": "7d"}}), false),
        ("Job", "shop", labels, true),
        ("ReplicationController", "shop", json!({"app": "web"}), true),
        ("ReplicationController", "shop", json!({"app": "db"}), false),
    ];
    for (kind, namespace, selector, adopts) in rows {
        let other = [json!({"metadata": {"name": "other", "namespace": namespace},
            "spec": {"selector": selector, "template": {"spec": {}}},
            "status": {"desiredNumberScheduled": 0, "numberReady": 0}})];
        let world = World::new(|w| w.select("pods = 'app=web'"));
        let mut facts = world.facts();
        match kind {
            "DaemonSet" => facts.daemon_sets = listed(Some(&other)),
            "ReplicaSet" => facts.replica_sets = listed(Some(&[replica_set("7d", 1), other[0].clone()])),
            "Job" => facts.jobs = listed(Some(&other)),
            _ => facts.replication_controllers = listed(Some(&other)),
        }
        let plan = with_view(&facts, &world.settings, now(), |view| DrainPlan::from_view(view, 1800).to_string());
        let expected = if adopts { format!("{kind} shop/other would adopt it") } else { SURGES.to_owned() };
        assert!(plan.contains(&expected), "{kind} {selector}: {plan}");
    }
}

#[test]
fn plan_names_pre_stop_for_a_pod_that_surges_without_it() {
    assert!(World::new(|_| {}).plan().contains("a preStop sleep prevents that: shop/web"));
    let hook: Change = |w| w.pod(json!({"spec": {"containers": [{"lifecycle": {"preStop": {"sleep": {}}}}]}}));
    let in_sidecar: Change = |w| {
        w.pod(json!({"spec": {"containers": [{"lifecycle": {"preStop": {}}}, {"ports": [{"containerPort": 80}]}]}}));
    };
    assert!(World::new(in_sidecar).plan().contains("preStop"));
    assert!(!World::new(hook).plan().contains("preStop"));
    assert!(!World::new(|w| w.settings = settings("")).plan().contains("preStop"));
}

#[test]
fn no_opt_in_is_advised_if_it_cannot_help() {
    let mut world = World::new(|w| w.other_node["spec"]["unschedulable"] = json!(true));
    assert!(world.shared(nfs()).plan().contains("no other node has room"), "{}", world.plan());
}

#[test]
fn surge_without_an_image_on_another_node_blocks() {
    let mut world = World::new(|w| w.other_node["status"]["images"] = json!([{"names": ["other:1"]}]));
    world.pod(json!({"spec": {"containers": [{"image": "web:1", "imagePullPolicy": "Never"}]}}));
    let found = with_kured_view(&world.facts(), &world.settings, now(), |view| {
        crate::drain::ReplacementCheck::new(view, Vec::new()).after_drain(&view.entries[0])
    });
    assert!(found[0].is_certain(), "{found:?}");
    assert!(surging_workloads(&world.facts(), &world.settings, now()).is_empty());
}

#[test]
fn the_plan_names_a_surge_whose_replacement_is_ready_before_it_listens() {
    let rows: [(Change, bool); 5] = [
        (|_| {}, true),
        (|w| w.pod(json!({"spec": {"containers": [{"readinessProbe": {}}]}})), false),
        (|w| w.pod(json!({"spec": {"containers": [{"startupProbe": {}}]}})), false),
        (
            |w| w.pod(json!({"spec": {"containers": [{"readinessProbe": {}}, {"ports": [{"containerPort": 80}]}]}})),
            true,
        ),
        (|w| w.deployment(json!({"spec": {"minReadySeconds": 30}})), false),
    ];
    for (change, is_named) in rows {
        let plan = World::new(change).plan();
        assert!(plan.contains(SURGES), "{plan}");
        assert_eq!(plan.contains("has no readiness probe"), is_named, "{plan}");
    }
}
