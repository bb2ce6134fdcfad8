//! Tests with faults. `chaos-tests/tiers.txt` says which of them run in every gate, and which in a slice.
#![expect(clippy::unwrap_used, reason = "a panic is how a test fails")]
#[cfg(debug_assertions)]
mod healing;
mod nemesis;
mod power_cuts;
mod scenarios;
mod simulation;
mod tester;
mod tiers;
#[cfg(debug_assertions)]
mod virtual_faults;
#[cfg(debug_assertions)]
mod virtual_time;

/// Runs a test's clients on so many threads.
fn block_on<T>(threads: usize, test: impl Future<Output = T>) -> T {
    tokio::runtime::Builder::new_multi_thread().worker_threads(threads).enable_all().build().unwrap().block_on(test)
}
