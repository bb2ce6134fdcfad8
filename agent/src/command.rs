//! The command `trine agent`: its flags, its log, its signals, and the ways to run it.
mod arguments;
mod dry_run;
mod flags;
mod lines;
mod scratch;
mod status;
mod stdin;

use std::io::{self, Write};
use std::time::Duration;

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::oneshot;
use tracing::level_filters::LevelFilter;
use tracing::warn;
use tracing_subscriber::Layer;
use tracing_subscriber::filter::Targets;
use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::util::SubscriberInitExt;

pub use self::arguments::arguments;
use self::flags::Command;
pub use self::flags::Flags;
use trine_protocol::text::terminal::{self, printable};

use crate::config::{LogFormat, LogLevel, Plan, ServerConfig};
use crate::error::Error;
use crate::run::Agent;

/// Threads for network and timers. Files, the journal and the outboxes have threads of their own.
const WORKERS: usize = 2;
/// Threads for DNS, small files and the decoding of requests.
const BLOCKING_THREADS_MAX: usize = 16;

/// Runs the command to its end.
pub fn main(flags: Flags) -> Result<(), Error> {
    let mut runtime = tokio::runtime::Builder::new_multi_thread();
    runtime.worker_threads(WORKERS).max_blocking_threads(BLOCKING_THREADS_MAX).enable_all();
    runtime.thread_stack_size(trine_query::depth::STACK_BYTES);
    let runtime = runtime.build().map_err(Error::io("start the runtime"))?;
    let result = runtime.block_on(dispatch(flags));
    // A lookup of a name, or a read of the standard input, may never return.
    runtime.shutdown_timeout(Duration::from_millis(100));
    result
}

async fn dispatch(flags: Flags) -> Result<(), Error> {
    if let Some(Command::Status(flags)) = &flags.command {
        return status::run(flags).await;
    }
    let plan = Plan::load(&flags.options)?;
    if flags.check {
        return check(&plan);
    }
    start_log(&plan.server)?;
    raise_open_files();
    match (flags.stdin, flags.dry_run) {
        (true, true) => stdin::show(&plan, flags.inspect),
        (true, false) => stdin::send(plan, io::stdin(), stop_signal()?).await,
        (false, true) => dry_run::run(plan, print, stop_signal()?).await,
        (false, false) => serve(plan).await,
    }
}

async fn serve(plan: Plan) -> Result<(), Error> {
    // The signals are taken over first, because each of them would end a process that is still starting.
    let stop = stop_signal()?;
    let mut hangups = signal(SignalKind::hangup()).map_err(Error::io("wait for SIGHUP"))?;
    let agent = Agent::start(plan).await?;
    let reloads = agent.reloads();
    tokio::spawn(
        async move { while hangups.recv().await.is_some() && reloads.send(oneshot::channel().0).await.is_ok() {} },
    );
    agent.run(stop).await
}

fn check(plan: &Plan) -> Result<(), Error> {
    plan.require_client()?;
    let mut text: String =
        plan.all_notices()?.iter().map(|notice| format!("notice: {}\n", printable(notice))).collect();
    let list = |names: Vec<String>| if names.is_empty() { "none".to_owned() } else { printable(&names.join(", ")) };
    text += &format!(
        "clients: {}\njobs: {}\nstate: {}\nthe configuration is valid\n",
        list(plan.clients.iter().map(|client| client.config.name()).collect()),
        list(plan.jobs.iter().map(|job| job.name.clone()).collect()),
        plan.state_dir.display(),
    );
    print(&text)
}

/// Takes SIGTERM and SIGINT over at once. The future ends at the first of them.
fn stop_signal() -> Result<impl Future<Output = ()>, Error> {
    let mut terminate = signal(SignalKind::terminate()).map_err(Error::io("wait for SIGTERM"))?;
    let mut interrupt = signal(SignalKind::interrupt()).map_err(Error::io("wait for SIGINT"))?;
    Ok(async move {
        tokio::select! {
            _ = terminate.recv() => {}
            _ = interrupt.recv() => {}
        }
    })
}

fn start_log(config: &ServerConfig) -> Result<(), Error> {
    let level = match config.log_level {
        LogLevel::Debug => LevelFilter::DEBUG,
        LogLevel::Info => LevelFilter::INFO,
        LogLevel::Warn => LevelFilter::WARN,
        LogLevel::Error => LevelFilter::ERROR,
    };
    // The agent reads its own log. A library that logged each request would cause a request with each line.
    let filter = Targets::new().with_default(level.min(LevelFilter::WARN)).with_target("trine", level);
    let layer = tracing_subscriber::fmt::layer().with_writer(io::stderr).with_ansi(false);
    let layer = if config.log_format == LogFormat::Json { layer.json().boxed() } else { layer.boxed() };
    let started = tracing_subscriber::registry().with(layer.with_filter(filter)).try_init();
    started.map_err(Error::part("the agent's own log"))
}

/// Each log file takes a descriptor, and the usual soft limit is 1,024.
fn raise_open_files() {
    let maximum = getrlimit(Resource::Nofile).maximum;
    if let Err(error) = setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum }) {
        warn!(%error, "the limit of open files cannot be raised");
    }
}

fn print(text: &str) -> Result<(), Error> {
    terminal::output().write_all(text.as_bytes()).map_err(output_error)
}

fn output_error(source: io::Error) -> Error {
    if source.kind() == io::ErrorKind::BrokenPipe { Error::ReaderGone } else { Error::io("write the output")(source) }
}
