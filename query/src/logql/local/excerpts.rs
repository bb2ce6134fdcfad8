//! Stand-ins for lines, made from the columns of their fields.
//!
//! An *excerpt* is a line without the fields that a parser does not need. The parser reads it as it would read the
//! line, so columns cannot change an answer. Lines with equal excerpts form a group, and the pipeline runs once for each.
use std::borrow::Cow;
use std::sync::Arc;

use hashbrown::HashMap;
use trine_store::rows::{Fields, LogChunk, Mask, Syntax, ValueRef, Values};

use super::metadata::Groups;
use crate::error::Result;
use crate::logql::pipeline::{Need, Parser};

/// Lines are parsed if a query needs more columns than this, because each costs a pass over the chunk.
const COLUMNS_MAX: usize = 16;
/// Pairs of ids are numbered in an array up to this size, and in a map beyond it.
const PAIRS_MAX: usize = 1 << 15;
/// Bytes of the groups for each line, with the array or map that numbers them.
const GROUPING_BYTES_PER_LINE: usize = 64;

/// The excerpts of a chunk's lines for one parser.
pub(super) struct Excerpts {
    syntax: Syntax,
    fields: Arc<Fields>,
    /// Key and values of each column that is needed.
    columns: Vec<(u8, Arc<Values>)>,
    /// For each shape number: the position of its excerpts in `forms`.
    form_of_shape: [u8; 256],
    /// The distinct orders of fields in excerpts, as positions in `columns`.
    forms: Vec<Vec<usize>>,
    /// The lines that have an excerpt.
    pub(super) covered: Mask,
}

impl Excerpts {
    /// The excerpts of the lines of `mask`. `None` if all of them must be parsed.
    pub(super) fn of(chunk: &LogChunk<'_>, parser: Parser<'_>, mask: &Mask) -> Result<Option<Self>> {
        let Some(fields) = chunk.fields()? else { return Ok(None) };
        let mut name = String::new();
        let needs: Vec<Need> = fields.keys.iter().map(|key| parser.need(key, &mut name)).collect();
        let is_ready = |key: u8| needs[usize::from(key)] == Need::Value && fields.keys[usize::from(key)].has_column();
        let mut is_used = [false; 256];
        mask.iter().for_each(|position| is_used[usize::from(fields.lines[position as usize])] = true);
        let mut is_covered = is_used;
        is_covered[0] = false;

        let (mut keys, mut forms, mut form_of_shape) = (Vec::new(), Vec::new(), [0; 256]);
        for (shape, number) in fields.shapes.iter().zip(1..) {
            let needed = || shape.keys.iter().copied().filter(|key| needs[usize::from(*key)] != Need::Nothing);
            is_covered[number] &= shape.syntax == parser.syntax && needed().all(is_ready);
            if is_covered[number] {
                let form: Vec<usize> = needed().map(|key| position_in(&mut keys, key)).collect();
                form_of_shape[number] = position_in(&mut forms, form) as u8;
            }
        }
        if forms.is_empty() || keys.len() > COLUMNS_MAX {
            return Ok(None);
        }

        let columns =
            keys.into_iter().map(|key| Ok((key, chunk.field_values(&fields, key)?))).collect::<Result<_>>()?;
        chunk.columns().hold(fields.lines.len() * GROUPING_BYTES_PER_LINE)?;
        let mut covered = mask.clone();
        if is_covered != is_used {
            covered.retain(|position| is_covered[usize::from(fields.lines[position as usize])]);
        }
        Ok(Some(Self { syntax: parser.syntax, fields, columns, form_of_shape, forms, covered }))
    }

    /// The position and the values of the only column that gives a label, if it gives no other.
    pub(super) fn column_of(&self, parser: Parser<'_>, label: &str) -> Option<(usize, &Arc<Values>)> {
        let gives = |key: u8| parser.gives_only(&self.fields.keys[usize::from(key)], label);
        let mut found = self.columns.iter().enumerate().filter(|(_, (key, _))| gives(*key));
        let ((at, (_, values)), None) = (found.next()?, found.next()) else { return None };
        Some((at, values))
    }

    /// Splits groups until the covered lines of each have one excerpt. The ids of other lines mean nothing.
    ///
    /// `classes` names a column and a class for each of its value ids. Values of one class count as equal.
    pub(super) fn split(&self, mut groups: Groups, classes: Option<(usize, &Groups)>) -> Groups {
        groups.ids.resize(self.fields.lines.len(), 0);
        let form = |position: usize| u32::from(self.form_of_shape[usize::from(self.fields.lines[position])]);
        split(&mut groups, &self.covered, self.forms.len() as u32, form);
        for (at, (_, values)) in self.columns.iter().enumerate() {
            let ids = values.ids();
            match classes.filter(|(column, _)| *column == at) {
                Some((_, classes)) => {
                    split(&mut groups, &self.covered, classes.count, |position| classes.ids[ids[position] as usize]);
                }
                None => split(&mut groups, &self.covered, values.count(), |position| ids[position]),
            }
        }
        groups
    }

    /// The ids of [`Self::split`] without classes, and a number above them. One column needs no pass over the lines.
    pub(super) fn ids(&self, groups: Groups) -> (Cow<'_, [u32]>, u32) {
        if let ([(_, values)], [_], 1) = (&self.columns[..], &self.forms[..], groups.count) {
            return (Cow::Borrowed(values.ids()), values.count());
        }
        let Groups { ids, count } = self.split(groups, None);
        (Cow::Owned(ids), count)
    }

    /// Writes the excerpt of a covered line.
    pub(super) fn write<'o>(&self, position: u32, out: &'o mut String) -> &'o str {
        let form = self.form_of_shape[usize::from(self.fields.lines[position as usize])];
        out.clear();
        out.extend((self.syntax == Syntax::Json).then_some('{'));
        for (nth, column) in self.forms[usize::from(form)].iter().enumerate() {
            let (key, values) = &self.columns[*column];
            let path = self.fields.keys[usize::from(*key)].path();
            let value = text(values, values.ids()[position as usize]);
            match self.syntax {
                Syntax::Logfmt => out.extend(path.chain(["=", value, " "])),
                Syntax::Json => {
                    out.extend((nth > 0).then_some(','));
                    push_member(path, value, out);
                }
            }
        }
        out.extend((self.syntax == Syntax::Json).then_some('}'));
        out
    }
}

/// A value of a field as its line spells it.
pub(super) fn text(values: &Values, id: u32) -> &str {
    if let Some(ValueRef::Str(text)) = values.get(id) { text } else { "" }
}

/// Appends `"a":{"b":value}` for the path `a`, `b`.
fn push_member<'k>(path: impl Iterator<Item = &'k str>, value: &str, out: &mut String) {
    let mut depth = 0;
    for (nth, key) in path.enumerate() {
        out.extend([if nth == 0 { "\"" } else { "{\"" }, key, "\":"]);
        depth = nth;
    }
    out.push_str(value);
    out.extend(std::iter::repeat_n('}', depth));
}

/// The position of an item in a list, which gets it if it lacks it.
fn position_in<T: PartialEq>(list: &mut Vec<T>, item: T) -> usize {
    list.iter().position(|known| *known == item).unwrap_or_else(|| {
        list.push(item);
        list.len() - 1
    })
}

/// Splits the groups of some lines by another id, which is below `count`.
fn split(groups: &mut Groups, lines: &Mask, count: u32, id_at: impl Fn(usize) -> u32) {
    if count == 1 {
        return;
    }
    let pairs = groups.count as usize * count as usize;
    let mut array = vec![u32::MAX; if pairs <= PAIRS_MAX { pairs } else { 0 }];
    let mut map: HashMap<usize, u32> = HashMap::new();
    let mut next = 0;
    lines.iter().map(|position| position as usize).for_each(|position| {
        let pair = groups.ids[position] as usize * count as usize + id_at(position) as usize;
        let number = array.get_mut(pair).unwrap_or_else(|| map.entry(pair).or_insert(u32::MAX));
        if *number == u32::MAX {
            *number = next;
            next += 1;
        }
        groups.ids[position] = *number;
    });
    groups.count = next;
}
