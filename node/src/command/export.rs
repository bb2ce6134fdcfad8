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

use std::io::{Write, stderr};
use std::path::{Path, PathBuf};

use trine_query::promql::ast::Expr;
use trine_query::promql::parser::parse;
use trine_store::index::Matcher;

pub(super) use self::directory::MARKER;
use self::job::Job;
use self::source::Source;
use super::client::block_on;
use super::transfer::Range;
use crate::cli::{ExportFlags, ExportSignal};
use crate::error::{Error, io};
use crate::moment::{Moment, now_ms};

/// The output that stands for standard output.
const STANDARD_OUTPUT: &str = "-";

pub(crate) fn run(flags: &ExportFlags) -> Result<(), Error> {
    let now = now_ms();
    let range = Range { start_ms: flags.start.resolve(now), end_ms: flags.end.unwrap_or(Moment::Ago(0)).resolve(now) };
    if range.end_ms < range.start_ms {
        return Err(Error::Export("--end is before --start".into()));
    }
    let source = Source::new(&flags.url, flags.tenant.clone(), &flags.sign_in)?;
    let signals = signals(flags)?;
    let mut job = Job::open(flags, range)?;
    block_on(async {
        for (signal, output) in signals.iter().skip(job.signals_done()) {
            let summary = match (signal, &flags.to) {
                (Signal::Metrics, None) => openmetrics::export(&source, flags, output, &mut job).await?,
                (Signal::Metrics, Some(url)) => remote::export(&source, flags, url, &mut job).await?,
                (Signal::Logs, _) => logs::export(&source, flags, output, &mut job).await?,
                (Signal::Traces, _) => traces::export(&source, flags, output, &mut job).await?,
            };
            job.end_signal(summary)?;
        }
        Ok(())
    })?;
    stderr().write_all(job.finish()?.as_bytes()).map_err(io("write to standard error"))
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
    let wrong = |text: &str| Err(Error::Export(format!("--signal all {text}")));
    match (flags.signal, &flags.to) {
        (ExportSignal::Metrics, _) => one(Signal::Metrics),
        (ExportSignal::Logs, _) => one(Signal::Logs),
        (ExportSignal::Traces, _) => one(Signal::Traces),
        _ if !flags.selectors.is_empty() => {
            wrong("takes no --match, because each signal has its own language; name one signal")
        }
        (_, None) if flags.output == Path::new(STANDARD_OUTPUT) => wrong("needs a directory in --output, or --to"),
        (_, Some(url)) if url.path() != "/" => {
            wrong("needs a --to without a path, because each signal has its own path")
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
        Ok(_) => Err(Error::Export(format!("--match {text}: expected a selector such as up{{job=\"api\"}}"))),
        Err(error) => Err(Error::Export(format!("--match {text}: {error}"))),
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
