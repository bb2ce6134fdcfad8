//! The filters across signals in a request for metrics.
use super::fragment::{MatcherMessage, Request, get_matchers};
use crate::error::Result;
use crate::fragment::Language;
use crate::fragment::filter::Filter;

/// Returns the filters of all selectors, and the closed range in Unix ns that the request reads.
pub(super) fn of_request(request: &Request) -> Result<(Vec<Filter>, (i64, i64))> {
    let (mut filters, mut start_ms, mut end_ms) = (Vec::new(), i64::MAX, i64::MIN);
    let mut add = |matchers: &[MatcherMessage], min_ms: i64, max_ms: i64| -> Result<()> {
        (start_ms, end_ms) = (start_ms.min(min_ms), end_ms.max(max_ms));
        if matchers.iter().any(|matcher| Language::of_label(&matcher.name).is_some()) {
            filters.extend(Filter::of_selector(&get_matchers(matchers)?)?);
        }
        Ok(())
    };
    request.selects.iter().try_for_each(|select| add(&select.matchers, select.min_ms, select.max_ms))?;
    request.census.iter().try_for_each(|census| add(&census.matchers, census.min_ms, census.max_ms))?;
    if let Some(lookup) = &request.lookup {
        lookup.sets.iter().try_for_each(|set| add(&set.matchers, lookup.min_ms, lookup.max_ms))?;
    }
    if let Some(records) = &request.records {
        records.sets.iter().try_for_each(|set| add(&set.matchers, records.min_ms, records.max_ms))?;
    }
    Ok((filters, [start_ms, end_ms].map(|ms| ms.saturating_mul(1_000_000)).into()))
}
