//! Attributes of one span in the encoding of a part.
use trine_store::model::attrs::put_column;
use trine_store::model::{Scope, ValueType};

/// Names and values of attributes. The buffers serve span after span.
#[derive(Debug, Default)]
pub(super) struct Columns {
    pub(super) count: u64,
    pub(super) names: Vec<u8>,
    pub(super) values: Vec<u8>,
}

impl Columns {
    pub(super) fn clear(&mut self) {
        self.count = 0;
        self.names.clear();
        self.values.clear();
    }

    /// Adds a name, and returns the buffer to which the caller must append the value.
    pub(super) fn add(&mut self, scope: Scope, value_type: ValueType, key: &str) -> &mut Vec<u8> {
        self.count += 1;
        put_column(&mut self.names, scope, value_type, key);
        &mut self.values
    }

    /// Adds a text of the span. `key` and `text` each begin with a length below 128, and may go on behind their end.
    #[inline]
    pub(super) fn add_short_text(&mut self, key: &[u8], text: &[u8]) {
        self.count += 1;
        self.names.extend_from_slice(&[Scope::Record as u8, ValueType::Str as u8]);
        copy_short(&mut self.names, key);
        copy_short(&mut self.values, text);
    }

    pub(super) fn append(&mut self, other: &Self) {
        self.count += other.count;
        self.names.extend_from_slice(&other.names);
        self.values.extend_from_slice(&other.values);
    }
}

/// Copies a length of one byte and the text behind it. A copy of a fixed size needs no call.
#[inline(always)]
fn copy_short(out: &mut Vec<u8>, from: &[u8]) {
    let len = 1 + usize::from(from[0]);
    match from.first_chunk::<32>() {
        Some(chunk) if len <= chunk.len() => {
            let end = out.len() + len;
            out.extend_from_slice(chunk);
            out.truncate(end);
        }
        _ => out.extend_from_slice(&from[..len]),
    }
}
