//! Real nodes in one thread, under tokio's paused clock (ADR 0040).
//!
//! The test and each node have a runtime of their own, so that a kill ends all tasks of one node. [`run`] lets them take
//! turns, each for one tick of its clock.
mod config;
mod machine;
mod network;
mod process;

use std::cell::RefCell;
use std::sync::Arc;
use std::time::Duration;

use actix::SystemRunner;
use tokio::runtime::Builder;
use tokio::task::LocalSet;
use tokio::time::Instant;
use tracing_subscriber::EnvFilter;
use tracing_subscriber::fmt::format::Writer;
use tracing_subscriber::fmt::time::FormatTime;
use tracing_subscriber::fmt::{MakeWriter, TestWriter};
use tracing_subscriber::util::SubscriberInitExt;
use trine_raft::virtual_time::HEAD_START;

pub(crate) use config::{TENANT, configs, query_context};
use machine::Machine;
pub(crate) use network::{Network, Quality};
pub(crate) use process::Process;

/// The clocks of two runtimes differ by at most this time, and a message or a sync takes about as long.
const TICK: Duration = Duration::from_millis(2);

thread_local! {
    /// Machines that wait for a runtime. Tokio cannot start or end one inside another.
    static BOOTING: RefCell<Vec<Arc<Machine>>> = const { RefCell::new(Vec::new()) };
}

/// Runs a test that starts nodes with [`Process::start`].
pub(crate) fn run<T: 'static>(test: impl Future<Output = T> + 'static) -> T {
    run_with(TICK, TestWriter::new(), test)
}

/// Works like [`run`] with ticks of another length, and another place for the log. Longer ticks need less CPU.
pub(crate) fn run_with<T: 'static>(
    length: Duration,
    writer: impl for<'w> MakeWriter<'w> + Send + Sync + 'static,
    test: impl Future<Output = T> + 'static,
) -> T {
    let (runtime, tasks) = (paused().build().unwrap(), LocalSet::new());
    let mut now = runtime.block_on(async {
        tokio::time::advance(HEAD_START).await;
        Instant::now()
    });
    let filter = EnvFilter::try_from_default_env().unwrap_or_else(|_| "trine=info".into());
    let log = tracing_subscriber::fmt().with_env_filter(filter).with_ansi(false).with_timer(Since(now));
    let _logging = log.with_writer(writer).set_default();
    let test = tasks.spawn_local(test);
    let mut running: Vec<(Arc<Machine>, SystemRunner)> = Vec::new();
    while !test.is_finished() {
        now += length;
        tasks.block_on(&runtime, tick(now, length));
        // A killed node lets go of its files before the next one opens them.
        running.extract_if(.., |(machine, _)| machine.is_off()).for_each(|(machine, runner)| machine.shut_down(runner));
        running.extend(BOOTING.take().into_iter().map(|machine| (machine.clone(), machine.boot(paused()))));
        running.iter().for_each(|(machine, runner)| machine.step(runner, tick(now, length)));
    }
    running.into_iter().for_each(|(machine, runner)| machine.shut_down(runner));
    runtime.block_on(test).unwrap_or_else(|error| std::panic::resume_unwind(error.into_panic()))
}

fn paused() -> Builder {
    let mut builder = Builder::new_current_thread();
    builder.enable_all().start_paused(true);
    builder
}

/// Lets the tasks of this runtime work during the tick before `end`. The clock of a new or paused node jumps there first.
async fn tick(end: Instant, length: Duration) {
    // Tokio's timers have whole milliseconds.
    let left = Duration::from_millis((end - Instant::now()).as_millis() as u64);
    if left > length {
        tokio::time::advance(left - length).await;
    }
    tokio::time::sleep(left.min(length)).await;
}

/// Begins a log line with the virtual seconds since the start of the test, and the node.
struct Since(Instant);

impl FormatTime for Since {
    fn format_time(&self, out: &mut Writer<'_>) -> std::fmt::Result {
        let machine = Machine::current();
        write!(
            out,
            "{:9.3} {}",
            self.0.elapsed().as_secs_f64(),
            machine.as_ref().map_or("test", |machine| &machine.name)
        )
    }
}
