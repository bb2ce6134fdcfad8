//! The values that the inner query of a filter has found, and their way to the shards (`docs/formats/filters.md`).
use std::sync::{Arc, OnceLock};

use hashbrown::HashSet;
use prost::Message;
use trine_store::index::{MatchOp, Matcher};
use xxhash_rust::xxh3::xxh3_128;

use super::filter::Filter;
use super::{Language, trace_id};
use crate::error::{Error, Result};
use crate::memory::{Account, Charge, text_bytes};

const VALUES_MAX: usize = 100_000;
const BYTES_MAX: usize = 8 << 20;
/// A set of up to this size is looked up in the filters of blocks.
const FEW: usize = 100;
/// Bytes of a trace id as a text.
const ID_BYTES: usize = 32;

/// Distinct values, none of which is empty.
#[derive(Debug)]
pub(crate) struct ValueSet {
    /// Whether values that are trace ids go into `ids`. All others are in `texts`.
    has_ids: bool,
    ids: HashSet<u128>,
    texts: HashSet<String>,
    bytes: usize,
    held: Charge,
}

impl ValueSet {
    pub(crate) fn new(has_ids: bool, memory: &Account) -> Self {
        Self { has_ids, ids: HashSet::new(), texts: HashSet::new(), bytes: 0, held: memory.open() }
    }

    /// Fails with [`Error::Limit`] if the set becomes too large.
    pub(crate) fn insert(&mut self, value: &str) -> Result<()> {
        if let Some(id) = self.id_of(value) {
            return self.insert_id(id);
        }
        if !value.is_empty() && !self.texts.contains(value) {
            self.make_room(value.len())?;
            self.texts.insert(value.to_owned());
        }
        Ok(())
    }

    /// The same for a trace id. Programs write zeros for no trace.
    pub(crate) fn insert_id(&mut self, id: u128) -> Result<()> {
        if id != 0 && !self.ids.contains(&id) {
            self.make_room(ID_BYTES)?;
            self.ids.insert(id);
        }
        Ok(())
    }

    fn make_room(&mut self, bytes: usize) -> Result<()> {
        self.bytes += bytes;
        if self.len() == VALUES_MAX || self.bytes > BYTES_MAX {
            let mib = BYTES_MAX >> 20;
            let message = format!(
                "it finds more than {VALUES_MAX} values or {mib} MiB; narrow that query, or shorten the time range"
            );
            return Err(Error::Limit { message });
        }
        Ok(self.held.add(text_bytes("") + bytes as u64)?)
    }

    fn len(&self) -> usize {
        self.ids.len() + self.texts.len()
    }

    fn id_of(&self, value: &str) -> Option<u128> {
        if self.has_ids { trace_id::parse(value) } else { None }
    }

    pub(crate) fn extend<'v>(&mut self, values: impl IntoIterator<Item = &'v str>) -> Result<()> {
        values.into_iter().try_for_each(|value| self.insert(value))
    }

    pub(crate) fn absorb(&mut self, other: &Self) -> Result<()> {
        other.ids.iter().try_for_each(|id| self.insert_id(*id))?;
        self.extend(other.texts.iter().map(String::as_str))
    }

    /// A copy of each value.
    pub(crate) fn texts(&self) -> impl Iterator<Item = String> {
        self.ids.iter().copied().map(trace_id::text).chain(self.texts.iter().cloned())
    }

    /// Appends the field that carries the set in a request of any language.
    pub(crate) fn encode(self, filter: Filter, out: &mut Vec<u8>) {
        let mut values = Vec::from_iter(self.texts);
        values.sort_unstable();
        let mut ids = Vec::from_iter(self.ids);
        ids.sort_unstable();
        let ids = Vec::from_iter(ids.into_iter().map(u128::to_be_bytes)).into_flattened();
        let Filter { language, query, outer, inner } = filter;
        let message = SetMessage { language: language as u32, query, outer, inner, values, ids };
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
    #[prost(bytes = "vec", tag = "6")]
    ids: Vec<u8>,
}

/// A filter with its values, beside the data.
#[derive(Debug)]
pub struct Set {
    pub(crate) filter: Filter,
    values: ValueSet,
    /// Whether an id ends with each byte, if the set has only ids. Two digits then rule out most texts for a small set.
    endings: Option<[bool; 256]>,
    digest: u128,
    matcher: OnceLock<(Matcher, Charge)>,
    memory: Account,
}

impl PartialEq for Set {
    fn eq(&self, other: &Self) -> bool {
        self.digest == other.digest
    }
}

impl Set {
    fn decode(bytes: &[u8], memory: &Account) -> Result<Self> {
        let _decoding = crate::memory::decoding(memory, bytes.len())?;
        let SetMessage { language, query, outer, inner, values: listed, ids } =
            SetMessage::decode(bytes).map_err(corrupt)?;
        let language = u8::try_from(language).ok().and_then(Language::from_u8);
        let filter = Filter { language: language.ok_or_else(|| corrupt("unknown language"))?, query, outer, inner };
        let mut values = ValueSet::new(filter.has_ids(), memory);
        values.extend(listed.iter().map(String::as_str))?;
        let (ids, []) = ids.as_chunks::<16>() else { return Err(corrupt("a trace id is cut off")) };
        ids.iter().try_for_each(|id| values.insert_id(u128::from_be_bytes(*id)))?;
        let mut endings = [false; 256];
        values.ids.iter().for_each(|id| endings[usize::from(*id as u8)] = true);
        let endings = values.texts.is_empty().then_some(endings);
        Ok(Self { filter, values, endings, digest: xxh3_128(bytes), matcher: OnceLock::new(), memory: memory.clone() })
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.values.len() == 0
    }

    pub(crate) fn contains(&self, value: &str) -> bool {
        if let Some(endings) = &self.endings {
            let ending = value.get(value.len().saturating_sub(2)..).and_then(trace_id::parse);
            if !ending.is_some_and(|byte| endings[byte as usize]) {
                return false;
            }
        }
        self.values.id_of(value).map_or_else(|| self.values.texts.contains(value), |id| self.contains_id(id))
    }

    pub(crate) fn contains_id(&self, id: u128) -> bool {
        self.values.ids.contains(&id)
    }

    /// All texts that the set contains, if it has few values.
    pub(crate) fn few(&self) -> Option<Vec<String>> {
        let spellings = self.few_ids()?.into_iter().flat_map(trace_id::spellings);
        Some(spellings.chain(self.values.texts.iter().cloned()).collect())
    }

    /// The trace ids, if the set has few values.
    pub(crate) fn few_ids(&self) -> Option<Vec<u128>> {
        (self.values.len() <= FEW).then(|| self.values.ids.iter().copied().collect())
    }

    fn any_of(&self) -> Result<&Matcher> {
        if let Some((known, _)) = self.matcher.get() {
            return Ok(known);
        }
        let copy_bytes = self.values.held.bytes();
        let held = self.memory.charge(copy_bytes)?;
        // `Matcher::any_of` keeps one copy of `texts`. It makes two more for its regex, and escapes may double these.
        let _building = self.memory.charge(2 * copy_bytes + 3 * self.values.bytes as u64)?;
        let texts = Vec::from_iter(self.values.texts());
        let mut any = Matcher::any_of(self.filter.label(&self.filter.outer)?, texts.iter().map(String::as_str));
        // Caches use this text as a key. No valid regex equals it.
        any.value = format!("({:x}", self.digest);
        Ok(&self.matcher.get_or_init(|| (any, held)).0)
    }

    fn matcher(&self, is_negated: bool) -> Result<Matcher> {
        let mut matcher = self.any_of()?.clone();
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

    const FIXTURE: &[u8] = b"\xa2\x06\x2b\x08\x01\x12\x02up\x1a\x08trace:id\x22\x01b\x2a\x01x\x2a\x01y\
        \x32\x10\0\0\0\0\0\0\0\0\0\0\0\0\0\0\x0a\xbc";

    #[test]
    fn a_set_has_its_format_and_survives_any_changed_byte() {
        let (filter, memory) = (Filter::parse(Language::PromQl, "on(trace:id=b) up").unwrap(), Account::unbounded());
        let (mut values, mut bytes) = (ValueSet::new(true, &memory), Vec::new());
        values.extend(["y", "", "x", "y", "ABC", "0abc", "00"]).unwrap();
        values.encode(filter.clone(), &mut bytes);
        assert_eq!(bytes, FIXTURE);
        let read = |bytes: Vec<u8>| Sets::of_payload(&bytes.into(), &memory)?.get(&filter);
        let set = read(bytes.clone()).unwrap();
        assert_eq!(["x", "00ABC", "X", ""].map(|value| set.contains(value)), [true, true, false, false]);
        for (at, bits) in (0..bytes.len()).flat_map(|at| (1..=u8::MAX).map(move |bits| (at, bits))) {
            let mut changed = bytes.clone();
            changed[at] ^= bits;
            assert_ne!(read(changed).ok().as_ref(), Some(&set));
        }
    }

    #[test]
    fn the_copies_for_a_matcher_are_charged() {
        let filter = Filter::parse(Language::PromQl, "on(a) up").unwrap();
        let (mut values, mut bytes) = (ValueSet::new(false, &Account::unbounded()), Vec::new());
        values.insert(&".".repeat(1 << 20)).unwrap();
        values.encode(filter.clone(), &mut bytes);
        let fits = [6 << 20, 9 << 20].map(|max| {
            let memory = crate::memory::QueryMemory::new(max, max).account();
            Sets::of_payload(&bytes.clone().into(), &memory).unwrap().get(&filter).unwrap().matcher(false).is_ok()
        });
        assert_eq!(fits, [false, true]);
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
