//! The tool for the usage report.
use serde_json::{Value, json};
use trine_protocol::usage::UsageRow;
use trine_query::promql::format_duration_ms;

use super::answer::{Answer, compact, number, text, time_ms};
use super::arguments::Arguments;
use crate::error::ApiError;

const ROWS: usize = 20;
/// More rows than this never fit into an answer.
const ROWS_MAX: usize = 500;
const READERS: usize = 3;
/// A longer command is left out, because a shortened one would do something else.
const COMMAND_BYTES_MAX: usize = 4 << 10;

pub(super) async fn usage(arguments: &Arguments<'_>) -> Result<Answer, ApiError> {
    if !arguments.call.restrictions().is_none() {
        let reason = "this caller may read only the data of some labels, and the usage report is about all data";
        return Err(ApiError::Forbidden(reason.to_owned()));
    }
    let limit = arguments.limit(ROWS).min(ROWS_MAX).to_string();
    let params = [("signal", arguments.text("signal")), ("unread", arguments.text("unread")), ("limit", limit)];
    let call = arguments.call.with_params(params.into_iter().collect());
    let (report, _) = crate::savings::usage::report(&call, &call.context(None)).await?;
    let mut answer = Answer::new(&report.warnings);
    answer.set("observed", format_duration_ms(report.observed_ms.unsigned_abs() / 1000 * 1000));
    answer.set("bytes", report.bytes);
    answer.set("bytes_per_day", report.bytes_per_day);
    let total = report.rows.len() + report.more_rows as usize;
    Ok(answer.list("rows", total, report.rows.iter().map(item), "they are smaller; use signal, unread or limit"))
}

fn item(row: &UsageRow) -> Value {
    compact(json!({
        "signal": row.signal,
        "what": text(&row.what),
        "bytes_per_day": row.bytes_per_day,
        "percent": number((row.share * 1000.0).round() / 10.0),
        "last_read": row.last_read_ms.map_or_else(|| json!("not in the observed time"), time_ms),
        "read_by": row.read_by,
        "latest_readers": row.readers.iter().take(READERS).map(|reader| text(&reader.to_string())).collect::<Value>(),
        "command": (row.command.len() <= COMMAND_BYTES_MAX).then_some(&row.command),
        "effect": text(&row.effect),
    }))
}
