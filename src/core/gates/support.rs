//! Helpers that several gates share. No module here is a gate.

pub(crate) mod accepted;
pub(super) mod baseline;
pub(super) mod batch;
pub(super) mod check;
pub(crate) mod clocks;
pub(super) mod dns;
pub(super) mod drain;
pub(super) mod flight;
pub(super) mod listing;
pub(super) mod longhorn_settings;
pub(super) mod node_services;
pub(crate) mod nodes;
pub(crate) mod other_pods;
pub(crate) mod parallel;
pub(crate) mod reading;
pub(super) mod regressions;
pub(super) mod storage;
