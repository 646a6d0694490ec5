//! Fakes of other programs: pure reducers, and drivers that connect them to the simulated cluster.
//!
//! Each fake is based on measurements and the source code of the real program. It shares no code with the part of maint
//! that talks to that program, so each implementation exposes mistakes in the other.

pub mod alertmanager;
pub mod driver;
pub mod kured;
pub mod tenant;
