//! Tests of the rules for runs in parallel.
