//! Objects by the nodes whose answers they can change; namespaces do as well as nodes.

use std::collections::BTreeMap;

/// Whose answer an object can change.
pub(crate) enum Affects<'a> {
    /// That of every node.
    All,
    /// Those of these nodes.
    Nodes(Vec<&'a str>),
}

impl<'a> Affects<'a> {
    /// Everybody if something is wrong with it whoever asks, else the nodes that it is on.
    pub fn of(has_problem: bool, nodes: impl IntoIterator<Item = &'a str>) -> Self {
        if has_problem { Self::All } else { Self::Nodes(nodes.into_iter().collect()) }
    }
}

/// A list of which each node gets its part without a walk through all of it.
pub(crate) struct AffectedIndex<'a, T> {
    global: Vec<(usize, T)>,
    by_node: BTreeMap<&'a str, Vec<(usize, T)>>,
}

impl<'a, T: Copy> AffectedIndex<'a, T> {
    pub fn new(items: impl IntoIterator<Item = T>, mut affects: impl FnMut(T) -> Affects<'a>) -> Self {
        let mut grouped = Self { global: Vec::new(), by_node: BTreeMap::new() };
        for (index, item) in items.into_iter().enumerate() {
            match affects(item) {
                Affects::All => grouped.global.push((index, item)),
                Affects::Nodes(nodes) => {
                    for node in nodes {
                        grouped.by_node.entry(node).or_default().push((index, item));
                    }
                }
            }
        }
        grouped
    }

    /// What concerns a node, each once, in the order of the list.
    pub fn of(&self, node: &str) -> Vec<T> {
        let own = self.by_node.get(node).into_iter().flatten();
        self.global.iter().chain(own).copied().collect::<BTreeMap<_, _>>().into_values().collect()
    }
}
