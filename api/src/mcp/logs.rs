//! The tools for LogQL and for the patterns of logs.
use std::cmp::Reverse;
use std::collections::HashMap;

use serde_json::{Value, json};
use trine_query::explain::http_status;
use trine_query::logql::ast::Expr;
use trine_query::logql::{self, LogEntry, LogStream, LogValue};

use super::answer::{Answer, compact, labels, long_text, number, text, time_ns};
use super::arguments::Arguments;
use super::series;
use crate::error::ApiError;
use crate::loki;
use crate::request::query_limits;

const LINES: u64 = 200;
/// Memory for folding one line, with its pattern.
const FOLD_BYTES: usize = 1 << 10;

pub(super) async fn logql(arguments: &Arguments<'_>) -> Result<Answer, ApiError> {
    let range = arguments.range()?;
    let query = arguments.text("query");
    let limit = arguments.limit(LINES.min(query_limits::bounds(arguments.call)?.logs_query_entries) as usize);
    let call = arguments.request(range, &[("query", query.clone()), ("limit", limit.to_string())]);
    let ctx = query_limits::context(&call)?;
    let is_instant = arguments.values.get("start").is_none() && matches!(logql::parse(&query), Ok(Expr::Metric(_)));
    let found = match is_instant {
        true => loki::query::run_instant(&call, &ctx).await?,
        false => loki::query::run_range(&call, &ctx, query).await?,
    };
    let mut warnings = found.completeness.warnings();
    warnings.retain(|warning| !found.warnings.contains(warning));
    let mut answer = Answer::new(&[warnings, found.warnings].concat());
    Ok(match &found.value {
        LogValue::Scalar(_, value) => {
            answer.set("value", number(*value));
            answer
        }
        LogValue::Vector(samples) => {
            let values = samples.iter().map(|sample| sample.value).collect();
            series::instant(answer, values, &|index| labels(samples[index].labels.iter()))
        }
        LogValue::Matrix(all) => {
            let points = all.iter().map(|series| series.points.as_slice()).collect();
            series::over_time(answer, range, points, &|index| labels(all[index].labels.iter()))
        }
        LogValue::Streams(streams) => {
            let count: usize = streams.iter().map(|stream| stream.entries.len()).sum();
            let _folding = ctx.memory.charge((count * FOLD_BYTES) as u64).map_err(trine_query::Error::from)?;
            answer.set("lines_read", count);
            if count >= limit {
                answer.lacks("any older lines; raise limit, set an earlier end, or count with count_over_time");
            }
            let groups = groups(streams, arguments.values.get("fold") != Some("false"));
            answer.list("entries", groups.len(), groups.iter().map(Group::render), "filter, or set an earlier end")
        }
    })
}

/// Lines with one pattern and outcome.
struct Group<'a> {
    newest: (&'a LogStream, &'a LogEntry),
    oldest_ns: i64,
    count: usize,
    streams_count: usize,
    last_stream: usize,
}

/// Returns the lines, the newest first.
fn groups(streams: &[LogStream], folds: bool) -> Vec<Group<'_>> {
    let mut groups = Vec::new();
    let mut by_pattern = HashMap::new();
    for (number, stream) in streams.iter().enumerate() {
        for entry in &stream.entries {
            let next = groups.len();
            let index = if folds {
                *by_pattern.entry((logql::templates::shape(&entry.line), outcome(entry))).or_insert(next)
            } else {
                next
            };
            let newest = (stream, entry);
            if index == next {
                groups.push(Group {
                    newest,
                    oldest_ns: entry.time_ns,
                    count: 0,
                    streams_count: 1,
                    last_stream: number,
                });
            }
            let group = &mut groups[index];
            group.count += 1;
            group.streams_count += usize::from(std::mem::replace(&mut group.last_stream, number) != number);
            group.oldest_ns = group.oldest_ns.min(entry.time_ns);
            if entry.time_ns > group.newest.1.time_ns {
                group.newest = newest;
            }
        }
    }
    groups.sort_by_key(|group| Reverse(group.newest.1.time_ns));
    groups
}

/// The level of a line, and the first digit of its HTTP status. A pattern leaves numbers open, so it would hide failures.
fn outcome(entry: &LogEntry) -> (Option<&str>, Option<char>) {
    let level = entry.structured_metadata.iter().find(|(name, _)| name == "detected_level");
    (level.map(|(_, level)| level.as_str()), http_status(&entry.line).map(|(_, class)| class))
}

impl Group<'_> {
    fn render(&self) -> Value {
        let (stream, entry) = self.newest;
        let fields = entry.structured_metadata.iter().chain(&entry.parsed);
        let line = compact(json!({
            "time": time_ns(entry.time_ns),
            "line": long_text(&entry.line),
            "labels": labels(stream.labels.iter()),
            "fields": labels(fields.map(|(name, value)| (name.as_str(), value.as_str()))),
        }));
        if self.count == 1 {
            return line;
        }
        json!({
            "pattern": text(&logql::templates::shape(&entry.line)),
            "count": self.count,
            "streams": self.streams_count,
            "since": time_ns(self.oldest_ns),
            "newest": line,
        })
    }
}

pub(super) async fn patterns(arguments: &Arguments<'_>) -> Result<Answer, ApiError> {
    let call = arguments.request(arguments.range()?, &[("query", arguments.text("query"))]);
    let found = loki::patterns::find(&call, &query_limits::context(&call)?).await?;
    let mut answer = Answer::new(&found.completeness.warnings());
    answer.set("lines_without_pattern", found.unmatched);
    let items = found.series.iter().map(|series| {
        json!({
            "pattern": long_text(&series.pattern),
            "level": text(&series.level),
            "count": series.counts.iter().map(|(_, count)| count).sum::<u64>(),
            "first": series.counts.first().map(|(step_ns, _)| time_ns(*step_ns)),
            "last": series.counts.last().map(|(step_ns, _)| time_ns(*step_ns)),
        })
    });
    Ok(answer.list("patterns", found.series.len(), items, "these are the most frequent, so select fewer streams"))
}

#[cfg(test)]
mod tests {
    use trine_store::model::Labels;

    use super::*;

    #[test]
    fn failed_requests_are_not_folded_into_good_ones() {
        let entry = |status| LogEntry { line: format!(r#""GET / HTTP/1.1" {status} 512"#), ..LogEntry::default() };
        let streams = [LogStream {
            labels: Labels::from_pairs([("a", "b")]).unwrap(),
            entries: [200, 503, 204].map(entry).into(),
        }];
        assert_eq!(Vec::from_iter(groups(&streams, true).iter().map(|group| group.count)), [2, 1]);
    }
}
