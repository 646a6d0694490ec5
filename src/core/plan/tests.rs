//! Tests of the state machine on a small in-memory cluster: table tests for each rule, property tests over random
//! events, and crash points.

mod after_commit;
mod api;
mod approval;
mod before_commit;
mod blocked;
mod canary;
mod commands;
mod crash;
mod dns;
mod failure;
mod fleet;
mod grant;
mod happy;
mod hooks;
mod incidents;
mod kured;
mod kured_flags;
mod next_steps;
mod notifications;
mod placement;
mod properties;
mod queue;
mod reads;
mod recovery;
mod regressions;
mod released;
mod requests;
mod roll;
mod simulation;
mod stability;
mod storage;
mod surge;
mod table;
mod windows;
mod world;
