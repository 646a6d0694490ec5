//! Text output of `maint matrix`.

use std::collections::BTreeSet;

use maint_core::api::{Reason, Status};
use maint_core::matrix::{PathResult, PathVerdict, Probe, Readiness};
use maint_core::text::command::Command;
use unicode_width::UnicodeWidthStr as _;

use super::{MAX_PATH_LINES, MatrixReport, MatrixVerdict, PathCounts};
use crate::cli::terminal::{Glyphs, Line, Style, Text};

/// Maximum width in characters of a table with nodes as columns. A wider matrix lists only the nodes with failed paths.
const TABLE_WIDTH: usize = 100;
/// Renders the report as text.
pub fn text(report: &MatrixReport, style: Style) -> Text {
    let view = MatrixRenderer { report, style };
    let mut text = Text::new();
    view.headline(&mut text);
    view.table(&mut text);
    view.servers(&mut text);
    view.failed_paths(&mut text);
    view.advice(&mut text);
    text
}

struct MatrixRenderer<'a> {
    report: &'a MatrixReport,
    style: Style,
}

impl MatrixRenderer<'_> {
    fn colorize(&self, verdict: Option<PathVerdict>, text: impl Into<Line>) -> Line {
        let status = match verdict {
            Some(PathVerdict::Reachable) => Status::Pass,
            Some(PathVerdict::Broken | PathVerdict::ServerDown) => Status::Block,
            Some(PathVerdict::Unhealthy) => Status::Warn,
            Some(PathVerdict::Unknown) => Status::Unknown,
            None => Status::NotApplicable,
        };
        self.style.status(status, text)
    }

    /// Returns the mark of a cell. The diagonal is in parentheses because k3s reaches its own kubelet without a tunnel.
    fn mark(&self, path: Option<&PathResult>) -> String {
        let verdict = path.map(|path| path.verdict);
        let (unicode, ascii) = match verdict {
            Some(PathVerdict::Reachable) => ("√", "ok"),
            Some(PathVerdict::Broken) => ("×", "BROKEN"),
            Some(PathVerdict::Unhealthy) => ("!", "ERROR"),
            Some(PathVerdict::ServerDown) => ("↓", "DOWN"),
            Some(PathVerdict::Unknown) => ("?", "?"),
            None => ("·", "-"),
        };
        let mark = if self.style.glyphs == Glyphs::Ascii { ascii } else { unicode };
        if path.is_some_and(|path| path.diagonal) { format!("({mark})") } else { mark.to_owned() }
    }

    fn headline(&self, text: &mut Text) {
        let report = self.report;
        let PathCounts { reachable, broken, unhealthy, server_down, unknown, not_queried } = report.counts;
        let (colored, word) = match report.verdict {
            MatrixVerdict::Healthy => (PathVerdict::Reachable, "HEALTHY"),
            MatrixVerdict::Broken => (PathVerdict::Broken, "BROKEN"),
            MatrixVerdict::Unknown => (PathVerdict::Unknown, "UNKNOWN"),
        };
        let total = maint_core::text::count(report.paths.len(), "path");
        let summary = if broken > 0 {
            format!("{broken} of {total} broken")
        } else {
            format!("{reachable} of {total} reachable")
        };
        let mut parts = vec![summary];
        for (number, what) in [
            (unhealthy, "with an unhealthy kubelet"),
            (server_down, "from an API server that is down"),
            (unknown, "unknown"),
            (not_queried, "not checked"),
        ] {
            if number > 0 {
                parts.push(format!("{number} {what}"));
            }
        }
        let down = report.api_servers.iter().filter(|server| super::is_down(server)).count();
        if down > 0 && server_down == 0 {
            parts.push(format!("{} not ready", maint_core::text::count(down, "API server")));
        }
        text.line(self.colorize(Some(colored), word) + " " + parts.join(", "));
        let rows = maint_core::text::count(report.api_servers.len(), "API server");
        let columns = maint_core::text::count(report.nodes.len(), "node");
        let only = report.node.as_ref().map_or_default(|node| format!("only paths of {node}, "));
        let only = if report.sweeps > 1 { format!("{only}{} sweeps, ", report.sweeps) } else { only };
        let how = if report.probe == Some(Probe::PodLog) { "pod logs" } else { "new connections" };
        let swept = report.swept_at.map(|at| format!(", swept {}", at.strftime("%Y-%m-%dT%H:%M:%SZ")));
        text.line(format!("{rows} x {columns}{}, {only}{how}, {}", swept.unwrap_or_default(), report.source));
        for caveat in &report.caveats {
            text.line(self.colorize(Some(PathVerdict::Unhealthy), format!("note: {caveat}")));
        }
        for problem in &report.problems {
            text.line(self.colorize(Some(PathVerdict::Unknown), format!("? {problem}")));
        }
    }

    fn path(&self, server: &str, node: &str) -> Option<&PathResult> {
        self.report.paths.iter().find(|path| path.server == server && path.node == node)
    }

    /// Prints API servers as rows and nodes as columns. A wide matrix is transposed and shows only nodes with failed
    /// paths.
    fn table(&self, text: &mut Text) {
        let report = self.report;
        if report.paths.is_empty() {
            return;
        }
        let servers: Vec<&str> = report.api_servers.iter().map(|server| server.name.as_str()).collect();
        let nodes: Vec<&str> = report.nodes.iter().map(String::as_str).collect();
        let width = nodes.iter().map(|node| node.width().max(8) + 2).sum::<usize>();
        text.blank();
        let first = servers.iter().map(|server| server.width()).chain(["API server".len()]).max().unwrap_or_default();
        let room = crate::cli::terminal::Stream::Stdout.width().map(|columns| columns.saturating_sub(first + 2));
        if width <= room.unwrap_or(TABLE_WIDTH) {
            self.grid(text, "API server", &servers, &nodes, |server, node| self.path(server, node));
        } else {
            let failing: BTreeSet<&str> = report
                .paths
                .iter()
                .filter(|path| path.verdict != PathVerdict::Reachable)
                .map(|path| path.node.as_str())
                .collect();
            let shown: Vec<&str> =
                nodes.iter().copied().filter(|node| failing.contains(node)).take(MAX_PATH_LINES).collect();
            if !shown.is_empty() {
                self.grid(text, "node", &shown, &servers, |node, server| self.path(server, node));
            }
            let rest = nodes.len() - shown.len();
            let more = failing.len() - shown.len();
            let more =
                if more > 0 { format!(", {more} of them with failed paths (see -o json)") } else { String::new() };
            text.line(format!("{} not shown{more}", maint_core::text::count(rest, "other node")));
        }
        let marks = if self.style.glyphs == Glyphs::Ascii {
            "ok reachable, BROKEN, ERROR kubelet unhealthy, DOWN API server down, ? unknown, - not checked, () \
             same node"
        } else {
            "√ reachable  × broken  ! kubelet unhealthy  ↓ API server down  ? unknown  · not checked  ( ) same node"
        };
        text.line(self.colorize(None, marks));
    }

    fn grid<'c>(
        &self,
        text: &mut Text,
        corner: &str,
        rows: &[&str],
        columns: &[&str],
        path: impl Fn(&str, &str) -> Option<&'c PathResult>,
    ) {
        let first = rows.iter().map(|row| row.width()).max().unwrap_or(0).max(corner.width());
        let mut head = Line::from(corner).padded(first);
        for column in columns {
            head = head + "  " + Line::from(*column).centered(column.width().max(8));
        }
        text.line(head);
        for row in rows {
            let mut paths = Line::from(*row).padded(first);
            for column in columns {
                let width = column.width().max(8);
                let found = path(row, column);
                let mark = self.mark(found);
                let left = width.saturating_sub(mark.width()) / 2;
                let right = width.saturating_sub(mark.width()) - left;
                let colored = self.colorize(found.map(|path| path.verdict), mark);
                paths = paths + " ".repeat(2 + left) + colored + " ".repeat(right);
            }
            text.line(paths);
        }
    }

    /// Lists the API servers that are not ready.
    fn servers(&self, text: &mut Text) {
        let mut group = text.group();
        for server in &self.report.api_servers {
            let (verdict, detail) = match &server.readiness {
                Readiness::Ready => continue,
                Readiness::NotReady { failing } => {
                    (PathVerdict::ServerDown, format!("is not ready: {}", failing.join(", ")))
                }
                Readiness::Unreachable { detail } => (PathVerdict::ServerDown, format!("does not respond: {detail}")),
                Readiness::Unknown { detail } => (PathVerdict::Unknown, format!("is in an unknown state: {detail}")),
            };
            let at = if server.address.is_empty() { String::new() } else { format!(" ({})", server.address) };
            let mark = if verdict == PathVerdict::Unknown { "?" } else { "×" };
            let mark =
                if self.style.glyphs == Glyphs::Ascii && verdict != PathVerdict::Unknown { "DOWN" } else { mark };
            group.line(self.colorize(Some(verdict), mark) + format!(" API server {}{at} {detail}", server.name));
        }
    }

    /// Lists the failed paths, broken ones first. Paths from an API server that is down are covered by `servers`.
    fn failed_paths(&self, text: &mut Text) {
        let mut failed: Vec<&PathResult> = self
            .report
            .paths
            .iter()
            .filter(|path| !matches!(path.verdict, PathVerdict::Reachable | PathVerdict::ServerDown))
            .collect();
        failed.sort_by_key(|path| match path.verdict {
            PathVerdict::Broken => 0,
            PathVerdict::Unhealthy => 1,
            _ => 2,
        });
        let mut group = text.group();
        for path in failed.iter().take(MAX_PATH_LINES) {
            let mark = self.colorize(Some(path.verdict), self.mark(Some(path)));
            group.line(mark + format!(" {} -> {}: {} [{} ms]", path.server, path.node, path.detail, path.milliseconds));
        }
        if failed.len() > MAX_PATH_LINES {
            group.line(format!(
                "and {}, see -o json",
                maint_core::text::count(failed.len() - MAX_PATH_LINES, "more path")
            ));
        }
    }

    fn advice(&self, text: &mut Text) {
        let report = self.report;
        if report.verdict == MatrixVerdict::Healthy && report.suspects.is_empty() {
            return;
        }
        text.blank();
        let mut reasons: Vec<Reason> = Vec::new();
        // Unknown paths are already listed above.
        for suspect in report.suspects.iter().filter(|suspect| suspect.is_broken()) {
            text.line(&suspect.what);
            text.indent(2).line(&suspect.advice);
            reasons.push(suspect.reason);
        }
        if report.api_servers.iter().any(super::is_down) {
            reasons.push(Reason::APIServerUnreachable);
        }
        if let Some(reachable) = &report.last_healthy {
            let at = reachable.at.strftime("%Y-%m-%dT%H:%M:%SZ");
            text.line(format!(
                "the service last recorded all paths reachable at {at} ({}); it does so every 10m at most",
                reachable.line
            ));
        }
        text.line("maint only reports problems; nothing was restarted");
        let first = reasons.first().copied().unwrap_or(Reason::KubeletPathUnknown);
        text.line(format!("next: {}", Command::explain(first)));
    }
}
