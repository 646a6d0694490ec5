//! The data directory of k3s or RKE2 on a node, if it is not the default.
//!
//! Both record their arguments, including those of `config.yaml`, and their variables in annotations of the Node
//! (`pkg/nodeconfig/nodeconfig.go` of k3s).

use std::collections::BTreeMap;

use serde_json::json;

const PROGRAMS: [&str; 2] = ["k3s", "rke2"];
const FLAG: &str = "--data-dir";

/// The directory in which a node keeps the state of its distribution.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DataDirectory {
    program: &'static str,
    path: String,
}

impl DataDirectory {
    /// Reads a node's annotations. `None` if they name no directory but the default.
    pub fn from_annotations(annotations: &BTreeMap<String, String>) -> Option<Self> {
        PROGRAMS.into_iter().find_map(|program| {
            let annotation = |name: &str| annotations.get(&format!("{program}.io/{name}"));
            let by_flag = annotation("node-args").and_then(|text| of_arguments(text));
            let path = by_flag.or_else(|| of_variables(program, annotation("node-env")?))?;
            // A service starts in the root directory.
            let path = format!("/{}", path.trim_matches('/'));
            (path != format!("/var/lib/rancher/{program}")).then_some(Self { program, path })
        })
    }

    /// The absolute path.
    pub fn path(&self) -> &str {
        &self.path
    }

    /// An annotation that has only this directory. The original ones can have secrets.
    pub fn annotation(&self) -> (String, String) {
        (format!("{}.io/node-args", self.program), json!([FLAG, self.path]).to_string())
    }
}

/// The last occurrence wins. k3s splits only a long flag at its `=`.
fn of_arguments(text: &str) -> Option<String> {
    let arguments: Vec<String> = serde_json::from_str(text).ok()?;
    (0..arguments.len()).rev().find_map(|index| flag_value(&arguments[index..])).filter(|path| !path.is_empty())
}

/// The value of the flag, if the arguments start with it.
fn flag_value(arguments: &[String]) -> Option<String> {
    let (first, rest) = arguments.split_first()?;
    match first.split_once('=') {
        Some((FLAG | "-d", value)) => Some(value.to_owned()),
        None if first == FLAG || first == "-d" => rest.first().cloned(),
        _ => None,
    }
}

/// Earlier releases of k3s set the variable themselves, to `data/DIGEST` below the directory.
fn of_variables(program: &str, text: &str) -> Option<String> {
    let mut variables: BTreeMap<String, String> = serde_json::from_str(text).ok()?;
    let path = variables.remove(&format!("{}_DATA_DIR", program.to_uppercase())).filter(|path| !path.is_empty())?;
    match path.rsplit_once("/data/") {
        Some((parent, name)) if is_digest(name) => Some(parent.to_owned()),
        _ => Some(path),
    }
}

fn is_digest(name: &str) -> bool {
    name.len() == 64 && name.bytes().all(|byte| byte.is_ascii_hexdigit())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_the_flag_and_then_the_variable() {
        let extracted = |parent: &str| json!({"K3S_DATA_DIR": format!("{parent}/data/{}", "a1".repeat(32))});
        let rows = [
            ("k3s", json!(["server", "--disable", "traefik"]), json!({}), None),
            ("k3s", json!(["server", "--data-dir", "/data/k3s/"]), json!({"K3S_DATA_DIR": "/a"}), Some("/data/k3s")),
            ("k3s", json!(["agent", "--data-dir", "/a", "-d", "/b"]), json!({}), Some("/b")),
            ("k3s", json!(["agent", "-d=ssd/k3s"]), json!({}), Some("/ssd/k3s")),
            ("k3s", json!(["server", "--data-dir"]), json!({}), None),
            ("k3s", json!(["server"]), json!({"K3S_DATA_DIR": "/mnt/data/k3s"}), Some("/mnt/data/k3s")),
            ("k3s", json!(["server"]), extracted("/var/lib/rancher/k3s"), None),
            ("k3s", json!(["server"]), extracted("/ssd"), Some("/ssd")),
            ("k3s", json!("not a list"), json!([]), None),
            ("rke2", json!(["server", "--data-dir", "/var/lib/rancher/rke2"]), json!({}), None),
            ("rke2", json!(["server", "--data-dir", "/srv/rke2"]), json!({}), Some("/srv/rke2")),
        ];
        for (program, arguments, variables, expected) in rows {
            let annotations = [("node-args", &arguments), ("node-env", &variables)]
                .map(|(name, value)| (format!("{program}.io/{name}"), value.to_string()));
            let found = DataDirectory::from_annotations(&annotations.into());
            assert_eq!(found.as_ref().map(DataDirectory::path), expected, "{arguments} {variables}");
            let saved = found.iter().map(DataDirectory::annotation).collect();
            assert_eq!(DataDirectory::from_annotations(&saved), found);
        }
    }
}
