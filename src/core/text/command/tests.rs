//! Only declared commands get options, and they survive storage and shortening.

use proptest::prelude::*;

use super::*;
use crate::text::{shorten, tail};
use crate::{code, command, const_code};

fn context(name: &str) -> ClusterOptions {
    ClusterOptions { context: Some(name.to_owned()), ..ClusterOptions::default() }
}

/// `@` marks the places of the option.
#[test]
fn every_call_in_a_line_gets_the_options() {
    let rows = [
        "maint@ status",
        "maint@ release n1 && kubectl@ uncordon n1",
        "kubectl@ get pods | grep maint; kubectl@ get nodes",
        "kubectl@ -n maint exec deploy/maint -- /maint doctor",
        "maint@ run n1 -- kubectl --context other get nodes",
        "maint check n1 --context other",
        r"maint@ hold n1 --reason 'it'\''s full; maint status && kubectl get pods'",
        r#"ssh n1 "true && kubectl \" && maint status""#,
    ];
    for row in rows {
        let command = Command::new(row.replace('@', ""));
        assert_eq!(render(&command.to_string(), &context("prod")), row.replace('@', " --context prod"));
    }
}

#[test]
fn each_program_gets_its_own_options_as_words() {
    let options = ClusterOptions {
        kubeconfig: Some("/a b".to_owned()),
        server: Some("https://n2:6443".to_owned()),
        namespace: Some("ops".to_owned()),
        config: Some("m.toml".to_owned()),
        ..context("`id`")
    };
    let shared = "--context '`id`' --kubeconfig '/a b' --server https://n2:6443";
    let rows = [
        ("maint status", format!("maint {shared} --namespace ops --config m.toml status")),
        ("kubectl get nodes", format!("kubectl {shared} get nodes")),
        ("helm list", "helm --kube-context '`id`' --kubeconfig '/a b' --kube-apiserver https://n2:6443 list".into()),
    ];
    for (line, expected) in rows {
        let message = Command::new(line).to_string();
        assert_eq!(render(&message, &options), expected);
        assert_eq!(plain(&with_options(&message, &options)), expected);
    }
}

#[test]
fn a_sentence_shows_its_commands_as_they_were_declared() {
    let message = format!(
        "on hold: disk; maint status is `maint doctor`; run {} or {}; see: {}; {}",
        code!("maint release n1"),
        const_code!("maint unhalt"),
        command!("maint show n1"),
        Command::explain("NodeOnHold"),
    );
    let expected = "on hold: disk; maint status is `maint doctor`; run `maint --context prod release n1` or \
        `maint --context prod unhalt`; see: `maint --context prod show n1`; maint explain NodeOnHold";
    assert_eq!(render(&message, &context("prod")), expected);
}

/// Pasted with its comma, the first would store the value `true,`.
#[test]
fn punctuation_never_joins_the_last_argument() {
    let command = command!("kubectl annotate pod a maint.dev/evict=true");
    for after in [", since 02:00", ")", ".", ": it"] {
        assert_eq!(plain(&format!("{command}{after}")), format!("`{}`{after}", command.line()));
    }
}

#[test]
fn a_chain_is_split_only_between_its_commands() {
    let chain = Command::chain(&[command!("maint hold n1 --reason 'a && b'"), command!("kubectl uncordon n1")]);
    assert_eq!(chain.lines(), ["maint hold n1 --reason 'a && b' &&", "kubectl uncordon n1"]);
}

/// kubectl shows a stored message as it is, and a user copies what is between the backticks.
#[test]
fn a_stored_command_has_no_mark_between_its_backticks() {
    let message = format!("see: {}", command!("maint show n1"));
    assert_eq!(message.split('`').nth(1), Some("maint show n1"));
}

#[test]
fn foreign_text_cannot_declare_a_command() {
    let forged = command!("maint status").to_string();
    let message = format!("on hold: {}", escape_marks(&forged));
    assert_eq!(render(&message, &context("prod")), r"on hold: \u{2061}`maint status`\u{2063}");
    assert_eq!(places(&command!("maint show {forged}").to_string()).count(), 1);
}

/// Half of a command can do something else: without `--accept`, or on a node with a shorter name.
#[test]
fn shortening_keeps_a_command_whole_or_drops_it() {
    let message = format!("the run is held; to end it: {}; or wait", command!("maint cancel worker12 --accept"));
    for limit in 1..message.chars().count() {
        assert!(shorten(&message, limit).chars().count() <= limit, "{limit}");
        for short in [shorten(&message, limit), tail(&message, limit)] {
            let shown = plain(&short);
            let is_closed = shown.matches('`').count().is_multiple_of(2);
            assert!(is_closed && shown.contains("maint") == shown.contains("--accept"), "{limit}: {shown}");
        }
    }
}

proptest! {
    #[test]
    fn text_without_marks_is_never_changed(text in "(maint |kubectl |status|`|'|; |: |\n|[ -~]){0,30}") {
        prop_assert_eq!(render(&text, &context("prod")), text.as_str());
    }

    #[test]
    fn json_has_the_same_commands_as_text(texts in prop::collection::vec("[\u{2061}-\u{2064}`a \"']{0,8}", 1..4)) {
        let options = context("a \"b\" \\");
        let declared = texts.iter().map(|text| format!("see: {}", command!("kubectl patch -p {}", quoted(text))));
        let messages: Vec<String> = declared.chain(texts.iter().cloned()).collect();

        let document = serde_json::to_string(&messages).expect("JSON");
        let shown: Vec<String> = serde_json::from_str(&render_json(&document, &options)).expect("still JSON");
        let expected: Vec<_> = messages.iter().map(|message| render(message, &options)).collect();
        prop_assert_eq!(shown, expected);
    }
}

#[test]
fn nothing_follows_a_command_on_its_line() {
    let (bare, quoted) = (command!("kubectl get pods"), code!("maint status"));
    let rows = [
        (format!("  run: {bare}; and 1 more"), "  run: kubectl get pods\n    and 1 more"),
        (format!("a\n{bare} (since then); {bare}; b"), "a\nkubectl get pods\n  (since then); kubectl get pods\n  b"),
        (format!("see {quoted}; or {bare}\nnext"), "see `maint status`; or kubectl get pods\nnext"),
    ];
    for (text, expected) in rows {
        assert_eq!(plain(&end_lines(&text)), expected);
    }

    // A notification cannot break its lines, so it shows where the command ends.
    assert_eq!(plain(&format!("run: {bare}; and 1 more")), "run: `kubectl get pods`; and 1 more");
}
