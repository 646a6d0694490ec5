//! Measures the memory of `maint check --from`, which must stay below 3 times the dump's size plus 50 MB.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::Write as _;
use std::path::Path;

use maint_core::facts::SOURCES;
use serde_json::{Value, json};

use super::objects::{Cluster, Selection, worker};
use super::{Memory, nodes_or, run_measured};

const PAGE: usize = 500;
/// The share of the bound for the code of a release build. Unoptimized code alone can exceed the bound.
const CODE_BYTES: u64 = 25_000_000;

/// Writes a cluster as one List, or as one file per page, in the densest form of the format.
fn save(cluster: &Cluster, folder: &Path, extension: &str, is_one_list: bool) {
    let is_yaml = extension == "yaml";
    let mut all = is_one_list.then(|| File::create(folder.join(format!("all.{extension}"))).expect("a file"));
    let mut append = |text: &str| all.iter_mut().for_each(|file| file.write_all(text.as_bytes()).expect("written"));
    append(if is_yaml { "apiVersion: v1\nitems:\n" } else { r#"{"apiVersion":"v1","items":["# });
    let crds = ("apiextensions.k8s.io/v1".to_owned(), "CustomResourceDefinition");
    let kinds: BTreeSet<_> = SOURCES.iter().map(|spec| (spec.api_version(), spec.kind)).chain([crds]).collect();
    let mut separator = "";
    for (number, (api_version, kind)) in kinds.iter().enumerate() {
        for from in (0..).step_by(PAGE) {
            let selection = Selection { namespace: None, label: None, node: None, from, limit: PAGE };
            let page = cluster.page(api_version, kind, &selection, "2026-11-30T01:00:00Z");
            let mut list: Value = serde_json::from_str(&page).expect("JSON");
            list["metadata"] = json!({});
            let items = list["items"].as_array().expect("items");
            if !is_one_list {
                let text = if is_yaml { serde_saphyr::to_string(&list).expect("YAML") } else { list.to_string() };
                std::fs::write(folder.join(format!("{number}-{from}.{extension}")), text).expect("written");
            } else if is_yaml && !items.is_empty() {
                append(&serde_saphyr::to_string(items).expect("YAML"));
            } else {
                for item in items {
                    append(&format!("{}{item}", std::mem::replace(&mut separator, ",")));
                }
            }
            if items.len() < PAGE {
                break;
            }
        }
    }
    append(if is_yaml { "kind: List\n" } else { r#"],"kind":"List"}"# });
}

async fn measure(extension: &str, is_one_list: bool) {
    let (folder, nodes) = (tempfile::tempdir().expect("a folder"), nodes_or(12));
    save(&Cluster::new(nodes), folder.path(), extension, is_one_list);
    let files = std::fs::read_dir(folder.path()).expect("a folder");
    let size: u64 = files.map(|file| file.and_then(|file| file.metadata()).expect("a file").len()).sum();
    let (output, Memory { peak, code }) =
        run_measured(folder.path(), &["check", &worker(7), "--complete", "--from", "."]).await;
    let text = String::from_utf8_lossy(&output.stdout);
    assert!(output.status.success() && text.contains(&format!(" {nodes} Longhorn nodes Ready")), "{output:?}");
    let name = format!("dump.{nodes}.{extension}.{}", if is_one_list { "list" } else { "files" });
    println!("\nfigure {name}.size_mb {} MB", size / 1_000_000);
    println!("figure {name}.peak_mb {} MB", peak / 1_000_000);
    let data = peak.saturating_sub(code) as u64;
    println!("figure {name}.without_code_mb {} MB", data / 1_000_000);
    assert!(data + CODE_BYTES <= 3 * size + 50_000_000, "{data} bytes for a dump of {size}");
}

#[tokio::test]
async fn json_list() {
    measure("json", true).await;
}

#[tokio::test]
async fn json_files() {
    measure("json", false).await;
}

#[tokio::test]
async fn yaml_list() {
    measure("yaml", true).await;
}

#[tokio::test]
async fn yaml_files() {
    measure("yaml", false).await;
}
