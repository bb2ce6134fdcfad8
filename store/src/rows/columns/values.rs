//! The values of one attribute in a chunk, with an id for each row.
use super::mask::Mask;
use crate::model::{Scope, ValueType};
use crate::rows::column::{Column, distinct};
use crate::rows::error::{Error, Result, decoding};
use crate::rows::granule::OpenGranule;
use crate::rows::row::ValueRef;
use crate::rows::scan::AttrTest;
use crate::rows::tail::TailBatch;

/// The first value of each row with one scope and key. Id 0 stands for rows without the attribute. Equal values often
/// share an id, but not always.
#[derive(Debug)]
pub struct Values {
    ids: Vec<u32>,
    /// One column for each type, with the id of its first value.
    typed: Vec<(u32, ValueType, Column)>,
    count: u32,
}

impl Values {
    /// The id of each row.
    #[inline]
    pub fn ids(&self) -> &[u32] {
        &self.ids
    }

    /// All ids are below this number.
    pub fn count(&self) -> u32 {
        self.count
    }

    /// The value of an id; `None` for 0.
    #[inline]
    pub fn get(&self, id: u32) -> Option<ValueRef<'_>> {
        let (first, value_type, column) = self.typed.iter().rfind(|(first, ..)| *first <= id)?;
        column.value((id - first) as usize, *value_type)
    }

    /// The integer of a row, or 0.
    #[inline]
    pub fn int(&self, row: u32) -> i64 {
        if let Some(ValueRef::Int(int)) = self.get(self.ids[row as usize]) { int } else { 0 }
    }

    /// The raw bytes of a row, or none.
    #[inline]
    pub fn bytes(&self, row: u32) -> &[u8] {
        if let Some(ValueRef::Bytes(bytes)) = self.get(self.ids[row as usize]) { bytes } else { &[] }
    }

    /// Removes rows that cannot pass a test, in tight loops. Rows that fail the test may stay.
    pub fn narrow(&self, test: &AttrTest, rows: &mut Mask) {
        let mut passing = Vec::with_capacity(self.count as usize);
        passing.push(false);
        for (_, value_type, column) in &self.typed {
            match (column, test) {
                (Column::Ints(all), AttrTest::Int { min, max }) => {
                    passing.extend(all.iter().map(|int| (min <= int) & (int <= max)));
                }
                (Column::Ints(all), AttrTest::Number { min, max }) => {
                    passing.extend(all.iter().map(|int| (*min <= *int as f64) & (*int as f64 <= *max)));
                }
                (Column::Doubles(all), AttrTest::Number { min, max }) => {
                    passing.extend(all.iter().map(|double| (min <= double) & (double <= max)));
                }
                (Column::Blobs(all), AttrTest::StrIn(wanted)) if *value_type == ValueType::Str => {
                    passing.extend(all.iter().map(|blob| wanted.iter().any(|text| text.as_bytes() == blob)));
                }
                _ => passing.extend(std::iter::repeat_n(true, column.len())),
            }
        }
        if passing.iter().fold(false, |any, passes| any | passes) {
            rows.retain(|row| passing[self.ids[row as usize] as usize]);
        } else {
            rows.clear();
        }
    }

    /// Values of an attribute that no row has.
    pub(super) fn absent(rows: usize) -> Self {
        Self { ids: vec![0; rows], typed: Vec::new(), count: 1 }
    }

    /// Values of a column of texts. `rows` names the row of each, among `row_count` rows.
    pub(in crate::rows) fn from_texts(column: Column, rows: &[u32], row_count: usize) -> Self {
        let mut values = Self::absent(row_count);
        let ids = values.add(ValueType::Str, column);
        rows.iter().zip(ids).for_each(|(row, id)| values.ids[*row as usize] = id);
        values
    }

    pub(in crate::rows) fn memory_bytes(&self) -> usize {
        size_of_val(&self.ids[..]) + self.typed.iter().map(|(.., column)| column.memory_bytes()).sum::<usize>()
    }

    pub(super) fn from_granule(granule: &OpenGranule, scope: Scope, key: &str) -> Result<Self> {
        let columns = &granule.granule.meta.columns;
        let wanted: Vec<u32> = (0..).zip(columns).filter(|(_, c)| c.is(scope, key)).map(|(at, _)| at).collect();
        let shapes = granule.shapes()?;
        let mut values = Self::absent(granule.len());
        for &at in &wanted {
            let ids = values.add(columns[at as usize].value_type, granule.decode_column(at)?);
            // For each shape: whether this column has the row's first value, and the number of values that it has.
            let of_shape = shapes.shapes.iter().map(|shape| {
                let first = shape.iter().find(|(column, _)| wanted.contains(column));
                (first.is_some_and(|first| first.0 == at), shape.iter().filter(|(column, _)| *column == at).count())
            });
            let of_shape: Vec<(bool, usize)> = of_shape.collect();
            let mut next = 0;
            for (id, shape) in values.ids.iter_mut().zip(&shapes.ids) {
                let (is_first, count) = of_shape[*shape as usize];
                if is_first {
                    *id = ids.get(next).copied().unwrap_or_default();
                }
                next += count;
            }
            if next != ids.len() {
                return Err(Error::Mismatch { region: "attribute column" });
            }
        }
        Ok(values)
    }

    pub(super) fn from_tail(batch: &TailBatch, scope: Scope, key: &str) -> Result<Self> {
        let shapes = batch.shapes().iter();
        let positions: Vec<_> =
            shapes.map(|shape| shape.iter().position(|c| c.scope == scope && c.key == key)).collect();
        let mut typed: Vec<(ValueType, Column, Vec<u32>)> = Vec::new();
        for row in 0..batch.len() as u32 {
            let Some(position) = positions[batch.shape_number(row) as usize] else { continue };
            let value_type = batch.shape(row)[position].value_type;
            let at = typed.iter().position(|(known, ..)| *known == value_type).unwrap_or_else(|| {
                typed.push((value_type, Column::new(value_type), Vec::new()));
                typed.len() - 1
            });
            typed[at].1.push(batch.raw_value(row, position).map_err(decoding("tail row"))?);
            typed[at].2.push(row);
        }
        let mut values = Self::absent(batch.len());
        for (value_type, mut column, rows) in typed {
            if let (ValueType::Str, Column::Blobs(all)) = (value_type, &column) {
                let (blobs, ids) = distinct(all);
                column = Column::Dict(blobs, ids);
            }
            let ids = values.add(value_type, column);
            rows.into_iter().zip(ids).for_each(|(row, id)| values.ids[row as usize] = id);
        }
        Ok(values)
    }

    /// Adds a column, and returns the id of each of its values.
    fn add(&mut self, value_type: ValueType, column: Column) -> Vec<u32> {
        let first = self.count;
        let (column, mut ids) = dictionary(column);
        ids.iter_mut().for_each(|id| *id += first);
        self.count += column.len() as u32;
        self.typed.push((first, value_type, column));
        ids
    }
}

/// Splits a column into a list of values and the position of each value in the list. The list is shorter than the
/// column where this needs no hashing.
fn dictionary(column: Column) -> (Column, Vec<u32>) {
    if let Column::Ints(all) = &column
        && let (Some(&min), Some(&max)) = (all.iter().min(), all.iter().max())
        && max.abs_diff(min) < all.len() as u64
    {
        return (Column::Ints((min..=max).collect()), all.iter().map(|int| int.abs_diff(min) as u32).collect());
    }
    match column {
        Column::Dict(blobs, ids) => (Column::Blobs(blobs), ids),
        Column::Bools(all) => (Column::Bools(vec![false, true]), all.into_iter().map(u32::from).collect()),
        column => {
            let ids = (0..column.len() as u32).collect();
            (column, ids)
        }
    }
}
