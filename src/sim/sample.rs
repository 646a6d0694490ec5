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

/// Maps the items on two threads. The results are in no particular order.
pub(crate) fn map_in_parallel<I: Iterator + Send, T: Send>(items: I, map: impl Fn(I::Item) -> T + Sync) -> Vec<T> {
    let items = std::sync::Mutex::new(items);
    let work = || std::iter::from_fn(|| items.lock().expect("not poisoned").next()).map(&map).collect::<Vec<_>>();
    std::thread::scope(|scope| {
        [scope.spawn(work), scope.spawn(work)].into_iter().flat_map(|thread| thread.join().expect("no panic")).collect()
    })
}
