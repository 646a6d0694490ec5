//! How much the tests simulate: a fixed sample by default, and everything with `MAINT_TEST_FULL=1`.

/// Whether the tests run at full size.
pub(crate) fn is_full() -> bool {
    std::env::var_os("MAINT_TEST_FULL").is_some()
}

/// The value for this run.
pub(crate) fn or_full<T>(sample: T, full: T) -> T {
    if is_full() { full } else { sample }
}

/// Runs a future on a new single-threaded runtime with paused time.
pub fn block_on<T>(future: impl Future<Output = T>) -> T {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build();
    runtime.expect("a runtime").block_on(future)
}
