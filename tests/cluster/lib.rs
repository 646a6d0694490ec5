//! The control-plane harness and the drain measurements that the cases and the benchmarks share.

#![allow(
    clippy::disallowed_methods,
    clippy::print_stdout,
    clippy::print_stderr,
    clippy::unused_self,
    clippy::unused_async,
    reason = "real processes need real time, and a harness prints its progress"
)]
#![allow(missing_docs, clippy::return_self_not_must_use, reason = "only this package uses the library")]

pub mod drain;
pub mod harness;
