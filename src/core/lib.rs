//! The pure core of maint: facts, gates, planning and reporting.
//!
//! This crate reads no clock, file or network, and depends on no async runtime or client. Time and facts are passed in
//! as values.
//!
//! Data flows `facts -> gates -> run -> report`. `api` holds every name that is an external contract, `state` is what
//! the leader persists in the cluster, and `monitor` covers the checks between runs.

// For `report/testing.rs`.
#[cfg(test)]
extern crate self as maint_core;

pub mod api;
pub mod command;
pub mod config;
pub mod cordon;
pub mod drain;
pub mod dump;
pub mod election;
pub mod facts;
pub mod gates;
pub mod health;
pub mod history;
pub mod host;
mod host_data;
pub mod kured;
pub mod matrix;
pub mod meta;
pub mod monitor;
pub mod mutants;
mod notification;
pub mod post_check;
pub mod preview;
pub mod report;
pub mod run;
pub mod scheduling;
pub mod setup;
pub mod shutdown;
pub mod state;
pub mod stop;
#[cfg(test)]
mod testing;
pub mod text;
pub mod trust;
pub mod windows;
mod working;

/// The workspace's time library. Kubernetes timestamps decode into its types.
pub use jiff;
