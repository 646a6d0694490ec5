//! What a pending request waits for, apart from its gates.

pub mod approval;
mod roll;
pub mod stability;
pub mod turn;
pub mod waited;
