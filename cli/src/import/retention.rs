//! The tenant's retention of each signal, as far as the token may read it.
use reqwest::StatusCode;
use serde_json::Value as Json;
use trine_query::promql::{format_duration_ms, parse_duration_ms};

use super::sender::Sender;
use super::tally::Signal;
use crate::client::Failure;
use crate::error::Error;
use crate::out;
use crate::transfer::time_text;

/// Longest time that a fact is expected to travel. A fact that expires sooner is not sent.
const TRAVEL_MS_MAX: u64 = 60_000;
/// The retention that keeps everything.
const FOREVER: u64 = 0;

/// Retention in ms, by signal. An unknown one counts as [`FOREVER`], so the cluster decides.
#[derive(Clone, Copy, Debug)]
pub(super) struct Retention([u64; 3]);

impl Retention {
    /// Asks the cluster about some signals. Fails if the cluster does not answer, or refuses token or tenant.
    pub(super) fn ask(sender: &Sender, tenant: Option<&str>, signals: &[Signal]) -> Result<Self, Error> {
        let tenant = tenant.filter(|name| !name.is_empty());
        let metrics = match sender.get("/api/v1/user_limits") {
            Ok(limits) => limits["compactor_blocks_retention_period"].as_u64().map(|s| s.saturating_mul(1000)),
            Err(failure) if failure.has_status(StatusCode::FORBIDDEN) || failure.has_status(StatusCode::NOT_FOUND) => {
                None
            }
            Err(failure) => return Err(failure.into()),
        };
        let mut retention = [FOREVER; 3];
        for signal in Signal::ALL.into_iter().filter(|signal| signals.contains(signal)) {
            let found = match signal {
                Signal::Metrics => metrics,
                Signal::Logs => {
                    sender.get("/loki/api/v1/drilldown-limits").ok().and_then(|answer| of_logs(&answer["limits"]))
                }
                Signal::Traces => of_traces(sender.get("/admin/v1/settings"), tenant, metrics),
            };
            if found.is_none() {
                let (name, noun) = (signal.name(), signal.noun());
                out::note(format!(
                    "warning: the cluster does not tell this client the retention of {name}; older {noun} will be counted as missing"
                ))?;
            }
            retention[signal as usize] = found.unwrap_or(FOREVER);
        }
        Ok(Self(retention))
    }

    /// The oldest time that the cluster keeps.
    pub(super) fn oldest_ms(&self, signal: Signal, now_ms: i64) -> i64 {
        match self.0[signal as usize] {
            FOREVER => i64::MIN,
            retention_ms => now_ms.saturating_sub_unsigned(retention_ms),
        }
    }

    /// By signal, the oldest time that the cluster will still keep when a request arrives.
    pub(super) fn horizons_ms(&self, now_ms: i64) -> [i64; 3] {
        let travel_ms = |signal: Signal| TRAVEL_MS_MAX.min(self.0[signal as usize] / 100);
        Signal::ALL.map(|signal| self.oldest_ms(signal, now_ms).saturating_add_unsigned(travel_ms(signal)))
    }

    /// Fails if the oldest fact of an input is older than the retention.
    pub(super) fn check(&self, input: &str, signal: Signal, oldest_ms: i64, now_ms: i64) -> Result<(), Error> {
        if oldest_ms >= self.oldest_ms(signal, now_ms) {
            return Ok(());
        }
        let (name, retention) = (signal.name(), format_duration_ms(self.0[signal as usize]));
        Err(Error::Import(format!(
            "{input} has {} from {}, but the retention of {name} is {retention}, so nothing was imported; leave older data out \
             with --start -{retention}, or raise retention.{name} with `trine admin settings set`",
            signal.noun(),
            time_text(oldest_ms),
        )))
    }
}

fn duration_ms(text: &Json) -> Option<u64> {
    match text.as_str()? {
        "forever" | "0" => Some(FOREVER),
        text => parse_duration_ms(text).ok(),
    }
}

/// The longest retention of any stream, because the cluster takes lines of that age.
fn of_logs(limits: &Json) -> Option<u64> {
    let of_streams = limits["retention_stream"].as_array().into_iter().flatten().map(|rule| &rule["period"]);
    let all: Vec<u64> = of_streams.chain([&limits["retention_period"]]).map(duration_ms).collect::<Option<_>>()?;
    if all.contains(&FOREVER) { Some(FOREVER) } else { all.into_iter().max() }
}

fn of_traces(settings: Result<Json, Failure>, tenant: Option<&str>, of_metrics: Option<u64>) -> Option<u64> {
    const KEY: &str = "retention.traces";
    match settings {
        Ok(settings) => {
            duration_ms(settings["tenants"][tenant.unwrap_or("default")].get(KEY).unwrap_or(&settings["cluster"][KEY]))
        }
        // At feature level 1 there are no live settings, and all signals have the same retention.
        Err(failure) if failure.has_status(StatusCode::CONFLICT) || failure.has_status(StatusCode::NOT_FOUND) => {
            of_metrics
        }
        Err(_) => None,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    const DAY_MS: u64 = 86_400_000;

    #[test]
    fn the_longest_retention_of_streams_counts() {
        let limits = |period: &str| json!({"retention_period": "7d", "retention_stream": [{"period": period}]});
        assert_eq!(
            ["1d", "2w", "0s"].map(|period| of_logs(&limits(period))),
            [7 * DAY_MS, 14 * DAY_MS, FOREVER].map(Some)
        );
        assert_eq!(of_logs(&json!({})), None);
    }

    #[test]
    fn traces_have_the_retention_of_their_tenant_at_every_level() {
        let settings =
            json!({"cluster": {"retention.traces": "2d"}, "tenants": {"a": {"retention.traces": "forever"}}});
        assert_eq!(of_traces(Ok(settings.clone()), Some("a"), None), Some(FOREVER));
        assert_eq!(of_traces(Ok(settings), Some("b"), None), Some(2 * DAY_MS));
        let refused = |status| Err(Failure::Refused { url: String::new(), status, text: String::new() });
        assert_eq!(of_traces(refused(StatusCode::CONFLICT), None, Some(DAY_MS)), Some(DAY_MS));
        assert_eq!(of_traces(refused(StatusCode::FORBIDDEN), None, Some(DAY_MS)), None);
    }
}
