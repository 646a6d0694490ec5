//! Tests `maint explain`.

use maint_core::api::{Outcome, Phase, Reason};
use maint_core::gates::GATES;

use crate::support::maint;
use crate::tidy::files;

#[test]
fn lists_every_gate_and_reason_by_default() {
    let run = maint(&["explain"]);
    assert_eq!(run.code, 0, "{run}");
    for gate in GATES {
        assert!(run.stdout.contains(&format!("\n{} (", gate.id)), "{}: {run}", gate.id);
    }
    for reason in Reason::ALL {
        assert!(run.stdout.contains(&format!("    {reason}\n")), "{reason}: {run}");
    }
}

#[test]
fn every_gate_and_every_reason_can_be_explained() {
    for gate in GATES {
        let run = maint(&["explain", gate.id.as_str()]);
        assert_eq!(run.code, 0, "{run}");
        for part in [gate.doc, gate.default_policy.as_str(), gate.moments[0].as_str()] {
            assert!(run.stdout.contains(part), "{part}: {run}");
        }
    }
    for reason in [Reason::LonghornVolumeRebuilding, Reason::ObservationFailed] {
        let run = maint(&["explain", reason.as_str()]);
        assert_eq!(run.code, 0, "{run}");
        assert!(run.stdout.contains(reason.as_str()) && run.stdout.contains("Reported by: "), "{run}");
    }
}

#[test]
fn every_outcome_phase_check_and_operation_can_be_explained() {
    let mut names: Vec<String> = Outcome::ALL.iter().map(ToString::to_string).collect();
    names.extend(Phase::ALL.iter().map(ToString::to_string));
    names.extend(maint_core::health::ProblemKind::ALL.iter().map(ToString::to_string));
    names.extend(maint_core::post_check::ids().into_iter().map(str::to_owned));
    let operations = files("runbooks/operations", ".md");
    names.extend(operations.iter().filter_map(|path| Some(path.file_stem()?.to_str()?.to_owned())));
    let list = maint(&["explain"]).stdout;
    for name in names {
        let run = maint(&["explain", &name]);
        assert!(run.code == 0 && run.stdout.lines().count() > 2 && list.contains(&name), "{run}");
    }
    assert!(maint(&["explain", "nodenotback"]).stdout.contains("console and power"));
}

#[test]
fn ignores_case_and_suggests_the_nearest_name() {
    assert_eq!(maint(&["explain", "halted"]).code, 0);
    let rows = [
        ("longhorn-volume", "longhorn-volumes"),
        ("LonghornVolumeRebuild", "LonghornVolumeRebuilding"),
        ("PodWithoutControler", "PodWithoutController"),
    ];
    for (typo, nearest) in rows {
        let run = maint(&["explain", typo]);
        assert_eq!(run.code, 2, "{run}");
        let expected = format!("error: unknown name `{typo}`, did you mean `{nearest}`?\n");
        assert!(run.stderr.starts_with(&expected), "{run}");
    }
}

/// The answer to words that are no name.
fn search(words: &str) -> String {
    let run = maint(&["explain", words]);
    assert_eq!((run.code, run.stderr.as_str()), (2, ""), "{run}");
    run.stdout
}

/// The section that the words name, or else the first that they lead to.
fn best_section(words: &str) -> String {
    let run = maint(&["explain", words]);
    if run.code == 0 {
        return run.stdout;
    }
    let command = run.stdout.lines().nth(2).unwrap_or_else(|| panic!("{run}"));
    maint(&["explain", command.trim_start().trim_start_matches("maint explain ")]).stdout
}

#[test]
fn a_search_prints_headings_and_a_few_names_or_else_the_symptoms() {
    let text = search("LONGHORN volume");
    let (section, more) = text.split_once("has more on:").expect("suggestions");
    let names = more.lines().filter(|line| line.split(' ').count() == 2 && line.contains("onghorn"));
    assert!(section.starts_with("No page has the name") && (1..=5).contains(&names.count()), "{text}");

    for words in ["xylophone", " "] {
        assert!(search(words).contains("with a symptom:\n- Why did my node not reboot?\n"));
    }

    let run = maint(&["explain", "vacation", "-o", "json"]);
    assert_eq!((run.code, run.stdout.as_str()), (2, ""), "{run}");
}

#[test]
fn an_everyday_word_leads_to_its_guide() {
    let rows = [
        ("pause", "schedule"),
        ("UPS", "power-off"),
        ("upgrade k3s", "updates"),
        ("slack", "first-night"),
        ("pre-pull", "drain"),
        ("hostPath", "drain"),
        ("vacation", "schedule"),
        ("power off", "power-off"),
        ("power off cluster", "power-off"),
        ("pods pending after power on", "symptoms"),
        ("node stuck cordoned", "symptoms"),
        ("replace disk", "nodes"),
        ("swap disk", "nodes"),
        ("backup", "drain"),
        ("change window", "schedule"),
        ("drain", "drain"),
        ("how do I stop reboots", "schedule"),
        ("pausing", "schedule"),
        ("how do I replace a disk", "nodes"),
    ];
    for (word, guide) in rows {
        let text = best_section(word);
        assert!(text.contains(&format!("From runbooks/guide/{guide}.md.")), "{word}: {text}");
        assert!(word == "backup" || !text.contains("BackupRunning"), "{text}");
    }
    assert!(search("pause").contains("\n- halt\n") && search("unhalt").contains("`maint help unhalt`"));
    assert!(best_section("pause").contains("maint skip n2"), "a title is no answer without text");
    for heading in ["Upgrade", "Uninstall"] {
        let run = maint(&["explain", &heading.to_lowercase()]);
        assert!(run.code == 0 && run.stdout.starts_with(&format!("# {heading}\n")), "{run}");
    }
    assert_eq!(maint(&["explain", "upgrade", "k3s"]).stdout, best_section("upgrade k3s"));
}

#[test]
fn without_a_fitting_heading_a_search_lists_three_with_their_commands() {
    for words in [
        "hold",
        "maint is down",
        "replace node",
        "only on weekends",
        "emptyDir",
        "why didn't my node reboot last night",
    ] {
        let text = search(words);
        assert!(text.starts_with("No page has the name") && !text.contains("\nFrom "), "{text}");

        let lines: Vec<&str> = text.lines().skip(1).take_while(|line| !line.is_empty()).collect();
        assert_eq!(lines.len(), 6, "{text}");
        for pair in lines.chunks(2) {
            let heading = pair[0].strip_prefix("- ").expect("a heading");
            let name = pair[1].trim_start().strip_prefix("maint explain ").expect("a command");
            let run = maint(&["explain", name]);
            assert!(run.code == 0 && run.stdout.starts_with(&format!("# {heading}\n")), "{run}");
        }
    }
}

#[test]
fn a_contraction_counts_as_its_words() {
    assert!(best_section("why didn't my node reboot").starts_with("# Why did my node not reboot?\n"));
    assert!(search("why didn't my node reboot last night").contains(":\n- Why did my node not reboot?\n"));
}

#[test]
fn a_condition_does_not_read_as_the_state_of_the_cluster() {
    for check in ["shutdown", "runs", "unclean-stop"] {
        let text = maint(&["explain", check]).stdout;
        assert!(text.starts_with(&format!("# {check}\n\nThis is a check of")) && !text.contains("]("), "{text}");
        assert!(text.contains("What it verifies: ") && !text.contains("The cluster is not"), "{text}");
    }
    assert!(maint(&["explain", "shutdown"]).stdout.ends_with("see `maint help shutdown`.\n"));

    let text = maint(&["explain", "run-left-problem"]).stdout;
    assert!(text.contains("Level: attention") && text.contains("Level: warning"), "{text}");
}

#[test]
fn json() {
    let run = maint(&["explain", "longhorn-volumes", "-o", "json"]);
    let document: serde_json::Value = serde_json::from_str(&run.stdout).expect("one document");
    assert_eq!(document["apiVersion"], "maint.dev/v1");
    assert_eq!(document["gate"]["id"], "longhorn-volumes");
}
