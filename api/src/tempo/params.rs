//! Parameters of Tempo's endpoints, from the URL or from a streaming request.
use trine_query::go::duration;
use trine_query::go::values::go_bool;
use trine_query::traceql::{Around, SearchQuery, SearchRequest, TraceFilter};

use crate::config::ApiConfig;
use crate::decode::time::prom_duration_ms;
use crate::error::ApiError;
use crate::request::params::Params;
use crate::text::units::{self, Unit};

const NS: i64 = 1_000_000_000;
/// Range of a search that names none.
const RANGE_NS: i64 = 15 * 60 * NS;
const LIMIT: usize = 20;
const SPANS_PER_SET: usize = 3;
const SPANS_PER_SET_MAX: usize = 100;
/// Longest TraceQL text.
const QUERY_BYTES_MAX: usize = 131_072;
/// Parameters that are not tags of the older search.
const KNOWN: [&str; 14] = [
    "q",
    "tags",
    "minDuration",
    "maxDuration",
    "limit",
    "spss",
    "start",
    "end",
    "since",
    "query",
    "scope",
    "tag",
    "partial_response",
    "deny_partial_response",
];

fn bad(text: impl Into<String>) -> ApiError {
    ApiError::BadRequest(text.into())
}

/// A whole number, such as Unix seconds.
fn number(params: &Params, name: &str) -> Result<Option<i64>, ApiError> {
    let Some(text) = params.get(name) else { return Ok(None) };
    let hint = || text.parse().map(|time| units::hint(time, Unit::Seconds)).unwrap_or_default();
    let wrong = |_| bad(format!("invalid {name}: strconv.ParseUint: parsing {text:?}: invalid syntax{}", hint()));
    let n: u32 = text.parse().map_err(wrong)?;
    Ok(Some(i64::from(n)))
}

/// Checks a range in seconds (0 and 0: the last 15 minutes) and gives it in ns, the whole last second included, so that
/// what was acknowledged in this second is seen.
pub(super) fn range_ns(start_s: i64, end_s: i64, config: &ApiConfig, now_ns: i64) -> Result<(i64, i64), ApiError> {
    if start_s == 0 && end_s == 0 {
        return Ok((now_ns.saturating_sub(RANGE_NS), now_ns.saturating_add(NS)));
    }
    if start_s == 0 {
        return Err(bad("please provide both start and end"));
    }
    if end_s <= start_s {
        return Err(bad(format!("http parameter start must be before end. received start={start_s} end={end_s}")));
    }
    let max_s = config.trace_search_range_s_max;
    if max_s > 0 && end_s - start_s > max_s {
        return Err(bad(format!(
            "range specified by start and end exceeds {}h{}m{}s. received start={start_s} end={end_s}",
            max_s / 3600,
            max_s / 60 % 60,
            max_s % 60
        )));
    }
    Ok((start_s * NS, end_s * NS + (NS - 1)))
}

/// `start`, `end` and `since` of a request.
pub(super) fn range(params: &Params, config: &ApiConfig, now_ns: i64) -> Result<(i64, i64), ApiError> {
    if let Some(text) = params.get("since") {
        let ms = prom_duration_ms(text).ok_or_else(|| {
            bad(format!(
                "error parsing date range: could not parse 'since' parameter: not a valid duration string: {text:?}"
            ))
        })?;
        return Ok((now_ns.saturating_sub(ms.saturating_mul(1_000_000)), now_ns.saturating_add(NS)));
    }
    range_ns(number(params, "start")?.unwrap_or(0), number(params, "end")?.unwrap_or(0), config, now_ns)
}

/// A count of results; 0 is an error.
pub(super) fn check_limit(limit: i64, config: &ApiConfig) -> Result<usize, ApiError> {
    let max = config.trace_search_limit_max;
    let limit = usize::try_from(limit)
        .ok()
        .filter(|n| *n > 0)
        .ok_or_else(|| bad("invalid limit: must be a positive number"))?;
    if limit > max { Err(bad(format!("limit {limit} exceeds max limit {max}"))) } else { Ok(limit) }
}

/// Most spans listed of a span set.
pub(super) fn check_spans(spans: usize) -> Result<usize, ApiError> {
    if spans > SPANS_PER_SET_MAX {
        return Err(bad(format!("spans per span set exceeds {SPANS_PER_SET_MAX}. received {spans}")));
    }
    Ok(if spans == 0 { SPANS_PER_SET } else { spans })
}

/// Refuses texts that are too long to look at.
pub(super) fn check_query(query: &str) -> Result<(), ApiError> {
    if query.len() > QUERY_BYTES_MAX {
        return Err(bad(format!(
            "TraceQL expression exceeds the configured maximum size of {QUERY_BYTES_MAX} bytes, received {} bytes",
            query.len()
        )));
    }
    Ok(())
}

fn duration(params: &Params, name: &str) -> Result<Option<i64>, ApiError> {
    params
        .get(name)
        .map(|text| {
            let is_number = text.parse::<f64>().is_ok();
            let what = if is_number { "missing unit in duration" } else { "invalid duration" };
            duration::parameter_ns(text).ok_or_else(|| bad(format!("invalid {name}: time: {what} {text:?}")))
        })
        .transpose()
}

/// A search as the URL has it.
pub(crate) fn search(params: &Params, config: &ApiConfig, now_ns: i64) -> Result<SearchRequest, ApiError> {
    let (start_ns, end_ns) = range(params, config, now_ns)?;
    let min_duration_ns = duration(params, "minDuration")?;
    let max_duration_ns = duration(params, "maxDuration")?;
    if let (Some(min), Some(max)) = (min_duration_ns, max_duration_ns)
        && max < min
    {
        return Err(bad("invalid maxDuration: must be greater than minDuration"));
    }
    let spans = number(params, "spss")?.unwrap_or(0);
    let spans = usize::try_from(spans).map_err(|_| bad("invalid spss: must be a positive number"))?;
    let query = match (params.get("q"), params.get("tags")) {
        (Some(_), Some(_)) => return Err(bad("invalid request: can't specify tags and q in the same query")),
        (Some(q), None) => {
            check_query(q)?;
            SearchQuery::TraceQl(q.to_owned())
        }
        (None, tags) => SearchQuery::Tags {
            tags: match tags {
                Some(text) => parse_tags(text)?,
                None => loose_tags(params),
            },
            min_duration_ns,
            max_duration_ns,
        },
    };
    Ok(SearchRequest {
        query,
        start_ns,
        end_ns,
        limit: check_limit(number(params, "limit")?.unwrap_or(LIMIT as i64), config)?,
        spans_per_set: check_spans(spans)?,
    })
}

/// Unknown parameters are tags when nothing else says what to look for.
fn loose_tags(params: &Params) -> Vec<(String, String)> {
    if params.get("start").is_some() || params.get("end").is_some() {
        return Vec::new();
    }
    let tags = params.iter().filter(|(n, v)| !KNOWN.contains(n) && !v.is_empty());
    tags.map(|(n, v)| (n.to_owned(), v.to_owned())).collect()
}

/// logfmt: `k=v k2="v 2"`. A key without a value has an empty one.
fn parse_tags(text: &str) -> Result<Vec<(String, String)>, ApiError> {
    let wrong = |what: &str, rest: &str| bad(format!("invalid tags: {what} at pos {}", text.len() - rest.len() + 1));
    let mut tags: Vec<(String, String)> = Vec::new();
    let mut rest = text.trim_start();
    while !rest.is_empty() {
        let (key, after) = word(rest);
        if key.is_empty() || after.starts_with('"') {
            return Err(wrong(&format!("unexpected '{}'", &after[..1]), after));
        }
        let (value, next) = match after.strip_prefix('=').map(|value| (value, value.strip_prefix('"'))) {
            None => (String::new(), after),
            Some((_, Some(quoted))) => unquote(quoted).ok_or_else(|| wrong("unterminated quoted value", ""))?,
            Some((value, None)) => {
                let (value, next) = word(value);
                (value.to_owned(), next)
            }
        };
        if next.starts_with(['=', '"']) {
            return Err(wrong(&format!("unexpected '{}'", &next[..1]), next));
        }
        if tags.iter().any(|(k, _)| k == key) {
            return Err(bad(format!("invalid tags: tag {key} has been set twice")));
        }
        tags.push((key.to_owned(), value));
        rest = next.trim_start();
    }
    Ok(tags)
}

/// The text up to a blank, an equals sign or a quote, and what follows it.
fn word(text: &str) -> (&str, &str) {
    text.split_at(text.find([' ', '=', '"']).unwrap_or(text.len()))
}

/// The value up to the closing quote, and what follows it.
fn unquote(text: &str) -> Option<(String, &str)> {
    let mut value = String::new();
    let mut chars = text.char_indices();
    while let Some((at, c)) = chars.next() {
        match c {
            '"' => return Some((value, &text[at + 1..])),
            '\\' => value.push(chars.next()?.1),
            c => value.push(c),
        }
    }
    None
}

/// The filter of a trace that is looked up by its id; none without `q`.
pub(super) fn trace_filter(params: &Params) -> Result<Option<TraceFilter>, ApiError> {
    let Some(query) = params.get("q") else { return Ok(None) };
    check_query(query)?;
    let keep_hierarchy = match params.get("keep_hierarchy") {
        None => false,
        Some(text) => go_bool(text).ok_or_else(|| {
            bad(format!("invalid value for keep_hierarchy: strconv.ParseBool: parsing {text:?}: invalid syntax"))
        })?,
    };
    let around = Around {
        match_depth: depth(params, "match_depth", Some(0))?,
        keep_hierarchy,
        ancestor_depth: if keep_hierarchy { depth(params, "ancestor_depth", None)? } else { None },
    };
    Ok(Some(TraceFilter::parse(query, around)?))
}

/// A number of generations; -1 is any.
fn depth(params: &Params, name: &str, default: Option<u32>) -> Result<Option<u32>, ApiError> {
    let Some(text) = params.get(name) else { return Ok(default) };
    let wrong = |what: String| bad(format!("invalid value for {name}: {what}"));
    match text.parse::<i32>() {
        Ok(-1) => Ok(None),
        Ok(n) => u32::try_from(n).map(Some).map_err(|_| wrong("must be >= -1".to_owned())),
        Err(_) => Err(wrong(format!("strconv.Atoi: parsing {text:?}: invalid syntax"))),
    }
}

/// A trace id from a path: 1 to 32 hex digits, padded on the left.
pub(crate) fn trace_id(text: &str) -> Result<[u8; 16], ApiError> {
    if let Some((at, c)) = text.char_indices().find(|(_, c)| !c.is_ascii_hexdigit()) {
        return Err(bad(format!(
            "trace IDs can only contain hex characters: invalid character {c:?} at position {}",
            at + 1
        )));
    }
    if text.len() > 32 {
        return Err(bad("trace IDs can't be larger than 128 bits"));
    }
    let mut id = [0; 16];
    hex::decode_to_slice(format!("{text:0>32}"), &mut id).map_err(|e| bad(e.to_string()))?;
    Ok(id)
}

#[cfg(test)]
mod tests {
    use http::Uri;

    use super::*;

    fn of(query: &str) -> Result<SearchRequest, ApiError> {
        let uri: Uri = format!("/api/search?{query}").parse().unwrap();
        search(&Params::parse(&[], &uri).unwrap(), &ApiConfig::default(), 1_700_000_000_000_000_000)
    }

    #[test]
    fn refusals_in_tempos_words() {
        for (query, text) in [
            ("q=%7B%7D&tags=a%3Db", "invalid request: can't specify tags and q in the same query"),
            ("limit=0", "invalid limit: must be a positive number"),
            ("limit=262145", "limit 262145 exceeds max limit 262144"),
            ("spss=101", "spans per span set exceeds 100. received 101"),
            ("start=10&end=5", "http parameter start must be before end. received start=10 end=5"),
            ("start=1&end=1000000", "range specified by start and end exceeds 168h0m0s. received start=1 end=1000000"),
            ("tags=a%3D1%20a%3D2", "invalid tags: tag a has been set twice"),
        ] {
            assert_eq!(of(query).unwrap_err().to_string(), text, "{query}");
        }
        assert!(of("start=10").is_err());
        for (tags, text) in [
            ("a=b=c", "unexpected '=' at pos 4"),
            ("\"a", "unexpected '\"' at pos 1"),
            ("a=\"b", "unterminated quoted value at pos 5"),
        ] {
            assert_eq!(parse_tags(tags).unwrap_err().to_string(), format!("invalid tags: {text}"));
        }
        assert_eq!(parse_tags("a").unwrap(), [("a".to_owned(), String::new())]);
    }

    #[test]
    fn searches() {
        let s = of("q=%7B%7D&start=1&end=2&limit=5&spss=7").unwrap();
        assert_eq!((s.start_ns, s.end_ns, s.limit, s.spans_per_set), (NS, 3 * NS - 1, 5, 7));
        let SearchQuery::Tags { tags, min_duration_ns, .. } =
            of("tags=a%3D1%20b%3D%22x%20y%22&minDuration=1.5s").unwrap().query
        else {
            panic!("tags were given")
        };
        assert_eq!(tags, [("a".to_owned(), "1".to_owned()), ("b".to_owned(), "x y".to_owned())]);
        assert_eq!(min_duration_ns, Some(1_500_000_000));
        let SearchQuery::Tags { tags, .. } = of("service.name=a&limit=3").unwrap().query else {
            panic!("loose tags were given")
        };
        assert_eq!(tags, [("service.name".to_owned(), "a".to_owned())]);
    }

    #[test]
    fn filters_of_a_trace() {
        let of = |query: &str| {
            let uri: Uri = format!("/api/v2/traces/1?{query}").parse().unwrap();
            trace_filter(&Params::parse(&[], &uri).unwrap()).map(|filter| filter.is_some())
        };
        for (query, filtered) in [
            ("", false),
            ("q=", false),
            ("match_depth=-7", false),
            ("q=%7B%7D&match_depth=-1&keep_hierarchy=t&ancestor_depth=3", true),
            ("q=%7B%7D&ancestor_depth=-2", true),
        ] {
            assert_eq!(of(query), Ok(filtered), "{query}");
        }
        for (query, text) in [
            ("match_depth=-2", "invalid value for match_depth: must be >= -1"),
            ("match_depth=x", "invalid value for match_depth: strconv.Atoi: parsing \"x\": invalid syntax"),
            ("keep_hierarchy=x", "invalid value for keep_hierarchy: strconv.ParseBool: parsing \"x\": invalid syntax"),
            ("keep_hierarchy=1&ancestor_depth=-2", "invalid value for ancestor_depth: must be >= -1"),
        ] {
            assert_eq!(of(&format!("q=%7B%7D&{query}")).unwrap_err().to_string(), text);
        }
    }

    #[test]
    fn trace_ids() {
        assert_eq!(trace_id("1F").unwrap()[15], 0x1f);
        assert_eq!(
            trace_id("xy").unwrap_err().to_string(),
            "trace IDs can only contain hex characters: invalid character 'x' at position 1"
        );
        assert_eq!(trace_id(&"1".repeat(33)).unwrap_err().to_string(), "trace IDs can't be larger than 128 bits");
    }
}
