//! Follows the manual's edits of `values.yaml`, and pastes its upgrades into a terminal.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::process::Command;

use maint_core::config::Settings;
use serde_json::Value;

use super::helm::{chart, overridden, settings};
use crate::support::{DUMP, folder, maint, root};
use crate::tidy::{assert_none, files, read_text, relative_path};

const FIRST_NIGHT: &str = "runbooks/guide/first-night.md";

/// The first code block of a page that contains the text.
pub(super) fn block(page: &str, text: &str) -> String {
    let page = read_text(&root().join(page));
    let mut blocks = page.split("```").skip(1).step_by(2).filter_map(|block| Some(block.split_once('\n')?.1));
    blocks.find(|block| block.contains(text)).unwrap_or_else(|| panic!("no block has {text}")).to_owned()
}

/// Replaces lines of the values with those of the excerpt.
fn edited(values: &str, excerpt: &str) -> String {
    let (folder, _) = folder(&[("values.yaml", values), ("excerpt", excerpt)]);
    let file = folder.path().join("values.yaml");
    let status = Command::new("python3")
        .args([&root().join("tests/nodes/edit_values.py"), &file])
        .stdin(fs::File::open(folder.path().join("excerpt")).expect("the excerpt"))
        .status();
    assert!(status.expect("Python runs").success(), "{excerpt}");
    read_text(&file)
}

/// What `maint init` writes for the image with the tag `old`, after the first step of the first night.
fn values_of_the_first_night() -> String {
    let written = maint(&["init", "--values", "--image", "maint.invalid/maint:old", "--from", DUMP]).stdout;
    written + &block(FIRST_NIGHT, "slack-url:")
}

#[test]
#[ignore = "needs helm and python3"]
fn a_setting_that_is_changed_after_the_first_night_takes_effect() {
    let approval = block(FIRST_NIGHT, "mode = \"approve\"");
    let text =
        edited(&values_of_the_first_night(), &format!("  {approval}  days = [\"sat\"]\n  zone = \"Europe/Berlin\""));
    let values: Value = serde_saphyr::from_str(&text).expect("YAML");

    let found = settings(&chart("maint", &values), "maint");
    let expected = "mode = 'approve'\nnotify.slack = [{ name = 'slack', url_file = '/etc/maint/secrets/slack-url' }]\n\
        windows = [{ name = 'nightly', days = ['sat'], start = '02:00', end = '05:00', zone = 'Europe/Berlin' }]";
    let expected = Settings::parse(expected, "expected").expect("valid");
    assert_eq!((found.mode, found.windows, found.notify), (expected.mode, expected.windows, expected.notify));
    assert_eq!(overridden("maint", &values), [""; 0]);
}

#[test]
fn ten_commands_lead_from_the_readme_to_mode_auto() {
    let readme = read_text(&root().join("README.md"));
    let installation = readme.split("\n## ").find(|section| section.starts_with("Install\n")).expect("the section");
    let pages = format!("{installation}{}", read_text(&root().join(FIRST_NIGHT)));
    let blocks = pages.split("```").skip(1).step_by(2).filter_map(|block| block.strip_prefix("sh\n"));
    let written = blocks.flat_map(str::lines).flat_map(|line| line.split(" && ")).count();

    // `maint init` prints one to load the image, and two to connect kured. Case `readme` counts those on real nodes.
    let commands = written + 3;
    assert!((6..=10).contains(&commands), "{commands} commands");
    println!("figure install.commands {commands} commands");
}

#[test]
fn no_example_has_the_settings_as_yaml() {
    let examples = [files("runbooks", ".md"), files("deploy", ".md"), files("deploy/flux", ".yaml")].concat();
    let with_yaml = examples.iter().filter(|path| read_text(path).lines().any(|line| line.trim() == "config:"));
    assert_none("use configToml", &with_yaml.map(|path| relative_path(path)).collect::<Vec<_>>());
}

/// Stands for each program of the upgrade. It records its call, and fails if that matches the pattern in `$FAILING`.
/// Like the real one, `ssh` takes all that waits in the terminal. `maint init` is real.
const PROGRAM: &str = r#"#!/bin/bash
call="${0##*/} $*"
echo "$call" >>calls
[[ $call != $FAILING ]] || exit 7
case $call in
  archive*) echo "maint.invalid/maint:$TAG" ;;
  "maint init"*) exec "$MAINT" "$@" --from "$DUMP" ;;
  ssh*) while read -r -t 0.05; do :; done ;;
esac
"#;

/// The upgrade in the manual of release 0.8.0, which users have in their scripts.
const RELEASED_UPGRADE: &str = r#"(
  set -eo pipefail
  image=$(deploy/image/archive --install-cli)
  load=$(maint init --values --image "$image" -o json |
    jq -r '.steps[].lines[] | select(startswith("scp ")) + " || exit"')
  sh -xc "$load"
  sed -i "/^image:/,/^[a-z]/s/^  tag: .*/  tag: \"${image##*:}\"/" values.yaml
  grep "^  tag: \"${image##*:}\"" values.yaml
  helm upgrade maint deploy/chart -n maint -f values.yaml --wait
  maint doctor
)
"#;

/// The exit code of an upgrade, the first two words of each call, and the values afterward.
type Upgraded = (Option<i32>, Vec<String>, String);

fn upgrade(values: &str, failing: &str, tag: &str) -> Upgraded {
    paste_upgrade(&block("deploy/README.md", "deploy/upgrade"), "bash", values, failing, tag)
}

fn paste_upgrade(commands: &str, shell: &str, values: &str, failing: &str, tag: &str) -> Upgraded {
    let (folder, path) = folder(&[("values.yaml", values), ("calls", "")]);
    for name in ["deploy/image/archive", "bin/maint", "bin/scp", "bin/ssh", "bin/helm"] {
        let program = folder.path().join(name);
        fs::create_dir_all(program.parent().expect("a folder")).expect("created");
        fs::write(&program, PROGRAM).expect("written");
        fs::set_permissions(&program, fs::Permissions::from_mode(0o755)).expect("executable");
    }

    fs::copy(root().join("deploy/upgrade"), folder.path().join("deploy/upgrade")).expect("copied");

    let status = Command::new("python3")
        .arg(root().join("tests/nodes/terminal.py"))
        .args(["--shell", shell, "--timeout", "60", commands])
        .env_clear()
        .envs([("HOME", path.as_str()), ("FAILING", failing), ("TAG", tag), ("MAINT", env!("CARGO_BIN_EXE_maint"))])
        .env("DUMP", root().join(DUMP))
        .env("PATH", format!("{path}/bin:/usr/bin:/bin"))
        .current_dir(&path)
        .output()
        .expect("Python runs")
        .status;

    let calls = read_text(&folder.path().join("calls"));
    let calls = calls.lines().map(|call| call.split(' ').take(2).collect::<Vec<_>>().join(" ")).collect();
    (status.code(), calls, read_text(&folder.path().join("values.yaml")))
}

#[test]
#[ignore = "needs zsh, jq and python3"]
fn the_upgrade_changes_only_the_tag_and_stops_at_the_first_failure() {
    let old = values_of_the_first_night() + "podLabels:\n  tag: mine\n";
    let new = old.replace("  tag: \"old\"", "  tag: \"new\"");
    assert_ne!(old, new);

    let load = ["scp target/maint-image.tar", "ssh -t"].repeat(3);
    let all = [&["archive --install-cli", "maint init"], load.as_slice(), &["helm upgrade", "maint doctor"]].concat();
    // The call that fails, the exit code, the number of calls, and the values afterward.
    let rows = [
        ("nothing", 0, 10, &new),
        ("archive *", 7, 1, &old),
        ("maint init *", 7, 2, &old),
        ("scp * worker1:*", 7, 3, &old),
        ("ssh -t worker2 *", 7, 6, &old),
        ("helm upgrade *", 7, 9, &new),
    ];
    for (failing, code, count, values) in rows {
        let found = upgrade(&old, failing, "new");
        assert_eq!((found.0, &found.2), (Some(code), values), "{failing}");
        assert_eq!(found.1, [&["helm status"], &all[..count]].concat(), "{failing}");

        for shell in ["bash", "zsh"] {
            let found = paste_upgrade(RELEASED_UPGRADE, shell, &old, failing, "new");
            assert_eq!((found.0, &found.2), (Some(code), values), "{shell}: {failing}");
            assert_eq!(found.1, all[..count], "{shell}: {failing}");
        }
    }
}

#[test]
#[ignore = "needs jq and python3"]
fn an_upgrade_that_cannot_succeed_changes_nothing() {
    let old = values_of_the_first_night();
    let from_registry = old.replace("maint.invalid/maint", "registry.example/maint");
    let pinned = old.replace("  pullPolicy:", "  digest: sha256:abc\n  pullPolicy:");

    // The values, the call that fails, the new tag, and the number of calls.
    let rows = [
        // Helm would keep the old image.
        ("image: {repository: maint.invalid/maint, tag: old}\n", "nothing", "new", 0),
        (pinned.as_str(), "nothing", "new", 0),
        // The registry would lack the tag.
        (from_registry.as_str(), "nothing", "new", 0),
        (old.as_str(), "helm status *", "new", 1),
        (old.as_str(), "nothing", "arm64-new", 3),
    ];
    for (values, failing, tag, count) in rows {
        let (code, calls, after) = upgrade(values, failing, tag);
        assert_eq!((code, calls.len(), after.as_str()), (Some(1), count, values), "{calls:?}");
    }
}

/// Stands for each program of the update of k3s, like [`PROGRAM`]. The servers come last by name, and `c` is up to date.
const K3S_PROGRAM: &str = r#"#!/bin/bash
call="${0##*/} $*"
echo "$call" >>"$TMPDIR/calls"
[[ $call != $FAILING ]] || exit 7
case $call in
  "curl -fLO"*) echo "$DOWNLOAD" >k3s ;;
  curl*) echo "$(echo program | sha256sum | cut -c-64)  k3s" && echo "$(sha256sum </dev/null | cut -c-64)  k3s-arm64" ;;
  "kubectl get node "*) if [[ $3 == "$ARM_NODE" ]]; then echo arm64; else echo amd64; fi ;;
  "kubectl get"*) jq -n 'def node(name; role; version): {metadata: {name: name, labels: {(role): "true"}},
      status: {nodeInfo: {kubeletVersion: version}}};
    {items: [node("a"; "agent"; "old"), node("c"; "agent"; "vX.Y.Z+k3s1"),
      node("y"; "node-role.kubernetes.io/etcd"; "old"), node("z"; "node-role.kubernetes.io/control-plane"; "old")]}' ;;
esac
"#;

/// Pastes the update of k3s. Returns its exit code, and the node and the unit of each `maint run`.
fn update_k3s(shell: &str, download: &str, failing: &str, arm_node: &str) -> (Option<i32>, Vec<String>) {
    let (folder, path) = folder(&[("calls", "")]);
    for name in ["curl", "kubectl", "maint", "scp"] {
        let program = folder.path().join(name);
        fs::write(&program, K3S_PROGRAM).expect("written");
        fs::set_permissions(&program, fs::Permissions::from_mode(0o755)).expect("executable");
    }

    let output = Command::new("python3")
        .arg(root().join("tests/nodes/terminal.py"))
        .args([
            "--shell",
            shell,
            "--timeout",
            "60",
            &block("runbooks/guide/updates.md", "--scope service-restart --yes"),
        ])
        .env("PATH", format!("{path}:{}", std::env::var("PATH").expect("a PATH")))
        .envs([("TMPDIR", path.as_str()), ("DOWNLOAD", download), ("ARM_NODE", arm_node), ("FAILING", failing)])
        .output()
        .expect("Python runs");

    let calls = read_text(&folder.path().join("calls"));
    let runs = calls.lines().filter_map(|call| {
        let (node, rest) = call.strip_prefix("maint run ")?.split_once(' ')?;
        Some(format!("{node} {}", rest.rsplit(' ').next()?))
    });
    (output.status.code(), runs.collect())
}

#[test]
#[ignore = "needs python3, jq and zsh"]
fn the_update_of_k3s_begins_with_the_servers_and_ends_at_a_failure() {
    let all = ["y k3s", "z k3s", "a k3s-agent"];
    let rows = [
        ("program", "nothing", 0, 3),
        ("damaged", "nothing", 1, 0),
        ("program", "kubectl get*", 7, 0),
        ("program", "maint run z*", 7, 2),
        ("program", "kubectl wait node/y*", 7, 1),
    ];
    for shell in ["bash", "zsh"] {
        for (download, failing, code, runs) in rows {
            let (actual_code, actual_runs) = update_k3s(shell, download, failing, "");
            assert_eq!(actual_code, Some(code), "{shell}: {download}, {failing}");
            assert_eq!(actual_runs, all[..runs], "{shell}: {download}, {failing}");
        }
        assert_eq!(update_k3s(shell, "program", "nothing", "z"), (Some(1), vec![all[0].to_owned()]), "{shell}");
    }
}
