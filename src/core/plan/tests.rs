//! The plan on a small pure world: every line of the rules as a row, properties over random events, crash points.

mod after_commit;
mod api;
mod before_commit;
mod canary;
mod crash;
mod dns;
mod failure;
mod grant;
mod happy;
mod incidents;
mod kured;
mod people;
mod play;
mod properties;
mod recovery;
mod released;
mod seat;
mod table;
mod turn;
mod why_not;
mod windows;
mod world;
