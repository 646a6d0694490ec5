//! Reads the state of the host whose namespaces the thread has entered. It changes nothing.

mod parse;

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::process::{Command, Stdio};

use anyhow::{Context as _, ensure};
use maint_core::api::v1alpha1::HostReport;
use maint_core::host::newer_kernel;
use nix::fcntl::{FcntlArg, fcntl};
use nix::libc;

/// The files that dpkg, apt and rpm lock while they change packages.
const PACKAGE_LOCKS: [&str; 4] =
    ["/var/lib/dpkg/lock-frontend", "/var/lib/dpkg/lock", "/var/lib/rpm/.rpm.lock", "/usr/lib/sysimage/rpm/.rpm.lock"];
/// Where mount units are. Transient ones are elsewhere, and are not expected to return.
const UNIT_DIRECTORIES: [&str; 5] = [
    "/etc/systemd/system",
    "/run/systemd/generator",
    "/usr/local/lib/systemd/system",
    "/usr/lib/systemd/system",
    "/lib/systemd/system",
];
const LIST_UNITS: [&str; 7] =
    ["list-units", "--all", "--plain", "--full", "--no-legend", "--no-pager", "--type=service,socket,timer,path,swap"];
const LIST_INHIBITORS: [&str; 5] =
    ["call", "org.freedesktop.login1", "/org/freedesktop/login1", "org.freedesktop.login1.Manager", "ListInhibitors"];

/// Examines the host. `has_program` searches its PATH.
pub(super) fn examine(has_program: impl Fn(&str) -> bool) -> anyhow::Result<HostReport> {
    let unsupported = |why: &str| Ok(HostReport { unsupported: why.to_owned(), ..HostReport::default() });
    // This is the test of sd_booted(3).
    if !Path::new("/run/systemd/system").is_dir() {
        return unsupported("it has no systemd");
    }
    if !has_program("systemctl") {
        return unsupported("it has no systemctl in the usual directories");
    }
    let mut report = HostReport::default();
    parse::units(&output("systemctl", &LIST_UNITS)?, &mut report);
    // Without logind there are no inhibitors, and the call would start it.
    let is_active = |unit: &str| report.active.iter().any(|active| active == unit);
    if is_active("systemd-logind.service") && is_active("dbus.socket") && has_program("busctl") {
        report.inhibitors = parse::inhibitors(&output("busctl", &LIST_INHIBITORS)?)?;
    }
    report.package_locks = package_locks(&PACKAGE_LOCKS)?;
    parse::mounts(&read("/proc/1/mountinfo")?, &configured_mounts(), &mut report);
    report.kernel = read("/proc/sys/kernel/osrelease")?.trim().to_owned();
    let images = file_names("/boot");
    let installed = images.iter().filter_map(|name| name.strip_prefix("vmlinuz-"));
    report.newer_kernel = newer_kernel(&report.kernel, installed).unwrap_or_default().to_owned();
    Ok(report)
}

fn output(program: &str, arguments: &[&str]) -> anyhow::Result<String> {
    let mut command = Command::new(program);
    let output = command.args(arguments).env("LC_ALL", "C").stdin(Stdio::null()).output();
    let output = output.with_context(|| format!("cannot run {program}"))?;
    ensure!(output.status.success(), "{program} failed: {}", String::from_utf8_lossy(&output.stderr).trim());
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

fn read(path: &str) -> anyhow::Result<String> {
    let bytes = fs::read(path).with_context(|| format!("cannot read {path}"))?;
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}

fn file_names(directory: &str) -> Vec<String> {
    let entries = fs::read_dir(directory).into_iter().flatten().flatten();
    entries.map(|entry| entry.file_name().to_string_lossy().into_owned()).collect()
}

/// The paths that the host mounts by itself, according to fstab and its mount units.
fn configured_mounts() -> BTreeSet<String> {
    let mut paths: BTreeSet<String> = parse::fstab(&read("/etc/fstab").unwrap_or_default()).map(resolved).collect();
    for directory in UNIT_DIRECTORIES {
        let units =
            file_names(directory).into_iter().filter(|name| Path::new(name).extension() == Some("mount".as_ref()));
        paths.extend(units.filter_map(|name| parse::mount_unit(&read(&format!("{directory}/{name}")).ok()?)));
    }
    paths
}

/// Follows the symbolic links that lead to a mount point. The point itself is not accessed, because a share whose server
/// is down would block.
fn resolved(path: String) -> String {
    let point = Path::new(&path);
    let (Some(parent), Some(name)) = (point.parent(), point.file_name()) else { return path };
    let is_link =
        |entry: fs::DirEntry| entry.file_name() == name && entry.file_type().is_ok_and(|kind| kind.is_symlink());
    let real = if fs::read_dir(parent).into_iter().flatten().flatten().any(is_link) {
        point.canonicalize()
    } else {
        parent.canonicalize().map(|parent| parent.join(name))
    };
    real.map_or(path, |real| real.to_string_lossy().into_owned())
}

/// Names the processes that hold one of these locks, without taking any.
fn package_locks(paths: &[&str]) -> anyhow::Result<Vec<String>> {
    let (mut holders, mut found) = (BTreeSet::new(), Vec::new());
    for path in paths {
        let file = match fs::File::open(path) {
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => continue,
            file => file.with_context(|| format!("cannot open {path}"))?,
        };
        let mut lock = whole_file()?;
        fcntl(&file, FcntlArg::F_GETLK(&mut lock)).with_context(|| format!("cannot test the lock on {path}"))?;
        if i64::from(lock.l_type) != i64::from(libc::F_UNLCK) && holders.insert(lock.l_pid) {
            let holder = match read(&format!("/proc/{}/comm", lock.l_pid)) {
                Ok(name) => format!("{} (PID {})", name.trim(), lock.l_pid),
                Err(_) => "a process".to_owned(),
            };
            found.push(format!("{holder} holds {path}"));
        }
    }
    Ok(found)
}

fn whole_file() -> anyhow::Result<libc::flock> {
    Ok(libc::flock { l_type: libc::F_WRLCK.try_into()?, l_whence: 0, l_start: 0, l_len: 0, l_pid: 0 })
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;

    #[test]
    fn a_lock_is_found_only_while_it_is_held() {
        let file = tempfile::NamedTempFile::new().expect("a file");
        let paths = ["/no/such/lock", file.path().to_str().expect("UTF-8")];
        assert_eq!(package_locks(&paths).unwrap(), [""; 0]);
        // A process sees its own lock only if that belongs to the open file.
        fcntl(file.as_file(), FcntlArg::F_OFD_SETLK(&whole_file().unwrap())).expect("locked");
        assert_eq!(package_locks(&paths).unwrap(), [format!("a process holds {}", paths[1])]);
    }

    #[test]
    fn a_mount_point_has_the_name_that_the_kernel_lists() {
        let directory = tempfile::tempdir().expect("a directory");
        let root = directory.path().canonicalize().unwrap().display().to_string();
        fs::create_dir_all(format!("{root}/real/disk")).unwrap();
        std::os::unix::fs::symlink("real", format!("{root}/link")).unwrap();
        for (written, real) in [("link", "real"), ("link/disk/", "real/disk"), ("missing/disk", "missing/disk")] {
            assert_eq!(resolved(format!("{root}/{written}")), format!("{root}/{real}"));
        }
        assert_eq!(resolved("/".to_owned()), "/");
    }
}
