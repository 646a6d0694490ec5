//! Tests `maint canary` against a DNS server on loopback, and its settings.

mod server;

use std::sync::atomic::{AtomicUsize, Ordering};

use futures_util::future::join_all;
use serde_json::{Value, json};

use crate::support::{Run, folder, maint};
use server::{RIGHT, Reply, SERVFAIL, Server, flipped};

const SILENT: Reply = |_| Vec::new();
const WRONG_ID: Reply = |response| vec![flipped(response, 0, 0x40)];
const FEW: &str = "--queries 10";

/// Name, UDP reply, TCP reply, flags, exit code, expected output.
const ROWS: &[(&str, Reply, Reply, &str, i32, &str)] = &[
    ("healthy", RIGHT, RIGHT, "", 0, "UDP 200/200 and TCP 200/200"),
    ("losses at the limit", one_lost_in::<100>, RIGHT, "", 0, "UDP 198/200 (2 timeout) and TCP 200/200"),
    ("losses above the limit", one_lost_in::<66>, RIGHT, "", 3, "UDP 197/200 (3 timeout) and TCP 200/200"),
    ("only TCP is silent", RIGHT, SILENT, FEW, 3, "UDP 10/10 and TCP 0/10 (10 timeout)"),
    ("silence ends early", RIGHT, SILENT, "--query-timeout-ms 1000", 3, "UDP 200/200 and TCP 0/40 (40 timeout)"),
    ("silence never passes", SILENT, SILENT, "--queries 2", 3, "UDP 0/2 (2 timeout) and TCP 0/2 (2 timeout)"),
    (
        "truncated",
        |response| vec![flipped(response[..20].to_vec(), 2, 2)],
        RIGHT,
        FEW,
        3,
        "UDP 0/10 (10 truncated) and TCP 10/10",
    ),
    (
        "truncated without the TC flag",
        |response| vec![response[..response.len() - 2].to_vec()],
        |_| vec![vec![0]],
        FEW,
        3,
        "UDP 0/10 (10 malformed) and TCP 0/10 (10 malformed)",
    ),
    ("wrong id", WRONG_ID, WRONG_ID, FEW, 3, "UDP 0/10 (10 wrong-id) and TCP 0/10 (10 wrong-id)"),
    (
        "a stray answer first",
        |response| [WRONG_ID(response.clone()), RIGHT(response)].concat(),
        RIGHT,
        FEW,
        0,
        "UDP 10/10 and TCP 10/10",
    ),
    ("SERVFAIL", SERVFAIL, SERVFAIL, FEW, 3, "UDP 0/10 (10 SERVFAIL) and TCP 0/10 (10 SERVFAIL)"),
    (
        "no record, no response",
        |response| vec![flipped(response, 7, 1)],
        |response| vec![flipped(response, 2, 0x80)],
        FEW,
        3,
        "UDP 0/10 (10 no-address) and TCP 0/10 (10 malformed)",
    ),
    (
        "another domain",
        RIGHT,
        RIGHT,
        "--queries 5 --name a.example",
        3,
        "UDP 0/5 (5 NXDOMAIN) and TCP 0/5 (5 NXDOMAIN)",
    ),
];

/// Drops every Nth response by query ID, which counts from 1.
fn one_lost_in<const N: u8>(response: Vec<u8>) -> Vec<Vec<u8>> {
    if response[1].is_multiple_of(N) { Vec::new() } else { vec![response] }
}

async fn run_canary(udp: Reply, tcp: Reply, flags: &str) -> Run {
    let server = Server::bind().await.expect("a port");
    // The server knows one domain, and the resolv.conf of the test's machine may have another.
    let name = if flags.contains("--name") { "" } else { "--name kubernetes.default.svc.cluster.local " };
    let line = format!("canary --server {} {name}{flags}", server.address);
    let program = tokio::task::spawn_blocking(move || maint(&line.split_whitespace().collect::<Vec<_>>()));
    server.serve(udp, tcp, program).await.expect("served").expect("it ran")
}

#[tokio::test]
async fn counts_and_classifies_every_loss() {
    let runs = join_all(ROWS.iter().map(|(_, udp, tcp, flags, ..)| run_canary(*udp, *tcp, flags))).await;
    for ((name, .., code, expected), run) in ROWS.iter().zip(runs) {
        assert!(run.code == *code && run.stdout.ends_with(&format!("answered {expected}\n")), "{name}: {run}");
    }
    println!("figure canary.loopback_cases {} cases", ROWS.len());
}

/// A network policy admits the pod only after its first queries.
#[tokio::test]
async fn losses_at_the_start_are_not_counted() {
    static QUERIES: AtomicUsize = AtomicUsize::new(0);
    let late: Reply =
        |response| if QUERIES.fetch_add(1, Ordering::Relaxed) < 25 { SERVFAIL(response) } else { RIGHT(response) };

    let run = run_canary(late, late, "").await;
    assert!(run.code == 0 && run.stdout.ends_with("answered UDP 200/200 and TCP 200/200\n"), "{run}");
}

#[test]
fn writes_the_result_when_the_port_is_closed() {
    let (_folder, path) = folder(&[]);
    let file = format!("{path}/result");
    let run = maint(&[
        "canary",
        "--server",
        "127.0.0.1:1",
        "--queries",
        "5",
        "--query-timeout-ms",
        "200",
        "--result-file",
        &file,
        "-o",
        "json",
    ]);
    let written: Value = serde_json::from_slice(&std::fs::read(file).expect("a result")).expect("JSON");
    let printed: Value = serde_json::from_str(&run.stdout).expect("JSON");
    assert_eq!((run.code, &printed["passed"], &printed["result"]), (3, &json!(false), &written), "{run}");
    assert_eq!(written["tcp"], json!({"asked": 5, "answered": 0, "lost": {"connection-refused": 5}}));
    assert_eq!(written["udp"]["answered"], 0);
}

#[test]
fn rejects_unusable_settings() {
    let text = "[canary]\nenabled = true\nname = \"a b\"\nqueries = 0\ntimeout_seconds = 0\n";
    let (_folder, path) = folder(&[("maint.toml", text)]);
    let run = maint(&["config", "check", &format!("{path}/maint.toml")]);
    for expected in ["is not a valid DNS name", "between 1 and 1000", "less than `queries`", "between 1 and 3600"] {
        assert!(run.code != 0 && run.to_string().contains(expected), "{expected}: {run}");
    }
}
