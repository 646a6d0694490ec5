//! Integration tests of the built binary and the source tree, in one test binary with one module per topic.

#![allow(
    clippy::expect_used,
    clippy::panic,
    clippy::print_stderr,
    clippy::format_push_string,
    reason = "tests end by panicking, and their tables say what their tuples are"
)]

mod agreement;
mod api;
mod api_failures;
mod approval;
mod authors;
mod canary;
mod check;
mod ci;
mod config;
mod cordons;
mod credentials;
mod custom;
mod demo;
mod deploy;
mod docs;
mod doctor;
mod drain_limit;
mod explain;
mod fixtures;
mod free_text;
mod health;
mod inputs;
mod installation;
mod k3s_plan;
mod k3s_snapshots;
mod live;
mod logs;
mod notify;
#[cfg(target_os = "linux")]
mod page;
mod plan;
mod post_check;
mod reboot;
mod reference;
mod released;
#[path = "../shared/repository.rs"]
mod repository;
mod runbooks;
#[cfg(target_os = "linux")]
mod scale;
#[path = "../shared/size.rs"]
mod size;
mod skip;
mod snapshot;
mod subcommands;
mod support;
mod tidy;
mod tools;
mod uninstall;
mod windows;
