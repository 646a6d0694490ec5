//! The service. Each replica takes part in leader election, reconciles runs while it is the leader, and always responds
//! to kured and to health checks.

mod health;
mod kured;
mod late_routes;
mod listen;
mod live;
pub(crate) mod own_image;
mod replica;
mod startup;
mod ticks;

pub use health::{Health, StatusProvider, health_routes};
pub use kured::{
    ApiQueryPort, BUDGET, Fetch, HttpFetch, NodeMaintenances, Peer, QueryHandler, QueryPort, QuerySnapshot, routes,
};
pub use listen::{accept, accept_at_most, bind, listen};
pub use live::{LiveOptions, ServeError, serve};
pub use replica::{Replica, ReplicaEnd};
