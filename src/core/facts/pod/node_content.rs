//! The images, data and devices that a pod expects on its node. The scheduler considers none of them.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use super::host_ports::HostPorts;
use crate::facts::{Fields, ImageName, Malformed, Shared};

/// Paths that every node has for itself, or whose content need not last. Applications also keep data below `/etc`,
/// `/usr` and `/var/lib`, so those are not listed as a whole.
#[rustfmt::skip]
const SYSTEM_PATHS: &[&str] = &[
    "/bin", "/boot", "/dev", "/lib", "/lib64", "/nix", "/proc", "/run", "/sbin", "/sys", "/tmp",
    "/etc/ca-certificates", "/etc/cni", "/etc/group", "/etc/hostname", "/etc/hosts", "/etc/iscsi", "/etc/kubernetes",
    "/etc/localtime", "/etc/machine-id", "/etc/os-release", "/etc/passwd", "/etc/pki", "/etc/rancher",
    "/etc/resolv.conf", "/etc/ssl", "/etc/systemd", "/etc/timezone", "/etc/udev", "/etc/asound.conf",
    "/etc/nsswitch.conf",
    "/opt/cni", "/opt/vc",
    "/usr/bin", "/usr/lib", "/usr/lib64", "/usr/libexec", "/usr/local/bin", "/usr/local/share/ca-certificates",
    "/usr/sbin", "/usr/share/ca-certificates", "/usr/share/fonts", "/usr/share/zoneinfo", "/usr/src",
    "/var/cache", "/var/lock", "/var/log", "/var/run", "/var/tmp",
    "/var/lib/calico", "/var/lib/cni", "/var/lib/containerd", "/var/lib/containers", "/var/lib/dbus",
    "/var/lib/docker/containers", "/var/lib/longhorn", "/var/lib/rancher/k3s/agent", "/var/lib/rook",
    "/var/lib/rancher/rke2/agent", "/var/lib/rancher/rke2/server",
];
/// The system paths below which no application has a directory of its own: those that are temporary, those of the running
/// system, and those that the system fills on every node.
#[rustfmt::skip]
const PATHS_WITHOUT_DATA: &[&str] = &[
    "/dev", "/proc", "/run", "/sys", "/tmp", "/var/lib/dbus", "/var/lock", "/var/run", "/var/tmp",
    "/bin", "/sbin", "/usr/bin", "/usr/local/bin", "/usr/sbin", "/lib/firmware", "/lib/modules", "/usr/lib/modules",
    "/etc/cni/net.d", "/opt/cni/bin", "/etc/pki/ca-trust", "/etc/pki/tls/certs", "/etc/ssl/certs", "/usr/share/zoneinfo",
    "/var/log/containers", "/var/log/journal", "/var/log/pods",
];
/// The files in `/dev` that every node has, or that an application can do without, as it can without a GPU's acceleration. Any
/// other device may be on one node only, such as a Zigbee stick or a disc drive.
#[rustfmt::skip]
const COMMON_DEVICES: &[&str] = &[
    "", "block", "char", "console", "disk", "disk/by-id", "disk/by-label", "disk/by-path", "disk/by-uuid", "full", "fuse", "kmsg",
    "kvm", "log", "loop-control", "mapper", "mapper/control", "mem", "null", "ppp", "ptmx", "random", "rtc", "rtc0", "stderr",
    "stdin", "stdout", "termination-log", "tty", "uinput", "urandom", "vhost-net", "vhost-vsock", "vsock", "zero",
];
/// The same for the directories in `/dev`, with all that is below them.
const COMMON_DIRECTORIES: &[&str] = &["cpu", "dri", "fd", "hugepages", "longhorn", "mqueue", "net", "pts", "shm"];
/// What the kubelet itself keeps in its directory.
const KUBELET_DIRECTORIES: &[&str] = &["device-plugins", "pki", "plugins", "plugins_registry", "pod-resources", "pods"];
/// Where removable disks are mounted.
const MEDIA_PATH: &str = "/run/media";

/// What a pod expects on its node.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default)]
pub struct NodeContent {
    /// The images that the kubelet may not pull, or that no registry has.
    pub images: BTreeSet<String>,
    /// The other images, which the kubelet pulls, and whether it does so at every start of their container.
    pub pulled_images: BTreeMap<String, bool>,
    /// It has `imagePullSecrets`, of its own or from its service account.
    pub has_pull_secrets: bool,
    /// The host paths in which a container can write data.
    pub data_paths: BTreeSet<String>,
    /// The directories below a system's directory in which a container can write.
    pub system_data_paths: BTreeSet<String>,
    /// The host paths from which containers only read data.
    pub read_paths: BTreeSet<String>,
    /// The host paths of its volumes that can hold data, whether or not it writes to them.
    pub host_paths: BTreeSet<String>,
    /// The host paths of the devices that not every node has.
    pub plugged_devices: BTreeSet<String>,
    /// The ports that it reserves.
    pub ports: HostPorts,
    /// It gets devices by dynamic resource allocation.
    pub has_resource_claims: bool,
    /// `spec.hostNetwork`
    pub uses_host_network: bool,
}

impl NodeContent {
    /// The images of all containers.
    pub fn all_images(&self) -> impl Iterator<Item = &String> {
        self.images.iter().chain(self.pulled_images.keys())
    }

    /// Reads a pod's `spec`.
    pub(super) fn decode(spec: &Fields<'_>) -> Result<Shared<Self>, Malformed> {
        let mut content = Self {
            ports: HostPorts::decode(spec)?,
            has_resource_claims: !spec.objects("resourceClaims")?.is_empty(),
            has_pull_secrets: !spec.objects("imagePullSecrets")?.is_empty(),
            uses_host_network: spec.optional_bool("hostNetwork")? == Some(true),
            ..Self::default()
        };
        // The volume and the `subPath` of each mount.
        let (mut written, mut read) = (Vec::new(), Vec::new());
        for container in spec.objects("initContainers")?.iter().chain(&spec.objects("containers")?) {
            content.add_image(container)?;
            for mount in container.objects("volumeMounts")? {
                let sub_path = mount.optional_str("subPath")?.or(mount.optional_str("subPathExpr")?);
                let mounts = if mount.optional_bool("readOnly")? == Some(true) { &mut read } else { &mut written };
                mounts.push((mount.optional_str("name")?, sub_path));
            }
        }
        for volume in spec.objects("volumes")? {
            let name = volume.optional_str("name")?;
            let mounts = written.iter().filter(|(mounted, _)| *mounted == name);
            content.plugged_devices.extend(plugged_device(&volume)?.map(str::to_owned));
            content.host_paths.extend(host_path(&volume, None)?.filter(|path| !is_system_path(Path::new(path))));
            for (_, sub_path) in mounts {
                let Some(path) = host_path(&volume, *sub_path)? else { continue };
                if !is_system_path(Path::new(&path)) {
                    content.data_paths.insert(path);
                } else if is_below_system_data(Path::new(&path)) {
                    content.system_data_paths.insert(path);
                }
            }
            for (_, sub_path) in read.iter().filter(|(mounted, _)| *mounted == name) {
                let path = host_path(&volume, *sub_path)?.filter(|path| !is_system_path(Path::new(path)));
                content.read_paths.extend(path.filter(|path| !content.data_paths.contains(path)));
            }
        }
        Ok(content.into())
    }

    fn add_image(&mut self, container: &Fields<'_>) -> Result<(), Malformed> {
        let Some(image) = container.optional_str("image")? else { return Ok(()) };
        // Podman and Buildah give an image without a registry the host `localhost`.
        let has_no_registry = image.starts_with("localhost/") || ImageName::parse(image).is_local();

        match container.optional_str("imagePullPolicy")? {
            Some("Never") => drop(self.images.insert(image.to_owned())),
            Some("IfNotPresent") if has_no_registry => drop(self.images.insert(image.to_owned())),
            policy => {
                let is_always = match policy {
                    Some(policy) => policy == "Always",
                    None => ImageName::parse(image).is_latest(),
                };
                *self.pulled_images.entry(image.to_owned()).or_default() |= is_always;
            }
        }
        Ok(())
    }
}

/// The path of a `hostPath` volume, if it is a device that not every node has.
pub(in crate::facts) fn plugged_device<'a>(volume: &Fields<'a>) -> Result<Option<&'a str>, Malformed> {
    let Some(host) = volume.optional_object("hostPath")? else { return Ok(None) };
    Ok(host.optional_str("path")?.filter(|path| is_own_device(Path::new(path))))
}

fn is_own_device(path: &Path) -> bool {
    path.strip_prefix("/dev").is_ok_and(|name| {
        !COMMON_DEVICES.iter().any(|common| name == Path::new(common))
            && !COMMON_DIRECTORIES.iter().any(|common| name.starts_with(common))
    })
}

/// The path of a `hostPath` volume, unless it is a socket or a device.
pub(in crate::facts) fn host_path(volume: &Fields<'_>, sub_path: Option<&str>) -> Result<Option<String>, Malformed> {
    let Some(host) = volume.optional_object("hostPath")? else { return Ok(None) };
    if matches!(host.optional_str("type")?, Some("Socket" | "CharDevice" | "BlockDevice")) {
        return Ok(None);
    }
    let root = host.optional_str("path")?.unwrap_or_default().trim_end_matches('/');
    match sub_path {
        Some(below) => Ok(Some(format!("{root}/{below}"))),
        None => Ok(Some(root.to_owned())),
    }
}

/// A parent of a system path, such as `/` or `/etc`, is one too, but applications live in `/opt`. The kubelet's
/// directory differs between distributions.
fn is_system_path(path: &Path) -> bool {
    if path.starts_with(MEDIA_PATH) || path == Path::new("/opt") {
        return false;
    }
    SYSTEM_PATHS.iter().map(Path::new).any(|system| path.starts_with(system) || system.starts_with(path))
        || path.iter().any(|part| part == "kubelet")
        || is_socket(path)
}

/// Whether a system path can still hold an application's data, as a volume that Podman has created does.
fn is_below_system_data(path: &Path) -> bool {
    let is_whole = SYSTEM_PATHS.iter().any(|system| Path::new(system).starts_with(path));
    let mut in_kubelet = path.iter().skip_while(|part| *part != "kubelet");
    let is_of_kubelet = in_kubelet.next().is_some()
        && in_kubelet.next().is_none_or(|part| KUBELET_DIRECTORIES.iter().any(|known| part == *known));

    !PATHS_WITHOUT_DATA.iter().any(|known| path.starts_with(known)) && !is_whole && !is_of_kubelet && !is_socket(path)
}

fn is_socket(path: &Path) -> bool {
    path.extension().is_some_and(|extension| extension == "sock" || extension == "socket")
}
