//! `trine query`: an expression, asked of a node over HTTP, in a terminal.
mod answer;
mod csv;
pub(crate) mod lines;
mod logs;
mod nothing;
mod output;
pub(crate) mod plot;
mod present;
mod span_metrics;
mod table;
pub(crate) mod traces;
mod waterfall;

use std::io::{IsTerminal, stdout};

use clap::{Args, Subcommand};
use reqwest::Method;
use serde_json::Value as Json;

use self::answer::Answer;
use self::logs::LogqlFlags;
use self::output::{Output, QueryFormat};
use self::plot::{Canvas, plot};
use self::traces::TraceqlFlags;
use super::out;
use crate::client::connection::Connection;
use crate::client::{partial, runtime};
use crate::error::Error;
use crate::moment::{Moment, now_ms, seconds};

/// Steps of a range whose step is not given.
const STEPS: f64 = 120.0;

#[derive(Debug, Args)]
pub struct QueryFlags {
    #[command(subcommand)]
    pub(crate) language: QueryLanguage,
}

#[derive(Debug, Subcommand)]
pub(crate) enum QueryLanguage {
    /// Evaluate a PromQL expression, at one time or over a range.
    Promql(PromqlFlags),
    /// Show log lines, or evaluate a metric query over logs.
    Logql(LogqlFlags),
    /// List the traces that a search finds, draw one as a waterfall, or plot a metrics query.
    Traceql(TraceqlFlags),
}

const PROMQL_EXAMPLES: &str = "Examples:
  trine query promql 'sum by (job) (rate(http_requests_total[5m]))'
  trine query promql up --time 2026-11-21T10:00:00Z --json
  trine query promql 'rate(http_requests_total[5m])' --since 1h  # a plot
  trine query promql node_load1 --start -2d --end -1d --step 5m \\
    --format csv > load.csv

A time is `now`, an age such as `-90m`, an RFC 3339 time, a date, or Unix time in seconds. Warnings go to standard \
error.";

#[derive(Debug, Args)]
#[command(after_help = PROMQL_EXAMPLES)]
pub(crate) struct PromqlFlags {
    /// PromQL expression.
    #[arg(allow_hyphen_values = true)]
    pub(crate) expression: String,
    #[command(flatten)]
    pub(crate) node: Connection,
    /// Evaluation time [default: now].
    #[arg(long, allow_hyphen_values = true, conflicts_with_all = ["start", "end", "step"])]
    pub(crate) time: Option<Moment>,
    /// Start of a range query.
    #[arg(long, visible_alias = "since", allow_hyphen_values = true)]
    pub(crate) start: Option<Moment>,
    /// End of a range query [default: now].
    #[arg(long, allow_hyphen_values = true, requires = "start")]
    pub(crate) end: Option<Moment>,
    /// Step of a range query, in seconds or as 1m30s [default: 1/120 of the range, at least 1s].
    #[arg(long, requires = "start", value_parser = seconds)]
    pub(crate) step: Option<f64>,
    #[command(flatten)]
    pub(crate) output: Output,
    /// Fail unless every shard answers.
    #[arg(long)]
    pub(crate) strict: bool,
}

pub fn run(flags: &QueryFlags) -> Result<(), Error> {
    let runtime = runtime()?;
    match &flags.language {
        QueryLanguage::Promql(flags) => runtime.block_on(promql(flags)),
        QueryLanguage::Logql(flags) => runtime.block_on(logs::run(flags)),
        QueryLanguage::Traceql(flags) => runtime.block_on(traces::run(flags)),
    }
}

async fn promql(flags: &PromqlFlags) -> Result<(), Error> {
    let (path, form) = form(flags, now_ms())?;
    let reply = flags.node.ask(path, &form, flags.strict).await?;
    reply.tell()?;
    if reply.is_empty() {
        out::note(nothing::reason(flags).await)?;
    }
    reply.show(&flags.output, flags.start.is_some())
}

/// Prints series. `json` is the node's answer, and `answer` reads the series from it.
fn show(json: &Json, answer: impl Fn(&Json) -> Option<Answer>, output: &Output, is_range: bool) -> Result<(), Error> {
    let default = if is_range && stdout().is_terminal() { QueryFormat::Plot } else { QueryFormat::Table };
    match (output.format().unwrap_or(default), answer(json)) {
        (QueryFormat::Json, _) => out::line(format_args!("{json:#}")),
        (_, None) => Err(Error::Query("the answer has an unknown form".into())),
        (QueryFormat::Csv, Some(answer)) => out::print(table::csv(&answer, output.raw)),
        // A table of no rows looks like a fault.
        (_, Some(answer)) if answer.series.is_empty() => Ok(()),
        (QueryFormat::Table, Some(answer)) => out::print(table::table(&answer)),
        (QueryFormat::Plot, Some(answer)) => out::styled(plot(&answer, &Canvas::of_terminal())),
    }
}

fn default_step_s(start_ms: i64, end_ms: i64) -> f64 {
    (end_ms.saturating_sub(start_ms) as f64 / 1000.0 / STEPS).ceil().max(1.0)
}

/// A successful reply.
struct Reply {
    json: Json,
    /// Shards that answered of all, as the node says it, unless all did.
    partial: Option<String>,
}

impl Reply {
    fn is_empty(&self) -> bool {
        self.json["data"]["result"].as_array().is_some_and(Vec::is_empty)
    }

    fn show(&self, output: &Output, is_range: bool) -> Result<(), Error> {
        show(&self.json, |json| Answer::of(&json["data"]), output, is_range)
    }

    /// Says what the node has to say about the answer.
    fn tell(&self) -> Result<(), Error> {
        if let Some(partial) = &self.partial {
            out::note(format_args!("warning: only {partial} shards answered, so the result is incomplete"))?;
        }
        for (word, key) in [("warning", "warnings"), ("info", "infos")] {
            for text in self.json[key].as_array().into_iter().flatten().filter_map(Json::as_str) {
                out::note(format_args!("{word}: {text}"))?;
            }
        }
        Ok(())
    }
}

impl Connection {
    async fn ask(&self, path: &str, form: &[(&str, String)], is_strict: bool) -> Result<Reply, Error> {
        let client = self.client()?.strict(is_strict);
        let request = client.request(Method::POST, path).form(form).header(lines::CATEGORIZE.0, lines::CATEGORIZE.1);
        let unreachable = |error| Error::Query(client.unreachable(&error));
        let reply = request.send().await.map_err(unreachable)?;
        let status = reply.status();
        let partial = partial(&reply);
        let body = reply.text().await.map_err(unreachable)?;
        let Ok(json) = serde_json::from_str::<Json>(&body) else {
            return Err(Error::Query(format!("{} answered {status}: {}", client.url, body.trim())));
        };
        if !status.is_success() || json["status"] != "success" {
            let text = json["error"].as_str().unwrap_or(&body);
            return Err(Error::Query(format!("{}: {text}", json["errorType"].as_str().unwrap_or(status.as_str()))));
        }
        Ok(Reply { json, partial })
    }
}

type Form = Vec<(&'static str, String)>;

/// Path and form of the request.
fn form(flags: &PromqlFlags, now_ms: i64) -> Result<(&'static str, Form), Error> {
    let text = |ms: i64| format!("{:.3}", ms as f64 / 1000.0);
    let query = ("query", flags.expression.clone());
    let Some(start) = flags.start else {
        let time = flags.time.unwrap_or(Moment::Ago(0)).resolve(now_ms);
        return Ok(("/api/v1/query", vec![query, ("time", text(time))]));
    };
    let (start, end) = (start.resolve(now_ms), flags.end.unwrap_or(Moment::Ago(0)).resolve(now_ms));
    if end < start {
        return Err(Error::Usage("--end is before --start".into()));
    }
    let step = flags.step.unwrap_or_else(|| default_step_s(start, end));
    let form = vec![query, ("start", text(start)), ("end", text(end)), ("step", step.to_string())];
    Ok(("/api/v1/query_range", form))
}

#[cfg(test)]
mod tests {
    use clap::{Command, FromArgMatches};

    use super::*;

    fn flags(args: &[&str]) -> Result<PromqlFlags, clap::Error> {
        let command = PromqlFlags::augment_args(Command::new("promql").no_binary_name(true));
        PromqlFlags::from_arg_matches(&command.try_get_matches_from(args)?)
    }

    #[test]
    fn a_range_has_a_step_that_fits() {
        let form_of = |args: &[&str]| form(&flags(args).unwrap(), 1_763_719_200_000).unwrap();
        let (path, asked) = form_of(&["up", "--start", "-1h"]);
        assert_eq!(path, "/api/v1/query_range");
        let texts: Vec<String> = asked.iter().map(|(name, value)| format!("{name}={value}")).collect();
        assert_eq!(texts, ["query=up", "start=1763715600.000", "end=1763719200.000", "step=30"]);
        assert_eq!(form_of(&["up", "--start", "-5s"]).1[3].1, "1");
        assert_eq!(form_of(&["up", "--start", "-1h", "--step", "1m30s"]).1[3].1, "90");
        assert_eq!(form_of(&["up"]).1[1].1, "1763719200.000");
        let (_, negative) = form_of(&["-up / 0", "--start", "-1h"]);
        assert_eq!((negative[0].1.as_str(), negative.len()), ("-up / 0", 4));
        assert!(form(&flags(&["up", "--start", "-1h", "--end", "-2h"]).unwrap(), 0).is_err());
    }

    #[test]
    fn flags_that_contradict_are_usage_errors() {
        for args in [
            &["up", "--time", "now", "--start", "-1h"][..],
            &["up", "--end", "now"],
            &["up", "--step", "15s"],
            &["up", "--start", "yesterday"],
            &["up", "--format", "xml"],
            &[],
        ] {
            assert_eq!(flags(args).unwrap_err().exit_code(), 2, "{args:?}");
        }
    }
}
