//! Indexes objects by the nodes whose findings they can affect. The index also works with namespaces as keys.

use std::collections::BTreeMap;

/// The nodes whose findings an object can affect.
pub(crate) enum Affects<'a> {
    /// Every node.
    All,
    /// Only these nodes.
    Nodes(Vec<&'a str>),
}

impl<'a> Affects<'a> {
    /// All nodes if the object has a problem regardless of the target, otherwise the given nodes.
    pub fn from_nodes(has_problem: bool, nodes: impl IntoIterator<Item = &'a str>) -> Self {
        if has_problem { Self::All } else { Self::Nodes(nodes.into_iter().collect()) }
    }
}

/// A list from which each node gets its items without a full scan.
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

    /// The items that affect a node, without duplicates and in list order.
    pub fn of(&self, node: &str) -> Vec<T> {
        let own = self.by_node.get(node).into_iter().flatten();
        self.global.iter().chain(own).copied().collect::<BTreeMap<_, _>>().into_values().collect()
    }
}
