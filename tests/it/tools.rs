//! Tests that need other programs. `.ci/run tool-tests` installs the programs and runs these tests.

mod alertmanager;
mod cargo;
#[cfg(target_os = "linux")]
mod chromium;
mod flux;
mod helm;
mod inhibition;
mod init;
mod kyverno;
#[cfg(target_os = "linux")]
mod manual;
#[cfg(target_os = "linux")]
mod pasting;
mod prometheus;
#[cfg(target_os = "linux")]
mod shells;
#[cfg(target_os = "linux")]
mod terminal;
