//! What maint knows about the operating system of a node: which software is newer, and what storage needs.

use std::path::Path;

/// The units without which a node cannot attach, mount or serve volumes, as prefixes of their names.
const STORAGE_UNITS: &[&str] = &[
    "iscsi.",
    "iscsid.",
    "open-iscsi.",
    "multipathd.",
    "rpcbind.",
    "rpc-statd.",
    "rpc-gssd.",
    "nfs-server.",
    "systemd-cryptsetup@",
    "zfs-import",
    "zfs-mount.",
];

/// The storage units that start on demand or only with saved targets, so that a healthy host can return without them.
const ON_DEMAND_UNITS: [&str; 3] = ["rpc-statd.service", "open-iscsi.service", "iscsi.service"];

/// The file with which Debian, Ubuntu and others show that an update needs a reboot.
pub const REBOOT_REQUIRED: &str = "/var/run/reboot-required";

/// The start of the names of the pods that examine a host between runs. Those of a run have its name before `host`.
pub(crate) const POD_PREFIX: &str = "maint-host-";

/// Where distributions and storage systems keep their data by default.
pub const DEFAULT_DATA_PATHS: [&str; 11] = [
    "/opt/local-path-provisioner",
    "/var/lib/containerd",
    "/var/lib/etcd",
    "/var/lib/k0s",
    "/var/lib/kubelet",
    "/var/lib/longhorn",
    "/var/lib/rancher",
    "/var/lib/rancher/k3s",
    "/var/lib/rancher/k3s/storage",
    "/var/lib/rook",
    "/var/openebs",
];

/// Whether a path is on a mount, or has it below itself.
pub fn overlaps(mount: &str, path: &str) -> bool {
    Path::new(path).starts_with(mount) || Path::new(mount).starts_with(path)
}

/// Whether a storage unit that was active is available among these active units, itself or through its socket.
pub fn is_available(unit: &str, active: &[String]) -> bool {
    ON_DEMAND_UNITS.contains(&unit) || active.iter().any(|other| unit_name(other) == unit_name(unit))
}

/// The name of a unit without its type, such as `.service` or `.socket`.
fn unit_name(unit: &str) -> Option<&str> {
    unit.rsplit_once('.').map(|(name, _)| name)
}

/// Whether volumes depend on this systemd unit.
pub fn is_storage_unit(unit: &str) -> bool {
    STORAGE_UNITS.iter().any(|prefix| unit.starts_with(prefix))
}

/// The newest of the installed releases that has the flavor of the running one, if it is newer.
pub fn newer_kernel<'a>(running: &str, installed: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    let same = installed.into_iter().filter(|release| flavor(release) == flavor(running));
    same.max_by_key(|release| version(release)).filter(|newest| version(newest) > version(running))
}

/// Compares versions such as `v1.34.3+k3s1` or `containerd://2.1.5-k3s1`. Those of different programs have no order.
pub(crate) fn is_newer_program(own: &str, other: &str) -> bool {
    let (version, other_version) = (from_first_digit(own), from_first_digit(other));
    own.strip_suffix(version) == other.strip_suffix(other_version) && numbers(version) > numbers(other_version)
}

fn from_first_digit(text: &str) -> &str {
    text.trim_start_matches(|character: char| !character.is_ascii_digit())
}

/// The numbers of a release without its flavor, whose digits say nothing about its age.
fn version(release: &str) -> Version {
    numbers(release.strip_suffix(&flavor(release)).unwrap_or(release))
}

/// The numbers before the first letter, and then those of the build. Debian rebuilds `6.12.74+deb13` as `6.12.74+deb13+1`.
type Version = (Vec<u64>, Vec<u64>);

fn numbers(text: &str) -> Version {
    let (upstream, build) = text.split_once(char::is_alphabetic).unwrap_or((text, ""));
    (digit_groups(upstream), digit_groups(build))
}

fn digit_groups(text: &str) -> Vec<u64> {
    text.split(|character: char| !character.is_ascii_digit()).filter_map(|number| number.parse().ok()).collect()
}

/// What follows the version, such as `cloud-amd64` or `rpi-2712`. RHEL and Fedora have no such part, so their flavor is
/// the letters of the release, which include `debug`, `rt` or `uek`.
fn flavor(release: &str) -> String {
    let rest: Vec<&str> =
        release.split('-').skip_while(|part| part.starts_with(|first: char| first.is_ascii_digit())).collect();
    if rest.is_empty() {
        release.chars().filter(|character| character.is_alphabetic()).collect()
    } else {
        rest.join("-")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_kernel_of_the_same_flavor_is_newer() {
        let rows = [
            ("6.1.0-9-amd64", "6.1.0-18-amd64", true),
            ("6.1.0-18-amd64", "6.1.0-9-amd64", false),
            ("6.1.0-18-amd64", "6.1.0-18-amd64", false),
            ("6.1.0-18-amd64", "6.12.48+deb12-amd64", true),
            ("6.12.9+deb13-cloud-amd64", "6.12.48+deb13-cloud-amd64", true),
            ("6.12.9+deb13-cloud-amd64", "6.12.48+deb13-amd64", false),
            ("6.12.74+deb13-amd64", "6.12.74+deb13+1-amd64", true),
            ("6.12.74+deb13+1-amd64", "6.12.74+deb13-amd64", false),
            ("6.12.74+deb13+1-cloud-arm64", "6.12.85+deb13-cloud-arm64", true),
            ("6.12.43+deb12-amd64", "6.12.43+deb13-amd64", true),
            ("6.8.0-49-generic", "6.11.0-9-generic", true),
            ("6.8.0-49-generic", "6.8.0-1017-aws", false),
            ("6.6.31+rpt-rpi-v8", "6.6.51+rpt-rpi-v8", true),
            ("6.6.31+rpt-rpi-v8", "6.6.51+rpt-rpi-2712", false),
            ("5.14.0-427.el9.x86_64", "5.14.0-427.2.1.el9_4.x86_64", true),
            ("5.14.0-427.el9.x86_64", "5.14.0-503.el9.x86_64+debug", false),
            ("5.14.0-427.el9.x86_64", "5.15.0-205.149.5.1.el9uek.x86_64", false),
            ("5.14.0-427.el9.x86_64", "0-rescue-7f3a9c", false),
        ];
        for (running, installed, is_newer) in rows {
            assert_eq!(newer_kernel(running, [running, installed]), is_newer.then_some(installed), "{running}");
        }
    }
}
