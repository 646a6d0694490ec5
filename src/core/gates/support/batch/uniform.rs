//! Shares one finding among all healthy workers for the cluster-wide gates at `start`.
//!
//! A gate's outlier nodes are evaluated individually. Two of the other nodes in each pool and zone are sampled, and
//! their finding is reused only if it is the same apart from the node name. A gate opts in with `Options::batch`.

use std::collections::{BTreeMap, BTreeSet};

use crate::api::{Evidence, Finding};
use crate::facts::Node;
use crate::gates::parallel::busy_nodes;
use crate::gates::{GateInput, GateSpec};
use crate::scheduling::fleet::Topology;

/// Returns the finding for each input, or `None` if the gate must be evaluated per node.
pub(super) fn check_each(
    gate: &GateSpec,
    no_target: &GateInput<'_>,
    inputs: &[GateInput<'_>],
    special: &BTreeSet<&str>,
) -> Option<Vec<Finding>> {
    let busy = busy_nodes(no_target);
    let mut locations: BTreeMap<(Option<&str>, &str), BTreeSet<&str>> = BTreeMap::new();
    for node in no_target.facts.nodes.valid().filter(|node| !node.is_ignored(no_target.settings)) {
        let (name, topology) = (node.metadata.name.as_str(), Topology::for_node(no_target.settings, node));
        if !special.contains(name) && !busy.contains(name) && !topology.is_server {
            locations.entry((topology.pool_name(), topology.zone)).or_default().insert(name);
        }
    }
    let models: Vec<_> = locations.values().filter_map(|plain| Some((plain, model(gate, inputs, plain)?))).collect();
    let result = |input: &GateInput<'_>| match models.iter().find(|(plain, _)| plain.contains(input.target)) {
        Some((_, Model { finding, node: Some(node) })) => retarget(finding, node, input.target),
        Some((_, Model { finding, node: None })) => finding.clone(),
        None => (gate.check)(input),
    };
    (!models.is_empty()).then(|| inputs.iter().map(result).collect())
}

/// The finding that some workers share, and the node name in it, if any.
struct Model<'a> {
    finding: Finding,
    node: Option<&'a str>,
}

fn model<'a>(gate: &GateSpec, inputs: &[GateInput<'a>], plain: &BTreeSet<&str>) -> Option<Model<'a>> {
    // Sample from the end, because messages and evidence name the first nodes of a list.
    let mut samples = inputs.iter().rev().filter(|input| plain.contains(input.target));
    let (first, other) = (samples.next()?, samples.next()?);
    let (finding, second_sample) = ((gate.check)(first), (gate.check)(other));
    let node = (finding != second_sample).then_some(first.target);
    node.is_none_or(|node| retarget(&finding, node, other.target) == second_sample).then_some(Model { finding, node })
}

/// The names of the nodes that match a predicate.
pub(crate) fn nodes_that<'a>(input: &GateInput<'a>, matches: impl Fn(&Node) -> bool) -> BTreeSet<&'a str> {
    input.facts.nodes.valid().filter(|node| matches(node)).map(|node| node.metadata.name.as_str()).collect()
}

/// Copies a finding and replaces the node name in it.
fn retarget(finding: &Finding, from: &str, to: &str) -> Finding {
    let mut finding = finding.clone();
    let mut evidence: Vec<&mut Evidence> = finding.evidence.iter_mut().collect();
    let mut messages = vec![&mut finding.message];
    for problem in &mut finding.problems {
        evidence.extend(&mut problem.evidence);
        messages.push(&mut problem.message);
    }
    let texts = evidence.into_iter().flat_map(|evidence| {
        [evidence.object.text_mut(), &mut evidence.field, &mut evidence.value, &mut evidence.wanted]
    });
    let own = finding.explanation.iter_mut().flat_map(|own| {
        let crate::api::Explanation { headline, cause, remedy, evidence, .. } = &mut **own;
        [headline, cause, remedy].into_iter().chain(evidence)
    });
    for text in texts.chain(own).chain(messages) {
        *text = replace_node_name(text, from, to);
    }
    finding
}

/// Node names are DNS subdomains.
pub(crate) fn is_name_boundary(c: char) -> bool {
    !c.is_ascii_alphanumeric() && c != '-' && c != '.'
}

/// Replaces each complete occurrence of a node name. For example, `worker1` does not match `worker10`.
pub fn replace_node_name(text: &str, from: &str, to: &str) -> String {
    let mut new = String::with_capacity(text.len());
    for word in text.split_inclusive(is_name_boundary) {
        match word.strip_prefix(from).filter(|end| end.chars().all(is_name_boundary)) {
            Some(end) => new.extend([to, end]),
            None => new.push_str(word),
        }
    }
    new
}
