//! `trine demo`: a simulated shop whose metrics, logs and traces belong together.
//!
//! [`shop::Shop`] is the simulation. It reads no clock and opens no socket. This file gives it the time, and
//! [`sender::Sender`] takes its data to a node.
mod incident;
mod map;
mod metadata;
mod meter;
mod otlp;
mod sender;
mod shop;
mod span_metrics;
mod visit;

use std::time::Duration;

use clap::Args;

use self::sender::Sender;
use self::shop::{SCRAPE_INTERVAL_MS, Shop};
use super::client::{Failure, block_on};
use super::out;
use crate::client::sign_in::{CONNECTION, SignIn};
use crate::client::url::with_scheme;
use crate::error::Error;
use crate::moment::now_ms;
use crate::stop::Stop;

/// Tenant of the shop, unless a flag names another.
pub const TENANT: &str = "demo";
const SEED: u64 = 1;
/// Length of the history that a start writes.
const HISTORY_MS: i64 = 30 * 60_000;
/// Longest stretch of time in one request.
const BATCH_MS: i64 = 5 * 60_000;
/// Pause between the requests of the running shop.
const PAUSE: Duration = Duration::from_secs(2);

const EXAMPLES: &str = "Examples:
  trine demo --url http://trine:9090
  trine demo --tenant playground --once

The shop has six services in eight pods. Every seven minutes, a pod of the service `payment` leaks memory, gets \
slow, and fails. The first incident is under way at the start, and the alert `PaymentsFail` reports it.";

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub struct DemoFlags {
    /// Base URL of any node.
    #[arg(long, env = "TRINE_URL", default_value = "http://127.0.0.1:9090")]
    #[arg(value_parser = with_scheme, help_heading = CONNECTION)]
    pub(crate) url: String,
    #[command(flatten)]
    pub(crate) sign_in: SignIn,
    /// Tenant to write to.
    #[arg(long, default_value = "demo")]
    pub(crate) tenant: String,
    /// End after writing the history of the last 30 minutes.
    #[arg(long)]
    pub(crate) once: bool,
}

pub fn run(flags: &DemoFlags) -> Result<(), Error> {
    block_on(async {
        let mut stop = Stop::by_signals()?;
        tokio::select! {
            () = stop.asked() => Ok(()),
            ended = send(flags) => ended,
        }
    })
}

async fn send(flags: &DemoFlags) -> Result<(), Error> {
    let demo = Demo::begin(&flags.url, &flags.sign_in, &flags.tenant).await?;
    out::line(format_args!("The history of the shop is in the tenant {}.", flags.tenant))?;
    if flags.once {
        return Ok(());
    }
    // The shop runs on even if the reader of the output has left.
    drop(out::line("The shop keeps running. Press Ctrl-C to stop it."));
    Err(demo.keep_running().await)
}

/// A shop whose history is stored.
#[derive(Debug)]
pub struct Demo {
    shop: Shop,
    sender: Sender,
}

impl Demo {
    /// Waits for the cluster, then writes the shop's history and its alert rule.
    pub async fn begin(url: &str, sign_in: &SignIn, tenant: &str) -> Result<Self, Error> {
        let sender = Sender::new(url, sign_in, tenant)?;
        sender.wait_ready().await?;
        // The history continues that of an earlier run, because two runs have different counters for the same time.
        let earlier_ms = sender.last_scrape_ms().await.map_or(0, |last_ms| last_ms + SCRAPE_INTERVAL_MS);
        let now_ms = now_ms();
        let mut demo = Self { shop: Shop::new(SEED, earlier_ms.max(now_ms - HISTORY_MS), now_ms), sender };
        demo.catch_up(now_ms).await?;
        if let Err(failure) = demo.sender.store_alert_rule().await {
            out::note(format_args!("warning: the shop has no alert rule: {failure}"))?;
        }
        Ok(demo)
    }

    /// Sends the shop's data as time passes. Returns only if the cluster refuses the data for good.
    pub async fn keep_running(mut self) -> Error {
        loop {
            tokio::time::sleep(PAUSE).await;
            let now_ms = now_ms();
            // A machine that has slept for days gets no more than a new history.
            self.shop.skip_to(now_ms - HISTORY_MS);
            match self.catch_up(now_ms).await {
                Ok(()) => {}
                Err(failure) if failure.is_temporary() => {
                    drop(out::note(format_args!("warning: some data of the shop was not stored: {failure}")));
                }
                Err(failure) => return failure.into(),
            }
        }
    }

    async fn catch_up(&mut self, now_ms: i64) -> Result<(), Failure> {
        while let Some(batch) = self.shop.advance(now_ms.min(self.shop.time_ms() + BATCH_MS)) {
            self.sender.send(&batch).await?;
        }
        Ok(())
    }
}
