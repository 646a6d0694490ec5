//! The subcommands: their arguments and what they run.

pub mod canary;
pub mod check;
pub mod completion;
pub mod config;
pub mod crds;
pub mod demo;
pub mod doctor;
pub mod halt;
pub mod history;
pub mod hold;
pub mod lock;
pub mod matrix;
pub mod notify;
pub mod on_node;
pub mod operator;
pub mod plan;
pub mod post_check;
pub mod pre_delete;
pub mod reboot;
pub mod report;
pub mod run;
pub mod serve;
pub mod show;
pub mod status;
pub mod version;
pub mod windows;
