//! How much the tests simulate, and how they run their simulations.

#[path = "../shared/size.rs"]
mod size;

pub(crate) use self::size::{is_full, is_small, or_full, pick, thin};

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
