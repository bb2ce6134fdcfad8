//! Reads the tables of one tenant's section piece by piece, through the cache (ADR 0034).
use std::sync::Arc;

use roaring::RoaringBitmap;

use super::Block;
use super::directory::{Directory, GRANULES_MAX, TracePages, decode_entry, decode_trace_pages};
use super::footer::SectionEntry;
use super::labels::{LabelPage, add_exceptions, pages_for};
use super::streams::{StreamPage, StreamPages, WHOLE_TABLE_BYTES_MAX, decode_streams};
use crate::codec::Reader;
use crate::index::Matcher;
use crate::memory::{Account, Charge};
use crate::model::Signal;
use crate::rows::error::{Error, Result, decoding};
use crate::rows::format::Version;
use crate::rows::granule::Granule;
use crate::rows::piece::{ClosedPiece, Outline, Source};
use crate::rows::reading::{Form, Reading};
use crate::rows::region::Region;
use crate::rows::scan::{RowScan, StreamSelector};
use crate::rows::stream::{STREAM_BYTES, StreamInfo};
use crate::rows::stream_table::StreamTable;
use crate::rows::words::WordFilter;

/// Numbers in the cache that a section has: two for each granule, one for each group of the word filter, and its own.
pub(super) const SECTION_IDS: u64 = 4 * GRANULES_MAX as u64;
/// Memory of a stream while a scan of log lines runs, besides its table: selection, stretches and overlaps.
const SCANNED_STREAM_BYTES: u64 = 240;
/// Memory of directory entries for each stored byte.
const ENTRY_FACTOR: u64 = 3;

/// One tenant's rows in a block, as one reader sees them. Cheap to clone.
#[derive(Clone, Debug)]
pub(crate) struct Section {
    block: Arc<Block>,
    at: usize,
    reading: Arc<Reading>,
}

/// The granules of a section, without their entries.
#[derive(Debug)]
pub(crate) struct Granules {
    pub(crate) outlines: Arc<[Outline]>,
    places: Vec<(u32, u32)>,
    pages: Vec<Region>,
    trace_pages: Option<Arc<TracePages>>,
    words: Vec<WordFilter>,
    pub(crate) memory_bytes: usize,
}

impl Section {
    /// A section for a query, whose account pays for what it holds.
    pub(super) fn cached(block: &Arc<Block>, at: usize, memory: &Account) -> Self {
        Self { block: block.clone(), at, reading: Reading::new(memory, Some(block.cache.clone())) }
    }

    /// A section for a reader that needs everything once, and would only crowd the cache.
    pub(super) fn uncached(block: &Arc<Block>, at: usize) -> Self {
        Self { block: block.clone(), at, reading: Arc::default() }
    }

    pub(crate) fn entry(&self) -> &SectionEntry {
        &self.block.footer.sections[self.at]
    }

    /// Log index of the entry that made the block.
    pub(crate) fn made_at(&self) -> u64 {
        self.block.made_at
    }

    pub(crate) fn is_cold(&self) -> bool {
        self.block.is_cold()
    }

    pub(crate) fn memory(&self) -> &Account {
        &self.reading.memory
    }

    /// A time at which all spans have ended. Before version 3, the first call reads the directory.
    pub(crate) fn end_ns(&self) -> Result<i64> {
        let entry = self.entry();
        if let Some(end_ns) = entry.end_ns.get() {
            return Ok(*end_ns);
        }
        let end_ns = self.granules()?.outlines.iter().map(|outline| outline.end_ns).max();
        Ok(*entry.end_ns.get_or_init(|| end_ns.unwrap_or(entry.max_ns)))
    }

    /// Estimate of the memory that a scan of some log streams takes for its tables. For all streams, it reads nothing.
    pub(crate) fn scan_bytes(&self, selector: &StreamSelector) -> Result<u64> {
        let SectionEntry { streams_len, stream_bytes, directory_bytes, .. } = *self.entry();
        let key_bytes = stream_bytes / u64::from(streams_len.max(1));
        let of_stream = key_bytes.saturating_add(STREAM_BYTES as u64 + SCANNED_STREAM_BYTES);
        let of_streams = self.select(selector)?.len().saturating_mul(of_stream);
        Ok(of_streams.saturating_add(directory_bytes.saturating_mul(ENTRY_FACTOR)))
    }

    /// All streams and granules.
    pub(crate) fn load_all(&self) -> Result<Source> {
        let granules = self.granules()?;
        let pieces = self.read_granules(&granules, 0..granules.outlines.len())?;
        Ok(self.source(self.streams(0..self.entry().streams_len, |_| true)?, pieces))
    }

    /// The streams of a scan that may have rows in its range, with the granules that have these rows.
    pub(crate) fn load(&self, scan: &RowScan) -> Result<Option<Source>> {
        let selected = self.select(&scan.streams)?;
        if selected.is_empty() {
            return Ok(None);
        }
        let granules = self.granules()?;
        let may_have = |outline: &Outline| {
            scan.overlaps(outline.times()) && selected.range_cardinality(outline.streams.0..=outline.streams.1) > 0
        };
        let numbers = (0..granules.outlines.len()).filter(|number| may_have(&granules.outlines[*number]));
        let mut held = self.memory().open();
        let (mut pieces, mut used) = (Vec::new(), RoaringBitmap::new());
        self.for_each_granule(&granules, numbers, |granule| {
            let in_range = granule.meta.spans.iter().filter(|span| scan.overlaps((span.min_ns, span.max_ns)));
            let mut wanted = in_range.map(|span| span.stream).filter(|stream| selected.contains(*stream)).peekable();
            if wanted.peek().is_some() {
                used.extend(wanted);
                held.absorb(self.memory().charge(granule.memory_bytes() as u64)?);
                pieces.push(granule);
            }
            Ok(())
        })?;
        if used.is_empty() {
            return Ok(None);
        }
        let streams = self.streams(used, |stream| scan.class.has(stream))?;
        Ok(Some(self.source(streams.holding(held), pieces)))
    }

    fn source(&self, streams: StreamTable, granules: Vec<Arc<Granule>>) -> Source {
        let pieces = granules.into_iter().map(ClosedPiece::Granule).collect();
        Source { section: Some(self.clone()), made_at: self.made_at(), ..Source::new(Arc::new(streams), pieces) }
    }

    /// The directory without the entries of the granules.
    pub(crate) fn granules(&self) -> Result<Arc<Granules>> {
        const NAME: &str = "granule directory";
        self.reading.cached(self.id(), Form::Outlines, || {
            let entry = self.entry();
            let raw = self.read(&entry.granules, NAME)?;
            let _held = self.memory().charge(raw.len() as u64)?;
            let Directory { mut outlines, places, pages, trace_pages, words } =
                Directory::decode(&raw, entry.granules, entry.streams_len, self.form()).map_err(decoding(NAME))?;
            outlines.iter_mut().zip(0..).for_each(|(outline, number)| outline.id = self.first_id() + 2 * number);
            let regions = pages.len()
                + trace_pages.as_ref().map_or(0, Vec::len)
                + words.iter().map(|group| group.page_count()).sum::<usize>();
            let memory_bytes = outlines.len()
                * (size_of::<Outline>() + size_of::<(u32, u32)>() + size_of::<WordFilter>())
                + regions * size_of::<(u64, Region)>();
            let groups = words.into_iter().zip(self.first_id() + SECTION_IDS / 2..);
            let words = groups.flat_map(|(group, id)| group.filters(id, self.block.file.clone(), entry.at)).collect();
            let (outlines, trace_pages) = (outlines.into(), trace_pages.map(Arc::new));
            Ok((Granules { outlines, places, pages, trace_pages, words, memory_bytes }, memory_bytes))
        })
    }

    /// The granules with some numbers, which rise.
    pub(crate) fn read_granules(
        &self,
        granules: &Granules,
        numbers: impl IntoIterator<Item = usize>,
    ) -> Result<Vec<Arc<Granule>>> {
        let mut found = Vec::new();
        self.for_each_granule(granules, numbers, |granule| {
            found.push(granule);
            Ok(())
        })?;
        Ok(found)
    }

    fn for_each_granule(
        &self,
        granules: &Granules,
        numbers: impl IntoIterator<Item = usize>,
        mut each: impl FnMut(Arc<Granule>) -> Result<()>,
    ) -> Result<()> {
        const NAME: &str = "granule directory";
        let mut last: Option<(u32, Arc<Vec<u8>>, Charge)> = None;
        for number in numbers {
            let (outline, (page, offset)) = (&granules.outlines[number], granules.places[number]);
            each(self.reading.cached(outline.id, Form::Entry, || {
                let read = match last.take().filter(|(known, ..)| *known == page) {
                    Some(known) => known,
                    None => {
                        let raw = self.raw_page(Form::DirectoryPage(page), &granules.pages[page as usize], NAME)?;
                        let held = self.memory().charge(raw.len() as u64)?;
                        (page, raw, held)
                    }
                };
                let bytes = last.insert(read).1.get(offset as usize..).unwrap_or_default();
                let (base, meta) = decode_entry(&mut Reader::new(bytes), self.entry().streams_len, self.form())
                    .map_err(decoding(NAME))?;
                if (meta.rows, (meta.min_ns, meta.max_ns)) != (outline.rows, outline.times()) {
                    return Err(Error::Mismatch { region: NAME });
                }
                let granule = Granule {
                    words: granules.words.get(number).cloned(),
                    origin: self.id(),
                    made_at: self.made_at(),
                    ..Granule::with_id(outline.id, meta, self.block.file.clone(), self.entry().at.saturating_add(base))
                };
                let bytes = granule.memory_bytes();
                Ok((granule, bytes))
            })?)?;
        }
        Ok(())
    }

    /// A table of the streams with some numbers, which rise, as far as they are wanted.
    pub(crate) fn streams(
        &self,
        numbers: impl IntoIterator<Item = u32>,
        is_wanted: impl Fn(&StreamInfo) -> bool,
    ) -> Result<StreamTable> {
        let (mut picked, mut held) = (Vec::new(), self.memory().open());
        let mut numbers = numbers.into_iter().peekable();
        if numbers.peek().is_some() {
            let pages = self.stream_pages()?;
            while let Some(&next) = numbers.peek() {
                let at = pages.list.partition_point(|page| page.first + page.count <= next);
                let page = pages.list.get(at).ok_or(Error::Mismatch { region: "granule streams" })?;
                let _page = self.memory().charge(page_bytes(page) as u64)?;
                let (streams, mut bytes) = (self.stream_page(&pages, page)?, 0);
                while let Some(number) = numbers.next_if(|number| *number < page.first + page.count) {
                    let stream = &streams[(number - page.first) as usize];
                    if is_wanted(stream) {
                        bytes += stream.key().len() + STREAM_BYTES;
                        picked.push((number, stream.clone()));
                    }
                }
                held.absorb(self.memory().charge(bytes as u64)?);
            }
        }
        Ok(StreamTable::picked(self.entry().streams_len, picked).holding(held))
    }

    /// Whether a stream passes a test. Holds one page at a time.
    pub(crate) fn any_stream(&self, test: impl Fn(&StreamInfo) -> bool) -> Result<bool> {
        let pages = self.stream_pages()?;
        for page in &pages.list {
            if self.stream_page(&pages, page)?.iter().any(|stream| test(stream)) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    pub(super) fn stream_pages(&self) -> Result<Arc<StreamPages>> {
        let SectionEntry { streams: region, streams_len: count, .. } = *self.entry();
        let is_paged = self.block.version >= Version::Third;
        if !is_paged && region.raw_len <= WHOLE_TABLE_BYTES_MAX {
            return Ok(Arc::new(StreamPages { list: vec![StreamPage { first: 0, count, region }], copy: None }));
        }
        self.reading.cached(self.id(), Form::StreamPages, || {
            let raw = self.read(&region, "streams")?;
            let pages = match is_paged {
                true => StreamPage::decode_all(&raw, count).map(|list| StreamPages { list, copy: None }),
                false => StreamPages::cut(&raw, count),
            };
            let pages = pages.map_err(decoding("streams"))?;
            let bytes = pages.memory_bytes();
            Ok((pages, bytes))
        })
    }

    fn stream_page(&self, pages: &StreamPages, page: &StreamPage) -> Result<Arc<Vec<Arc<StreamInfo>>>> {
        self.reading.cached(self.id(), Form::StreamPage(page.first), || {
            let raw = match &pages.copy {
                Some(copy) => page.region.read(copy, 0, "streams")?,
                None => self.read(&page.region, "streams")?,
            };
            Ok((decode_streams(&raw, page.count, self.block.signal).map_err(decoding("streams"))?, page_bytes(page)))
        })
    }

    /// Numbers of the streams that a selector wants.
    fn select(&self, selector: &StreamSelector) -> Result<RoaringBitmap> {
        match selector {
            StreamSelector::All => self.matching(&[]),
            StreamSelector::Matching(matchers) => self.matching(matchers),
            // Spans have no label index.
            StreamSelector::Visible(..) if self.block.signal == Signal::Traces => Err(Error::Restricted),
            StreamSelector::Visible(restriction, matchers) => restriction.select(matchers, |both| self.matching(both)),
        }
    }

    fn matching(&self, matchers: &[Matcher]) -> Result<RoaringBitmap> {
        let mut selected = RoaringBitmap::new();
        selected.insert_range(0..self.entry().streams_len);
        for matcher in matchers {
            match matcher.matches_empty() {
                _ if selected.is_empty() => break,
                true => selected -= self.exceptions(matcher)?,
                false => selected &= self.exceptions(matcher)?,
            }
        }
        Ok(selected)
    }

    /// The streams for which a matcher decides otherwise than for a stream without the label.
    fn exceptions(&self, matcher: &Matcher) -> Result<RoaringBitmap> {
        const NAME: &str = "label index";
        let (pages, mut found) = (self.label_pages()?, RoaringBitmap::new());
        for number in pages_for(&pages, matcher) {
            let raw = self.raw_page(Form::LabelPage(number as u32), &pages[number].region, NAME)?;
            add_exceptions(&raw, matcher, &mut found).map_err(decoding(NAME))?;
        }
        Ok(found)
    }

    pub(super) fn label_pages(&self) -> Result<Arc<Vec<LabelPage>>> {
        let region = self.entry().labels;
        if self.block.signal == Signal::Traces {
            return Ok(Arc::default());
        }
        if self.block.version < Version::Third {
            return Ok(Arc::new(vec![LabelPage { name: String::new(), value: String::new(), region }]));
        }
        self.reading.cached(self.id(), Form::LabelPages, || {
            let raw = self.read(&region, "label index")?;
            let pages = LabelPage::decode_all(&raw).map_err(decoding("label index"))?;
            let bytes = raw.len() + 2 * size_of_val(&pages[..]);
            Ok((pages, bytes))
        })
    }

    /// Reads the pages of the label index, which a scan of all streams does not need.
    pub(super) fn check_labels(&self) -> Result<()> {
        self.label_pages()?.iter().try_for_each(|page| self.read(&page.region, "label index").map(drop))
    }

    /// The pages of the trace index. Log lines and spans of version 1 have none.
    pub(crate) fn trace_pages(&self) -> Result<Option<Arc<TracePages>>> {
        if self.block.signal != Signal::Traces || self.block.version == Version::First {
            return Ok(None);
        }
        let pages = self.reading.cached(self.id(), Form::TracePages, || {
            let pages = match self.block.version {
                Version::Third => {
                    decode_trace_pages(&mut Reader::new(&self.read(&self.entry().labels, "trace index")?))
                        .map_err(decoding("trace index"))?
                }
                _ => self.granules()?.trace_pages.as_deref().cloned().unwrap_or_default(),
            };
            let bytes = size_of_val(&pages[..]);
            Ok((pages, bytes))
        });
        pages.map(Some)
    }

    /// Stored bytes of the pages of the directory, if it has any besides itself.
    pub(super) fn directory_page_bytes(&self) -> Result<u64> {
        let granules = self.granules()?;
        Ok(granules.pages.iter().filter(|page| **page != self.entry().granules).map(|page| u64::from(page.len)).sum())
    }

    /// Returns a form of the section from the cache, or loads it. `load` also returns the form's bytes.
    pub(crate) fn kept<T: Send + Sync + 'static>(
        &self,
        form: Form<'_>,
        load: impl FnOnce() -> Result<(T, usize)>,
    ) -> Result<Arc<T>> {
        self.reading.cached(self.id(), form, load)
    }

    pub(crate) fn read(&self, region: &Region, name: &'static str) -> Result<Vec<u8>> {
        let _held = self.memory().charge(u64::from(region.raw_len) + u64::from(region.len))?;
        self.block.cache.count_index_read(region.raw_len as usize);
        region.read(&*self.block.file, self.entry().at, name)
    }

    fn raw_page(&self, form: Form<'_>, region: &Region, name: &'static str) -> Result<Arc<Vec<u8>>> {
        self.kept(form, || Ok((self.read(region, name)?, region.raw_len as usize)))
    }

    fn form(&self) -> (Signal, Version) {
        (self.block.signal, self.block.version)
    }

    fn first_id(&self) -> u64 {
        self.block.ids.start + self.at as u64 * SECTION_IDS
    }

    /// Names the section in the cache.
    pub(crate) fn id(&self) -> u64 {
        self.first_id() + SECTION_IDS - 1
    }
}

/// Memory of the decoded streams of a page.
fn page_bytes(page: &StreamPage) -> usize {
    page.region.raw_len as usize + page.count as usize * STREAM_BYTES
}
