//! Decides which mounts of a host hold data, and whether a boot restores them.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use maint_core::api::v1alpha1::HostReport;

use super::parse::unescaped;

/// The file systems that hold no lasting data. Any other kind counts.
#[rustfmt::skip]
const VOLATILE: &[&str] = &[
    "binfmt_misc", "bpf", "cgroup", "cgroup2", "debugfs", "devpts", "devtmpfs", "fuse.gvfsd-fuse", "fuse.lxcfs",
    "fuse.portal", "fuse.snapfuse", "hugetlbfs", "mqueue", "nfsd", "nsfs", "proc", "ramfs", "rpc_pipefs", "squashfs",
    "sysfs", "tmpfs", "tracefs",
];
/// The directories whose mounts never count. A snap has another path in each revision.
const VIRTUAL: [&str; 5] = ["/proc/", "/sys/", "/dev/", "/snap/", "/var/lib/snapd/snap/"];
/// The directories in which the kubelet, container runtimes and ZFS mount and unmount by themselves.
const MANAGED: [&str; 8] = ["kubelet", "containerd", "containers", "docker", "lxd", "incus", "snap", ".zfs"];
/// The parts of a pod's mounts, for a kubelet whose directory has another name.
const OF_PODS: [&str; 3] = ["/kubernetes.io~", "/plugins/kubernetes.io/", "/volume-subpaths/"];
/// The file systems whose source names the same files on every host.
const NETWORK: [&str; 8] = ["nfs", "nfs4", "cifs", "smb3", "ceph", "glusterfs", "fuse.glusterfs", "fuse.sshfs"];

/// The mount points of fstab and of the mount units, each with whether a boot mounts it.
pub(super) type Configured = BTreeMap<String, bool>;

/// An entry of fstab.
pub(super) struct Entry {
    pub point: String,
    pub is_mounted_at_boot: bool,
    /// The file of its block device, if it is an automount.
    pub automounted_device: Option<String>,
    /// The digest of its network share, if it is an automount. The kernel does not show that while it is idle.
    pub automounted_share: Option<String>,
}

/// Parses fstab.
pub(super) fn fstab(text: &str) -> impl Iterator<Item = Entry> {
    text.lines().filter(|line| !line.trim_start().starts_with('#')).filter_map(|line| {
        let fields: Vec<&str> = line.split_whitespace().collect();
        let point = fields.get(1).filter(|point| point.starts_with('/'))?;
        let options = || fields.get(3).into_iter().flat_map(|options| options.split(','));
        let is_automount = options().any(|option| option == "x-systemd.automount");
        let is_manual = options().rfind(|option| matches!(*option, "auto" | "noauto")) == Some("noauto");
        let automounted_share = match fields[..] {
            [source, _, kind, ..] if is_automount && options().all(|option| option != "ro") => share(kind, source, "/"),
            _ => None,
        };
        Some(Entry {
            automounted_share,
            point: unescaped(point),
            is_mounted_at_boot: is_automount || !is_manual,
            automounted_device: if is_automount { device_file(&unescaped(fields.first()?)) } else { None },
        })
    })
}

/// Identifies a directory of a network share. It is a digest, because a source can be long and can name a user.
fn share(kind: &str, source: &str, root: &str) -> Option<String> {
    // Each host has its own loopback address, but a server of GlusterFS only tells where the volume is.
    let is_local = ["localhost", "127.", "[::1]"].iter().any(|host| source.trim_start_matches('/').starts_with(host));
    if !NETWORK.contains(&kind) || (is_local && !kind.ends_with("glusterfs")) {
        return None;
    }
    Some(format!("{:x}", maint_core::text::hash(&format!("{} {root}", source.trim_end_matches('/')))))
}

fn device_file(source: &str) -> Option<String> {
    match source.split_once('=') {
        Some((tag @ ("UUID" | "LABEL" | "PARTUUID" | "PARTLABEL" | "ID"), name)) => {
            Some(format!("/dev/disk/by-{}/{}", tag.to_lowercase(), name.trim_matches('"').replace(' ', "\\x20")))
        }
        _ => source.starts_with("/dev/").then(|| source.to_owned()),
    }
}

/// The mount point of a unit file. One that systemd has generated from fstab is skipped, because it outlasts its entry.
pub(super) fn mount_unit(text: &str) -> Option<String> {
    if setting(text, "SourcePath") == Some("/etc/fstab") {
        return None;
    }
    let point = setting(text, "Where")?.trim();
    Some(if point == "/" { point } else { point.trim_end_matches('/') }.to_owned())
}

/// The last value of a key in a unit file.
fn setting<'a>(text: &'a str, key: &str) -> Option<&'a str> {
    text.lines().rev().find_map(|line| line.trim().strip_prefix(key)?.trim().strip_prefix('='))
}

/// A line of `mountinfo`.
pub(super) struct Mount<'a> {
    pub point: String,
    /// The number of its file system.
    pub device: &'a str,
    /// The directory of that file system that it shows.
    pub root: String,
    /// Whether it receives later mounts below it.
    pub propagates: bool,
    kind: &'a str,
    is_read_only: bool,
    /// Its digest, if it is a network share.
    share: Option<String>,
}

/// The mount on which a path is. A later mount hides an earlier one.
pub(super) fn holding<'m, 'a>(mounts: &'m [Mount<'a>], path: &Path) -> Option<&'m Mount<'a>> {
    mounts.iter().filter(|mount| path.starts_with(&mount.point)).max_by_key(|mount| mount.point.len())
}

impl<'a> Mount<'a> {
    pub fn list(mountinfo: &'a str) -> Vec<Self> {
        mountinfo.lines().filter_map(Self::parse).collect()
    }

    /// Whether it keeps data on the host, and answers without a server or another program.
    pub fn is_local(&self) -> bool {
        let is_served = NETWORK.contains(&self.kind) || self.kind.starts_with("fuse") || self.kind == "autofs";
        !is_served && !VOLATILE.contains(&self.kind)
    }

    fn parse(line: &'a str) -> Option<Self> {
        let (mount, file_system) = line.split_once(" - ")?;
        let [mount, file_system] = [mount, file_system].map(|part| part.split(' ').collect::<Vec<_>>());
        let ([_, _, device, root, point, options, tags @ ..], [kind, source, shared_options, ..]) =
            (&mount[..], &file_system[..])
        else {
            return None;
        };
        let mut all = options.split(',').chain(shared_options.split(','));
        let is_read_only = all.any(|option| matches!(option, "ro" | "emergency_ro"));
        Some(Self {
            point: unescaped(point),
            device,
            root: unescaped(root),
            propagates: tags.iter().any(|tag| tag.starts_with("master:") || tag.starts_with("shared:")),
            kind,
            is_read_only,
            share: share(kind, source, root),
        })
    }

    /// Whether a program mounts and unmounts it as it needs to. The kubelet also binds its directory to itself.
    fn is_managed(&self, automounts: &BTreeSet<String>) -> bool {
        let point = Path::new(&self.point);
        let owner = if self.root == "/" { point.parent() } else { Some(point) };
        // Those names are also common for the datasets of a pool, such as /tank/docker/photos.
        let is_in_system = ["/var/", "/opt/", "/run/"].iter().any(|root| self.point.starts_with(root));
        let mut managed =
            MANAGED.into_iter().filter(|name| owner.is_some_and(|owner| owner.iter().any(|part| part == *name)));
        managed.any(|name| is_in_system || matches!(name, "kubelet" | ".zfs"))
            || OF_PODS.iter().any(|part| self.point.contains(part))
            || (self.point.starts_with("/run/") && !self.point.starts_with("/run/media/"))
            || (self.kind == "overlay" && self.point != "/")
            || self.kind == "autofs"
            || automounts.iter().any(|automount| point.starts_with(automount))
    }
}

/// Adds the mounts that hold data. No write gets beneath an automount, so it counts as mounted and writable whether or
/// not it is in use. ZFS mounts its datasets without fstab.
pub(super) fn add(mountinfo: &str, configured: &Configured, report: &mut HostReport) {
    let (mut found, mut automounts) = (BTreeMap::new(), BTreeSet::new());
    for mount in Mount::list(mountinfo) {
        if mount.kind == "autofs" {
            automounts.insert(mount.point.clone());
        }
        let at_boot = configured.get(&mount.point).copied();
        let is_virtual = VOLATILE.contains(&mount.kind) || is_virtual(&mount.point);
        if is_virtual || (at_boot.is_none() && mount.is_managed(&automounts)) {
            continue;
        }

        let is_restored = mount.point == "/" || at_boot.unwrap_or(mount.kind == "zfs");
        let is_read_only = mount.is_read_only && !automounts.contains(&mount.point);
        // A later mount hides an earlier one.
        if let Some(share) = mount.share
            && !mount.is_read_only
        {
            report.shares.insert(mount.point.clone(), share);
        } else if mount.kind != "autofs" {
            report.shares.remove(&mount.point);
        }
        found.insert(mount.point, (is_read_only, is_restored));
    }

    for (point, (is_read_only, is_restored)) in found {
        if is_read_only {
            report.read_only.push(point.clone());
        }
        if !is_restored {
            report.manual.push(point.clone());
        }
        report.mounts.push(point);
    }
}

/// Adds what tells a disk that was removed on purpose from one that has failed. An fstab without entries may be damaged, so
/// it tells nothing.
pub(super) fn add_listed(in_fstab: &BTreeSet<String>, configured: &Configured, report: &mut HostReport) {
    if in_fstab.is_empty() {
        return;
    }

    report.removable =
        report.mounts.iter().filter(|point| *point != "/" && in_fstab.contains(*point)).cloned().collect();
    let points = configured.keys().filter(|point| !is_virtual(point) && !report.mounts.contains(point));
    report.unmounted = Some(points.cloned().collect());
}

fn is_virtual(point: &str) -> bool {
    VIRTUAL.iter().any(|root| point.starts_with(root))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_mount_with_data_counts_however_it_was_mounted() {
        let table = "# /dev/a /old ext4\n/dev/b / ext4\n/dev/c none swap\nproc /proc/x proc\n\
            nas:/x /mnt/my\\040files nfs noauto,x-systemd.automount\nLABEL=b /backup ext4 defaults,noauto 0 0";
        let files = [
            ("[Mount]\nWhere = /data/\n", true),
            ("[Mount]\nWhere=/disabled\n", false),
            ("[Mount]\nWhere=/snap/core/1\n", true),
            ("[Unit]\nSourcePath=/etc/fstab\n[Mount]\nWhere=/old\n", true),
        ];
        let units = files.into_iter().filter_map(|(text, is_enabled)| Some((mount_unit(text)?, is_enabled)));
        let configured = fstab(table).map(|entry| (entry.point, entry.is_mounted_at_boot)).chain(units).collect();
        let mountinfo = "\
            1 0 8:1 / / rw,relatime shared:1 - ext4 /dev/b rw,errors=remount-ro\n\
            2 1 8:2 / /old rw - ext4 /dev/a rw\n\
            3 1 0:3 / /mnt/my\\040files rw - autofs systemd-1 rw\n\
            4 3 0:4 / /mnt/my\\040files ro - nfs4 nas:/x rw\n\
            4 3 0:4 / /mnt/my\\040files/child rw - nfs4 nas:/x/child rw\n\
            5 1 8:3 / /data rw - ext4 /dev/d rw,emergency_ro\n\
            6 1 7:0 / /snap/core/1 ro - fuse.snapfuse snapfuse ro\n\
            7 1 0:5 / /proc/x rw - proc proc rw\n\
            8 1 8:4 / /var/lib/kubelet/pods/a/volumes/kubernetes.io~csi/v/mount rw - ext4 /dev/longhorn/v rw\n\
            8 1 8:1 /var/lib/kubelet /var/lib/kubelet rw - ext4 /dev/b rw\n\
            8 1 0:9 / /var/lib/rancher/k3s/agent/containerd/snapshots/1 rw - zfs tank/c/1 rw\n\
            8 1 0:6 / /run/k3s/containerd/a/rootfs rw - overlay overlay rw\n\
            9 1 0:7 / /tank rw - zfs tank rw\n\
            9 1 0:7 / /tank/docker/photos rw - zfs tank/docker/photos rw\n\
            9 1 0:8 / /tank/.zfs/snapshot/daily ro - zfs tank@daily ro\n\
            9 1 8:5 / /backup rw - ext4 /dev/e rw\n\
            9 1 8:6 / /disabled rw - xfs /dev/f rw\n\
            9 1 8:7 / /var/lib/longhorn rw - ext4 /dev/g rw\n";
        let mut report = HostReport::default();
        add(mountinfo, &configured, &mut report);
        let all = "/ /backup /data /disabled /mnt/my files /old /tank /tank/docker/photos /var/lib/longhorn";
        assert_eq!(report.mounts.join(" "), all);
        assert_eq!(report.manual, ["/backup", "/disabled", "/old", "/var/lib/longhorn"]);
        assert_eq!(report.read_only, ["/data"]);
    }

    #[test]
    fn a_share_is_the_same_only_for_the_same_directory_of_a_server() {
        let share_of = |mount: &str| {
            let mut report = HostReport::default();
            add(&format!("2 1 0:4 {mount}"), &Configured::new(), &mut report);
            report.bounded().share_of("/nas/photos").map(|(_, digest)| digest.clone())
        };
        let mounted = share_of("/ /nas rw - nfs4 nas:/x rw");
        assert!(mounted.is_some());
        assert_eq!(fstab("nas:/x/ /nas nfs x-systemd.automount").next().unwrap().automounted_share, mounted);

        for other in ["/ /nas rw - nfs4 nas:/y rw", "/n1 /nas rw - nfs4 nas:/x rw"] {
            assert_ne!(share_of(other), mounted, "{other}");
        }
        for none in [
            "/ /nas rw - ext4 /dev/sdb rw",
            "/ /nas ro - nfs4 nas:/x rw",
            "/ /nas rw - nfs4 localhost:/x rw",
            "/ /nas rw - nfs4 nas:/x rw\n3 2 8:1 / /nas rw - ext4 /dev/sdb rw",
            "/ /nas rw - nfs4 nas:/x rw\n3 2 8:1 / /nas/photos/new rw - ext4 /dev/sdb rw",
        ] {
            assert_eq!(share_of(none), None, "{none}");
        }
    }

    #[test]
    fn only_a_mount_of_fstab_can_be_removed() {
        let in_fstab = BTreeSet::from(["/", "/failed", "/proc/x", "/usb"].map(str::to_owned));
        let configured = in_fstab.iter().cloned().chain(["/unit".to_owned()]).map(|point| (point, true)).collect();
        let mut report =
            HostReport { mounts: ["/", "/tank", "/usb"].map(str::to_owned).into(), ..HostReport::default() };

        add_listed(&BTreeSet::new(), &configured, &mut report);
        assert_eq!(report.unmounted, None);

        add_listed(&in_fstab, &configured, &mut report);
        assert_eq!(report.removable, ["/usb"]);
        assert_eq!(report.unmounted.unwrap(), ["/failed", "/unit"]);
    }

    #[test]
    fn an_automount_names_its_device() {
        let table = "UUID=1-2 /a ext4 x-systemd.automount\n/dev/sdb /b xfs nofail,x-systemd.automount\n\
            nas:/x /c nfs x-systemd.automount\nLABEL=d /d ext4 defaults";
        let devices: Vec<String> = fstab(table).filter_map(|entry| entry.automounted_device).collect();
        assert_eq!(devices, ["/dev/disk/by-uuid/1-2", "/dev/sdb"]);
    }
}
