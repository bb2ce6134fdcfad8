//! The values that the inner query of a filter has found, and their way to the shards (`docs/formats/filters.md`).
use std::borrow::Cow;
use std::sync::{Arc, OnceLock};

use hashbrown::HashSet;
use prost::Message;
use trine_store::index::{MatchOp, Matcher};
use xxhash_rust::xxh3::xxh3_128;

use super::Language;
use super::filter::Filter;
use crate::error::{Error, Result};
use crate::memory::{Account, Charge, text_bytes};

const VALUES_MAX: usize = 100_000;
const BYTES_MAX: usize = 8 << 20;
/// A set of up to this size is looked up in the filters of blocks.
const FEW: usize = 100;
const ID_DIGITS: usize = 32;

/// Distinct values, none of which is empty.
#[derive(Debug)]
pub(crate) struct ValueSet {
    values: HashSet<String>,
    has_ids: bool,
    bytes: usize,
    held: Charge,
}

impl ValueSet {
    pub(crate) fn new(has_ids: bool, memory: &Account) -> Self {
        Self { values: HashSet::new(), has_ids, bytes: 0, held: memory.open() }
    }

    /// Fails with [`Error::Limit`] if the set becomes too large.
    pub(crate) fn insert(&mut self, value: &str) -> Result<()> {
        let value = self.canonical(value);
        if value.is_empty() || self.values.contains(&*value) {
            return Ok(());
        }
        self.bytes += value.len();
        if self.values.len() == VALUES_MAX || self.bytes > BYTES_MAX {
            let mib = BYTES_MAX >> 20;
            let message = format!(
                "it finds more than {VALUES_MAX} values or {mib} MiB; narrow that query, or shorten the time range"
            );
            return Err(Error::Limit { message });
        }
        self.held.add(text_bytes(&value))?;
        self.values.insert(value.into_owned());
        Ok(())
    }

    pub(crate) fn extend<'v>(&mut self, values: impl IntoIterator<Item = &'v str>) -> Result<()> {
        values.into_iter().try_for_each(|value| self.insert(value))
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &str> {
        self.values.iter().map(String::as_str)
    }

    /// A trace id has 32 digits in lower case. Programs write zeros for no trace.
    fn canonical<'v>(&self, value: &'v str) -> Cow<'v, str> {
        if !self.has_ids {
            return value.into();
        }
        match value.trim_start_matches('0') {
            "" => "".into(),
            _ if value.len() == ID_DIGITS && !value.bytes().any(|byte| byte.is_ascii_uppercase()) => value.into(),
            digits => ("0".repeat(ID_DIGITS.saturating_sub(digits.len())) + &digits.to_ascii_lowercase()).into(),
        }
    }

    /// Appends the field that carries the set in a request of any language.
    pub(crate) fn encode(self, filter: Filter, out: &mut Vec<u8>) {
        let mut values = Vec::from_iter(self.values);
        values.sort_unstable();
        let Filter { language, query, outer, inner } = filter;
        let message = SetMessage { language: language as u32, query, outer, inner, values };
        out.append(&mut Carried { sets: vec![message.encode_to_vec().into()] }.encode_to_vec());
    }
}

#[derive(Message)]
struct Carried {
    /// Each is a [`SetMessage`].
    #[prost(bytes = "bytes", repeated, tag = "100")]
    sets: Vec<bytes::Bytes>,
}

#[derive(Message)]
struct SetMessage {
    #[prost(uint32, tag = "1")]
    language: u32,
    #[prost(string, tag = "2")]
    query: String,
    #[prost(string, tag = "3")]
    outer: String,
    #[prost(string, tag = "4")]
    inner: String,
    #[prost(string, repeated, tag = "5")]
    values: Vec<String>,
}

/// A filter with its values, beside the data.
#[derive(Debug)]
pub struct Set {
    pub(crate) filter: Filter,
    values: ValueSet,
    digest: u128,
    matcher: OnceLock<Matcher>,
}

impl PartialEq for Set {
    fn eq(&self, other: &Self) -> bool {
        self.digest == other.digest
    }
}

impl Set {
    fn decode(bytes: &[u8], memory: &Account) -> Result<Self> {
        let _decoding = crate::memory::decoding(memory, bytes.len())?;
        let SetMessage { language, query, outer, inner, values: listed } =
            SetMessage::decode(bytes).map_err(corrupt)?;
        let language = u8::try_from(language).ok().and_then(Language::from_u8);
        let filter = Filter { language: language.ok_or_else(|| corrupt("unknown language"))?, query, outer, inner };
        let mut values = ValueSet::new(filter.has_ids(), memory);
        values.extend(listed.iter().map(String::as_str))?;
        // The matcher has a copy.
        values.held.add(values.held.bytes())?;
        Ok(Self { filter, values, digest: xxh3_128(bytes), matcher: OnceLock::new() })
    }

    pub(crate) fn contains(&self, value: &str) -> bool {
        self.values.values.contains(&*self.values.canonical(value))
    }

    /// The values, if they are few and have one spelling each.
    pub(crate) fn few(&self) -> Option<Vec<String>> {
        let ValueSet { values, has_ids, .. } = &self.values;
        (!has_ids && (1..=FEW).contains(&values.len())).then(|| values.iter().cloned().collect())
    }

    fn matcher(&self, is_negated: bool) -> Result<Matcher> {
        let name = self.filter.label(&self.filter.outer)?;
        let any = self.matcher.get_or_init(|| {
            let mut any = Matcher::any_of(name, self.values.iter());
            // Caches use this text as a key. No valid regex equals it.
            any.value = format!("({:x}", self.digest);
            any
        });
        let mut matcher = any.clone();
        matcher.op = if is_negated { MatchOp::NotRegex } else { MatchOp::Regex };
        Ok(matcher)
    }
}

/// The sets of a fragment.
#[derive(Clone, Debug, Default)]
pub struct Sets(Vec<Arc<Set>>);

impl Sets {
    pub(super) fn of_payload(payload: &bytes::Bytes, memory: &Account) -> Result<Self> {
        let Carried { sets } = Carried::decode(payload.clone()).map_err(corrupt)?;
        sets.iter().map(|bytes| Set::decode(bytes, memory).map(Arc::new)).collect::<Result<_>>().map(Self)
    }

    /// Without sets, the reserved labels are ordinary ones, as for an asking node of 0.2.0.
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn get(&self, filter: &Filter) -> Result<Arc<Set>> {
        self.0.iter().find(|set| set.filter == *filter).cloned().ok_or_else(|| corrupt("a filter has no set"))
    }

    /// Replaces the filters of a selector by matchers of their values.
    pub(crate) fn bind(&self, mut matchers: Vec<Matcher>) -> Result<Vec<Matcher>> {
        for matcher in matchers.iter_mut().filter(|_| !self.is_empty()) {
            if let Some(filter) = Filter::of_matcher(matcher)? {
                *matcher = self.get(&filter)?.matcher(matcher.op == MatchOp::NotEq)?;
            }
        }
        Ok(matchers)
    }

    /// Adds the digests to the key of a kept result.
    pub(crate) fn in_key(&self, mut key: Vec<u8>) -> Vec<u8> {
        key.extend(self.0.iter().flat_map(|set| set.digest.to_le_bytes()));
        key
    }
}

fn corrupt(reason: impl ToString) -> Error {
    Error::Corrupt { what: "fragment", reason: reason.to_string() }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FIXTURE: &[u8] = b"\xa2\x06\x12\x08\x01\x12\x02up\x1a\x01a\x22\x01b\x2a\x01x\x2a\x01y";

    #[test]
    fn a_set_has_its_format_and_survives_any_changed_byte() {
        let (filter, memory) = (Filter::parse(Language::PromQl, "on(a=b) up").unwrap(), Account::unbounded());
        let (mut values, mut bytes) = (ValueSet::new(false, &memory), Vec::new());
        values.extend(["y", "", "x", "y"]).unwrap();
        values.encode(filter.clone(), &mut bytes);
        assert_eq!(bytes, FIXTURE);
        let read = |bytes: Vec<u8>| Sets::of_payload(&bytes.into(), &memory)?.get(&filter);
        let set = read(bytes.clone()).unwrap();
        assert_eq!(["x", "X", ""].map(|value| set.contains(value)), [true, false, false]);
        for (at, bits) in (0..bytes.len()).flat_map(|at| (1..=u8::MAX).map(move |bits| (at, bits))) {
            let mut changed = bytes.clone();
            changed[at] ^= bits;
            assert_ne!(read(changed).ok().as_ref(), Some(&set));
        }
    }

    #[test]
    fn a_set_is_refused_beyond_either_bound() {
        for (count, width) in [(VALUES_MAX, 1), (BYTES_MAX / 1024, 1024)] {
            let mut set = ValueSet::new(false, &Account::unbounded());
            (0..count).chain([0]).for_each(|n| set.insert(&format!("{n:width$}")).unwrap());
            assert!(matches!(set.insert("x"), Err(Error::Limit { .. })));
        }
    }
}
