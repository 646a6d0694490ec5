//! Settings that refer to nodes but match none of the cluster, for family `configuration`.

use super::CheckResult;
use crate::api::Status;
use crate::code;
use crate::config::Settings;
use crate::facts::{Facts, Node};

pub(super) fn check(facts: &Facts, settings: &Settings) -> Vec<CheckResult> {
    let nodes: Vec<&Node> = facts.nodes.valid().collect();
    // A node that cannot be read might match.
    if facts.nodes.known().is_none_or(|all| all.len() != nodes.len()) {
        return Vec::new();
    }

    let mut results = Vec::new();
    for hook in &settings.hooks {
        if !nodes.iter().any(|node| hook.selector.selector().matches(&node.metadata.labels)) {
            let message =
                format!("hook {} selects no node (`{}`), so nodes reboot without it", hook.name, hook.selector);
            let help = format!("compare its selector with {}", code!("kubectl get nodes --show-labels"));
            results.push(CheckResult::new(Status::Warn, None, message).help(help));
        }
    }
    for name in &settings.limits.ignore_nodes {
        if !nodes.iter().any(|node| node.metadata.name == *name) {
            let message = format!("[limits] ignore_nodes names {name}, which is not a node of this cluster");
            results.push(CheckResult::new(Status::Warn, None, message).help("correct or remove the name"));
        }
    }
    results
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::scheduling::fleet::testing::world;

    #[test]
    fn reports_hooks_and_names_that_match_no_node() {
        let hook = |name: &str, selector: &str| {
            format!("[[hooks]]\nname = '{name}'\nselector = '{selector}'\npre.http.url = 'https://a.example'\n")
        };
        let hooks = [hook("ceph", "storage=Ceph"), hook("all", ""), hook("others", "storage!=Ceph")].concat();
        let settings = Settings::parse(&format!("limits.ignore_nodes = ['a1', 'a2']\n{hooks}"), "f").expect("settings");
        let results = check(&world(&["a1"]).case().facts, &settings);
        let expected = [
            "hook ceph selects no node (`storage=Ceph`), so nodes reboot without it",
            "[limits] ignore_nodes names a2, which is not a node of this cluster",
        ];
        assert_eq!(results.iter().map(|result| result.message.as_str()).collect::<Vec<_>>(), expected);
        assert!(check(&Facts::default(), &settings).is_empty());
    }
}
