//! `trine node`: one peer.
use trine_cli::Stop;

use crate::config::Config;
use crate::config::flags::NodeFlags;
use crate::error::{Error, io};
use crate::{run, telemetry};

/// The default of tokio. Paused queries get their threads on top, so they never hold up a write.
const BLOCKING_THREADS: usize = 512;

pub(crate) fn run(flags: &NodeFlags) -> Result<(), Error> {
    let mut config = Config::load(flags)?;
    let own = telemetry::init(&config.telemetry)?;
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .enable_all()
        .max_blocking_threads(BLOCKING_THREADS + trine_query::slots::Slots::threads_max(cores))
        .thread_name("trine")
        .thread_stack_size(trine_query::depth::STACK_BYTES)
        .build()
        .map_err(io("start the runtime"))?;
    let result = runtime.block_on(async {
        let stop = if flags.stop_with_stdin { Stop::by_signals_and_stdin() } else { Stop::by_signals() };
        let mut stop = stop?;
        tokio::select! {
            taken = config.take_generated_key() => taken?,
            () = stop.asked() => return Ok(()),
        }
        run::run(config, own, stop).await
    });
    runtime.shutdown_timeout(std::time::Duration::from_secs(2));
    result
}
