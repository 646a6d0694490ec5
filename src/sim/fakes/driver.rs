//! Drivers that run the fakes in the simulated cluster.

pub mod kured;
#[cfg(test)]
mod tests;
