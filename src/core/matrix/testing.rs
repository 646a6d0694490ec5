//! Builds test matrices from a compact notation.

use jiff::Timestamp;

use super::{Matrix, PathResult, PathVerdict, Probe};

/// The API servers of test matrices. Each runs on the node with the same name.
pub const SERVERS: [&str; 3] = ["s1", "s2", "s3"];
/// Their nodes: three servers and two agents.
pub const NODES: [&str; 5] = ["s1", "s2", "s3", "a4", "a5"];

/// Rows are API servers and columns are nodes: `.` reachable, `x` broken with a tunnel error, `r` broken with another
/// error, `u` unhealthy, `d` server down, `?` unknown, and a space for a cell that was not probed.
pub fn matrix(rows: &[&str]) -> Matrix {
    let mut paths = Vec::new();
    for (server, row) in SERVERS.into_iter().zip(rows) {
        for (node, sign) in NODES.into_iter().zip(row.chars()) {
            let (verdict, detail) = match sign {
                '.' => (PathVerdict::Reachable, "fresh dial ok, healthz ok"),
                'x' => (PathVerdict::Broken, "no tunnel (HTTP 500: code 502: 502 Bad Gateway)"),
                'r' => (PathVerdict::Broken, "the kubelet is not listening (HTTP 500: connection refused)"),
                'u' => (PathVerdict::Unhealthy, "the kubelet is not healthy: syncloop failing"),
                'd' => (PathVerdict::ServerDown, "the API server does not respond: connection refused"),
                '?' => (PathVerdict::Unknown, "forbidden: the probe needs permission to `get` `nodes/proxy`"),
                _ => continue,
            };
            let (server, node) = (server.to_owned(), node.to_owned());
            let diagonal = server == node;
            paths.push(PathResult { server, node, diagonal, verdict, detail: detail.to_owned(), milliseconds: 8 });
        }
    }
    let columns = rows.iter().map(|row| row.chars().count()).max().unwrap_or_default();
    Matrix {
        servers: SERVERS.iter().take(rows.len()).map(|&name| name.to_owned()).collect(),
        nodes: NODES.iter().take(columns).map(|&name| name.to_owned()).collect(),
        paths,
        around: None,
        probe: Probe::NodeProxy,
        swept_at: "2026-11-30T01:00:00Z".parse::<Timestamp>().expect("a time"),
    }
}
