//! Keeps the spans of a lookup encoded until they are written. Decoded attributes take several times their bytes.
use trine_store::model::attrs::decode_attrs;
use trine_store::model::{Attr, Scope, Value, intrinsic};

use crate::error::{Error, Result};
use crate::traceql::fragment::LargeOptions;
use crate::traceql::model::SpanRow;
use crate::traceql::source::{lookup_bytes, row_bytes};

/// The intrinsic with all attributes of a folded span. It is never stored or sent.
const FOLDED: &str = "folded";
/// The intrinsics that stay readable, because a lookup sorts and links spans by them.
const READABLE: [&str; 3] = [intrinsic::SPAN_ID, intrinsic::PARENT_SPAN_ID, intrinsic::KIND];
/// Folding lowers no weight below this. A lookup would otherwise send more small spans than a browser can draw.
const WEIGHT_BYTES_MIN: u64 = 2560;
/// JSON around a key, and also around a value.
const SYNTAX_BYTES: usize = 19;

impl SpanRow {
    /// Replaces the attributes by their encoded form.
    pub(crate) fn fold(&mut self, encoded: Vec<u8>) {
        let is_readable = |attr: &Attr| attr.scope == Scope::Intrinsic && READABLE.contains(&attr.key.as_str());
        let mut attrs = Vec::with_capacity(READABLE.len() + 1);
        attrs.push(Attr { scope: Scope::Intrinsic, key: FOLDED.to_owned(), value: Value::Bytes(encoded) });
        attrs.extend(self.attrs.drain(..).filter(is_readable));
        self.attrs = attrs;
    }

    /// Decodes a span that may be folded. Values that were set after the folding come first, so they apply.
    pub fn unfolded(mut self) -> Result<Self> {
        if self.attrs.first().is_some_and(|attr| attr.scope == Scope::Intrinsic && attr.key == FOLDED) {
            let decoded = decode_attrs(self.id(FOLDED))
                .map_err(|error| Error::Corrupt { what: "span", reason: error.to_string() })?;
            self.attrs.remove(0);
            self.attrs.extend(decoded);
        }
        Ok(self)
    }

    /// The span's part of the charge of a lookup.
    pub fn held_bytes(&self) -> u64 {
        row_bytes(self)
    }
}

/// Memory that a decoded span will take in a lookup. A folded one takes its frame and a kept copy's, or later its JSON.
pub(crate) fn weigh(row: &SpanRow, options: &LargeOptions) -> u64 {
    let decoded_bytes = lookup_bytes(row);
    if !options.is_folded || decoded_bytes <= WEIGHT_BYTES_MIN {
        return decoded_bytes;
    }
    let attr_bytes = |attr: &Attr| match (attr.scope, &attr.value) {
        // Events and links are encoded. Their JSON has up to about three times their bytes.
        (Scope::Intrinsic, Value::Bytes(bytes)) => attr.key.len() + 3 * bytes.len(),
        (_, value) => pair_bytes(&attr.key, value),
    };
    let text_bytes: usize = row.attrs.iter().map(attr_bytes).sum();
    (text_bytes.max(2 * row.bytes_len()) as u64).max(WEIGHT_BYTES_MIN)
}

fn pair_bytes(key: &str, value: &Value) -> usize {
    SYNTAX_BYTES + key.len() + json_bytes(value)
}

fn json_bytes(value: &Value) -> usize {
    let escaped = |byte: u8| -> usize {
        match byte {
            b'"' | b'\\' | b'\n' | b'\r' | b'\t' => 2,
            _ if byte < b' ' => 6,
            _ => 1,
        }
    };
    let inner: usize = match value {
        Value::Str(text) => text.bytes().map(escaped).sum(),
        Value::Bytes(bytes) => bytes.len().div_ceil(3) * 4,
        Value::Array(items) => items.iter().map(json_bytes).sum(),
        Value::Map(pairs) => pairs.iter().map(|(key, value)| pair_bytes(key, value)).sum(),
        Value::Bool(_) | Value::Int(_) | Value::Double(_) | Value::Empty => 12,
    };
    SYNTAX_BYTES + inner
}
