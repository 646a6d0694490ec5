//! Gates about the cluster say the same at the start to every worker that is well, but for its name.
//!
//! Nodes that stand out for a gate are asked one by one. Of the others two are asked, and only if their answers agree
//! the rest gets the same. A gate opts in with `Options::batch`.

use std::collections::BTreeSet;

use crate::api::Finding;
use crate::facts::Node;
use crate::gates::control_plane::etcd;
use crate::gates::{GateInput, GateSpec};

/// The answer for each input; none where the gate has to be asked for each.
pub(super) fn check_each(
    gate: &GateSpec,
    no_target: &GateInput<'_>,
    inputs: &[GateInput<'_>],
    special: &BTreeSet<&str>,
) -> Option<Vec<Finding>> {
    let workers = no_target.facts.nodes.good().filter(|node| is_ordinary_worker(no_target, node));
    let plain: BTreeSet<&str> =
        workers.map(|node| node.metadata.name.as_str()).filter(|name| !special.contains(name)).collect();
    // From the end, since sentences and evidence name the first nodes of a list.
    let mut samples = inputs.iter().rev().filter(|input| plain.contains(input.target));
    let (one, other) = (samples.next()?, samples.next()?);
    let (model, second_sample) = ((gate.check)(one), (gate.check)(other));
    let names_its_node = model != second_sample;
    let finding_for = |target: &str| if names_its_node { retarget(&model, one.target, target) } else { model.clone() };
    let result = |input: &GateInput<'_>| {
        if plain.contains(input.target) { finding_for(input.target) } else { (gate.check)(input) }
    };
    (finding_for(other.target) == second_sample).then(|| inputs.iter().map(result).collect())
}

/// A worker that counts like any other.
fn is_ordinary_worker(no_target: &GateInput<'_>, node: &Node) -> bool {
    let ignored = no_target.settings.limits.ignore_nodes.contains(&node.metadata.name);
    !node.is_control_plane() && !etcd::is_marked(node) && !ignored
}

/// The names of the nodes that match a predicate.
pub(crate) fn nodes_that<'a>(input: &GateInput<'a>, matches: impl Fn(&Node) -> bool) -> BTreeSet<&'a str> {
    input.facts.nodes.good().filter(|node| matches(node)).map(|node| node.metadata.name.as_str()).collect()
}

/// The finding of one node, said to another.
fn retarget(finding: &Finding, from: &str, to: &str) -> Finding {
    let mut finding = finding.clone();
    let evidence = finding.evidence.iter_mut();
    let texts = evidence.flat_map(|one| [&mut one.object, &mut one.field, &mut one.value, &mut one.wanted]);
    for text in texts.chain([&mut finding.message]) {
        *text = replace_node_name(text, from, to);
    }
    finding
}

/// Names of nodes are DNS subdomains.
pub(crate) fn is_name_boundary(c: char) -> bool {
    !c.is_ascii_alphanumeric() && c != '-' && c != '.'
}

/// A text with another name wherever a node's name stands as a whole: `worker1` is not in `worker10`.
pub(crate) fn replace_node_name(text: &str, from: &str, to: &str) -> String {
    let mut new = String::with_capacity(text.len());
    for word in text.split_inclusive(is_name_boundary) {
        match word.strip_prefix(from).filter(|end| end.chars().all(is_name_boundary)) {
            Some(end) => new.extend([to, end]),
            None => new.push_str(word),
        }
    }
    new
}
