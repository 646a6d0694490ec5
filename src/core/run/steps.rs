//! The parts of a run that several phases use, or that span several steps.

pub mod acceptance;
pub mod addresses;
pub mod canary;
pub mod cordon;
pub mod denial;
pub mod drain;
pub mod early_uncordon;
pub mod evicted;
pub mod failing;
pub mod hooks;
pub mod host;
pub mod host_data;
pub mod jobs;
pub mod other_workloads;
pub mod pre_pull;
pub mod preconditions;
pub mod preflight;
pub mod regressions;
pub mod soak;
pub mod success;
pub mod tolerations;
pub mod verification;
pub mod workloads;
