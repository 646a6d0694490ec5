//! Tests `maint config` and `--config`.

use crate::support::{DUMP, Run, assert_run, folder, maint, maint_with, root};
use crate::tidy::{files, read_text};

#[test]
fn the_shipped_file_is_valid() {
    let run = maint(&["config", "check", "config/maint.toml"]);
    assert_eq!((run.code, run.stdout.as_str()), (0, "config/maint.toml is valid\n"), "{run}");
}

/// The tests of the parser give each of these lines a duration.
#[test]
fn the_shipped_file_has_every_key_in_seconds() {
    let shipped = read_text(&root().join("config/maint.toml"));
    let mut keys = Vec::new();
    for path in files("src/core/config", ".rs").into_iter().chain([root().join("src/core/config.rs")]) {
        let source = read_text(&path);
        let fields = source.lines().filter_map(|line| Some(line.strip_prefix("    pub ")?.split_once(": ")?.0));
        keys.extend(fields.filter(|name| name.ends_with("_seconds")).map(|name| format!("{name} = ")));
    }
    assert!(keys.len() >= 29, "{keys:?}");
    for key in &keys {
        let lines = shipped.lines().filter(|line| line.trim_start_matches("# ").starts_with(key));
        assert!(lines.count() >= keys.iter().filter(|other| *other == key).count(), "config/maint.toml lacks {key}");
    }
}

/// The parser's tests compare the file with the defaults, which lack these keys.
#[test]
fn the_shipped_file_has_every_optional_key() {
    let shipped = read_text(&root().join("config/maint.toml"));
    let mut keys = Vec::new();
    for path in files("src/core/config", ".rs").into_iter().chain([root().join("src/core/config.rs")]) {
        let source = read_text(&path);
        // Only a struct that derives its parser has keys as its fields.
        let tables =
            source.split("#[derive(").filter(|item| item.lines().next().is_some_and(|all| all.contains("Deserialize")));
        let fields =
            tables.flat_map(str::lines).filter_map(|line| line.strip_prefix("    pub ")?.split_once(": Option<"));
        keys.extend(fields.map(|(name, _)| name.to_owned()));
    }
    assert!(keys.iter().any(|key| key == "cluster_name"), "{keys:?}");

    let words: Vec<&str> = shipped.split(|c: char| !c.is_ascii_alphanumeric() && c != '_').collect();
    keys.retain(|key| !words.contains(&key.as_str()));
    assert!(keys.is_empty(), "config/maint.toml lacks {keys:?}");
}

#[test]
fn shows_the_effective_configuration_as_toml() {
    let defaults = maint(&["config", "show"]);
    assert_run!("config_show", defaults);
    // The output round-trips.
    let (_folder, path) = folder(&[("shown.toml", &defaults.stdout)]);
    let again = maint(&["config", "show", "--config", &format!("{path}/shown.toml")]);
    assert_eq!(again.stdout, defaults.stdout);
    let other = maint(&["config", "show", "-n", "elsewhere"]);
    assert!(other.stdout.starts_with("namespace = \"elsewhere\"\n"), "{other}");
}

#[test]
fn all_errors_are_shown_at_once() {
    let text = "\
namspace = \"maint\"

[limits]
max_unavailable = 0
max_unavailble = 2

[gates]
longhorn-volume = \"warn\"
control = \"off\"
attachments = \"of\"

[scopes.disk-swap]
strategy = \"drain\"
";
    let (_folder, path) = folder(&[("maint.toml", text)]);
    let file = format!("{path}/maint.toml");
    assert_run!("config_errors", maint(&["config", "check", &file]).without(&path));
    for run in [
        maint(&["check", "--from", DUMP, "--config", &file]),
        maint_with(&["config", "show"], &[("MAINT_CONFIG", &file)]),
    ] {
        assert_eq!(run.code, 1, "{run}");
        assert_eq!(run.stdout, "", "nothing is evaluated with an invalid file: {run}");
    }
    let colored = maint(&["config", "check", &file, "--color", "always"]);
    assert!(colored.stderr.contains('\u{1b}'), "{colored}");
}

#[test]
fn warns_about_settings_with_which_nothing_starts() {
    let run = check("mode = 'auto'");
    assert!(run.code == 0 && run.stderr.starts_with("warning: mode is auto, but no window is configured"), "{run}");
}

fn check(text: &str) -> Run {
    let (_folder, path) = folder(&[("maint.toml", text)]);
    maint(&["config", "check", &format!("{path}/maint.toml")]).without(&path)
}

#[test]
fn timing_that_the_service_refuses_is_an_error() {
    for key in ["lease_seconds = 21", "renew_deadline_seconds = 25", "retry_seconds = 7", "renew_deadline_seconds = 9"]
    {
        let run = check(&format!("[election]\n{key}"));
        assert_eq!((run.code, run.stdout.as_str()), (1, ""), "{run}");
        assert!(run.stderr.starts_with("error: election.") && run.stderr.contains("DUMP/maint.toml:2:"), "{run}");
    }
    let (_folder, path) = folder(&[("maint.toml", "election.lease_seconds = 21")]);
    assert_eq!(maint(&["windows", "--config", &format!("{path}/maint.toml")]).code, 0);
}

#[test]
fn blackouts_are_shown_in_words() {
    let text = "blackouts = [{ name = 'holiday', from = '01-08', to = '05-08', zone = 'Europe/Berlin' }]";
    assert_run!("config_blackout", check(text));
}

#[test]
fn doctor_warns_of_a_hook_that_selects_no_node() {
    let text = "hooks = [{ name = 'ceph', selector = 'storage=Ceph', pre.http.url = 'https://a.example' }]";
    let (_folder, path) = folder(&[("maint.toml", text)]);
    let run = maint(&["doctor", "--from", DUMP, "--config", &format!("{path}/maint.toml")]);
    assert!(run.stdout.contains("hook ceph selects no node"), "{run}");
}

#[test]
fn rejects_invalid_files() {
    let rows: &[(&str, &str, &str)] = &[
        ("syntax", "namespace = \n[limits\n", "error: "),
        ("YAML", "namespace: maint\n", "error: "),
        ("a wrong type", "[limits]\nmax_unavailable = \"1\"\n", "error: invalid type: string \"1\", expected u32\n"),
    ];
    for (name, text, expected) in rows {
        let (_folder, path) = folder(&[("maint.toml", text)]);
        let run = maint(&["config", "check", &format!("{path}/maint.toml")]).without(&path);
        assert_eq!(run.code, 1, "{name}: {run}");
        assert!(run.stderr.starts_with(expected) && run.stderr.contains("--> DUMP/maint.toml:"), "{name}: {run}");
    }
    let run = maint(&["config", "check", "no/such.toml"]);
    assert_eq!(run.code, 1, "{run}");
    assert!(run.stderr.starts_with("error: cannot read no/such.toml: No such file"), "{run}");
    let run = maint(&["config", "check"]);
    assert_eq!(run.code, 2, "{run}");
}

#[test]
fn applies_a_configured_scope_and_policy() {
    let text = "[scopes.disk-swap]\nstrategy = \"drain\"\nreboots = false\n[gates]\nattachments = \"off\"\n";
    let (_folder, path) = folder(&[("maint.toml", text)]);
    let run =
        maint(&["check", "worker2", "--from", DUMP, "--scope", "disk-swap", "--config", &format!("{path}/maint.toml")]);
    assert_eq!(run.code, 0, "{run}");
    assert!(run.stdout.contains("scope disk-swap, strategy drain (set in the configuration)"), "{run}");
    assert!(!run.stdout.contains(" attachments "), "{run}");
}

#[test]
fn json_lists_the_errors() {
    let (_folder, path) = folder(&[("maint.toml", "\nmod = \"auto\"\n")]);
    let errors = |name: &str| {
        let run = maint(&["config", "check", &format!("{path}/{name}"), "-o", "json"]);
        let document: serde_json::Value = serde_json::from_str(&run.stdout).expect("one document");
        assert_eq!((run.code, &document["valid"]), (1, &false.into()), "{run}");
        document["errors"].clone()
    };
    let expected =
        serde_json::json!([{"line": 2, "column": 1, "message": "unknown key `mod`", "help": "did you mean `mode`?"}]);
    assert_eq!(errors("maint.toml"), expected);
    assert!(errors("missing.toml")[0]["message"].as_str().is_some_and(|text| text.starts_with("cannot read")));
}
