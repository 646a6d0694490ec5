//! The pure core of maint: facts, gates, planning and reporting.
//!
//! This crate reads no clock, file or network, and depends on no async runtime or client. Time and facts are passed in
//! as values.
//!
//! `runbooks/development/glossary.md` defines the terms, such as gate, commit, sweep and surge.
//!
//! Data flows `facts -> gates -> run -> report`. `api` holds every name that is an external contract, `state` is what
//! the leader persists in the cluster, and `monitor` covers the checks between runs.

// For `report/testing.rs`.
#[cfg(test)]
extern crate self as maint_core;

// Names and settings.
pub mod api;
pub mod config;
pub mod matrix;
pub mod mutants;
pub mod text;

// Facts about the cluster.
pub mod facts;

// Rules that judge the facts.
pub mod drain;
pub mod gates;
pub mod kured;
pub mod scheduling;

// What is wrong, and how the user is told.
pub mod failures;
mod messages;

// Procedures, with their stored state and their previews.
pub mod monitor;
pub mod post_check;
pub mod preview;
pub mod run;
pub mod shutdown;
pub mod state;

// Reporting and setup.
pub mod dump;
pub mod health;
pub mod report;
pub mod setup;

#[cfg(test)]
mod testing;

/// The workspace's time library. Kubernetes timestamps decode into its types.
pub use jiff;
