//! Tests that need other programs. `.ci/run tool-tests` installs the programs and runs these tests.

mod alertmanager;
mod helm;
