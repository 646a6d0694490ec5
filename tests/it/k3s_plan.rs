//! Runs the script of `deploy/k3s-upgrade/plan.yaml`, with stand-ins for the installed and the new k3s.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::process::{Command, Output};

use serde_json::Value;

use crate::support::folder;

fn plan() -> Value {
    serde_saphyr::from_str(include_str!("../../deploy/k3s-upgrade/plan.yaml")).expect("YAML")
}

/// A program that prints this version as k3s does. Without one, it cannot be executed.
fn program(version: &str) -> String {
    match version {
        "" => "#!/bin/sh\nexit 126\n".to_owned(),
        _ => format!("#!/bin/sh\necho 'k3s version {version} (0123abcd)'\necho 'go version go1.24.9'\n"),
    }
}

/// Runs the script on the files `installed` and `release` of a directory. `tools` defines shell functions for it.
fn run(path: &str, tools: &str) -> Output {
    let [installed, release] = ["installed", "release"].map(|name| format!("{path}/{name}"));
    for file in [&installed, &release] {
        fs::set_permissions(file, fs::Permissions::from_mode(0o755)).expect("executable");
    }

    let plan = plan();
    let script = plan["spec"]["upgrade"]["args"][0].as_str().expect("a script");
    let script = script.replace("/host/usr/local/bin/k3s", &installed).replace("/opt/k3s", &release);
    Command::new("sh").args(["-ec", &format!("{tools}{script}")]).output().expect("it ran")
}

#[test]
fn only_a_patch_release_is_installed() {
    let rows = [
        ("v1.34.4+k3s1", "v1.34.5+k3s1", Ok(true)),
        ("v1.34.9+k3s1", "v1.34.10+k3s1", Ok(true)),
        ("v1.34.5+k3s1", "v1.34.5+k3s2", Ok(true)),
        ("v1.34.5+k3s1", "v1.34.5+k3s1", Ok(false)),
        ("v1.34.10+k3s1", "v1.34.9+k3s1", Ok(false)),
        ("v1.34.5+k3s1", "v1.35.0+k3s1", Err("is not a patch release")),
        ("v1.34.5+k3s1", "v1.33.9+k3s1", Ok(false)),
        ("v1.34.5+k3s1", "", Err("cannot read both versions")),
        ("", "v1.34.5+k3s1", Err("cannot read both versions")),
    ];
    for (old, new, installs) in rows {
        let (is_installed, refusal) = (installs == Ok(true), installs.err());
        let (_folder, path) = folder(&[("installed", &program(old)), ("release", &program(new))]);
        let installed = format!("{path}/installed");
        let output = run(&path, "");

        let errors = String::from_utf8_lossy(&output.stderr);
        assert!(
            output.status.success() == refusal.is_none() && errors.contains(refusal.unwrap_or("")),
            "{old} to {new}: {errors}"
        );
        assert_eq!(fs::read_to_string(&installed).expect("read"), program(if is_installed { new } else { old }));
        assert_eq!(fs::read_to_string(format!("{installed}.previous")).ok(), is_installed.then(|| program(old)));
    }
}

#[test]
fn the_selinux_label_is_set_before_the_program_is_replaced() {
    const LABEL: &str = "system_u:object_r:container_runtime_exec_t:s0";
    let (old, new) = (program("v1.34.4+k3s1"), program("v1.34.5+k3s1"));
    // The exit codes of getfilecon and setfilecon. The first fails on a host without SELinux.
    for (get, set, is_installed) in [(0, 0, true), (0, 1, false), (1, 1, true)] {
        let (_folder, path) = folder(&[("installed", &old), ("release", &new)]);
        let tools = format!(
            "getfilecon() {{ printf '%s\\t{LABEL}\\n' \"$1\"; return {get}; }}\n\
             setfilecon() {{ echo \"set $*\"; return {set}; }}\n"
        );
        let output = run(&path, &tools);

        let is_labeled = String::from_utf8_lossy(&output.stdout).contains(&format!("set {LABEL} {path}/installed.new"));
        assert_eq!((output.status.success(), is_labeled), (is_installed, get == 0), "{output:?}");
        let installed = fs::read_to_string(format!("{path}/installed")).expect("read");
        assert_eq!(&installed, if is_installed { &new } else { &old });
    }
}

#[test]
fn the_plan_takes_no_node_down_and_has_nothing_that_flux_substitutes() {
    let spec = &plan()["spec"];
    assert!(["cordon", "drain", "prepare"].iter().all(|key| spec.get(key).is_none()), "{spec}");
    assert!(!spec.to_string().contains("${") && spec["upgrade"]["command"] == serde_json::json!(["sh", "-ec"]));
}
