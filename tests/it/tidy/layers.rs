//! Checks that the modules of core, and the parts of its drain, import each other only in the order that the architecture
//! page draws, and that the parts of a module form no circle.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::LazyLock;

use regex::Regex;

use super::{assert_none, code, files, product, read_text, relative_path};
use crate::repository::root;

/// The children of the module `parent` that a source names outside its tests. `depth` is the number of modules in the
/// source's path below `parent`.
fn imports(text: &str, parent: &str, depth: usize) -> BTreeSet<String> {
    static ROOT: LazyLock<Regex> = LazyLock::new(|| Regex::new(r"crate::|(super::)+").expect("a pattern"));
    let product: String = code(product(text)).map(|(_, line)| line).collect();
    let first = |path: &str| path.trim_start().chars().take_while(|c| c.is_alphanumeric() || *c == '_').collect();
    let mut found = BTreeSet::new();
    for root in ROOT.find_iter(&product) {
        let rest = match root.as_str().matches("super").count() {
            0 => product[root.start()..].strip_prefix(parent),
            steps if steps == depth => Some(&product[root.end()..]),
            _ => None,
        };
        let Some(rest) = rest else { continue };
        found.insert(first(rest));
        // The members of a group, as in `crate::{api::Phase, text}`.
        let mut open = 0;
        for (at, sign) in rest.char_indices() {
            open += i32::from(sign == '{') - i32::from(sign == '}');
            match (open, sign) {
                (0, _) => break,
                (1, '{' | ',') => found.extend([first(&rest[at + 1..])]),
                _ => {}
            }
        }
    }
    found.remove("");
    found
}

#[test]
fn imports_are_found_in_every_spelling() {
    let rows: &[(&str, usize, &[&str])] = &[
        ("use crate::facts::{Node, Pod};", 2, &["facts"]),
        ("use crate::{\n    api::{Phase, Reason},\n    text,\n};", 1, &["api", "text"]),
        ("super::super::report::conditions(run)", 2, &["report"]),
        ("use super::report;", 1, &["report"]),
        ("use super::run::Run;", 2, &[]),
        ("// crate::run\n#[cfg(test)]\nmod tests {\n    use crate::run;\n}", 1, &[]),
    ];
    let of_drain = imports("use crate::drain::order::next;\nuse crate::facts::Pod;", "crate::drain::", 2);
    assert_eq!(Vec::from_iter(of_drain), ["order"]);
    for (text, depth, expected) in rows {
        assert_eq!(Vec::from_iter(imports(text, "crate::", *depth)), *expected, "{text}");
    }
}

/// What each child of the module in `folder` imports from its siblings.
fn graph(folder: &str, parent: &str) -> BTreeMap<String, BTreeSet<String>> {
    let mut graph: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    for path in files(folder, ".rs") {
        let name = relative_path(&path.with_extension(""));
        let parts: Vec<&str> = name.split('/').skip(folder.split('/').count()).collect();
        if !parts.iter().any(|part| ["lib", "tests", "testing", "properties"].contains(part)) {
            graph.entry(parts[0].to_owned()).or_default().extend(imports(&read_text(&path), parent, parts.len()));
        }
    }
    graph
}

/// The names in the first drawing below this heading of the architecture page. They follow the bar in each line.
fn drawn_order(heading: &str) -> Vec<String> {
    let page = read_text(&root().join("runbooks/development/architecture.md"));
    let (_, section) = page.split_once(heading).expect("the heading");
    let drawing = section.split("```").nth(1).expect("a drawing");
    let rows = drawing.lines().filter_map(|line| Some(line.split_once('│')?.1));
    rows.flat_map(|row| row.split('<')).map(|name| name.trim().to_owned()).collect()
}

fn assert_order(graph: &BTreeMap<String, BTreeSet<String>>, order: &[String]) {
    assert_eq!(BTreeSet::from_iter(order), graph.keys().collect(), "the drawing must name each module");
    let mut failures = Vec::new();
    for (position, module) in order.iter().enumerate() {
        for later in order[position + 1..].iter().filter(|later| graph[module].contains(*later)) {
            failures.push(format!("{module} imports {later}"));
        }
    }
    assert_none("a module may import only those before it in the architecture page", &failures);
}

#[test]
fn the_modules_of_core_keep_their_order() {
    let graph = graph("src/core", "crate::");
    assert!(graph["gates"].contains("facts"), "imports were not recognized");
    assert_order(&graph, &drawn_order("## The modules of core\n"));
}

#[test]
fn the_parts_of_the_drain_keep_their_order() {
    let graph = graph("src/core/drain", "crate::drain::");
    assert!(graph["order"].contains("model"), "imports were not recognized");
    assert_order(&graph, &drawn_order("### The drain\n"));

    // A name that `drain` exports would hide the part that it comes from.
    let hidden: Vec<String> = graph.values().flatten().filter(|name| !graph.contains_key(*name)).cloned().collect();
    assert_none("name the part, as in `crate::drain::model::view`", &hidden);
}

/// The part of a module that provides each name that the module exports.
fn exporters(module: &str) -> BTreeMap<String, String> {
    static EXPORT: LazyLock<Regex> =
        LazyLock::new(|| Regex::new(r"(?m)^pub\S* use (\w+)::([^;]+);").expect("a pattern"));
    let text = read_text(&root().join(format!("src/core/{module}.rs")));

    let mut exporters = BTreeMap::new();
    for export in EXPORT.captures_iter(&text) {
        for path in export[2].split([',', '{', '}']) {
            let name = path.trim().rsplit([':', ' ']).next().expect("a name");
            exporters.insert(name.to_owned(), export[1].to_owned());
        }
    }
    exporters
}

/// The parts that are in a circle or import one.
fn parts_in_circles(mut graph: BTreeMap<String, BTreeSet<String>>) -> Vec<String> {
    loop {
        let is_leaf = |part: &&String| graph[*part].iter().all(|other| other == *part || !graph.contains_key(other));
        let Some(leaf) = graph.keys().find(is_leaf).cloned() else { return graph.into_keys().collect() };
        graph.remove(&leaf);
    }
}

#[test]
fn the_parts_of_a_module_form_no_circle() {
    // These two define the types of objects, which refer to each other.
    const OF_TYPES: [&str; 2] = ["api", "facts"];

    let mut failures = Vec::new();
    for module in drawn_order("## The modules of core\n") {
        let folder = format!("src/core/{module}");
        if !root().join(&folder).is_dir() {
            continue;
        }

        let exporters = exporters(&module);
        let mut graph = graph(&folder, &format!("crate::{module}::"));
        for names in graph.values_mut() {
            *names = names.iter().map(|name| exporters.get(name).unwrap_or(name).clone()).collect();
        }

        let parts = parts_in_circles(graph);
        if OF_TYPES.contains(&module.as_str()) {
            assert!(!parts.is_empty(), "{module} has no circle, or imports were not recognized");
        } else if !parts.is_empty() {
            failures.push(format!("{module}: {}", parts.join(", ")));
        }
    }
    assert_none("some of these parts import each other", &failures);
}
