//! Tests the rendered page, and the requests that page loads cause.

use std::sync::{Arc, Mutex};

use axum::Json;
use axum::http::Uri;
use futures_util::future::join_all;
use jiff::Timestamp;
use maint_core::api::NextStep;
use maint_core::api::v1alpha1::{Maintenance, MaintenanceReport, MaintenanceSpec};
use maint_core::config::Settings;
use maint_core::facts::{Facts, Node, Observation, Source as _};
use maint_core::health::HealthInput;
use maint_core::matrix::{Matrix, PathResult, PathVerdict, Probe};
use maint_core::state::Grid;
use maint_core::text::command::Command;
use maint_engine::client::{AccessOptions, install_crypto_provider};
use maint_engine::runtime::Env;
use serde_json::{from_value, json};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};

use super::snapshot::Snapshot;
use super::view::View;
use super::{Page, Source, render};

const HOSTILE: &str = "\"'><script>alert(1)</script>\u{202e}{{ 7*7 }}";

fn at(time: &str) -> Timestamp {
    format!("2026-11-30T{time}Z").parse().expect("a time")
}

fn grid(nodes: &[String], verdict: PathVerdict, detail: &str) -> Option<Grid> {
    let servers = nodes[..3].to_vec();
    let path = |(server, node): (&String, &String)| {
        let (server, node, detail) = (server.clone(), node.clone(), detail.to_owned());
        PathResult { server, node, diagonal: false, verdict, detail, milliseconds: 1 }
    };
    let paths = servers.iter().flat_map(|server| nodes.iter().map(move |node| (server, node))).map(path).collect();
    let (nodes, swept_at) = (nodes.to_vec(), at("02:00:00"));
    Grid::from_matrix(&Matrix { servers, nodes, paths, around: None, swept_at, probe: Probe::NodeProxy })
}

/// A cluster in which everything is wrong with every node, and every string contains `text`.
fn troubled(size: usize, text: &str) -> (Snapshot, Settings) {
    let (now, settings) = (at("02:05:00"), Settings { cluster_name: Some(text.to_owned()), ..Settings::default() });
    let names: Vec<String> = (0..size).map(|number| format!("ip-10-0-{number}.eu-central-1.internal{text}")).collect();
    let node = |name: &String| {
        let hold = json!({"by": text, "reason": text}).to_string();
        let metadata = json!({"name": name, "uid": name, "annotations": {"maint.dev/hold": hold}});
        Node::item(
            &json!({"apiVersion": "v1", "kind": "Node", "metadata": metadata, "spec": {}, "status": {"nodeInfo": {"bootID": "b"}}}),
        )
    };
    let maintenance = |(index, name): (usize, &String)| {
        let phase = ["Held", "Draining", "Failed", "Pending"][index.min(39) % 4];
        let message = format!("{text} {}", "a long message ".repeat(10));
        let event = |phase, time| json!({"at": at(time), "phase": phase, "message": message});
        let events = if phase == "Pending" { 0 } else { 50 };
        let timeline: Vec<_> =
            (0..events).flat_map(|_| [event("Cordoning", "02:00:00"), event(phase, "02:01:00")]).collect();
        let status = json!({"phase": phase, "outcome": text, "message": message, "timeline": timeline});
        let mut maintenance = Maintenance::new(name, MaintenanceSpec { node_name: name.clone(), ..Default::default() });
        maintenance.status = Some(from_value(status).expect("a status"));
        maintenance
    };
    let report = |name: &String| {
        let spec = json!({"kind": "window", "window": {"opening": name, "startsAt": now, "endsAt": now}});
        let report = json!({"metadata": {"name": name}, "spec": spec, "status": {"verdict": text, "message": text}});
        from_value::<MaintenanceReport>(report).expect("a report")
    };
    let mut facts =
        Facts { nodes: Observation::Known { value: names.iter().map(node).collect(), at: now }, ..Facts::default() };
    let forecast = crate::cli::forecast::needs_only(&mut facts, &settings, now, text);
    let input = HealthInput {
        facts: &facts,
        lease: &Observation::Absent { at: now },
        maintenances: &names.iter().enumerate().map(maintenance).collect::<Vec<_>>(),
        reports: &names.iter().take(365).map(report).collect::<Vec<_>>(),
        errors: &[text.to_owned()],
        settings: &settings,
        now,
    };
    let snapshot = Snapshot { grid: grid(&names, PathVerdict::Broken, text), ..Snapshot::new(text, input, &forecast) };
    assert_eq!(snapshot.status.nodes.len(), size);
    (snapshot, settings)
}

fn page(snapshot: &Snapshot, settings: &Settings) -> String {
    render::html(&View::new(Ok(snapshot), settings, snapshot.now())).expect("a page")
}

#[test]
fn hostile_names_stay_text() {
    let (snapshot, settings) = troubled(4, HOSTILE);
    let failed = render::html(&View::new(Err(HOSTILE), &settings, snapshot.now())).expect("a page");
    let html = page(&snapshot, &settings);
    for section in ["verdict", "nodes", "running", "timeline", "matrix", "backlog", "nights"] {
        let part = html.split("<section").find(|part| part.contains(&format!("id=\"{section}\""))).expect(section);
        assert!(part.contains("&lt;script&gt;"), "{section} shows no name");
    }
    for html in [html, failed] {
        assert!(!html.contains("<script") && !html.contains("\"'>") && !html.contains('\u{202e}'), "{html}");
        assert!(html.contains("{{ 7*7 }}"), "{html}");
    }
}

#[test]
fn a_command_in_a_fix_is_shown_as_a_command() {
    let (mut snapshot, settings) = troubled(3, "");
    let advice = format!("Fix: <b>this</b> needs {}; see", Command::verbatim("kubectl patch <x>"));
    let step = NextStep::required(advice, Command::explain("Halted"));
    snapshot.status.ways_out = vec![step.clone()];
    for problem in &mut snapshot.status.health.problems {
        problem.next = step.clone();
    }

    let html = page(&snapshot, &settings);
    for section in ["verdict", "nodes"] {
        let part = html.split("<section").find(|part| part.contains(&format!("id=\"{section}\""))).expect(section);
        assert!(part.contains(r#"needs <code class="command">kubectl patch &lt;x&gt;</code>; see"#), "{part}");
        assert!(part.contains("Fix: &lt;b&gt;this"), "{part}");
    }
}

#[test]
fn stays_under_300_kb_with_5000_nodes() {
    let (snapshot, settings) = troubled(5_000, "");
    let html = page(&snapshot, &settings);
    println!("figure page.5000_nodes.size {} kB", html.len() / 1_000);
    assert!(html.len() < 300_000, "{} bytes", html.len());
    assert!(html.contains("15000 of 15000 paths broken") && html.contains("4980 more"), "omissions are counted");
}

#[test]
fn an_old_or_missing_sweep_is_not_green() {
    let (mut snapshot, settings) = troubled(3, "");
    let is_reachable = |snapshot: &Snapshot| page(snapshot, &settings).contains("<td class=\"pass\"");
    snapshot.grid = grid(&["a", "b", "c"].map(str::to_owned), PathVerdict::Reachable, "");
    assert!(is_reachable(&snapshot));
    snapshot.status.header.generated_at = at("09:00:00");
    assert!(!is_reachable(&snapshot) && page(&snapshot, &settings).contains("The latest sweep is outdated"));
    snapshot.grid = None;
    assert!(page(&snapshot, &settings).contains("The leader has published no sweep"));
}

async fn get(page: &Page, path: &str) -> String {
    let mut stream = TcpStream::connect(page.address).await.expect("a connection");
    stream.write_all(format!("GET {path} HTTP/1.1\r\nHost: localhost\r\n\r\n").as_bytes()).await.expect("sent");
    let mut response = String::new();
    stream.read_to_string(&mut response).await.expect("a response");
    response
}

#[tokio::test]
async fn many_loads_cost_as_many_requests_as_one() {
    install_crypto_provider();
    let requests = Arc::new(Mutex::new(Vec::new()));
    let log = Arc::clone(&requests);
    let api = axum::Router::new().fallback(move |uri: Uri| {
        log.lock().expect("not poisoned").push(uri.to_string());
        std::future::ready(Json(json!({"kind": "List", "metadata": {"resourceVersion": "1"}, "items": []})))
    });
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let server = format!("http://{}", listener.local_addr().expect("an address"));
    let (env, _owner) = Env::production();
    drop(env.tasks.spawn(maint_engine::serve::accept(env.clone(), listener, api)));
    let kubeconfig = tempfile::NamedTempFile::new().expect("a file");
    let config = json!({
        "current-context": "c", "clusters": [{"name": "c", "cluster": {"server": server}}],
        "users": [{"name": "c", "user": {}}], "contexts": [{"name": "c", "context": {"cluster": "c", "user": "c"}}],
    });
    std::fs::write(&kubeconfig, config.to_string()).expect("written");
    let start = || {
        let access = AccessOptions { kubeconfig: Some(kubeconfig.path().to_owned()), ..AccessOptions::default() };
        let source = Source { access, settings: Settings::default(), simulated: None };
        Page::start(std::net::TcpListener::bind("127.0.0.1:0").expect("a port"), source, Vec::new()).expect("a page")
    };
    let taken = || std::mem::take(&mut *requests.lock().expect("not poisoned")).len();

    let (first, second) = (start(), start());
    assert!(get(&first, "/favicon.ico").await.starts_with("HTTP/1.1 404"));
    assert_eq!(taken(), 0, "nothing is read before a page is loaded");
    assert!(get(&first, "/").await.starts_with("HTTP/1.1 200"));
    let single = taken();
    let paths = ["/", "/api/v1/status", "/api/v1/history", "/api/v1/windows?again=1"];
    let responses = join_all(paths.iter().cycle().take(40).map(|path| get(&second, path))).await;
    assert!(responses.iter().all(|response| response.starts_with("HTTP/1.1 200")), "{responses:?}");
    assert_eq!(taken(), single);
    println!("figure page.requests_of_a_full_read {single} requests");
}
