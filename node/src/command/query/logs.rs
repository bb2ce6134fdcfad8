//! `trine query logql`: log lines, or the series of a metric query.
use trine_query::dotted;
use trine_query::logql::{self, ast::Expr};

use super::lines::{self, Line};
use super::{Asker, STEPS, nothing, show};
use crate::cli::{LogqlFlags, QueryFormat};
use crate::command::out;
use crate::error::Error;
use crate::moment::now_ms;

pub(super) async fn run(flags: &LogqlFlags) -> Result<(), Error> {
    let parsed = logql::parse(&flags.query).map_err(|error| dotted::of_query(error, &flags.query));
    let is_log = matches!(parsed.map_err(|error| Error::Query(error.to_string()))?, Expr::Log(_));
    let now_ms = now_ms();
    // The end is not a part of the range, and `now` must include this millisecond.
    let (start_ms, end_ms) = (flags.start.resolve(now_ms), flags.end.map_or(now_ms + 1, |end| end.resolve(now_ms)));
    if end_ms < start_ms {
        return Err(Error::Query("--end is before --start".into()));
    }
    let step_s =
        flags.step.unwrap_or_else(|| (end_ms.saturating_sub(start_ms) as f64 / 1000.0 / STEPS).ceil().max(1.0));
    let is_volume = is_log && flags.format == Some(QueryFormat::Plot);
    let query = match is_volume {
        true => format!("sum by (detected_level) (count_over_time({}\n[{}ms]))", flags.query, (step_s * 1000.0).ceil()),
        false => flags.query.clone(),
    };
    let form = [
        ("query", query),
        ("start", format!("{start_ms}000000")),
        ("end", format!("{end_ms}000000")),
        ("step", step_s.to_string()),
        ("limit", flags.limit.to_string()),
        ("direction", if flags.oldest { "forward" } else { "backward" }.to_owned()),
    ];
    let node = &flags.node;
    let asker = Asker { url: &node.url, sign_in: &node.sign_in, tenant: node.tenant.as_deref(), strict: flags.strict };
    let reply = asker.ask("/loki/api/v1/query_range", &form).await?;
    reply.tell()?;
    if reply.is_empty() {
        out::note(nothing::in_range(node, "lines", |tenant| tenant.lines).await)?;
    }
    match flags.format {
        Some(QueryFormat::Csv) if is_log => Err(Error::Query("--format csv is for metric queries; use json".into())),
        None | Some(QueryFormat::Table) if is_log => {
            let mut found = Line::all_of(&reply.json["data"]["result"]);
            found.sort_by_key(|line| line.time_ns);
            out::print(lines::table(&found))?;
            if found.len() == flags.limit {
                out::note(format_args!("there may be more than these {} lines; raise --limit", flags.limit))?;
            }
            Ok(())
        }
        format => show(&reply, format, true),
    }
}
