//! `trine export`: the data of a tenant, to files or to a receiver.
//!
//! Samples leave as [`openmetrics`] text or by [`remote`] write, [`logs`] as JSON, and [`traces`] as OTLP. The [`job`] keeps the
//! position, so that an interrupted export continues.
mod classic;
mod destination;
mod directory;
mod exemplar;
mod family;
mod job;
mod logs;
mod openmetrics;
mod partial;
mod receiver;
mod remote;
mod series;
mod skipped;
mod source;
mod text;
mod traces;
mod wire;

use std::path::{Path, PathBuf};

use clap::{Args, ValueEnum};
use trine_query::promql::ast::Expr;
use trine_query::promql::parser::parse;
use trine_store::index::Matcher;

use self::job::Job;
use self::source::Source;
use super::client::block_on;
use super::transfer::Range;
use crate::client::sign_in::{CONNECTION, SignIn};
use crate::client::url::with_scheme;
use crate::error::Error;
use crate::moment::{Moment, now_ms};
use crate::out;
use crate::transfer::Resume;

pub(crate) use self::directory::MARKER;

/// The output that stands for standard output.
const STANDARD_OUTPUT: &str = "-";

const EXPORT_EXAMPLES: &str = "Examples:
  trine export --signal all --tenant team-a --since 30d --output ./team-a
  trine export --signal all --since 30d --to http://other-trine:9090
  trine export --since 1d --to http://mimir:8080/api/v1/push \\
    --to-header 'X-Scope-OrgID: team-a'
  trine export --since 1d --output day.om
  trine export --match '{job=\"api\"}' --match up --start 2026-11-01 \\
    --end 2026-11-08 | gzip > week.om.gz
  promtool tsdb create-blocks-from openmetrics day.om ./prometheus-data
  trine export --signal logs --match '{app=\"shop\"} |= \"timeout\"' --since 1d \\
    --output shop.jsonl
  trine export --signal traces --match '{ status = error }' --since 1d \\
    --to http://127.0.0.1:4318

An interrupted export to files or to a receiver continues when you run the command again.

In files, native histograms are written as classic ones: NAME_bucket, NAME_count and NAME_sum. Histograms with \
custom bounds lose nothing. Exponential histograms lose their schema, and each sample has the bounds of its own \
buckets. Exemplars are written where OpenMetrics 1.0 allows them: one per sample, on counters and on the buckets of \
native histograms.

OpenMetrics 1.0 cannot express some data, such as stale markers, names with non-ASCII characters, and exemplars of \
classic histograms. The export leaves such data out and reports the counts on standard error. A receiver gets all of \
it.";

#[derive(Debug, Args)]
#[command(after_help = EXPORT_EXAMPLES)]
pub struct ExportFlags {
    /// Base URL of any node.
    #[arg(long, env = "TRINE_URL", default_value = "http://127.0.0.1:9090")]
    #[arg(value_parser = with_scheme, help_heading = CONNECTION)]
    pub(crate) url: String,
    #[command(flatten)]
    pub(crate) sign_in: SignIn,
    /// Tenant to read from [default: the tenant of requests that name none].
    #[arg(long, env = "TRINE_TENANT", help_heading = CONNECTION)]
    pub(crate) tenant: Option<String>,
    /// Data to export.
    #[arg(long, value_enum, default_value = "metrics")]
    pub(crate) signal: ExportSignal,
    /// PromQL selector for the series to export, which may be repeated, or one LogQL query or TraceQL search [default: everything].
    #[arg(long = "match", value_name = "SELECTOR")]
    pub(crate) selectors: Vec<String>,
    /// Time of the first sample, line or trace: an age such as `-1d`, an RFC 3339 time, a date, or Unix time in seconds.
    #[arg(long, visible_alias = "since", allow_hyphen_values = true)]
    pub(crate) start: Moment,
    /// Time of the last sample, line or trace [default: now].
    #[arg(long, allow_hyphen_values = true)]
    pub(crate) end: Option<Moment>,
    /// File to write, or `-` for standard output. An existing file is replaced. For traces and for all signals: a new or empty directory.
    #[arg(long, default_value = "-")]
    pub(crate) output: PathBuf,
    /// Send the data to this receiver of remote write 2.0, Loki's push or OTLP over HTTP. The usual path is added to a base URL.
    #[arg(long, value_name = "URL", conflicts_with = "output")]
    pub(crate) to: Option<reqwest::Url>,
    /// Header for the receiver, such as `X-Scope-OrgID: team-a`. Repeatable.
    #[arg(long, value_name = "HEADER", requires = "to")]
    pub(crate) to_header: Vec<String>,
    #[command(flatten)]
    pub(crate) resume: Resume,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum ExportSignal {
    Metrics,
    Logs,
    Traces,
    All,
}

pub fn run(flags: &ExportFlags) -> Result<(), Error> {
    let now = now_ms();
    let range = Range { start_ms: flags.start.resolve(now), end_ms: flags.end.unwrap_or(Moment::Ago(0)).resolve(now) };
    if range.end_ms < range.start_ms {
        return Err(Error::Usage("--end is before --start".into()));
    }
    let source = Source::new(&flags.url, flags.tenant.as_deref(), &flags.sign_in)?;
    let signals = signals(flags)?;
    let mut job = Job::open(flags, range)?;
    block_on(async {
        for (signal, output) in signals.iter().skip(job.signals_done()) {
            let summary = match (signal, &flags.to) {
                (Signal::Metrics, None) => openmetrics::export(&source, flags, output, &mut job).await?,
                (Signal::Metrics, Some(url)) => remote::export(&source, flags, url, &mut job).await?,
                (Signal::Logs, _) => logs::export(flags, output, &mut job).await?,
                (Signal::Traces, _) => traces::export(flags, output, &mut job).await?,
            };
            job.end_signal(summary)?;
        }
        Ok(())
    })?;
    out::note(job.finish()?.trim_end())
}

#[derive(Clone, Copy, Debug)]
enum Signal {
    Metrics,
    Logs,
    Traces,
}

/// The signals to export, each with its file or directory.
fn signals(flags: &ExportFlags) -> Result<Vec<(Signal, PathBuf)>, Error> {
    let one = |signal| Ok(vec![(signal, flags.output.clone())]);
    let wrong = |text: &str| Err(Error::Usage(format!("--signal all {text}")));
    match (flags.signal, &flags.to) {
        (ExportSignal::Metrics, _) => one(Signal::Metrics),
        (ExportSignal::Logs, _) => one(Signal::Logs),
        (ExportSignal::Traces, _) => one(Signal::Traces),
        _ if !flags.selectors.is_empty() => {
            wrong("takes no --match, because each signal has its own language; name one signal")
        }
        (_, None) if flags.output == Path::new(STANDARD_OUTPUT) => wrong("needs a directory in --output, or --to"),
        (_, Some(url)) if receiver::is_endpoint(url) => {
            wrong("needs a base URL in --to, because each signal has its own path")
        }
        (ExportSignal::All, _) => {
            let names = [(Signal::Metrics, "metrics.om"), (Signal::Logs, "logs.jsonl"), (Signal::Traces, "traces")];
            Ok(names.map(|(signal, name)| (signal, flags.output.join(name))).to_vec())
        }
    }
}

/// The matchers of each selector. Without selectors there is one empty set, which all series match.
fn selectors(texts: &[String]) -> Result<Vec<Vec<Matcher>>, Error> {
    if texts.is_empty() { Ok(vec![Vec::new()]) } else { texts.iter().map(|text| selector(text)).collect() }
}

/// The matchers of a selector.
fn selector(text: &str) -> Result<Vec<Matcher>, Error> {
    match parse(text) {
        Ok(Expr::Vector(selector)) => Ok(selector.matchers),
        Ok(_) => Err(Error::Usage(format!("--match {text}: expected a selector such as up{{job=\"api\"}}"))),
        Err(error) => Err(Error::Usage(format!("--match {text}: {error}"))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_selectors_select() {
        assert_eq!(selector("up{job=\"a\"}").unwrap().len(), 2);
        for text in ["up[5m]", "sum(up)", "up{", "1"] {
            assert!(selector(text).unwrap_err().to_string().contains(text));
        }
    }
}
