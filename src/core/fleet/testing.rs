//! Fixtures for the tests of runs in parallel.
