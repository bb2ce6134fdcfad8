//! Names and values of labels, made from attributes.
use std::io::Write;

use crate::codec::{Error, Reader, put_bytes};
use crate::model::{Value, ValueType};

/// Label that tells the series of one shard from those of the others.
pub(super) const INSTANCE: &str = "__metrics_gen_instance";
/// Names that no attribute may take, in any metric.
const RESERVED: [&str; 4] = ["__name__", INSTANCE, "le", "metric_overflow"];
/// Longer values are cut.
const VALUE_BYTES_MAX: usize = 2048;

/// Label name of an attribute. A name that is reserved or `taken` gets `__` in front.
pub(super) fn label_name(attribute: &str, taken: &[&str]) -> String {
    let name: String = attribute.chars().map(|c| if c.is_ascii_alphanumeric() { c } else { '_' }).collect();
    if RESERVED.iter().chain(taken).any(|other| *other == name) {
        format!("__{name}")
    } else if name.chars().next().is_none_or(|c| c.is_ascii_digit()) {
        format!("_{name}")
    } else {
        name
    }
}

/// Buffers for the canonical labels of one series after the other.
#[derive(Debug, Default)]
pub(super) struct KeyBuilder {
    key: Vec<u8>,
    value: Vec<u8>,
}

impl KeyBuilder {
    /// Canonical labels from pairs that are sorted by name. The first value of a name that is not empty counts.
    pub(super) fn build<T>(&mut self, labels: &[(String, T)], write: impl Fn(&T, &mut Vec<u8>)) -> &[u8] {
        self.key.clear();
        let mut last = "";
        for (name, source) in labels {
            self.value.clear();
            write(source, &mut self.value);
            if !self.value.is_empty() && name != last {
                put_bytes(&mut self.key, name.as_bytes());
                put_bytes(&mut self.key, cut(&self.value));
                last = name;
            }
        }
        &self.key
    }
}

/// Cuts UTF-8 to the longest label value, between two characters.
pub(super) fn cut(text: &[u8]) -> &[u8] {
    let is_boundary = |at: &usize| text.get(*at).is_none_or(|byte| byte & 0xc0 != 0x80);
    &text[..(0..=text.len().min(VALUE_BYTES_MAX)).rfind(is_boundary).unwrap_or(0)]
}

/// A value that borrows from a checked part.
#[derive(Clone, Copy, Debug, Default)]
pub(super) enum Cell<'a> {
    #[default]
    Absent,
    /// UTF-8.
    Text(&'a [u8]),
    Bytes(&'a [u8]),
    Bool(bool),
    Int(i64),
    Double(f64),
    /// An array or a map in its encoding.
    Nested(ValueType, &'a [u8]),
}

impl<'a> Cell<'a> {
    #[inline]
    pub(super) fn read(r: &mut Reader<'a>, value_type: ValueType) -> Result<Self, Error> {
        Ok(match value_type {
            ValueType::Str => Self::Text(r.bytes("string value")?),
            ValueType::Bytes => Self::Bytes(r.bytes("bytes value")?),
            ValueType::Bool => Self::Bool(r.u8("bool value")? != 0),
            ValueType::Int => Self::Int(r.ivarint("int value")?),
            ValueType::Double => Self::Double(f64::from_bits(r.u64("double value")?)),
            ValueType::Empty => Self::Absent,
            ValueType::Array | ValueType::Map => {
                let mut start = r.clone();
                Value::skip(r, value_type)?;
                Self::Nested(value_type, start.take(r.position() - start.position(), "nested value")?)
            }
        })
    }

    /// Whether the value makes a label.
    pub(super) fn is_set(&self) -> bool {
        !matches!(self, Self::Absent | Self::Text([]) | Self::Bytes([]))
    }

    pub(super) fn or(self, other: Self) -> Self {
        if self.is_set() { self } else { other }
    }

    pub(super) fn int(self) -> i64 {
        if let Self::Int(number) = self { number } else { 0 }
    }

    pub(super) fn id<const N: usize>(self) -> Option<[u8; N]> {
        if let Self::Bytes(bytes) = self { bytes.try_into().ok() } else { None }
    }

    /// Appends the value as UTF-8.
    pub(super) fn write(self, out: &mut Vec<u8>) {
        let written = match self {
            Self::Absent => Ok(()),
            Self::Text(text) => out.write_all(cut(text)),
            Self::Bytes(bytes) => bytes.iter().take(VALUE_BYTES_MAX).try_for_each(|byte| write!(out, "{byte:02x}")),
            Self::Bool(value) => write!(out, "{value}"),
            Self::Int(value) => write!(out, "{value}"),
            Self::Double(value) => write!(out, "{value}"),
            Self::Nested(value_type, bytes) => {
                return Value::decode(&mut Reader::new(bytes), value_type).iter().for_each(|v| write_value(v, out));
            }
        };
        written.expect("a vector takes all bytes");
    }
}

/// Appends arrays as `[a,b]` and maps as `{k:v}`.
fn write_value(value: &Value, out: &mut Vec<u8>) {
    match value {
        Value::Str(text) => Cell::Text(text.as_bytes()).write(out),
        Value::Bytes(bytes) => Cell::Bytes(bytes).write(out),
        Value::Bool(value) => Cell::Bool(*value).write(out),
        Value::Int(value) => Cell::Int(*value).write(out),
        Value::Double(value) => Cell::Double(*value).write(out),
        Value::Empty => {}
        Value::Array(items) => write_items(*b"[]", items.iter().map(|item| (None, item)), out),
        Value::Map(pairs) => write_items(*b"{}", pairs.iter().map(|(key, item)| (Some(key), item)), out),
    }
}

fn write_items<'v>(brackets: [u8; 2], items: impl Iterator<Item = (Option<&'v String>, &'v Value)>, out: &mut Vec<u8>) {
    out.push(brackets[0]);
    for (position, (key, item)) in items.enumerate() {
        out.extend((position > 0).then_some(b','));
        out.extend(key.into_iter().flat_map(|key| key.bytes().chain(*b":")));
        write_value(item, out);
    }
    out.push(brackets[1]);
}
