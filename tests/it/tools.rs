//! Tests that need other programs. `.ci/run tool-tests` installs the programs and runs these tests.

mod alertmanager;
#[cfg(target_os = "linux")]
mod chromium;
mod helm;
mod init;
mod prometheus;
#[cfg(target_os = "linux")]
mod terminal;
