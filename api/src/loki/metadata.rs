//! Labels, series, statistics and volumes.
use trine_query::logql::ast::Expr;
use trine_query::logql::{self, Metadata, VolumeBy, VolumeQuery};
use trine_query::scatter::QueryContext;

use super::{params, render};
use crate::error::ApiError;
use crate::request::call::{Call, Outcome};
use crate::request::query_limits;
use crate::request::reply;
use crate::request::writer::Writer;
use crate::text::json::{push_json_list, push_json_map, push_json_str};

/// Groups of a volume query that names no limit.
const VOLUME_LIMIT: usize = 100;
/// Selectors of a request, by either name.
const SELECTORS_MAX: usize = 1000;
/// Most labels whose values are counted for `detected_labels`.
const DETECTED_LABELS_MAX: usize = 100;

/// Which version of the API is answered: they differ in the envelope.
fn strings(ctx: &QueryContext, answer: &Metadata<Vec<String>>, legacy: bool) -> Outcome {
    let mut writer = if legacy { Writer::new(&ctx.memory) } else { render::open(ctx) };
    if legacy {
        writer.text().push_str("{\"values\":");
    }
    writer.list(&answer.value, |out, text| push_json_str(out, text))?;
    if !legacy {
        return render::close(writer, &answer.completeness);
    }
    writer.text().push('}');
    Ok(reply::complete(writer.respond("application/json; charset=UTF-8")?, &answer.completeness))
}

/// The text of `query`, or Loki's error for an empty one.
pub(super) fn required_query(call: &Call) -> Result<&str, ApiError> {
    let text = call.params.get("query").filter(|text| !text.is_empty());
    text.ok_or_else(|| ApiError::BadRequest("parse error : syntax error: unexpected $end".to_owned()))
}

/// A selector without a pipeline, and with a matcher that a missing label does not satisfy.
pub(super) fn check_selector(text: &str) -> Result<&str, ApiError> {
    match logql::parse(text)? {
        Expr::Log(log) if log.stages.is_empty() => Ok(text),
        Expr::Log(_) | Expr::Metric(_) => Err(ApiError::BadRequest("only label matchers are supported".to_owned())),
    }
}

/// The selector of `query`; `None` for all streams.
fn selector(call: &Call) -> Result<Option<&str>, ApiError> {
    call.params.get("query").filter(|text| !text.is_empty()).map(check_selector).transpose()
}

/// Whether a text is the selector of all streams.
fn is_everything(text: &str) -> bool {
    text.trim() == "{}"
}

/// Finds the values of `label`, or without one the names of all labels.
pub(crate) async fn find_names(
    call: &Call,
    ctx: &QueryContext,
    label: Option<&str>,
) -> Result<Metadata<Vec<String>>, ApiError> {
    let (start_ns, end_ns) = params::range(call)?;
    Ok(match label {
        Some(label) => {
            logql::label_values(&call.scatter_with_kept(), ctx, label, selector(call)?, start_ns, end_ns).await?
        }
        None => logql::labels(&call.scatter_with_kept(), ctx, selector(call)?, start_ns, end_ns).await?,
    })
}

async fn names(call: Call, legacy: bool) -> Outcome {
    let ctx = query_limits::context(&call)?;
    strings(&ctx, &find_names(&call, &ctx, None).await?, legacy)
}

async fn values(call: Call, legacy: bool) -> Outcome {
    let ctx = query_limits::context(&call)?;
    strings(&ctx, &find_names(&call, &ctx, Some(call.path("name"))).await?, legacy)
}

/// `/loki/api/v1/labels`.
pub(super) async fn labels(call: Call) -> Outcome {
    names(call, false).await
}

/// `/api/prom/label`.
pub(super) async fn labels_legacy(call: Call) -> Outcome {
    names(call, true).await
}

/// `/loki/api/v1/label/{name}/values`.
pub(super) async fn label_values(call: Call) -> Outcome {
    values(call, false).await
}

/// `/api/prom/label/{name}/values`.
pub(super) async fn label_values_legacy(call: Call) -> Outcome {
    values(call, true).await
}

/// `/loki/api/v1/series`: the union of the selectors, or all streams.
pub(super) async fn series(call: Call) -> Outcome {
    let (start_ns, end_ns) = params::range(&call)?;
    let mut texts = call.params.distinct("match", SELECTORS_MAX)?;
    texts.extend(call.params.distinct("match[]", SELECTORS_MAX)?);
    let mut sets = Vec::new();
    // Only a single one may select everything.
    if !matches!(texts[..], [text] if is_everything(text)) {
        for text in texts {
            if is_everything(text) {
                return Err(ApiError::BadRequest("0 matchers in group: {}".to_owned()));
            }
            sets.push(logql::parse_selector(check_selector(text)?)?);
        }
    }
    let ctx = query_limits::context(&call)?;
    let answer = logql::series(&call.scatter_with_kept(), &ctx, &sets, start_ns, end_ns).await?;
    let mut writer = render::open(&ctx);
    writer.list(&answer.value, |out, labels| push_json_map(out, labels.iter()))?;
    render::close(writer, &answer.completeness)
}

/// `/loki/api/v1/index/stats`: not wrapped.
pub(super) async fn index_stats(call: Call) -> Outcome {
    stats(&call, |stats| stats).await
}

/// `/loki/api/v1/index/shards`. One shard has all streams, because clients need not split their queries.
pub(super) async fn index_shards(call: Call) -> Outcome {
    let target = call.params.get("targetBytesPerShard").unwrap_or_default();
    if logql::parse_bytes(target).is_none_or(|bytes| bytes == 0) {
        return Err(ApiError::BadRequest("targetBytesPerShard must be a positive size, such as 600MB".to_owned()));
    }
    stats(&call, |stats| {
        format!("{{\"shards\":[{{\"bounds\":{{\"min\":0,\"max\":{}}},\"stats\":{stats}}}]}}", u64::MAX)
    })
    .await
}

/// Answers with what `wrap` makes of the statistics' JSON.
async fn stats(call: &Call, wrap: impl FnOnce(String) -> String) -> Outcome {
    let (start_ns, end_ns) = params::range(call)?;
    let query = check_selector(required_query(call)?)?;
    let answer = logql::index_stats(&call.scatter(), &query_limits::context(call)?, query, start_ns, end_ns).await?;
    let s = answer.value;
    let body = format!(
        "{{\"streams\":{},\"chunks\":{},\"bytes\":{},\"entries\":{}}}",
        s.streams, s.chunks, s.bytes, s.entries
    );
    Ok(reply::complete(reply::json_utf8(wrap(body)), &answer.completeness))
}

/// `/loki/api/v1/index/volume`.
pub(super) async fn volume(call: Call) -> Outcome {
    volumes(call, false).await
}

/// `/loki/api/v1/index/volume_range`.
pub(super) async fn volume_range(call: Call) -> Outcome {
    volumes(call, true).await
}

async fn volumes(call: Call, over_time: bool) -> Outcome {
    let (start_ns, end_ns) = params::range(&call)?;
    let by = match call.params.get("aggregateBy") {
        None | Some("series") => VolumeBy::Series,
        Some("labels") => VolumeBy::Labels,
        Some(_) => return Err(ApiError::BadRequest("invalid aggregation option".to_owned())),
    };
    let limit = match call.params.get("limit") {
        None | Some("0") => VOLUME_LIMIT,
        Some(_) => params::limit(&call, &["limit"], VOLUME_LIMIT)?,
    };
    let targets = call.params.get("targetLabels").unwrap_or_default();
    let text = required_query(&call)?;
    let query = VolumeQuery {
        query: if is_everything(text) { text } else { check_selector(text)? }.to_owned(),
        start_ns,
        end_ns,
        limit,
        target_labels: targets.split(',').filter(|t| !t.is_empty()).map(str::to_owned).collect(),
        by,
        step_ms: if over_time { Some(params::step_ms(&call, start_ns, end_ns)?) } else { None },
    };
    let ctx = query_limits::context(&call)?;
    let mut answer = logql::index_volume(&call.scatter(), &ctx, &query).await?;
    answer.completeness.notes.extend(call.dropped_lines(text, (start_ns, end_ns)).await);
    // As the contract has it: a matrix whose every series has one point is a vector.
    let matrix = over_time && answer.value.iter().any(|v| v.points.len() != 1);
    let mut writer = render::open(&ctx);
    render::volumes(&mut writer, &answer.value, matrix)?;
    render::close(writer, &answer.completeness)
}

/// `/loki/api/v1/detected_labels`: not wrapped; labels that only number things are hidden.
pub(super) async fn detected_labels(call: Call) -> Outcome {
    let (start_ns, end_ns) = params::range(&call)?;
    let (scatter, ctx, selector) = (call.scatter_with_kept(), query_limits::context(&call)?, selector(&call)?);
    let scatter = logql::scatter_of_selector(&scatter, &ctx, selector.unwrap_or_default(), (start_ns, end_ns)).await?;
    let names = logql::labels(&scatter, &ctx, selector, start_ns, end_ns).await?;
    let mut detected: Vec<(String, usize)> = Vec::new();
    for name in names.value.into_iter().take(DETECTED_LABELS_MAX) {
        let values = logql::label_values(&scatter, &ctx, &name, selector, start_ns, end_ns).await?.value;
        if is_telling(&name, &values) {
            detected.push((name, values.len()));
        }
    }
    let mut body = String::from("{\"detectedLabels\":");
    push_json_list(&mut body, &detected, |out, (name, cardinality)| {
        out.push_str("{\"label\":");
        push_json_str(out, name);
        out.push_str(&format!(",\"cardinality\":{cardinality}}}"));
    });
    body.push('}');
    Ok(reply::complete(reply::json_utf8(body), &names.completeness))
}

/// Whether a label says more than ids do.
fn is_telling(name: &str, values: &[String]) -> bool {
    const KEPT: [&str; 4] = ["cluster", "namespace", "instance", "pod"];
    let boolean = values.iter().all(|v| v == "0" || v == "1");
    let id = |v: &String| v.parse::<f64>().is_ok() || is_uuid(v);
    !values.is_empty() && (KEPT.contains(&name) || boolean || !values.iter().all(id))
}

fn is_uuid(text: &str) -> bool {
    text.len() == 36
        && text
            .bytes()
            .enumerate()
            .all(|(i, b)| if matches!(i, 8 | 13 | 18 | 23) { b == b'-' } else { b.is_ascii_hexdigit() })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn labels_that_only_number_are_hidden() {
        let of =
            |name: &str, values: &[&str]| is_telling(name, &values.iter().map(|v| (*v).to_owned()).collect::<Vec<_>>());
        assert!(of("app", &["a", "1"]));
        assert!(!of("shard", &["1", "2"]));
        assert!(of("flag", &["0", "1"]));
        assert!(!of("id", &["5a8c37bd-2f6c-4eb2-ae1e-49babcc67643"]));
        assert!(of("pod", &["5"]));
    }
}
