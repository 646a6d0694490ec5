//! Tests for pods that depend on an image or on data of their node.

use super::*;

fn spec(world: &mut World) -> &mut Value {
    &mut world.of(TargetPods)[0]["spec"]
}

fn container(world: &mut World) -> &mut Value {
    &mut spec(world)["containers"][0]
}

fn list(world: &mut World, node: &str, image: &str, entries: usize) {
    world.named(Nodes, node)["status"]["images"] = json!(vec![json!({"names": [image]}); entries]);
}

fn cordon_worker3(world: &mut World) {
    world.named(Nodes, "worker3")["spec"]["unschedulable"] = json!(true);
}

fn in_init_container(world: &mut World) {
    spec(world)["initContainers"] = spec(world)["containers"].take();
}

/// `worker3` lacks the image, and the images of `worker1` are unknown.
pub(super) fn own_image(world: &mut World) {
    spec(world)["containers"] = json!([{"name": "web", "image": "web:1", "imagePullPolicy": "Never"}]);
    list(world, "worker2", "docker.io/library/web:1", 1);
    list(world, "worker3", "docker.io/library/web:0", 1);
}

pub(super) fn host_data(world: &mut World) {
    let mount = json!({"name": "data", "mountPath": "/data"});
    spec(world)["containers"] = json!([{"name": "web", "image": "web:1", "volumeMounts": [mount]}]);
    spec(world)["volumes"] = json!([{"name": "data", "hostPath": {"path": "/srv/web"}}]);
}

#[test]
fn an_image_must_be_on_each_destination_unless_it_is_pulled() {
    fn without_registry(world: &mut World) {
        *container(world) = json!({"name": "web", "image": "localhost/web:1", "imagePullPolicy": "IfNotPresent"});
        list(world, "worker2", "localhost/web:1", 1);
    }
    fn full_list(world: &mut World, smallest: i64) {
        world.named(Nodes, "worker2")["status"]["images"][0]["sizeBytes"] = json!(100);
        let other = json!({"names": ["other:1"], "sizeBytes": smallest});
        world.named(Nodes, "worker3")["status"]["images"] = json!(vec![other; 50]);
    }
    let variants: &[Variant] = &[
        (|w| full_list(w, 99), Block),
        (|w| full_list(w, 100), Block),
        (same, Block),
        (in_init_container, Block),
        (without_registry, Block),
        (|w| container(w)["imagePullPolicy"] = json!("IfNotPresent"), Pass),
        (|w| list(w, "worker3", "docker.io/library/web:1", 1), Pass),
        (|w| list(w, "worker3", "other:1", 50), Block),
        (|w| list(w, "worker2", "other:1", 50), Block),
        (|w| list(w, "worker2", "other:1", 5), Pass),
        (cordon_worker3, Pass),
    ];
    check_variants(own_image, ImageMissingElsewhere, variants);
}

#[test]
fn a_host_path_counts_if_a_pod_that_moves_has_data_in_it() {
    fn claimed(world: &mut World, read_only: bool) {
        let claim = json!({"claimName": "data", "readOnly": read_only});
        spec(world)["volumes"] = json!([{"name": "data", "persistentVolumeClaim": claim}]);
        world.of(PersistentVolumes)[0]["spec"]["hostPath"] = json!({"path": "/tmp/hostpath-provisioner/web"});
    }
    fn selects_its_node(world: &mut World) {
        world.named(Nodes, "worker2")["metadata"]["labels"]["disk"] = json!("ssd");
        spec(world)["nodeSelector"] = json!({"disk": "ssd"});
    }
    fn below_a_system_path(world: &mut World) {
        spec(world)["volumes"][0]["hostPath"]["path"] = json!("/var/lib");
        container(world)["volumeMounts"][0]["subPath"] = json!("web");
    }
    let variants: &[Variant] = &[
        (same, Block),
        (in_init_container, Block),
        (below_a_system_path, Block),
        (|w| claimed(w, false), Block),
        (|w| claimed(w, true), Block),
        (|w| container(w)["volumeMounts"][0]["readOnly"] = json!(true), Block),
        (|w| spec(w)["volumes"][0]["hostPath"]["type"] = json!("Socket"), Pass),
        (selects_its_node, Pass),
    ];
    check_variants(host_data, HostPathDataLeftBehind, variants);
}

#[test]
fn the_paths_of_the_system_hold_no_data() {
    let data = [
        "/data/",
        "/etc/pihole",
        "/library",
        "/opt",
        "/opt/app",
        "/run/media/disk",
        "/var/lib/mysql",
        "/var/lib/rancher/k3s/storage/a",
    ];
    let doubtful = ["/var/lib/containers/storage/volumes/a", "/var/lib/longhorn/media", "/var/lib/kubelet/photos"];
    let system = ["/", "/dev/dri", "/etc/localtime", "/run/dbus", "/srv/a.sock", "/var/lib/k0s/kubelet/plugins"];
    for (paths, expected) in [(data.as_slice(), Block), (&doubtful, Warn), (&system, Pass)] {
        for path in paths {
            let mut world = world();
            host_data(&mut world);
            spec(&mut world)["volumes"][0]["hostPath"]["path"] = json!(path);
            assert_eq!(verdict(world).0, expected, "{path}");
        }
    }
}

#[test]
fn a_serial_or_usb_device_counts_if_its_pod_can_move() {
    fn device(world: &mut World, path: &str) {
        spec(world)["volumes"] = json!([{"name": "stick", "hostPath": {"path": path, "type": "CharDevice"}}]);
    }
    fn selects_its_node(world: &mut World) {
        world.named(Nodes, "worker2")["metadata"]["labels"]["usb"] = json!("zigbee");
        spec(world)["nodeSelector"] = json!({"usb": "zigbee"});
    }
    let variants: &[Variant] = &[
        (same, Block),
        (|w| device(w, "/dev/serial/by-id/usb-stick"), Block),
        (|w| device(w, "/dev/bus/usb"), Block),
        (|w| device(w, "/dev/net/tun"), Pass),
        (|w| device(w, "/dev"), Pass),
        (selects_its_node, Pass),
    ];
    check_variants(|w| device(w, "/dev/ttyUSB0"), HostDeviceLeftBehind, variants);
}
