//! Finds the lines and spans that an open deletion hides. The cluster acknowledges them, and erases them with the old ones.
use std::collections::{BTreeMap, HashSet};

use reqwest::StatusCode;
use serde::Deserialize;
use serde_json::{Value as Json, from_value};
use trine_protocol::deletions::DeletionList;
use trine_query::logql::local::Deletion;
use trine_store::model::Labels;

use super::sender::Sender;
use super::tally::Signal;
use crate::error::Error;
use crate::out;
use crate::transfer::logs::NS_PER_MS;
use crate::transfer::logs::streams::SERVICE_NAME;

type Pairs = BTreeMap<String, String>;

/// The tenant's open deletions at the start of an import.
#[derive(Default)]
pub(super) struct OpenDeletions {
    /// Each with its range in Unix ms.
    lines: Vec<(std::ops::RangeInclusive<i64>, Deletion)>,
    /// The labels from which the cluster takes a missing `service_name`.
    service_labels: Vec<String>,
    traces: HashSet<[u8; 16]>,
}

/// A row of Loki's list. Times are Unix seconds.
#[derive(Deserialize)]
struct LineRequest {
    query: String,
    start_time: f64,
    end_time: f64,
    status: String,
}

impl OpenDeletions {
    /// Asks the cluster about some signals, and warns if it does not tell.
    pub(super) fn ask(sender: &Sender, signals: &[Signal]) -> Result<Self, Error> {
        let list = |signal: Signal, path| match signals.contains(&signal).then(|| sender.get(path)) {
            Some(Ok(list)) => Ok(list),
            // An older release has no such deletions.
            Some(Err(failure)) if !failure.has_status(StatusCode::NOT_FOUND) => {
                let noun = signal.noun();
                out::note(format!(
                    "warning: {noun} that an open deletion hides will not be counted as missing: {failure}"
                ))
                .map(|()| Json::Null)
            }
            _ => Ok(Json::Null),
        };
        let mut open =
            Self::of(list(Signal::Logs, "/loki/api/v1/delete")?, list(Signal::Traces, "/trine/v1/deletions")?);
        if !open.lines.is_empty() {
            let limits = sender.get("/loki/api/v1/drilldown-limits").unwrap_or_default();
            open.service_labels = from_value(limits["limits"]["discover_service_name"].clone()).unwrap_or_default();
        }
        Ok(open)
    }

    fn of(lines: Json, traces: Json) -> Self {
        let ms = |seconds: f64| (seconds * 1000.0).round() as i64;
        let requests = from_value::<Vec<LineRequest>>(lines).unwrap_or_default();
        let open = requests.into_iter().filter(|request| request.status != "processed");
        let compile =
            |open: LineRequest| Some((ms(open.start_time)..=ms(open.end_time), Deletion::compile(&open.query).ok()?));
        let deletions = from_value::<DeletionList>(traces).unwrap_or_default().deletions;
        let ids = deletions.iter().flat_map(|deletion| &deletion.hidden_trace_ids);
        Self {
            lines: open.filter_map(compile).collect(),
            service_labels: Vec::new(),
            traces: ids.filter_map(|id| u128::from_str_radix(id, 16).ok()).map(u128::to_be_bytes).collect(),
        }
    }

    pub(super) fn hide_line(&self, labels: &Pairs, (time_ns, line, metadata): (i64, &str, &Pairs)) -> bool {
        let mut in_range = self.lines.iter().filter(|(range, _)| range.contains(&(time_ns / NS_PER_MS))).peekable();
        let Some(mut stream) = in_range.peek().and_then(|_| Labels::from_pairs(labels).ok()) else { return false };
        if stream.get(SERVICE_NAME).is_none() && !self.service_labels.is_empty() {
            let service = self.service_labels.iter().find_map(|name| stream.get(name));
            stream = stream.with(SERVICE_NAME, service.unwrap_or("unknown_service"));
        }
        in_range.any(|(_, deletion)| deletion.finds(&stream, time_ns, line, metadata))
    }

    pub(super) fn hide_trace(&self, id: &[u8]) -> bool {
        <[u8; 16]>::try_from(id).is_ok_and(|id| self.traces.contains(&id))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_an_open_request_hides_and_only_its_lines_and_times() {
        let request = |query, status| json!({"query": query, "start_time": 1, "end_time": 2.5, "status": status});
        let list = json!([
            request("{service_name=`shop`} | logfmt | user=`ada`", "received"),
            request("{app=`web`}", "processed")
        ]);
        let open = OpenDeletions { service_labels: vec!["app".into()], ..OpenDeletions::of(list, Json::Null) };
        for (app, time_ms, line, is_hidden) in [
            ("shop", 2500, "user=ada", true),
            ("shop", 2501, "user=ada", false),
            ("shop", 2000, "user=bob", false),
            ("web", 2000, "user=ada", false),
        ] {
            let labels = [("app".to_owned(), app.to_owned())].into();
            assert_eq!(
                open.hide_line(&labels, (time_ms * NS_PER_MS, line, &Pairs::new())),
                is_hidden,
                "{app} {time_ms} {line}"
            );
        }
    }
}
