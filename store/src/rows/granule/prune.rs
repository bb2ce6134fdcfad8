//! Decides from statistics and filters that a granule cannot hold what is asked for.
use std::collections::BTreeSet;
use std::sync::Arc;

use super::open::trace_id_column;
use super::{ColumnMeta, ColumnStats, Granule};
use crate::model::{Scope, Value, ValueType};
use crate::read_at::ReadAhead;
use crate::rows::error::Result;
use crate::rows::filter::{may_contain, value_hash};
use crate::rows::needles::Needles;
use crate::rows::reading::{Form, Reading};
use crate::rows::region::Region;
use crate::rows::scan::{AttrCondition, AttrTest};
use crate::rows::stream::{StreamInfo, StreamRef};
use crate::rows::stream_table::StreamTable;

/// Gives a table with the streams of a granule. It is called only if a condition needs them.
pub(crate) type Streams<'a, 't> = &'a dyn Fn() -> Result<&'t Arc<StreamTable>>;

impl Granule {
    /// Whether some body may have the needles.
    pub(crate) fn may_have_needles(&self, needles: &Needles, reading: &Reading) -> Result<bool> {
        if let Some(words) = &self.words {
            return needles.may_be_in_words(&|key| words.may_contain(key, reading));
        }
        match &self.meta.tokens {
            _ if !needles.has_tokens() => Ok(true),
            Some(region) => Ok(needles.may_be_in_tokens(&self.filter(region, "token filter", reading)?)),
            // A run has no filter. In a block, only empty lines have none.
            None => Ok(self.demand.is_some()),
        }
    }

    /// Whether some row may satisfy all tests of some alternative. No alternatives: yes.
    pub(crate) fn may_satisfy(
        &self,
        alternatives: &[Vec<AttrCondition>],
        streams: Streams<'_, '_>,
        reading: &Reading,
    ) -> Result<bool> {
        for all in alternatives {
            let mut may = true;
            for condition in all {
                may = may && self.may_have(condition, streams, reading)?;
            }
            if may {
                return Ok(true);
            }
        }
        Ok(alternatives.is_empty())
    }

    /// Whether it is cold, and its filters can be fetched without it.
    pub(crate) fn has_cold_stripe(&self) -> bool {
        let filter = self.meta.columns.iter().find_map(|column| column.filter);
        self.cold_extent
            .as_ref()
            .zip(filter)
            .is_some_and(|(extent, filter)| filter.range(self.base).start >= extent.end)
    }

    /// Announces the filters that [`Self::may_satisfy`] may read.
    pub(crate) fn announce_filters(&self, alternatives: &[Vec<AttrCondition>], ahead: &mut ReadAhead) {
        for condition in alternatives.iter().flatten().filter(|condition| matches!(condition.test, AttrTest::StrIn(_)))
        {
            let columns = self.meta.columns.iter().filter(|c| c.key == condition.key && wants(condition, c.scope));
            columns
                .filter_map(|column| column.filter)
                .for_each(|filter| ahead.add(&self.file, filter.range(self.base)));
        }
    }

    /// Whether the granule may have a span of one of the traces.
    pub(crate) fn may_have_traces(&self, ids: &BTreeSet<[u8; 16]>, reading: &Reading) -> Result<bool> {
        let mut within = ids.range(self.meta.min_id..).take_while(|id| **id <= self.meta.max_id).peekable();
        if within.peek().is_none() {
            return Ok(false);
        }
        let columns = &self.meta.columns;
        let Some(region) = trace_id_column(columns).and_then(|at| columns[at].filter.as_ref()) else { return Ok(true) };
        let filter = self.filter(region, "trace filter", reading)?;
        // Rows without an id count as zeros, which no filter knows.
        Ok(within.any(|id| *id == [0; 16] || may_contain(&filter, value_hash(id))))
    }

    /// Reads a filter through the cache.
    pub(crate) fn filter(&self, region: &Region, name: &'static str, reading: &Reading) -> Result<Arc<Vec<u8>>> {
        reading.cached(self.id, Form::Filter(region.at), || Ok((self.read(region, name)?, region.raw_len as usize)))
    }

    fn may_have(&self, condition: &AttrCondition, streams: Streams<'_, '_>, reading: &Reading) -> Result<bool> {
        for column in self.meta.columns.iter().filter(|c| c.key == condition.key && wants(condition, c.scope)) {
            if self.column_may_have(column, &condition.test, reading)? {
                return Ok(true);
            }
        }
        if condition.is_of_rows() {
            return Ok(false);
        }
        let (spans, streams) = (&self.meta.spans, streams()?);
        Ok(spans.iter().filter_map(|s| streams.get(StreamRef(s.stream))).any(|s| stream_has(s, condition)))
    }

    fn column_may_have(&self, column: &ColumnMeta, test: &AttrTest, reading: &Reading) -> Result<bool> {
        Ok(match (test, &column.stats) {
            (AttrTest::Exists, _) => true,
            // An element may satisfy the test, and elements have no statistics.
            _ if column.value_type == ValueType::Array => true,
            (AttrTest::StrIn(values), ColumnStats::Strs(min, max)) if values.contains(min) || values.contains(max) => {
                true
            }
            (AttrTest::StrIn(values), stats) if column.value_type == ValueType::Str => {
                let in_range = |v: &&String| match stats {
                    ColumnStats::Strs(min, max) => min <= *v && *v <= max,
                    _ => true,
                };
                let wanted: Vec<u64> = values.iter().filter(in_range).map(|v| value_hash(v.as_bytes())).collect();
                match &column.filter {
                    _ if wanted.is_empty() => false,
                    Some(region) => {
                        let filter = self.filter(region, "value filter", reading)?;
                        wanted.iter().any(|&k| may_contain(&filter, k))
                    }
                    None => true,
                }
            }
            (AttrTest::Bool(_), _) => column.value_type == ValueType::Bool,
            (AttrTest::Number { min, max }, ColumnStats::Doubles(lo, hi)) => lo <= max && min <= hi,
            // Rounding an i64 to f64 keeps order, so the range check stays sound.
            (AttrTest::Number { min, max }, ColumnStats::Ints(lo, hi)) => *lo as f64 <= *max && *min <= *hi as f64,
            (AttrTest::Int { min, max }, ColumnStats::Ints(lo, hi)) => lo <= max && min <= hi,
            _ => false,
        })
    }
}

/// Whether an attribute of `scope` is what the condition asks for.
fn wants(condition: &AttrCondition, scope: Scope) -> bool {
    match condition.scope {
        Some(wanted) => wanted == scope,
        None => matches!(scope, Scope::Resource | Scope::Instrumentation | Scope::Record),
    }
}

/// Whether an attribute of the stream itself satisfies the condition.
fn stream_has(stream: &StreamInfo, condition: &AttrCondition) -> bool {
    stream
        .attrs_with_key(&condition.key)
        .any(|(scope, value)| wants(condition, scope) && satisfies(&value, &condition.test))
}

fn satisfies(value: &Value, test: &AttrTest) -> bool {
    match (test, value) {
        (AttrTest::Exists, _) => true,
        (test, Value::Array(items)) => items.iter().any(|item| satisfies(item, test)),
        (AttrTest::StrIn(values), Value::Str(s)) => values.contains(s),
        (AttrTest::Bool(wanted), Value::Bool(b)) => wanted == b,
        (AttrTest::Number { min, max }, Value::Int(i)) => *min <= *i as f64 && *i as f64 <= *max,
        (AttrTest::Number { min, max }, Value::Double(d)) => min <= d && d <= max,
        (AttrTest::Int { min, max }, Value::Int(i)) => min <= i && i <= max,
        _ => false,
    }
}
