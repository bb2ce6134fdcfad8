//! The label index of a section, in pages. Readers search a page as it is stored.
use std::io;
use std::ops::Range;

use roaring::RoaringBitmap;

use crate::codec::{Error, Reader, put_bytes, put_uvarint};
use crate::index::{LabelIndex, Matcher};
use crate::rows::region::Region;

/// Bytes of an entry besides its value and its postings, about.
const ENTRY_BYTES: usize = 2;

/// The place of the entries from one name and value on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct LabelPage {
    pub(super) name: String,
    pub(super) value: String,
    pub(super) region: Region,
}

impl LabelPage {
    /// `count {name value region}`.
    pub(super) fn encode_all(pages: &[Self]) -> Vec<u8> {
        let mut out = Vec::new();
        put_uvarint(&mut out, pages.len() as u64);
        for page in pages {
            put_bytes(&mut out, page.name.as_bytes());
            put_bytes(&mut out, page.value.as_bytes());
            page.region.encode(&mut out);
        }
        out
    }

    pub(super) fn decode_all(bytes: &[u8]) -> Result<Vec<Self>, Error> {
        let mut r = Reader::new(bytes);
        let count = r.count(10, "label pages count")?;
        let mut page = || {
            let (name, value) = (r.str("label name")?.to_owned(), r.str("label value")?.to_owned());
            Ok(Self { name, value, region: Region::decode(&mut r)? })
        };
        (0..count).map(|_| page()).collect()
    }
}

/// Numbers of the pages that may have a value that decides about a matcher, rising.
pub(super) fn pages_for(pages: &[LabelPage], matcher: &Matcher) -> Vec<usize> {
    let name = matcher.name.as_str();
    let end_of = |value: &str| pages.partition_point(|page| (&*page.name, &*page.value) <= (name, value));
    let with_prefix = |prefix: &str| -> Range<usize> {
        let end = end_of(prefix);
        let more = pages[end..].iter().take_while(|page| page.name == name && page.value.starts_with(prefix));
        end.saturating_sub(1)..end + more.count()
    };
    if matcher.matches_empty() {
        return with_prefix("").collect();
    }
    let Some(literals) = matcher.literal_set() else { return with_prefix(matcher.prefix()).collect() };
    let mut numbers: Vec<usize> = literals.into_iter().filter_map(|literal| end_of(literal).checked_sub(1)).collect();
    numbers.sort_unstable();
    numbers.dedup();
    numbers
}

/// Adds the streams of a page for which a matcher decides otherwise than for a stream without the label.
pub(super) fn add_exceptions(page: &[u8], matcher: &Matcher, found: &mut RoaringBitmap) -> Result<(), Error> {
    let matches_empty = matcher.matches_empty();
    let mut r = Reader::new(page);
    for _ in 0..r.count(2, "label names count")? {
        let is_wanted = r.bytes("label name")? == matcher.name.as_bytes();
        for _ in 0..r.count(2, "label values count")? {
            let at = r.position();
            let (value, postings) = (r.bytes("label value")?, r.bytes("postings")?);
            let invalid = |what| Error::Invalid { what, at };
            if is_wanted
                && matcher.matches(std::str::from_utf8(value).map_err(|_| invalid("label value"))?) != matches_empty
            {
                *found |= RoaringBitmap::deserialize_from(postings).map_err(|_| invalid("postings"))?;
            }
        }
        if is_wanted {
            break;
        }
    }
    Ok(())
}

/// A name, one of its values, and the streams that have it.
pub(super) type Entry<'a> = (&'a str, &'a str, &'a RoaringBitmap);

/// Cuts the entries of an index into pages of about `page_bytes`.
pub(super) fn cut_labels(index: &LabelIndex, page_bytes: usize) -> impl Iterator<Item = Vec<Entry<'_>>> {
    let names = index.names.iter();
    let mut entries = names.flat_map(|(name, values)| values.iter().map(move |(value, of)| (&**name, &**value, of)));
    std::iter::from_fn(move || {
        let (mut page, mut bytes) = (Vec::new(), 0);
        while bytes < page_bytes
            && let Some(entry) = entries.next()
        {
            bytes += entry.1.len() + entry.2.serialized_size() + ENTRY_BYTES;
            page.push(entry);
        }
        (!page.is_empty()).then_some(page)
    })
}

/// One page: `count {name count {value len roaring}}`.
pub(super) fn encode_labels(entries: &[Entry<'_>]) -> io::Result<Vec<u8>> {
    let by_name = || entries.chunk_by(|a, b| a.0 == b.0);
    let mut out = Vec::new();
    put_uvarint(&mut out, by_name().count() as u64);
    for of_name in by_name() {
        put_bytes(&mut out, of_name[0].0.as_bytes());
        put_uvarint(&mut out, of_name.len() as u64);
        for (_, value, postings) in of_name {
            put_bytes(&mut out, value.as_bytes());
            put_uvarint(&mut out, postings.serialized_size() as u64);
            postings.serialize_into(&mut out)?;
        }
    }
    Ok(out)
}
