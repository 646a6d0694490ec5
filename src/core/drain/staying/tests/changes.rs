//! A cluster with one application, and the changes that the tests combine.

use super::*;

pub(super) type Change = fn(&mut World);

/// Deployment `web` with one pod on the target.
pub(super) fn cluster(changes: &[Change]) -> World {
    let mut pod = pod_document("web-0", json!({"spec": {"nodeName": "worker2", "containers": [{"image": "web:1"}]}}));
    pod["metadata"]["labels"]["pod-template-hash"] = json!("1");
    pod["metadata"]["ownerReferences"][0]["name"] = json!("web-1");

    let mut world = World::healthy();
    world.set(TargetPods, &[pod]);
    world.set(ReplicaSets, &[workload("web", 1, 1)]);
    world.set(StatefulSets, &[workload("web", 1, 1)]);
    for change in changes {
        change(&mut world);
    }
    world
}

pub(super) fn spec(world: &mut World) -> &mut Value {
    &mut world.of(TargetPods)[0]["spec"]
}

pub(super) fn append(list: &mut Value, item: Value) {
    *list = list.as_array().into_iter().flatten().cloned().chain([item]).collect();
}

pub(super) fn mount(world: &mut World, name: &str, mut volume: Value) {
    volume["name"] = json!(name);
    append(&mut spec(world)["volumes"], volume);
    append(&mut spec(world)["containers"][0]["volumeMounts"], json!({"name": name, "mountPath": "/data"}));
}

pub(super) fn claim(world: &mut World, mut source: Value) {
    mount(world, "claim", json!({"persistentVolumeClaim": {"claimName": "data-web-0"}}));
    merge(
        &mut source,
        json!({"accessModes": ["ReadWriteOnce"], "claimRef": {"namespace": "shop", "name": "data-web-0"}}),
    );
    world.set(PersistentVolumes, &[json!({"metadata": {"name": "pvc-1"}, "spec": source})]);
}

pub(super) fn host_path(world: &mut World) {
    mount(world, "files", json!({"hostPath": {"path": "/srv/web"}}));
}

pub(super) fn read_only(world: &mut World) {
    spec(world)["containers"][0]["volumeMounts"][0]["readOnly"] = json!(true);
}

pub(super) fn follows_worker(world: &mut World) {
    follow(world, "worker");
}

pub(super) fn follow(world: &mut World, app: &str) {
    let term = json!({"topologyKey": "kubernetes.io/hostname", "labelSelector": {"matchLabels": {"app": app}}});
    spec(world)["affinity"] = json!({"podAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}});
}

pub(super) fn host_volume(world: &mut World) {
    claim(world, json!({"hostPath": {"path": "/srv/web"}}));
}

pub(super) fn attached(world: &mut World) {
    claim(world, json!({"csi": {"driver": "disk.example.com"}}));
}

pub(super) fn stick(world: &mut World) {
    mount(world, "stick", json!({"hostPath": {"path": "/dev/ttyUSB0"}}));
}

pub(super) fn list_images(world: &mut World, node: &str, image: &str, entries: usize) {
    world.named(Nodes, node)["status"]["images"] = json!(vec![json!({"names": [image]}); entries]);
}

pub(super) fn imported(world: &mut World) {
    spec(world)["containers"][0]["imagePullPolicy"] = json!("Never");
    list_images(world, "worker2", "docker.io/library/web:1", 1);
    list_images(world, "worker3", "other:1", 1);
}

pub(super) fn empty_dir(world: &mut World) {
    mount(world, "db", json!({"emptyDir": {}}));
}

/// The Traefik of k3s.
pub(super) fn traefik(world: &mut World) {
    critical(world);
    mount(world, "data", json!({"emptyDir": {}}));
    spec(world)["containers"][0]["image"] = json!("rancher/mirrored-library-traefik:3.6.7");
}

pub(super) fn acme(world: &mut World) {
    spec(world)["containers"][0]["args"] = json!(["--certificatesresolvers.le.acme.storage=/data/acme.json"]);
}

pub(super) fn scratch(world: &mut World) {
    mount(world, "home", json!({"emptyDir": {}}));
    spec(world)["containers"][0]["volumeMounts"][0]["mountPath"] = json!("/home/web");
}

pub(super) fn device(world: &mut World, path: &str) {
    mount(world, "device", json!({"hostPath": {"path": path}}));
}

/// A claim on a share that worker2 exports.
pub(super) fn own_share(world: &mut World) {
    claim(world, json!({"nfs": {"server": "10.0.0.2", "path": "/x"}}));
}

/// Replicas on these other nodes, which exclude each other.
pub(super) fn apart(world: &mut World, nodes: &[&str]) {
    let term = json!({"topologyKey": "kubernetes.io/hostname", "labelSelector": {"matchLabels": {"app": "web"}}});
    spec(world)["affinity"] = json!({"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}});
    for node in nodes {
        let mut other = world.of(TargetPods)[0].clone();
        merge(
            &mut other,
            json!({"metadata": {"name": format!("web-{node}"), "uid": node}, "spec": {"nodeName": node}}),
        );
        world.of(OtherPods).push(other);
    }
    let replicas = 1 + i64::try_from(nodes.len()).unwrap();
    scale(world, replicas, replicas);
}

pub(super) fn member(world: &mut World) {
    merge(
        &mut world.of(TargetPods)[0]["metadata"]["ownerReferences"][0],
        json!({"kind": "StatefulSet", "name": "web"}),
    );
}

pub(super) fn pinned(world: &mut World) {
    world.named(Nodes, "worker2")["metadata"]["labels"]["disk"] = json!("ssd");
    spec(world)["nodeSelector"] = json!({"disk": "ssd"});
}

pub(super) fn host_network(world: &mut World) {
    spec(world)["hostNetwork"] = json!(true);
}

pub(super) fn host_port(world: &mut World) {
    spec(world)["containers"][0]["ports"] = json!([{"containerPort": 80, "hostPort": 80}]);
}

pub(super) fn critical(world: &mut World) {
    spec(world)["priorityClassName"] = json!("system-cluster-critical");
}

pub(super) fn service(world: &mut World, policy: &str, address: &str) {
    world.named(Nodes, "worker2")["status"]["addresses"] = json!([{"type": "InternalIP", "address": "192.0.2.2"}]);
    world.of(LoadBalancers).push(json!({"metadata": {"name": "web", "namespace": "shop"},
        "spec": {"type": "LoadBalancer", "selector": {"app": "web"}, "externalTrafficPolicy": policy},
        "status": {"loadBalancer": {"ingress": [{"ip": address}]}}}));
}

pub(super) fn external_ip(world: &mut World) {
    service(world, "Local", "192.0.2.9");
    world.of(LoadBalancers)[0]["spec"]["externalIPs"] = json!(["192.0.2.2"]);
}

pub(super) fn webhook(world: &mut World, group: &str, resource: &str) {
    service(world, "Cluster", "192.0.2.9");
    let rule = json!({"apiGroups": [group], "apiVersions": ["*"], "operations": ["CREATE"], "resources": [resource]});
    world.of(ValidatingWebhooks).push(json!({"metadata": {"name": "web"}, "webhooks": [{"name": "web.example.com",
        "failurePolicy": "Fail", "clientConfig": {"service": {"namespace": "shop", "name": "web"}}, "rules": [rule]}]}));
}

pub(super) fn publish(world: &mut World, key: &str, value: Value) {
    let state = json!({"metadata": {"name": "maint-state", "namespace": "maint"}, "data": {key: value.to_string()}});
    world.set(ConfigMaps, &[state]);
}

pub(super) fn receiver(world: &mut World) {
    service(world, "Cluster", "192.0.2.9");
    publish(world, "receivers", json!([{"name": "ops", "service": {"namespace": "shop", "name": "web"}}]));
}

/// Stores these reports for the first nodes.
pub(super) fn examined(world: &mut World, reports: &[Value]) {
    let mut records = json!({});
    for (node, report) in world.of(Nodes).iter().zip(reports) {
        let name = node["metadata"]["name"].as_str().unwrap();
        records[name] = json!({"uid": node["metadata"]["uid"].as_str().unwrap_or(""), "status": {"before": report}});
    }
    publish(world, "hosts", records);
}

pub(super) fn shares(world: &mut World, digests: &[&str]) {
    let report = |digest| json!({"mounts": ["/", "/srv"], "shares": {"/srv": digest}});
    examined(world, &digests.iter().map(report).collect::<Vec<_>>());
}

pub(super) fn scale(world: &mut World, replicas: i64, ready: i64) {
    world.set(ReplicaSets, &[workload("web", replicas, ready)]);
    world.set(StatefulSets, &[workload("web", replicas, ready)]);
}

pub(super) fn second_replica(world: &mut World) {
    let mut second = world.of(TargetPods)[0].clone();
    merge(&mut second["metadata"], json!({"name": "web-1", "uid": "uid-web-1"}));
    world.of(TargetPods).push(second);
    scale(world, 2, 2);
}

/// Another Deployment with the same volumes.
pub(super) fn neighbor(world: &mut World, name: &str) {
    let mut pod = world.of(TargetPods)[0].clone();
    merge(&mut pod["metadata"], json!({"name": format!("{name}-0"), "uid": name, "labels": {"app": name}}));
    merge(
        &mut pod["metadata"]["ownerReferences"][0],
        json!({"name": format!("{name}-1"), "uid": format!("uid-{name}")}),
    );
    world.of(TargetPods).push(pod);
    world.of(ReplicaSets).push(workload(name, 1, 1));
}

pub(super) fn kured(world: &mut World) {
    world.of(DaemonSets).push(kured_daemon_set());
}

/// A kured with this selector in its template, and with that of `running` in its pod on the target.
pub(super) fn kured_with(world: &mut World, template: &str, running: &str) {
    let (mut set, mut pod) = (kured_daemon_set(), kured_pod("worker2"));
    append(
        &mut set["spec"]["template"]["spec"]["containers"][0]["args"],
        json!(format!("--drain-pod-selector={template}")),
    );
    append(&mut pod["spec"]["containers"][0]["args"], json!(format!("--drain-pod-selector={running}")));
    world.of(DaemonSets).push(set);
    world.set(KuredPods, &[pod]);
}

pub(super) fn sparing_kured(world: &mut World) {
    kured_with(world, DRAIN_SELECTOR, DRAIN_SELECTOR);
}

pub(super) fn label(world: &mut World, key: &str, value: &str) {
    world.of(TargetPods)[0]["metadata"]["labels"][key] = json!(value);
}

pub(super) fn owned_by(world: &mut World, kind: &str, restart_policy: &str) {
    world.of(TargetPods)[0]["metadata"]["ownerReferences"][0]["kind"] = json!(kind);
    spec(world)["restartPolicy"] = json!(restart_policy);
}

pub(super) fn nas(world: &mut World) {
    mount(world, "nas", json!({"nfs": {"server": "nas", "path": "/x"}}));
}

/// An ephemeral volume from this source.
pub(super) fn ephemeral(world: &mut World, mut source: Value) {
    mount(world, "db", json!({"ephemeral": {}}));
    source["claimRef"] = json!({"namespace": "shop", "name": "web-0-db"});
    world.set(PersistentVolumes, &[json!({"metadata": {"name": "pv"}, "spec": source})]);
}

pub(super) fn podman_volume(world: &mut World) {
    mount(world, "files", json!({"hostPath": {"path": "/var/lib/containers/storage/volumes/web/_data"}}));
}

pub(super) fn taint(world: &mut World, node: &str, key: &str) {
    world.named(Nodes, node)["spec"]["taints"] = json!([{"key": key, "effect": "NoSchedule"}]);
}

pub(super) fn tainted(world: &mut World) {
    taint(world, "worker2", "dedicated");
}

/// The namespace forbids the pod's privileges.
pub(super) fn tightened(world: &mut World) {
    spec(world)["containers"][0]["securityContext"] = json!({"privileged": true});
    let labels = json!({"pod-security.kubernetes.io/enforce": "baseline"});
    world.set(Namespaces, &[json!({"metadata": {"name": "shop", "labels": labels}})]);
}

pub(super) fn alertmanager(world: &mut World) {
    spec(world)["containers"][0]["image"] = json!("prometheus/alertmanager:v0.28.0");
}

pub(super) fn graceful(world: &mut World) {
    examined(world, &[json!({}), json!({"gracefulShutdown": true})]);
}

/// A component of the cluster.
pub(super) fn in_kube_system(world: &mut World) {
    for source in [TargetPods, ReplicaSets, StatefulSets] {
        world.of(source)[0]["metadata"]["namespace"] = json!("kube-system");
    }
}

/// A claim of k3s's default storage class.
pub(super) fn local_path(world: &mut World) {
    world.named(Nodes, "worker2")["metadata"]["labels"]["disk"] = json!("ssd");
    let term = json!({"matchExpressions": [{"key": "disk", "operator": "In", "values": ["ssd"]}]});
    claim(
        world,
        json!({"hostPath": {"path": "/srv/web"}, "nodeAffinity": {"required": {"nodeSelectorTerms": [term]}}}),
    );
}
