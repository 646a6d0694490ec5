//! Groups broken cells into a single path, a column, a row or the entire matrix.
//!
//! In one cell, a dead kubelet is indistinguishable from a broken tunnel, so the neighboring cells decide. On k3s and
//! RKE2, every node keeps a tunnel to every server. A server that joins late can lack tunnels for hours while all nodes
//! are Ready (k3s#14629), and an agent can keep a tunnel that the server has lost (k3s#13149). Diagonal cells use no
//! tunnel, so rows ignore them. A broken diagonal in a broken column indicates the kubelet itself.
//!
//! [`super::diagnosis`] turns the groups into messages.

use std::collections::{BTreeMap, BTreeSet};

crate::api::names! {
    /// The shape of a group of broken cells, from smallest to largest.
    Pattern, "pattern", {
        /// One API server and one node.
        Pair = "pair",
        /// Every API server with a conclusive result, and one node.
        Column = "column",
        /// One API server, and every node but its own.
        Row = "row",
        /// Every API server and every node but its own.
        Everything = "everything",
    }
}

/// A cell whose fresh dial has a conclusive result.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DialResult<'a> {
    /// The API server.
    pub server: &'a str,
    /// The node.
    pub node: &'a str,
    /// Whether the API server runs on this node.
    pub diagonal: bool,
    /// Whether the fresh dial failed.
    pub broken: bool,
}

/// Broken cells that belong together.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Group<'a> {
    /// Their shape.
    pub pattern: Pattern,
    /// The API server of a single path or a row.
    pub server: Option<&'a str>,
    /// The node of a single path or a column.
    pub node: Option<&'a str>,
    /// For a column, whether its diagonal cell is broken, if that is known. For a single path, `Some` if the path is
    /// the diagonal.
    pub diagonal_broken: Option<bool>,
    /// The broken cells: API server, node.
    pub cells: Vec<(&'a str, &'a str)>,
}

/// Groups the broken cells, largest shape first. Every broken cell is in at least one group.
pub fn groups<'a>(cells: &[DialResult<'a>]) -> Vec<Group<'a>> {
    let broken: Vec<&DialResult<'a>> = cells.iter().filter(|cell| cell.broken).collect();
    if broken.is_empty() {
        return Vec::new();
    }
    if is_everything(cells) {
        let cells = broken.iter().map(|cell| (cell.server, cell.node)).collect();
        let pattern = Pattern::Everything;
        return vec![Group { pattern, server: None, node: None, diagonal_broken: None, cells }];
    }
    let mut found = broken_lines(cells, Pattern::Row, |cell| cell.server);
    found.extend(broken_lines(cells, Pattern::Column, |cell| cell.node));
    let covered: BTreeSet<(&str, &str)> = found.iter().flat_map(|group| group.cells.iter().copied()).collect();
    let alone = broken.iter().filter(|cell| !covered.contains(&(cell.server, cell.node)));
    let paths: Vec<Group<'a>> = alone
        .map(|cell| Group {
            pattern: Pattern::Pair,
            server: Some(cell.server),
            node: Some(cell.node),
            diagonal_broken: cell.diagonal.then_some(true),
            cells: vec![(cell.server, cell.node)],
        })
        .collect();
    found.extend(paths);
    found
}

/// Whether all off-diagonal cells are broken, across at least two API servers and two nodes. Anything smaller is a row,
/// a column or a single path.
fn is_everything(cells: &[DialResult<'_>]) -> bool {
    let off_diagonal = || cells.iter().filter(|cell| !cell.diagonal);
    let servers: BTreeSet<&str> = off_diagonal().map(|cell| cell.server).collect();
    let nodes: BTreeSet<&str> = off_diagonal().map(|cell| cell.node).collect();
    servers.len() >= 2 && nodes.len() >= 2 && off_diagonal().all(|cell| cell.broken)
}

/// Finds fully broken rows or columns. A line needs at least two cells, and a column's broken diagonal counts as one.
fn broken_lines<'a>(cells: &[DialResult<'a>], pattern: Pattern, key: fn(&DialResult<'a>) -> &'a str) -> Vec<Group<'a>> {
    let mut by_key: BTreeMap<&'a str, Vec<&DialResult<'a>>> = BTreeMap::new();
    for cell in cells {
        by_key.entry(key(cell)).or_default().push(cell);
    }
    let mut found = Vec::new();
    for (name, line) in by_key {
        let off_diagonal = || line.iter().filter(|cell| !cell.diagonal);
        let diagonal_broken = line.iter().find(|cell| cell.diagonal).map(|cell| cell.broken);
        let enough = match pattern {
            Pattern::Column => off_diagonal().count() + usize::from(diagonal_broken == Some(true)) >= 2,
            _ => off_diagonal().count() >= 2,
        };
        if !enough || off_diagonal().next().is_none() || !off_diagonal().all(|cell| cell.broken) {
            continue;
        }
        let cells = line.iter().filter(|cell| cell.broken).map(|cell| (cell.server, cell.node)).collect();
        let (server, node) = if pattern == Pattern::Row { (Some(name), None) } else { (None, Some(name)) };
        found.push(Group { pattern, server, node, diagonal_broken, cells });
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each row uses `.` (reachable), `x` (broken) and a space (inconclusive). The diagonal is where the server and
    /// node names are equal.
    fn groups_of(rows: &[&str]) -> Vec<String> {
        const SERVERS: [&str; 3] = ["s1", "s2", "s3"];
        const NODES: [&str; 5] = ["s1", "s2", "s3", "a4", "a5"];
        let mut cells = Vec::new();
        for (server, row) in SERVERS.into_iter().zip(rows) {
            for (node, sign) in NODES.into_iter().zip(row.chars()).filter(|(_, sign)| *sign != ' ') {
                cells.push(DialResult { server, node, diagonal: server == node, broken: sign == 'x' });
            }
        }
        groups(&cells)
            .into_iter()
            .map(|group| {
                let name = format!("{}{}", group.server.unwrap_or_default(), group.node.unwrap_or_default());
                format!("{} {name} {}", group.pattern, group.cells.len()).replace("  ", " ")
            })
            .collect()
    }

    #[test]
    fn groups_by_shape() {
        let rows: [(&str, &[&str], &[&str]); 17] = [
            ("all reachable", &["...", "...", "..."], &[]),
            ("nothing conclusive", &["   ", "   ", "   "], &[]),
            ("one path", &["..x", "...", "..."], &["pair s1s3 1"]),
            ("a partly broken column", &["...x.", "...x.", "....."], &["pair s1a4 1", "pair s2a4 1"]),
            ("a late server", &[".xx", "...", "..."], &["row s1 2"]),
            ("a dead kubelet on a server: the diagonal too", &["..x", "..x", "..x"], &["column s3 3"]),
            ("a server with broken tunnels and a healthy kubelet", &["..x", "..x", "..."], &["column s3 2"]),
            ("a dead agent", &["...x", "...x", "...x"], &["column a4 3"]),
            ("two dead agents are two columns", &["...xx", "...xx", "...xx"], &["column a4 3", "column a5 3"]),
            ("everything", &[".xxx", "x.xx", "xx.x"], &["everything 9"]),
            ("everything, the diagonal too", &["xxx", "xxx", "xxx"], &["everything 9"]),
            ("a row and a path", &[".xxxx", "...x.", "....."], &["row s1 4", "pair s2a4 1"]),
            ("a row and a column", &[".xxx", "...x", "...x"], &["row s1 3", "column a4 3"]),
            ("two servers, one path: no line", &[".x", ".."], &["pair s1s2 1"]),
            ("two servers, a dead kubelet", &[".x", ".x"], &["column s2 2"]),
            ("only the diagonal", &["x..", "...", "..."], &["pair s1s1 1"]),
            ("one API server that is left", &[".xxx", "    ", "    "], &["row s1 3"]),
        ];
        for (row, cells, expected) in rows {
            assert_eq!(groups_of(cells), expected, "{row}");
        }
    }

    #[test]
    fn every_broken_cell_is_in_a_group_and_no_other() {
        // All 512 ways to break a matrix of three servers.
        const NAMES: [&str; 3] = ["s1", "s2", "s3"];
        for bits in 0_u32..512 {
            let cells: Vec<DialResult<'_>> = (0..9)
                .map(|index| DialResult {
                    server: NAMES[index / 3],
                    node: NAMES[index % 3],
                    diagonal: index / 3 == index % 3,
                    broken: bits >> index & 1 == 1,
                })
                .collect();
            let broken: BTreeSet<(&str, &str)> =
                cells.iter().filter(|cell| cell.broken).map(|cell| (cell.server, cell.node)).collect();
            let grouped: BTreeSet<(&str, &str)> = groups(&cells).into_iter().flat_map(|group| group.cells).collect();
            assert_eq!(grouped, broken, "{bits:09b}");
        }
    }
}
