//! Groups broken cells into a single path, a column, a row or the entire matrix.
//!
//! In one cell, a dead kubelet is indistinguishable from a broken tunnel, so the neighboring cells decide. On k3s and
//! RKE2, every node keeps a tunnel to every server. A server that joins late can lack tunnels for hours while all nodes
//! are Ready (k3s#14629), and an agent can keep a tunnel that the server has lost (k3s#13149). Diagonal cells use no
//! tunnel, so rows ignore them. A broken diagonal in a broken column indicates the kubelet itself.
//!
//! [`super::diagnosis`] turns the groups into messages.

use std::collections::{BTreeMap, BTreeSet};

use super::PathResult;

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
    pub paths: Vec<(&'a str, &'a str)>,
}

/// Groups the broken cells, largest shape first. Every broken cell is in at least one group.
pub fn groups<'a>(results: impl IntoIterator<Item = &'a PathResult>) -> Vec<Group<'a>> {
    // Only a conclusive dial says anything about its row or column.
    let results: &[&PathResult] =
        &results.into_iter().filter(|path| path.is_broken() || path.is_reached()).collect::<Vec<_>>();
    let broken: Vec<&PathResult> = results.iter().copied().filter(|path| path.is_broken()).collect();
    if broken.is_empty() {
        return Vec::new();
    }
    if is_everything(results) {
        let results = broken.iter().map(|path| path.path()).collect();
        let pattern = Pattern::Everything;
        return vec![Group { pattern, server: None, node: None, diagonal_broken: None, paths: results }];
    }
    let mut found = broken_lines(results, Pattern::Row, |path| path.server.as_str());
    found.extend(broken_lines(results, Pattern::Column, |path| path.node.as_str()));
    let covered: BTreeSet<(&str, &str)> = found.iter().flat_map(|group| group.paths.iter().copied()).collect();
    let alone = broken.iter().filter(|path| !covered.contains(&path.path()));
    let paths: Vec<Group<'a>> = alone
        .map(|path| Group {
            pattern: Pattern::Pair,
            server: Some(&path.server),
            node: Some(&path.node),
            diagonal_broken: path.diagonal.then_some(true),
            paths: vec![path.path()],
        })
        .collect();
    found.extend(paths);
    found
}

/// Whether all off-diagonal cells are broken, across at least two API servers and two nodes. Anything smaller is a row,
/// a column or a single path.
fn is_everything(paths: &[&PathResult]) -> bool {
    let off_diagonal = || paths.iter().filter(|path| !path.diagonal);
    let servers: BTreeSet<&str> = off_diagonal().map(|path| path.server.as_str()).collect();
    let nodes: BTreeSet<&str> = off_diagonal().map(|path| path.node.as_str()).collect();
    servers.len() >= 2 && nodes.len() >= 2 && off_diagonal().all(|path| path.is_broken())
}

/// Finds fully broken rows or columns. A line needs at least two cells, and a column's broken diagonal counts as one.
fn broken_lines<'a>(paths: &[&'a PathResult], pattern: Pattern, key: fn(&PathResult) -> &str) -> Vec<Group<'a>> {
    let mut by_key: BTreeMap<&'a str, Vec<&'a PathResult>> = BTreeMap::new();
    for path in paths {
        by_key.entry(key(path)).or_default().push(path);
    }
    let mut found = Vec::new();
    for (name, line) in by_key {
        let off_diagonal = || line.iter().filter(|path| !path.diagonal);
        let diagonal_broken = line.iter().find(|path| path.diagonal).map(|path| path.is_broken());
        let enough = match pattern {
            Pattern::Column => off_diagonal().count() + usize::from(diagonal_broken == Some(true)) >= 2,
            _ => off_diagonal().count() >= 2,
        };
        if !enough || off_diagonal().next().is_none() || !off_diagonal().all(|path| path.is_broken()) {
            continue;
        }
        let paths = line.iter().filter(|path| path.is_broken()).map(|path| path.path()).collect();
        let (server, node) = if pattern == Pattern::Row { (Some(name), None) } else { (None, Some(name)) };
        found.push(Group { pattern, server, node, diagonal_broken, paths });
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::matrix::PathVerdict;
    use crate::matrix::testing::matrix;

    /// Each row uses `.` (reachable), `x` (broken) and a space (inconclusive). The diagonal is where the server and
    /// node names are equal.
    fn groups_of(rows: &[&str]) -> Vec<String> {
        groups(&matrix(rows).paths)
            .into_iter()
            .map(|group| {
                let name = format!("{}{}", group.server.unwrap_or_default(), group.node.unwrap_or_default());
                format!("{} {name} {}", group.pattern, group.paths.len()).replace("  ", " ")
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
        for (row, paths, expected) in rows {
            assert_eq!(groups_of(paths), expected, "{row}");
        }
    }

    #[test]
    fn every_broken_cell_is_in_a_group_and_no_other() {
        // All 512 ways to break a matrix of three servers.
        for bits in 0_u32..512 {
            let mut paths = matrix(&["..."; 3]).paths;
            for (_, path) in paths.iter_mut().enumerate().filter(|(index, _)| bits >> index & 1 == 1) {
                path.verdict = PathVerdict::Broken;
            }
            let broken: BTreeSet<(&str, &str)> =
                paths.iter().filter(|path| path.is_broken()).map(PathResult::path).collect();
            let grouped: BTreeSet<(&str, &str)> = groups(&paths).into_iter().flat_map(|group| group.paths).collect();
            assert_eq!(grouped, broken, "{bits:09b}");
        }
    }
}
