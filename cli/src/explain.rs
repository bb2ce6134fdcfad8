//! `trine explain`: the differences between a time range and its baseline, in all three signals.
mod commands;
mod no_data;
mod text;

use std::time::Duration;

use clap::{ArgGroup, Args};
use reqwest::{Method, StatusCode};
use serde_json::Value as Json;
use trine_protocol::explain::{Explanation, PATH};

use self::commands::Commands;
use self::text::Layout;
use crate::client::connection::Connection;
use crate::client::{Failure, block_on};
use crate::error::Error;
use crate::moment::{Moment, now_ms};
use crate::out;
use crate::query::plot::Canvas;
use crate::query::traces::tell;

/// Longer than a node's own time limit, so that the node's reason is shown.
const TIMEOUT: Duration = Duration::from_secs(180);

const EXAMPLES: &str = "Examples:
  trine explain --service checkout --start -10m
  trine explain --alert PaymentsFail --label pod=payment-2
  trine explain --traceql '{ duration > 2s }' --counts";

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
#[command(group = ArgGroup::new("subject").args(["service", "alert", "promql", "logql", "traceql"]).required(true))]
pub struct ExplainFlags {
    /// Explain a service.
    #[arg(long, value_name = "NAME")]
    service: Option<String>,
    /// Explain an alert.
    #[arg(long, value_name = "NAME")]
    alert: Option<String>,
    /// Label of the alert. Repeatable.
    #[arg(long = "label", value_name = "NAME=VALUE", value_parser = label)]
    #[arg(conflicts_with_all = ["service", "promql", "logql", "traceql"])]
    labels: Vec<String>,
    /// Explain series.
    #[arg(long, value_name = "QUERY", allow_hyphen_values = true)]
    promql: Option<String>,
    /// Explain logs.
    #[arg(long, value_name = "QUERY")]
    logql: Option<String>,
    /// Explain spans.
    #[arg(long, value_name = "QUERY")]
    traceql: Option<String>,
    /// Start of the range [default: -10m, or the alert's start].
    #[arg(long, visible_alias = "since", allow_hyphen_values = true)]
    start: Option<Moment>,
    /// End of the range [default: now].
    #[arg(long, allow_hyphen_values = true)]
    end: Option<Moment>,
    /// Start of the time to compare with [default: six ranges earlier].
    #[arg(long, value_name = "START", allow_hyphen_values = true)]
    baseline_start: Option<Moment>,
    /// End of that time [default: --start].
    #[arg(long, value_name = "END", allow_hyphen_values = true)]
    baseline_end: Option<Moment>,
    /// Show each count with its command.
    #[arg(long)]
    counts: bool,
    /// Max plots.
    #[arg(long, value_name = "N", default_value_t = 3)]
    plots: usize,
    /// Print JSON.
    #[arg(long)]
    json: bool,
    /// Fail unless every shard answers.
    #[arg(long)]
    strict: bool,
    #[command(flatten)]
    node: Connection,
}

fn label(text: &str) -> Result<String, &'static str> {
    let is_pair = text.split_once('=').is_some_and(|(name, _)| !name.is_empty());
    is_pair.then(|| text.to_owned()).ok_or("expected a name and a value, such as pod=payment-2")
}

pub fn run(flags: &ExplainFlags) -> Result<(), Error> {
    block_on(explain(flags))
}

async fn explain(flags: &ExplainFlags) -> Result<(), Error> {
    let client = flags.node.client()?.strict(flags.strict);
    let request = client.request(Method::POST, PATH).form(&form(flags, now_ms())?).timeout(TIMEOUT);
    let spinner = out::spinner("comparing spans, logs and metrics");
    let answer = client.send(request).await;
    spinner.finish_and_clear();
    let answer = answer.map_err(refusal)?;
    let explanation: Explanation = answer.json()?;
    let is_complete = answer.partial.is_none() && explanation.unfinished.is_empty();
    let has_no_data = is_complete && explanation.signals.is_empty() && explanation.findings.is_empty();
    if flags.json {
        out::json(&answer.json::<Json>()?)?;
    } else if !has_no_data {
        let commands = flags.counts.then(|| Commands::new(&flags.node));
        let layout = Layout { canvas: Canvas::of_terminal(), plots: flags.plots, commands };
        out::styled(layout.text(&explanation, is_complete))?;
    }
    if has_no_data {
        return Err(Error::Query(no_data::reason(&client, flags, &explanation).await));
    }
    // The warnings come last, where a long answer does not scroll them away.
    for probe in &explanation.unfinished {
        out::note(format_args!("warning: the probe `{}` did not finish: {}", probe.probe.name(), probe.reason))?;
    }
    tell(answer).map(drop)
}

/// Parameters of the request. The node chooses the times that no flag gives.
fn form(flags: &ExplainFlags, now_ms: i64) -> Result<Vec<(&'static str, String)>, Error> {
    let ExplainFlags { service, alert, promql, logql, traceql, .. } = flags;
    let subjects = [("service", service), ("alert", alert), ("promql", promql), ("logql", logql), ("traceql", traceql)];
    let mut form: Vec<_> = subjects.into_iter().filter_map(|(name, text)| Some((name, text.clone()?))).collect();
    if let Some((name, _)) = form.iter().find(|(_, text)| text.trim().is_empty()) {
        return Err(Error::Usage(format!("--{name} is empty")));
    }
    form.extend(flags.labels.iter().map(|label| ("label", label.clone())));
    for (prefix, names, moments) in [
        ("--", ["start", "end"], [flags.start, flags.end]),
        ("--baseline-", ["baseline_start", "baseline_end"], [flags.baseline_start, flags.baseline_end]),
    ] {
        let times_ms = moments.map(|moment| Some(moment?.resolve(now_ms)));
        if times_ms[0].is_some_and(|start_ms| start_ms >= times_ms[1].unwrap_or(now_ms)) {
            return Err(Error::Usage(format!("{prefix}start must be before {prefix}end")));
        }
        let seconds = times_ms.map(|ms| Some(format!("{:.3}", ms? as f64 / 1000.0)));
        form.extend(names.into_iter().zip(seconds).filter_map(|(name, time)| Some((name, time?))));
    }
    form.extend((flags.plots == 0).then(|| ("plots", "false".to_owned())));
    Ok(form)
}

/// The node's own reason. The route sends it as JSON, and a node without the route sends a plain 404.
fn refusal(failure: Failure) -> Error {
    let Failure::Refused { url, status, text } = &failure else { return failure.into() };
    if *status == StatusCode::NOT_FOUND && !text.starts_with('{') {
        return Error::Query(format!(
            "{url} does not offer Explain, which needs a release after 0.2.0; upgrade the node, or check --url"
        ));
    }
    let document: Json = serde_json::from_str(text).unwrap_or_default();
    document["error"].as_str().map_or_else(|| failure.into(), |reason| Error::Query(reason.to_owned()))
}

#[cfg(test)]
mod tests {
    use clap::{Command, FromArgMatches};

    use super::*;

    pub(super) fn flags(line: &str) -> Result<ExplainFlags, clap::Error> {
        let command = ExplainFlags::augment_args(Command::new("explain").no_binary_name(true));
        ExplainFlags::from_arg_matches(&command.try_get_matches_from(line.split_whitespace())?)
    }

    #[test]
    fn only_the_given_times_are_sent() {
        for (line, expected) in [
            ("--alert A --label a=b=c --label d=", "alert=A label=a=b=c label=d="),
            ("--promql -up --since 1m --plots 0", "promql=-up start=940.000 plots=false"),
            ("--logql q --baseline-start 1 --baseline-end -5m", "logql=q baseline_start=1.000 baseline_end=700.000"),
            ("--service a --start -1m --end -2m", "--start must be before --end"),
            ("--service a --baseline-start 2 --baseline-end 2", "--baseline-start must be before --baseline-end"),
            ("--service=", "--service is empty"),
        ] {
            let sent = match form(&flags(line).unwrap(), 1_000_000) {
                Ok(form) => form.iter().map(|(name, value)| format!("{name}={value}")).collect::<Vec<_>>().join(" "),
                Err(error) => error.to_string(),
            };
            assert_eq!(sent, expected);
        }
    }

    #[test]
    fn flags_that_contradict_are_usage_errors() {
        for line in ["", "--service a --alert b", "--service a --label b=c", "--alert a --label b", "--label a=b"] {
            assert_eq!(flags(line).unwrap_err().exit_code(), 2, "{line}");
        }
    }
}
