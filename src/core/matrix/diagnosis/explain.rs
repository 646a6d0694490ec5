//! The headline, likely cause and remedy of broken paths, for a reader who does not know the matrix.

use super::Analyzer;
use crate::api::Explanation;
use crate::code;
use crate::matrix::pattern::{Group, Pattern};
use crate::text::quoted;

/// The parts that the diagnosis knows. The effect and the evidence come from the finding.
pub(super) fn parts(headline: String, cause: String, remedy: String) -> Explanation {
    Explanation { headline, cause, remedy, ..Explanation::default() }
}

impl Analyzer<'_> {
    pub(super) fn explain(&self, group: &Group<'_>) -> Explanation {
        let what = self.describe(group);
        match (group.pattern, group.server, group.node) {
            (Pattern::Pair, Some(server), Some(node)) => {
                let is_tunnel = group.diagonal_broken.is_none() && self.is_missing_session(group);
                let cause = if is_tunnel { format!("{what}: the tunnel between them is down") } else { what };
                parts(format!("API server {server} cannot reach {node}"), cause, self.restart(node))
            }
            (Pattern::Column, _, Some(node)) if group.diagonal_broken == Some(false) => parts(
                format!("no other API server can reach {node}"),
                format!("{what}, so its tunnels are probably down"),
                self.restart(node),
            ),
            (Pattern::Column, _, Some(node)) => {
                let (cause, remedy) = if self.context.ready.get(node) == Some(&false) {
                    (format!("{what}, and the node is not Ready"), format!("check the power and network of {node}"))
                } else {
                    (what, format!("{}. If that does not help, check its port 10250", self.restart(node)))
                };
                parts(format!("no API server can reach {node}"), cause, remedy)
            }
            (Pattern::Row, Some(server), _) => parts(
                format!("API server {server} cannot reach the other nodes"),
                format!("{what}. It probably started late, and they never connected to it"),
                format!("{}. If that does not help, do so on the other nodes, one at a time", self.restart(server)),
            ),
            _ => parts(
                "no API server can reach another node".to_owned(),
                what,
                "check the network (port 10250), TLS and permissions between the API servers and the kubelets".into(),
            ),
        }
    }

    fn restart(&self, node: &str) -> String {
        format!("restart {} on {node} (without k3s, the kubelet) with {}", self.unit(node), self.restart_command(node))
    }

    pub(super) fn try_restart(&self, node: &str) -> String {
        let (unit, command) = (self.unit(node), self.restart_command(node));
        format!("try restarting {unit} on {node} (without k3s, the kubelet) with {command}")
    }

    fn unit(&self, node: &str) -> &'static str {
        let is_server = self.servers.contains(node)
            || self.columns.get(node).is_some_and(|column| column.iter().any(|path| path.diagonal));
        if is_server { "k3s" } else { "k3s-agent" }
    }

    /// The command that reconnects a node, in every output. Its containers keep running.
    pub(super) fn restart_command(&self, node: &str) -> String {
        let word = quoted(node);
        let restart = format!("ssh -t {word} sudo systemctl restart {}", self.unit(node));
        if self.context.is_in_run {
            return code!("{restart}");
        }

        // A manual run starts despite the paths to its own node, but waits for those to any other.
        let would_wait = self.cut_off.iter().any(|other| *other != node);
        let option = if would_wait { " --override kubelet-reachability=repair" } else { "" };
        code!("maint run {word} --scope service-restart{option} -- {restart}")
    }
}
