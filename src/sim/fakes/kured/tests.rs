//! Tests that the fake kured matches the real one: measured runs, responses, requests, races and versions.

mod flags;
mod kills;
mod labels;
mod locks;
mod races;
mod requests;
mod responses;
mod runs;
mod scenarios;
mod versions;
mod views;
mod windows;
mod world;
