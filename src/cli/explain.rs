//! `maint explain`: describes a gate, reason, outcome, phase or operation, and what to do about it. Needs no cluster.

mod answer;
mod custom;
mod guides;
mod runbooks;
mod search;
mod sections;
mod topics;

use clap::{Args, CommandFactory as _};
use maint_core::api::{GateId, Reason, names};
use maint_core::gates::custom::REASONS as CUSTOM_REASONS;
use maint_core::gates::{COMMON_REASONS, GATES, GateSpec, spec_of};
use maint_core::post_check::REASONS as POST_CHECK_REASONS;
use maint_core::run::CANARY_REASONS;
use maint_core::setup::REASONS as SETUP_REASONS;
use serde_json::{Value, json};

use super::terminal::Text;
use super::{Cli, Common, Exit, Failure, Output, terminal};

/// Arguments of `explain`.
#[derive(Debug, Args)]
pub struct Explain {
    /// A reason, outcome, phase, gate or operation, such as NodeNotBack, Held or longhorn-volumes; other words
    /// search the manual
    name: Vec<String>,
}

/// What a name refers to.
enum Subject {
    Gate(&'static GateSpec),
    Reason(Reason),
    Topic(topics::Topic),
}

impl Explain {
    /// Runs the subcommand.
    pub async fn run(&self, common: &Common) -> anyhow::Result<Exit> {
        let name = (!self.name.is_empty()).then(|| self.name.join(" "));
        let (text, mut document) = match &name {
            None => {
                let settings = common.installation_if_reachable().await?.settings;
                let own = settings.custom.iter().map(|gate| custom::describe(gate, &settings));
                let gates: Vec<Value> = GATES.iter().map(describe).chain(own).collect();
                let mut text = list();
                text.append(custom::list(&settings));
                (text, json!({"kind": "GateList", "gates": gates}))
            }
            Some(name) if matches!(name.to_lowercase().parse(), Ok(GateId::Custom(_))) && find(name).is_none() => {
                custom::explain(name, &common.installation_if_reachable().await?.settings)?
            }
            Some(name) => match find(name) {
                None => {
                    let Some(text) = answer::section_named(name) else { return print_answer(name, common) };
                    let document = json!({"kind": "Topic", "group": "Guides", "name": name, "runbook": text});
                    (Text::prose(&text).refilled(), document)
                }
                Some(Subject::Gate(gate)) => (format_gate(gate), json!({"kind": "Gate", "gate": describe(gate)})),
                Some(Subject::Reason(reason)) => {
                    let gates = gates_of(reason);
                    let runbook = runbooks::for_reason(reason, &gates);
                    let text = Text::prose(&without_links(&format_reason(reason, &runbook))).refilled();
                    (text, json!({"kind": "Runbook", "reason": reason, "gates": gates, "runbook": runbook}))
                }
                Some(Subject::Topic(topics::Topic { group, name, text })) => {
                    let document = json!({"kind": "Topic", "group": group, "name": name, "runbook": text});
                    let help = subcommand_help(name).map(|help| format!("\nFor the subcommand, see {help}.\n"));
                    (Text::prose(&(without_links(&text) + &help.unwrap_or_default())).refilled(), document)
                }
            },
        };
        document["apiVersion"] = json!(names::OUTPUT_API_VERSION);
        common.print(&document, |_, _| text)?;
        Ok(Exit::Success)
    }
}

/// Finds a gate, reason or topic, ignoring case.
fn find(name: &str) -> Option<Subject> {
    let reason = Reason::ALL.iter().copied().find(|reason| reason.as_str().eq_ignore_ascii_case(name));
    let gate = GateId::ALL.iter().copied().find(|gate| gate.as_str().eq_ignore_ascii_case(name)).and_then(spec_of);
    if let Some(gate) = gate {
        return Some(Subject::Gate(gate));
    }
    if let Some(reason) = reason {
        return Some(Subject::Reason(reason));
    }
    topics::all().into_iter().find(|topic| topic.name.eq_ignore_ascii_case(name)).map(Subject::Topic)
}

/// Prints what the manual has on words that are no name. The exit code tells a script that they are none.
fn print_answer(phrase: &str, common: &Common) -> anyhow::Result<Exit> {
    let known = GateId::ALL.iter().map(|gate| gate.as_str()).chain(Reason::ALL.iter().map(|reason| reason.as_str()));
    let known = known.chain(topics::all().into_iter().map(|topic| topic.name)).map(str::to_owned).collect();

    let nearest = match answer::to(phrase, known) {
        Ok(text) if common.output == Output::Text => {
            terminal::stdout(text.refilled())?;
            return Ok(Exit::Usage);
        }
        Ok(_) => String::new(),
        Err(nearest) => format!(", did you mean `{nearest}`?"),
    };
    Err(Failure::usage(format!("unknown name `{phrase}`{nearest}\n  help: `maint explain` lists all names")).into())
}

/// The command that describes the subcommand of this name, if there is one.
fn subcommand_help(name: &str) -> Option<String> {
    let command = Cli::command();
    let subcommand = command.find_subcommand(name).filter(|subcommand| !subcommand.is_hide_set())?;
    Some(format!("`maint help {}`", subcommand.get_name()))
}

/// Replaces each link to another page of the manual with its text. A terminal cannot follow it.
fn without_links(markdown: &str) -> String {
    replace_links(markdown, |label, _| label.to_owned())
}

/// Replaces each such link with what `replacement` makes of its text and its target.
fn replace_links(mut markdown: &str, replacement: fn(&str, &str) -> String) -> String {
    let mut text = String::new();
    while let Some((before, rest)) = markdown.split_once("](") {
        if let Some((start, label)) = before.rsplit_once('[')
            && let Some((target, after)) = rest.split_once(')')
            && is_page_or_section(target)
        {
            text.extend([start, replacement(label, target).as_str()]);
            markdown = after;
        } else {
            text.extend([before, "]("]);
            markdown = rest;
        }
    }
    text + markdown
}

/// Whether a link's target is in maint's own documents.
fn is_page_or_section(target: &str) -> bool {
    !target.contains("://") && (target.contains(".md") || target.starts_with('#'))
}

fn gates_of(reason: Reason) -> Vec<GateId> {
    let all = COMMON_REASONS.contains(&reason);
    GATES.iter().filter(|gate| all || gate.reasons.contains(&reason)).map(|gate| gate.id).collect()
}

fn describe(gate: &GateSpec) -> Value {
    json!({
        "id": gate.id, "doc": gate.doc, "moments": gate.moments, "reads": gate.reads, "reasons": gate.reasons,
        "defaultPolicy": gate.default_policy,
    })
}

fn list() -> Text {
    let mut text = Text::from("Gates, in the order in which they are reported. Run `maint explain NAME` for details.");
    for gate in GATES {
        text.section(format!("{} ({})", gate.id, gate.default_policy)).line(gate.doc);
        write_reasons(&mut text, gate.reasons);
    }
    for (title, reasons) in [
        ("any gate", COMMON_REASONS),
        ("the canary", CANARY_REASONS),
        ("the post-check", POST_CHECK_REASONS),
        ("doctor and init", SETUP_REASONS),
    ] {
        text.group().line(title);
        write_reasons(&mut text, reasons);
    }
    for group in topics::all().chunk_by(|a, b| a.group == b.group) {
        text.group().line(group.first().map_or("", |topic| topic.group).to_lowercase());
        text.indent(4).lines(group.iter().map(|topic| topic.name));
    }
    text
}

fn write_reasons(text: &mut Text, reasons: &[Reason]) {
    text.indent(4).lines(reasons.iter().map(|reason| reason.as_str()));
}

fn format_gate(gate: &GateSpec) -> Text {
    let moments: Vec<&str> = gate.moments.iter().map(|moment| moment.as_str()).collect();
    let reads: Vec<&str> = gate.reads.iter().map(|source| source.as_str()).collect();
    let reads = if reads.is_empty() { "nothing".to_owned() } else { reads.join(", ") };

    let mut text = Text::from(gate.id.as_str());
    text.indent(2)
        .line(format!("checks   {}", gate.doc))
        .line(format!("moments  {}", moments.join(", ")))
        .line(format!("reads    {reads}"))
        .line(format!("policy   {} unless set in [gates]", gate.default_policy))
        .line("reasons");
    write_reasons(&mut text, gate.reasons);
    text
}

fn format_reason(reason: Reason, runbook: &str) -> String {
    let gates: Vec<&str> = gates_of(reason).iter().map(|gate| gate.as_str()).collect();
    let reported_by = if COMMON_REASONS.contains(&reason) {
        "any gate".to_owned()
    } else if CUSTOM_REASONS.contains(&reason) {
        "any custom gate".to_owned()
    } else if POST_CHECK_REASONS.contains(&reason) {
        "the post-check".to_owned()
    } else if CANARY_REASONS.contains(&reason) {
        "the canary".to_owned()
    } else if SETUP_REASONS.contains(&reason) {
        "doctor and init".to_owned()
    } else {
        gates.join(", ")
    };
    format!("{runbook}\nReported by: {reported_by}\n")
}
