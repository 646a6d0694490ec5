//! Runs the script of `deploy/k3s-upgrade/plan.yaml`, with stand-ins for the installed and the new k3s.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::process::Command;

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
    let plan = plan();
    for (old, new, installs) in rows {
        let (is_installed, refusal) = (installs == Ok(true), installs.err());
        let (_folder, path) = folder(&[("installed", &program(old)), ("release", &program(new))]);
        let [installed, release] = ["installed", "release"].map(|name| format!("{path}/{name}"));
        for file in [&installed, &release] {
            fs::set_permissions(file, fs::Permissions::from_mode(0o755)).expect("executable");
        }

        let script = plan["spec"]["upgrade"]["args"][0].as_str().expect("a script");
        let script = script.replace("/host/usr/local/bin/k3s", &installed).replace("/opt/k3s", &release);
        let output = Command::new("sh").args(["-ec", &script]).output().expect("it ran");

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
fn the_plan_takes_no_node_down_and_has_nothing_that_flux_substitutes() {
    let spec = &plan()["spec"];
    assert!(["cordon", "drain", "prepare"].iter().all(|key| spec.get(key).is_none()), "{spec}");
    assert!(!spec.to_string().contains("${") && spec["upgrade"]["command"] == serde_json::json!(["sh", "-ec"]));
}
