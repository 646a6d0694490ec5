//! Objects by the nodes whose answers they can change; namespaces do as well as nodes.

use std::collections::BTreeMap;

/// Whose answer an object can change.
pub(crate) enum Concerns<'a> {
    /// That of every node.
    All,
    /// Those of these nodes.
    Nodes(Vec<&'a str>),
}

impl<'a> Concerns<'a> {
    /// Everybody if something is wrong with it whoever asks, else the nodes that it is on.
    pub fn of(wrong: bool, nodes: impl IntoIterator<Item = &'a str>) -> Self {
        if wrong { Self::All } else { Self::Nodes(nodes.into_iter().collect()) }
    }
}

/// A list of which each node gets its part without a walk through all of it.
pub(crate) struct Spread<'a, T> {
    of_all: Vec<(usize, T)>,
    by_node: BTreeMap<&'a str, Vec<(usize, T)>>,
}

impl<'a, T: Copy> Spread<'a, T> {
    pub fn new(items: impl IntoIterator<Item = T>, mut concerns: impl FnMut(T) -> Concerns<'a>) -> Self {
        let mut spread = Self { of_all: Vec::new(), by_node: BTreeMap::new() };
        for (index, item) in items.into_iter().enumerate() {
            match concerns(item) {
                Concerns::All => spread.of_all.push((index, item)),
                Concerns::Nodes(nodes) => {
                    for node in nodes {
                        spread.by_node.entry(node).or_default().push((index, item));
                    }
                }
            }
        }
        spread
    }

    /// What concerns a node, each once, in the order of the list.
    pub fn of(&self, node: &str) -> Vec<T> {
        let own = self.by_node.get(node).into_iter().flatten();
        self.of_all.iter().chain(own).copied().collect::<BTreeMap<_, _>>().into_values().collect()
    }
}
