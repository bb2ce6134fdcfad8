//! Reads the fields of a chunk's lines from their columns.
use std::sync::Arc;

use super::chunk::LogChunk;
use crate::model::ValueType;
use crate::rows::column::Column;
use crate::rows::columns::Values;
use crate::rows::error::{Error, Result, decoding};
use crate::rows::fields::Fields;
use crate::rows::reading::Form;

impl LogChunk<'_> {
    /// The table of the lines' fields. Blocks of version 1 have none, and fresh lines may lack it.
    pub fn fields(&self) -> Result<Option<Arc<Fields>>> {
        let Some(granule) = self.sealed() else { return self.fresh_fields() };
        let Some(region) = granule.meta.of_lines.as_ref().and_then(|regions| regions.fields) else { return Ok(None) };
        self.chunk.hold(region.raw_len as usize)?;
        let fields = self.chunk.reading.cached(granule.id, Form::Fields, || {
            let raw = granule.read_counted(&region, "fields", self.chunk.reading)?;
            let fields = Fields::decode(&raw, self.chunk.rows() as usize).map_err(decoding("fields"))?;
            let bytes = raw.len() + fields.overhead_bytes();
            Ok((fields, bytes))
        })?;
        self.chunk.hold(fields.overhead_bytes())?;
        Ok(Some(fields))
    }

    /// The value of a key of [`Self::fields`] at each position, as the line spells it. The key must have a column.
    pub fn field_values(&self, fields: &Fields, key: u8) -> Result<Arc<Values>> {
        const NAME: &str = "field column";
        let region = fields.keys[usize::from(key)].column.ok_or(Error::Mismatch { region: NAME })?;
        let rows = fields.lines.len();
        self.chunk.hold(region.raw_len as usize + 2 * rows * size_of::<u32>())?;
        self.chunk.reading.cached(self.chunk.closed.id(), Form::Field(key), || {
            let lines = fields.lines_with(key);
            let raw = match self.sealed() {
                Some(granule) => granule.read_counted(&region, NAME, self.chunk.reading)?,
                None => region.read(&fields.regions, 0, NAME)?,
            };
            let column = Column::decode(&raw, lines.len(), ValueType::Str).map_err(decoding(NAME))?;
            let values = Values::from_texts(column, &lines, rows);
            let bytes = values.memory_bytes();
            Ok((values, bytes))
        })
    }
}
