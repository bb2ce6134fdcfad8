//! `trine demo`: a simulated shop whose metrics, logs and traces belong together.
//!
//! [`shop::Shop`] is the simulation. It reads no clock and opens no socket. This file gives it the time, and
//! [`sender::Sender`] takes its data to a node.
mod incident;
mod map;
mod metadata;
mod meter;
mod otlp;
mod scenario;
mod sender;
mod shop;
mod span_metrics;
mod visit;

use std::time::Duration;

use clap::Args;

use self::scenario::{Cause, INCIDENT_MS, Scenario};
use self::sender::Sender;
use self::shop::{SCRAPE_INTERVAL_MS, Shop};
use super::client::{Failure, block_on};
use super::out;
use crate::client::sign_in::{CONNECTION, SignIn};
use crate::client::url::with_scheme;
use crate::error::Error;
use crate::moment::{now_ms, utc};
use crate::stop::Stop;
use crate::words::Quote;

/// Tenant of the shop, unless a flag names another.
pub const TENANT: &str = "demo";
const URL: &str = "http://127.0.0.1:9090";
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
  trine demo --tenant drill --incident version --once

The shop has six services in eight pods. Every seven minutes, a pod of the service `payment` leaks memory, gets \
slow, and fails. The first incident is under way at the start, and the alert `PaymentsFail` reports it.";

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub struct DemoFlags {
    /// Base URL of any node.
    #[arg(long, env = "TRINE_URL", default_value = URL)]
    #[arg(value_parser = with_scheme, help_heading = CONNECTION)]
    pub(crate) url: String,
    #[command(flatten)]
    pub(crate) sign_in: SignIn,
    /// Tenant to write to.
    #[arg(long, default_value = "demo")]
    pub(crate) tenant: String,
    /// End after writing the history.
    #[arg(long)]
    pub(crate) once: bool,
    /// Plant one incident in a larger shop, for `trine explain`.
    #[arg(long, value_name = "KIND")]
    pub(crate) incident: Option<Cause>,
    /// Chooses the victim and its symptoms.
    #[arg(long, value_name = "N", default_value_t = SEED, requires = "incident")]
    pub(crate) seed: u64,
    /// Faulty requests, from 1% to 50%.
    #[arg(long, value_name = "PERCENT", default_value = "10%", value_parser = share, requires = "incident")]
    pub(crate) share: f64,
}

fn share(percent: &str) -> Result<f64, &'static str> {
    match percent.trim_end_matches('%').trim().parse::<f64>() {
        Ok(percent) if (1.0..=50.0).contains(&percent) => Ok(percent / 100.0),
        _ => Err("expected a percentage from 1 to 50"),
    }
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
    let demo = match flags.incident {
        Some(cause) => Demo::plant(flags, cause).await?,
        None => Demo::begin(&flags.url, &flags.sign_in, &flags.tenant).await?,
    };
    out::line(format_args!("The history of the shop is in the tenant {}.", flags.tenant))?;
    if let Some(scenario) = demo.shop.scenario() {
        out::line(format_args!("{scenario}\nTry: {}", explain_command(flags, scenario.subject, demo.shop.time_ms())))?;
    }
    if flags.once {
        return Ok(());
    }
    // The shop runs on even if the reader of the output has left.
    drop(out::line("The shop keeps running. Press Ctrl-C to stop it."));
    Err(demo.keep_running().await)
}

fn explain_command(flags: &DemoFlags, service: &str, end_ms: i64) -> String {
    let [start, end] = [end_ms - INCIDENT_MS, end_ms].map(|time_ms| utc(time_ms, "%Y-%m-%dT%H:%M:%SZ"));
    let tenant = Quote::None.escape(&flags.tenant);
    let command = format!("trine explain --tenant {tenant} --service {service} --start {start} --end {end}");
    // A URL with a password stays out of the output.
    if flags.url == URL || flags.url.contains('@') {
        command
    } else {
        format!("{command} --url {}", Quote::None.escape(&flags.url))
    }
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

    /// Waits for the cluster, then writes a baseline and an incident of the large shop.
    async fn plant(flags: &DemoFlags, cause: Cause) -> Result<Self, Error> {
        let sender = Sender::new(&flags.url, &flags.sign_in, &flags.tenant)?;
        sender.wait_ready().await?;
        if sender.last_scrape_ms().await.is_some() {
            let tenant = &flags.tenant;
            return Err(Error::Usage(format!(
                "the tenant {tenant} has recent data of a shop, which would mix with the incident; choose another --tenant"
            )));
        }
        // The history ends before the cluster begins to count spans, because that change of series would stand out.
        let now_ms = now_ms();
        let end_ms = (now_ms - span_metrics::SLACK_MS) / SCRAPE_INTERVAL_MS * SCRAPE_INTERVAL_MS;
        let start_ms = end_ms - INCIDENT_MS;
        let scenario = Scenario::new(cause, flags.seed, flags.share, start_ms);
        let mut demo = Self { shop: Shop::with_scenario(scenario, flags.seed, start_ms - HISTORY_MS, now_ms), sender };
        let spinner = out::spinner("writing the history");
        let written = demo.catch_up(end_ms).await;
        spinner.finish_and_clear();
        written?;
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
