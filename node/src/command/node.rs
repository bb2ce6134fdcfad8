//! `trine node`: one peer.
use trine_cli::Stop;

use crate::config::Config;
use crate::config::flags::NodeFlags;
use crate::error::{Error, io};
use crate::{run, telemetry};

pub(crate) fn run(flags: &NodeFlags) -> Result<(), Error> {
    let mut config = Config::load(flags)?;
    let own = telemetry::init(&config.telemetry)?;
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .enable_all()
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
