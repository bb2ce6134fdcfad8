//! Removes lines by the sets of filters across signals, before the pipeline runs.
use std::collections::BTreeSet;

use memchr::memmem::Finder;
use trine_store::model::{Scope, ValueType};
use trine_store::rows::{AttrCondition, AttrTest, LogChunk, Mask, Needles, ValueRef};

use crate::error::Result;
use crate::logql::ast::InSet;
use crate::logql::metadata_name;
use crate::logql::pipeline::are_verbatim;

/// A column's filter lets 1 % of the absent texts pass, so it hardly ever rules out more than these.
const SPELLINGS_MAX: usize = 256;
/// Searching a line for more texts than these takes longer than parsing it.
const SEARCHED_MAX: usize = 64;

/// A set that has a value of each wanted line. It rules out whole chunks.
pub(super) struct RequiredSet {
    filter: InSet,
    may_be_parsed: bool,
    /// The texts of a few trace ids, for the filters of metadata.
    spellings: Option<Vec<String>>,
    /// The same without leading zeros, and their keys in the filter of words.
    in_lines: Option<(Vec<String>, Needles)>,
}

impl RequiredSet {
    pub(super) fn new((filter, may_be_parsed): (&InSet, bool)) -> Self {
        let spellings = if filter.set.filter.has_ids() { filter.set.few() } else { None };
        let in_lines = spellings.as_ref().filter(|texts| may_be_parsed && are_verbatim(texts)).map(|texts| {
            let shortest = BTreeSet::from_iter(texts.iter().map(|text| text.trim_start_matches('0').to_owned()));
            let mut needles = Needles::default();
            needles.require_any_unescaped(shortest.iter().map(String::as_bytes));
            (Vec::from_iter(shortest), needles)
        });
        let spellings = spellings.filter(|texts| texts.len() <= SPELLINGS_MAX);
        Self { filter: filter.clone(), may_be_parsed, spellings, in_lines }
    }

    pub(super) fn needles(&self) -> Option<&Needles> {
        self.in_lines.as_ref().map(|(_, needles)| needles)
    }

    /// Whether no line can pass. It asks no filter of a column, because a cold chunk would have to fetch it.
    pub(super) fn rules_out(&self, chunk: &LogChunk<'_>) -> Result<bool> {
        Ok(self.filter.set.is_empty() || columns_of(&self.filter, chunk).is_empty() && !self.may_be_elsewhere(chunk)?)
    }

    /// Removes all lines if none can pass.
    pub(super) fn narrow(&self, chunk: &LogChunk<'_>, mask: &mut Mask) -> Result<()> {
        let is_open = !mask.is_empty() && !self.filter.set.is_empty();
        if !(is_open && (self.may_be_in_metadata(chunk)? || self.may_be_elsewhere(chunk)?)) {
            mask.clear();
        }
        Ok(())
    }

    /// Removes the lines whose text lacks the ids, unless labels or metadata may have one.
    pub(super) fn search_lines(&self, chunk: &LogChunk<'_>, mask: &mut Mask) -> Result<()> {
        if let Some((texts, _)) = &self.in_lines
            && texts.len() <= SEARCHED_MAX
            && !mask.is_empty()
            && !is_in_streams(&self.filter, chunk)
            && columns_of(&self.filter, chunk).is_empty()
        {
            retain_with_value(chunk, mask, texts)?;
        }
        Ok(())
    }

    fn may_be_in_metadata(&self, chunk: &LogChunk<'_>) -> Result<bool> {
        for (key, value_type) in columns_of(&self.filter, chunk) {
            let (Some(texts), ValueType::Str) = (&self.spellings, value_type) else { return Ok(true) };
            let test = AttrTest::StrIn(texts.clone());
            let condition = AttrCondition { scope: Some(Scope::Record), key: key.to_owned(), test };
            if chunk.columns().may_satisfy(&[vec![condition]])? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Whether a stream's labels or a line's text may have a value.
    fn may_be_elsewhere(&self, chunk: &LogChunk<'_>) -> Result<bool> {
        let in_lines = self.needles().map_or(Ok(self.may_be_parsed), |needles| chunk.may_have(needles))?;
        Ok(in_lines || is_in_streams(&self.filter, chunk))
    }
}

/// The columns of metadata that have a filter's key.
fn columns_of<'c>(filter: &InSet, chunk: &LogChunk<'c>) -> Vec<(&'c str, ValueType)> {
    let mut columns = chunk.metadata_columns();
    columns.retain(|(key, _)| filter.labels.iter().any(|name| metadata_name(key) == *name));
    columns
}

/// Tests each value of the metadata once. Keys that several labels or columns may have are left to the pipeline.
pub(super) fn retain_in_set(filter: &InSet, chunk: &LogChunk<'_>, mask: &mut Mask) -> Result<()> {
    if mask.is_empty() || is_in_streams(filter, chunk) {
        return Ok(());
    }
    match columns_of(filter, chunk)[..] {
        [] if !filter.keeps("") => mask.clear(),
        [(key, ValueType::Str)] => {
            let (values, (ids, count)) = (chunk.columns().values(Scope::Record, key)?, chunk.metadata_ids(key)?);
            mask.retain_by_id(&ids, count, |id| {
                filter.keeps(if let Some(ValueRef::Str(text)) = values.get(id) { text } else { "" })
            });
        }
        _ => {}
    }
    Ok(())
}

/// Keeps the lines in which a parser may find one of the values.
pub(super) fn retain_with_value(chunk: &LogChunk<'_>, mask: &mut Mask, values: &[String]) -> Result<()> {
    let finders: Vec<Finder<'_>> = values.iter().map(Finder::new).collect();
    // An escape may hide the value.
    let may_have =
        |line: &[u8]| finders.iter().any(|f| f.find(line).is_some()) || memchr::memchr(b'\\', line).is_some();
    Ok(chunk.retain_lines(mask, may_have)?)
}

fn is_in_streams(filter: &InSet, chunk: &LogChunk<'_>) -> bool {
    filter.labels.iter().any(|name| has_label(chunk, name))
}

pub(super) fn has_label(chunk: &LogChunk<'_>, name: &str) -> bool {
    chunk
        .stretches()
        .iter()
        .any(|stretch| chunk.stream(stretch).labels().is_some_and(|labels| labels.get(name).is_some()))
}
