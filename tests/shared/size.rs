//! The size of the tests' sweeps over seeds, crash points, corrupt fields and property cases.
//!
//! | Size | Selected by | Content |
//! |---|---|---|
//! | small | default | a fixed sample of each sweep |
//! | CI | `MAINT_TEST_CI=1`, which `.ci/run` sets | a larger sample, which every commit passes |
//! | full | `MAINT_TEST_FULL=1` | everything; it needs an optimized build |
//!
//! The tests of each crate include this file. They read the variables when they run, so all sizes share one build.

#![allow(dead_code, reason = "each crate uses a part")]

/// The value for the size of this run.
pub(crate) fn pick<T>(small: T, ci: T, full: T) -> T {
    let is_set = |variable| std::env::var_os(variable).is_some();
    match (is_set("MAINT_TEST_FULL"), is_set("MAINT_TEST_CI")) {
        (true, _) => full,
        (false, true) => ci,
        (false, false) => small,
    }
}

/// Whether the tests run at the smallest size.
pub(crate) fn is_small() -> bool {
    pick(true, false, false)
}

/// Whether the tests run at full size.
pub(crate) fn is_full() -> bool {
    pick(false, false, true)
}

/// `full` at full size, and `sample` at both other sizes.
pub(crate) fn or_full<T>(sample: T, full: T) -> T {
    if is_full() { full } else { sample }
}

/// One of every `stride` items at the small size, and all items at both other sizes.
///
/// `turn` selects which one. A sweep passes the number of its row, so that similar rows take different items.
pub(crate) fn thin<I: IntoIterator>(items: I, stride: usize, turn: usize) -> impl Iterator<Item = I::Item> {
    let stride = pick(stride, 1, 1);
    items.into_iter().skip(turn % stride).step_by(stride)
}
