//! Computes the command line and environment that a container's process receives.
//!
//! The kubelet expands `$(NAME)` in the command, arguments and environment from the container's own variables. It
//! leaves unresolved references unchanged and turns `$$` into `$` (`third_party/forked/golang/expansion` in
//! Kubernetes). maint cannot know the value of a `valueFrom` variable.

use crate::facts::Container;

/// The result of looking up a variable.
enum Lookup<'a> {
    /// Its value.
    Value(&'a str),
    /// The variable comes from `valueFrom`.
    External,
    /// The variable is undefined, so the reference is left unchanged.
    Missing,
}

/// An expanded string, or `None` if it depends on a `valueFrom` variable.
type Expanded = Option<String>;

/// The environment and arguments of one container.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct CommandLine {
    /// The variables in order. Later ones take precedence.
    pub variables: Vec<(String, Expanded)>,
    /// The command and arguments without the program, each as written and as expanded.
    pub args: Vec<(String, Expanded)>,
    /// The program, or `None` if the image's entrypoint runs.
    pub program: Option<String>,
}

impl CommandLine {
    /// Expands a container's command line. Without a node, as in a pod template, the node name is unknown.
    pub fn from_container(container: &Container, node: Option<&str>) -> Self {
        let mut variables: Vec<(String, Expanded)> = Vec::new();
        for (name, value) in &container.env {
            let value = match value {
                Some(value) => expand(value, &variables),
                None if container.node_name_env.contains(name) => node.map(str::to_owned),
                None => None,
            };
            variables.push((name.clone(), value));
        }
        let program = container.command.first().cloned();
        let parts = container.command.iter().skip(1).chain(&container.args);
        let line = parts.map(|arg| (arg.clone(), expand(arg, &variables))).collect();
        Self { variables, args: line, program }
    }

    /// The value of a variable, or `None` if it is undefined.
    pub fn variable(&self, name: &str) -> Option<&Expanded> {
        self.variables.iter().rev().find(|(key, _)| key == name).map(|(_, value)| value)
    }
}

fn look_up<'a>(name: &str, variables: &'a [(String, Expanded)]) -> Lookup<'a> {
    match variables.iter().rev().find(|(key, _)| key == name) {
        Some((_, Some(value))) => Lookup::Value(value),
        Some((_, None)) => Lookup::External,
        None => Lookup::Missing,
    }
}

fn expand(text: &str, variables: &[(String, Expanded)]) -> Expanded {
    let mut expanded = String::with_capacity(text.len());
    let mut rest = text;
    while let Some(at) = rest.find('$') {
        let (before, after) = rest.split_at(at);
        expanded.push_str(before);
        let after = after.get(1..).unwrap_or_default();
        if let Some(next) = after.strip_prefix('$') {
            expanded.push('$');
            rest = next;
        } else if let Some((name, next)) = after.strip_prefix('(').and_then(|inside| inside.split_once(')')) {
            match look_up(name, variables) {
                Lookup::Value(value) => expanded.push_str(value),
                Lookup::External => return None,
                Lookup::Missing => {
                    expanded.push_str("$(");
                    expanded.push_str(name);
                    expanded.push(')');
                }
            }
            rest = next;
        } else {
            expanded.push('$');
            rest = after;
        }
    }
    expanded.push_str(rest);
    Some(expanded)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn references_are_expanded_as_the_kubelet_does() {
        let variables = [
            ("A".to_owned(), Some("1".to_owned())),
            ("A".to_owned(), Some("2".to_owned())),
            ("SECRET".to_owned(), None),
        ];
        let rows = [
            ("plain", Some("plain")),
            ("x$(A)y", Some("x2y")),
            ("$(A)$(A)", Some("22")),
            ("$(NONE)/x", Some("$(NONE)/x")),
            ("$$(A)", Some("$(A)")),
            ("$A $ x", Some("$A $ x")),
            ("$(A", Some("$(A")),
            ("$(SECRET)", None),
            ("é$(A)", Some("é2")),
        ];
        for (text, expected) in rows {
            assert_eq!(expand(text, &variables).as_deref(), expected, "{text}");
        }
    }

    #[test]
    fn node_name_is_unknown_in_a_template() {
        let container = Container {
            command: vec!["/usr/bin/kured".into(), "--a=$(KURED_NODE_ID)".into()],
            args: vec!["--b".into()],
            env: vec![("KURED_NODE_ID".into(), None), ("URL".into(), Some("http://$(KURED_NODE_ID)".into()))],
            node_name_env: vec!["KURED_NODE_ID".into()],
            ..Container::default()
        };
        let parts = CommandLine::from_container(&container, Some("worker2"));
        let expanded = |parts: &CommandLine| parts.args.iter().map(|(_, arg)| arg.clone()).collect::<Vec<_>>();
        assert_eq!(expanded(&parts), [Some("--a=worker2".to_owned()), Some("--b".to_owned())]);
        assert_eq!(parts.variable("URL"), Some(&Some("http://worker2".to_owned())));
        assert_eq!(parts.program.as_deref(), Some("/usr/bin/kured"));
        let template = CommandLine::from_container(&container, None);
        assert_eq!(expanded(&template), [None, Some("--b".to_owned())]);
        assert_eq!(template.variable("NONE"), None);
    }
}
