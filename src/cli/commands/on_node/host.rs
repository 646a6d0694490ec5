//! Reads the state of the host whose namespaces the thread has entered. It changes nothing.

mod containers;
mod directories;
mod mounts;
mod parse;

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::process::{Command, Stdio};

use anyhow::{Context as _, ensure};
use maint_core::api::host::{DEFAULT_DATA_PATHS, REBOOT_REQUIRED, newer_kernel};
use maint_core::api::v1alpha1::{HostDirectory, HostFile, HostReport};
use nix::fcntl::{FcntlArg, fcntl};
use nix::libc;

/// The files that dpkg, apt and rpm lock while they change packages.
const PACKAGE_LOCKS: [&str; 4] =
    ["/var/lib/dpkg/lock-frontend", "/var/lib/dpkg/lock", "/var/lib/rpm/.rpm.lock", "/usr/lib/sysimage/rpm/.rpm.lock"];
const FSTAB: &str = "/etc/fstab";
/// Where mount units are. Transient ones are elsewhere, and are not expected to return.
const UNIT_DIRECTORIES: [&str; 6] = [
    "/etc/systemd/system",
    "/run/systemd/generator",
    "/run/systemd/generator.late",
    "/usr/local/lib/systemd/system",
    "/usr/lib/systemd/system",
    "/lib/systemd/system",
];
const LIST_UNITS: [&str; 7] =
    ["list-units", "--all", "--plain", "--full", "--no-legend", "--no-pager", "--type=service,socket,timer,path,swap"];
const LIST_INHIBITORS: [&str; 5] =
    ["call", "org.freedesktop.login1", "/org/freedesktop/login1", "org.freedesktop.login1.Manager", "ListInhibitors"];

/// Examines the host. `has_program` searches its PATH. `data` has the paths of the pods' directories, one on each line.
pub(super) fn examine(has_program: impl Fn(&str) -> bool, data: &str) -> anyhow::Result<HostReport> {
    // This is the test of sd_booted(3).
    if !Path::new("/run/systemd/system").is_dir() {
        return Ok(unsupported(HostReport::NO_SYSTEMD));
    }
    if !has_program("systemctl") {
        return Ok(unsupported("it has no systemctl in the usual directories"));
    }
    let mut report = HostReport::default();
    parse::units(&output("systemctl", &LIST_UNITS)?, &mut report);
    // Without logind there are no inhibitors, and the call would start it.
    let is_active = |unit: &str| report.active.iter().any(|active| active == unit);
    if is_active("systemd-logind.service") && is_active("dbus.socket") {
        let listed = output("busctl", &LIST_INHIBITORS)?;
        report.inhibitors = parse::inhibitors(&listed)?;
        report.graceful_shutdown = parse::has_kubelet_inhibitor(&listed)?;
    }
    report.package_locks = package_locks(&PACKAGE_LOCKS)?;
    let mountinfo = read("/proc/1/mountinfo")?;
    add_mounts(&mountinfo, &mut report)?;
    add_pods(&mountinfo, data, &mut report);
    report.kernel = read("/proc/sys/kernel/osrelease")?.trim().to_owned();
    let images = file_names("/boot");
    let installed = images.iter().filter_map(|name| name.strip_prefix("vmlinuz-"));
    report.newer_kernel = newer_kernel(&report.kernel, installed).unwrap_or_default().to_owned();
    report.reboot_required = Some(HostFile { written_at: written_at(REBOOT_REQUIRED)? });
    Ok(report)
}

fn unsupported(why: &str) -> HostReport {
    HostReport { unsupported: why.to_owned(), ..HostReport::default() }
}

/// `None` if the file does not exist.
fn written_at(path: &str) -> anyhow::Result<Option<i64>> {
    match fs::metadata(path) {
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(None),
        file => Ok(Some(file.with_context(|| format!("cannot read {path}"))?.mtime())),
    }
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

fn add_pods(mountinfo: &str, data: &str, report: &mut HostReport) {
    let (host, running) = (mounts::Mount::list(mountinfo), containers::running());
    report.missed_mounts = containers::missed_mounts(&host, &report.mounts, &running);

    let first_pod_at = running.iter().filter_map(|container| container.started_at).min();
    for path in data.lines() {
        let state = directories::state(path, &host, first_pod_at);
        report.directories.extend(state.map(|state| (HostDirectory::key(path), state)));
    }
}

fn add_mounts(mountinfo: &str, report: &mut HostReport) -> anyhow::Result<()> {
    let table = if Path::new(FSTAB).try_exists()? { read(FSTAB)? } else { String::new() };
    let mut configured = mount_units();
    let mut in_fstab = BTreeSet::new();
    for entry in mounts::fstab(&table) {
        let point = resolved(entry.point);
        if entry.automounted_device.is_some_and(|device| !Path::new(&device).exists()) {
            report.without_device.push(point.clone());
        }
        report.shares.extend(entry.automounted_share.map(|share| (point.clone(), share)));
        in_fstab.insert(point.clone());
        *configured.entry(point).or_default() |= entry.is_mounted_at_boot;
    }
    mounts::add(mountinfo, &configured, report);
    mounts::add_listed(&in_fstab, &configured, report);

    require_linked_mounts(&DEFAULT_DATA_PATHS, &mut report.manual);
    require_linked_mounts(&DEFAULT_DATA_PATHS, &mut report.removable);
    Ok(())
}

/// Removes the mounts to which one of these paths leads through a symbolic link, so that they must return.
/// The service compares the other paths with the mount points itself, but it cannot follow a link.
fn require_linked_mounts(data_paths: &[&str], mounts: &mut Vec<String>) {
    for path in data_paths {
        let real = resolved((*path).to_owned());
        if real != *path {
            mounts.retain(|mount| !Path::new(&real).starts_with(mount));
        }
    }
}

/// The mount units. One is enabled if another unit wants or requires it, or its automount.
fn mount_units() -> mounts::Configured {
    let links = unit_files(&[".wants", ".requires"]).into_iter().flat_map(|(directory, _)| file_names(&directory));
    let enabled: BTreeSet<String> = links.map(|name| name.replace(".automount", ".mount")).collect();

    let mut configured = mounts::Configured::new();
    for (path, name) in unit_files(&[".mount"]) {
        if let Some(point) = read(&path).ok().and_then(|text| mounts::mount_unit(&text)) {
            *configured.entry(point).or_default() |= enabled.contains(&name);
        }
    }
    configured
}

/// The path and the name of each entry of the unit directories that has one of these suffixes.
fn unit_files(suffixes: &[&str]) -> Vec<(String, String)> {
    let mut files = Vec::new();
    for directory in UNIT_DIRECTORIES {
        for name in file_names(directory) {
            if suffixes.iter().any(|suffix| name.ends_with(suffix)) {
                files.push((format!("{directory}/{name}"), name));
            }
        }
    }
    files
}

/// Follows the symbolic links that lead to a mount point. The point itself is not accessed, because a share whose server
/// is down would block.
fn resolved(path: String) -> String {
    let point = Path::new(&path);
    let (Some(parent), Some(name)) = (point.parent(), point.file_name()) else { return path };
    let real = if has_link(parent, name) {
        point.canonicalize()
    } else {
        parent.canonicalize().map(|parent| parent.join(name))
    };
    real.map_or(path, |real| real.to_string_lossy().into_owned())
}

/// Whether a directory has a symbolic link of this name. Reads only the directory.
fn has_link(directory: &Path, name: &OsStr) -> bool {
    let mut entries = fs::read_dir(directory).into_iter().flatten().flatten();
    entries.any(|entry| entry.file_name() == name && entry.file_type().is_ok_and(|kind| kind.is_symlink()))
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
    fn a_file_is_missing_or_has_its_time_and_any_other_error_is_one() {
        let file = tempfile::NamedTempFile::new().expect("a file");
        file.as_file().set_modified(std::time::UNIX_EPOCH + std::time::Duration::from_secs(77)).unwrap();
        let path = file.path().to_str().expect("UTF-8");

        assert_eq!(written_at(path).unwrap(), Some(77));
        assert_eq!(written_at(&format!("{path}-other")).unwrap(), None);
        assert!(written_at(&format!("{path}/below")).is_err());
    }

    #[test]
    fn a_manual_mount_behind_a_link_to_data_must_return() {
        let directory = tempfile::tempdir().expect("a directory");
        let root = directory.path().canonicalize().unwrap().display().to_string();
        fs::create_dir_all(format!("{root}/ssd/longhorn")).unwrap();
        std::os::unix::fs::symlink("ssd/longhorn", format!("{root}/longhorn")).unwrap();

        let mut manual = vec![format!("{root}/backup"), format!("{root}/ssd")];
        require_linked_mounts(&[&format!("{root}/longhorn"), &format!("{root}/backup")], &mut manual);
        assert_eq!(manual, [format!("{root}/backup")]);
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
