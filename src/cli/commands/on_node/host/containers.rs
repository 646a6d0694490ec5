//! Finds the containers that started before their disk was mounted.
//!
//! The runtime binds a host path when a container starts, and the kubelet binds a `local` volume once for its pod. A later
//! mount reaches neither, so they keep the directory beneath it. The mount tables show that without any clock, and without
//! access to a file system that could hang.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use maint_core::api::v1alpha1::MissedMount;

use super::mounts::{Mount, holding};
use super::{file_names, read};

/// A pod that mounts one of these looks at the system, and not at the disks below it.
const SYSTEM_PARENTS: [&str; 7] = ["/", "/boot", "/etc", "/run", "/usr", "/var", "/var/lib"];
const UID_CHARS: usize = 36;
const ID_CHARS: usize = 64;
/// As much of a container's ID as `crictl` prints.
const SHORT_ID_CHARS: usize = 13;
/// The unit of the times in `/proc`, on every architecture that Kubernetes supports.
const TICKS_PER_SECOND: i64 = 100;

/// A running container of a pod.
pub(super) struct Container {
    pod: String,
    id: String,
    mountinfo: String,
    /// When its first process started, in seconds since 1970.
    pub started_at: Option<i64>,
}

/// Lists the containers. A process can end at any time, so one that cannot be read is left out.
pub(super) fn running() -> Vec<Container> {
    let system = read("/proc/stat").unwrap_or_default();
    let booted_at = system.lines().find_map(|line| line.strip_prefix("btime ")?.parse::<i64>().ok());
    let processes: BTreeSet<u32> = file_names("/proc").iter().filter_map(|name| name.parse().ok()).collect();

    let mut found = BTreeMap::new();
    for process in processes {
        let file = |name: &str| read(&format!("/proc/{process}/{name}")).ok();
        let Some((pod, id)) = file("cgroup").as_deref().and_then(owner) else { continue };
        if found.contains_key(&id) {
            continue;
        }
        let Some(mountinfo) = file("mountinfo") else { continue };
        let started_at = match (booted_at, file("stat").as_deref().and_then(start_seconds)) {
            (Some(boot), Some(age)) => Some(boot + age),
            _ => None,
        };
        found.insert(id.clone(), Container { pod, id, mountinfo, started_at });
    }
    found.into_values().collect()
}

/// The pod's UID and the container's ID in a process's cgroups, with either cgroup driver of the kubelet.
fn owner(cgroups: &str) -> Option<(String, String)> {
    cgroups.lines().find_map(|line| {
        let mut words = line.split(['/', ':']);
        let pod = words.find_map(|word| {
            let uid = word.trim_end_matches(".slice").rsplit_once("pod")?.1;
            (uid.len() == UID_CHARS).then(|| uid.replace('_', "-"))
        })?;
        // CRI-O's monitor of a container runs on the host.
        let words = words.filter(|word| !word.contains("conmon"));
        let id = words.flat_map(|word| word.split(['-', '.'])).find(|part| part.len() == ID_CHARS)?;
        Some((pod, id.get(..SHORT_ID_CHARS)?.to_owned()))
    })
}

/// The seconds from the boot to the start of a process. Its name, in parentheses, can have any character.
fn start_seconds(stat: &str) -> Option<i64> {
    let ticks: i64 = stat.rsplit_once(')')?.1.split_whitespace().nth(19)?.parse().ok()?;
    Some(ticks / TICKS_PER_SECOND)
}

/// The mounts among `disks` that a pod should see and does not. `host` is the host's mount table.
pub(super) fn missed_mounts(host: &[Mount<'_>], disks: &[String], containers: &[Container]) -> Vec<MissedMount> {
    let table = Table { host, disks };
    let mut found = BTreeSet::new();
    for volume in visible(host) {
        let Some(pod) = pod_of_local_volume(&volume.point) else { continue };
        for disk in table.sources(volume).iter().filter_map(|source| table.hiding(source, volume)) {
            found.insert(MissedMount { pod: pod.to_owned(), container: String::new(), mount: disk.to_owned() });
        }
    }

    let of_volumes = found.clone();
    for container in containers {
        for disk in table.missed_by(container) {
            // A restart would not help this container.
            if !of_volumes.iter().any(|known| known.pod == container.pod && known.mount == disk) {
                let (pod, container) = (container.pod.clone(), container.id.clone());
                found.insert(MissedMount { pod, container, mount: disk.to_owned() });
            }
        }
    }
    found.into_iter().collect()
}

fn pod_of_local_volume(point: &str) -> Option<&str> {
    point.split_once("/volumes/kubernetes.io~local-volume/")?.0.rsplit('/').next()
}

/// The last mount at each point.
fn visible<'m, 'a>(mounts: &'m [Mount<'a>]) -> impl Iterator<Item = &'m Mount<'a>> {
    mounts.iter().map(|mount| (&mount.point, mount)).collect::<BTreeMap<_, _>>().into_values()
}

/// The mounts of the host, and the points of those that hold data.
struct Table<'a> {
    host: &'a [Mount<'a>],
    disks: &'a [String],
}

impl<'a> Table<'a> {
    fn missed_by(&self, container: &Container) -> Vec<&'a str> {
        let own = Mount::list(&container.mountinfo);
        let mut missed = Vec::new();
        for bound in visible(&own).filter(|mount| !mount.propagates) {
            for source in self.sources(bound) {
                if let Some(disk) = self.hiding(&source, bound) {
                    missed.push(disk);
                } else if !self.is_bound_by_kubelet(bound, &container.pod) {
                    missed.extend(self.missing_below(&source, bound, &own));
                }
            }
        }
        missed
    }

    /// The paths on the host from which a directory may have been bound. What lies beneath a disk is on a local one.
    fn sources(&self, bound: &Mount<'_>) -> Vec<PathBuf> {
        self.host
            .iter()
            .filter(|mount| self.is_on_same_disk(mount, bound))
            .filter_map(|mount| moved(&bound.root, &mount.root, &mount.point))
            .collect()
    }

    fn is_on_same_disk(&self, mount: &Mount<'_>, bound: &Mount<'_>) -> bool {
        mount.device == bound.device && mount.is_local() && self.disks.contains(&mount.point)
    }

    /// The disk that the host has at a path, in place of the directory that was bound from there.
    fn hiding(&self, source: &Path, bound: &Mount<'_>) -> Option<&'a str> {
        let top = holding(self.host, source)?;
        let is_same = top.device == bound.device && moved(source, &top.point, &top.root)? == Path::new(&bound.root);
        (!is_same && self.disks.contains(&top.point)).then_some(&top.point)
    }

    /// The kubelet binds a `local` volume or a `subPath` without the mounts below it, whenever it does so.
    fn is_bound_by_kubelet(&self, bound: &Mount<'_>, pod: &str) -> bool {
        self.host
            .iter()
            .any(|mount| mount.device == bound.device && mount.root == bound.root && mount.point.contains(pod))
    }

    /// The disks below a bound directory that the container lacks.
    fn missing_below(&self, source: &Path, bound: &Mount<'_>, own: &[Mount<'_>]) -> Vec<&'a str> {
        if SYSTEM_PARENTS.iter().any(|parent| source == Path::new(parent)) {
            return Vec::new();
        }

        let mut missing = Vec::new();
        for disk in self.disks.iter().filter(|disk| Path::new(disk) != source) {
            let Some(expected) = moved(disk, source, &bound.point) else { continue };
            // NFS mounts the exports below a share on first use.
            let parent = Path::new(disk).parent().and_then(|parent| holding(self.host, parent));
            let is_covered = holding(own, &expected).is_some_and(|mount| mount.point != bound.point);
            if !is_covered && parent.is_some_and(Mount::is_local) {
                missing.push(disk.as_str());
            }
        }
        missing
    }
}

/// Where a path below `from` is if that directory is at `to`.
fn moved(path: impl AsRef<Path>, from: impl AsRef<Path>, to: &str) -> Option<PathBuf> {
    Some(Path::new(to).join(path.as_ref().strip_prefix(from).ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    const POD: &str = "0f6b3c1e-5d2a-4e7b-9c11-2a3b4c5d6e7f";

    /// Each mount is `DEVICE ROOT POINT KIND`, optionally with its propagation.
    fn mountinfo(mounts: &[&str]) -> String {
        let line = |mount: &&str| {
            let words: Vec<&str> = mount.split(' ').collect();
            format!(
                "1 0 {} {} - {} source rw\n",
                words[..3].join(" "),
                [&["rw"], &words[4..]].concat().join(" "),
                words[3]
            )
        };
        let in_pod = format!("/var/lib/kubelet/pods/{POD}");
        let text: String = mounts.iter().map(line).collect();
        text.replace("LOCAL", &format!("{in_pod}/volumes/kubernetes.io~local-volume/pv"))
            .replace("SUBPATH", &format!("{in_pod}/volume-subpaths/data/app/0"))
    }

    #[test]
    fn only_what_was_bound_before_the_disk_misses_it() {
        const DISK: &str = "8:2 / /mnt/disk ext4";
        const BENEATH: &str = "8:1 /mnt/disk/app /data ext4";
        const AUTOMOUNT: &str = "0:9 / /mnt/disk autofs";
        let rows: [(&str, &[&str], &[&str], &str); 19] = [
            ("mounted first", &[DISK], &["8:2 /app /data ext4"], ""),
            ("mounted late", &[DISK], &[BENEATH], "restart"),
            ("the mount point itself", &[DISK], &["8:1 /mnt/disk /data ext4"], "restart"),
            ("still missing", &[], &[BENEATH], ""),
            ("a similar name", &[DISK], &["8:1 /mnt/disk2 /data ext4"], ""),
            ("with propagation", &[DISK], &["8:1 /mnt/disk/app /data ext4 master:1"], ""),
            ("a share, late", &["0:5 / /mnt/disk nfs4"], &[BENEATH], "restart"),
            ("a subvolume, late", &["8:1 /@disk /mnt/disk btrfs"], &[BENEATH], "restart"),
            ("a subvolume, first", &["8:1 /@disk /mnt/disk btrfs"], &["8:1 /@disk/app /data btrfs"], ""),
            ("an automount", &[AUTOMOUNT, DISK], &["8:2 /app /data ext4"], ""),
            ("an idle automount", &[AUTOMOUNT], &["8:2 /app /data ext4"], ""),
            ("above an automount", &[AUTOMOUNT, DISK], &["8:1 /mnt /m ext4", "0:9 / /m/disk autofs"], ""),
            ("above the disk, first", &[DISK], &["8:1 /mnt /m ext4", "8:2 / /m/disk ext4"], ""),
            ("above the disk, late", &[DISK], &["8:1 /mnt /m ext4"], "restart"),
            ("above it, with a subPath", &[DISK, "8:1 /mnt SUBPATH ext4"], &["8:1 /mnt /m ext4"], ""),
            ("the whole host", &[DISK], &["8:1 / /host ext4"], ""),
            ("a local volume, first", &[DISK, "8:2 /app LOCAL ext4"], &["8:2 /app /data ext4"], ""),
            ("a local volume, late", &["8:1 /mnt/disk/app LOCAL ext4 shared:1", DISK], &[BENEATH], "replace"),
            ("its container has crashed", &["8:1 /mnt/disk/app LOCAL ext4", DISK], &[], "replace"),
        ];
        for (name, host, own, expected) in rows {
            let host = mountinfo(&[&["8:1 / / ext4"], host].concat());
            let (host, own) = (Mount::list(&host), mountinfo(&[&["0:7 / / overlay"], own].concat()));
            let points = host.iter().map(|mount| mount.point.clone());
            let disks: BTreeSet<String> = points.filter(|point| !point.contains("kubelet")).collect();
            let container = Container { pod: POD.into(), id: "c1".into(), mountinfo: own, started_at: None };

            let found = missed_mounts(&host, &Vec::from_iter(disks), &[container]);
            assert!(found.iter().all(|missed| missed.pod == POD && missed.mount == "/mnt/disk"), "{name}");
            let remedies = found.iter().map(|missed| if missed.container.is_empty() { "replace" } else { "restart" });
            assert_eq!(remedies.collect::<String>(), expected, "{name}");
        }
    }

    #[test]
    fn a_cgroup_names_the_pod_and_the_container() {
        let (id, slice) = ("ab".repeat(32), format!("kubepods-burstable-pod{}.slice", POD.replace('-', "_")));
        for cgroup in [
            format!("0::/kubepods.slice/kubepods-burstable.slice/{slice}/cri-containerd-{id}.scope"),
            format!("0::/../../{slice}/crio-{id}.scope/container"),
            format!("0::/system.slice/containerd.service/{slice}:cri-containerd:{id}"),
            format!("2:rdma:/\n1:memory:/kubepods/besteffort/pod{POD}/{id}"),
        ] {
            assert_eq!(owner(&cgroup), Some((POD.to_owned(), "ababababababa".to_owned())), "{cgroup}");
        }
        for other in [format!("0::/system.slice/docker-{id}.scope"), format!("0::/{slice}/crio-conmon-{id}.scope")] {
            assert_eq!(owner(&other), None, "{other}");
        }
    }

    #[test]
    fn the_start_of_a_process_follows_its_name() {
        assert_eq!(start_seconds("7 (a) b) S 1 7 7 0 -1 4194560 9 0 0 0 1 2 0 0 20 0 1 0 4250 1000 10"), Some(42));
    }
}
