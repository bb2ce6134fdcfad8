//! One open object. It joins the pages that readers need into requests, and asks for no page twice at a time.

use std::collections::BTreeMap;
use std::io;
use std::ops::Range;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Condvar, Mutex, PoisonError, Weak};
use std::time::Duration;

use bytes::Bytes;
use tracing::{debug, warn};
use trine_bucket::ANSWER_BYTES_MAX;
use trine_store::objects::Object;
use trine_store::read_at::ReadAt;

use super::cache::PAGE_BYTES;
use super::reader::{Failure, QueryReader};
use super::{Cold, lock};
use crate::backup::BackupError;

const REQUEST_PAGES_MAX: u64 = ANSWER_BYTES_MAX as u64 / PAGE_BYTES;
/// Pages share a request if fewer than so many lie between them.
const GAP_PAGES: u64 = 4;
/// Interval at which a parked thread checks whether its query has ended.
const STOP_CHECK: Duration = Duration::from_millis(50);

pub(super) struct Remote {
    me: Weak<Self>,
    cold: Arc<Cold>,
    object: Arc<Object>,
    /// Names its pages in the cache.
    id: u64,
    /// By first page.
    requests: Mutex<BTreeMap<u64, Arc<Request>>>,
}

struct Request {
    pages: Range<u64>,
    outcome: Mutex<Option<Outcome>>,
    ended: Condvar,
}

#[derive(Clone)]
enum Outcome {
    Read(Bytes),
    /// Its query ended before its turn came.
    Skipped,
    Outage(String),
    Damaged(String),
}

impl Remote {
    pub(super) fn new(cold: Arc<Cold>, object: Arc<Object>) -> Arc<Self> {
        static NEXT: AtomicU64 = AtomicU64::new(0);
        let id = NEXT.fetch_add(1, Ordering::Relaxed);
        Arc::new_cyclic(|me| Self { me: me.clone(), cold, object, id, requests: Mutex::default() })
    }

    fn pages_of(&self, range: &Range<u64>) -> Range<u64> {
        range.start / PAGE_BYTES..range.end.min(self.len()).div_ceil(PAGE_BYTES)
    }

    fn bytes_of(&self, pages: &Range<u64>) -> Range<u64> {
        pages.start * PAGE_BYTES..self.len().min(pages.end * PAGE_BYTES)
    }

    fn outage(&self) -> Option<String> {
        self.cold.outages().get(&self.object.folder).cloned()
    }

    /// Asks for the pages of sorted ranges that are neither cached nor on their way. Returns the request of the first page.
    fn start(&self, ranges: &[Range<u64>], reader: Option<&Arc<QueryReader>>) -> Result<Option<Arc<Request>>, Failure> {
        let mut requests = lock(&self.requests);
        let mut runs: Vec<Range<u64>> = Vec::new();
        for page in ranges.iter().flat_map(|range| self.pages_of(range)) {
            let is_known = runs.last().is_some_and(|run| page < run.end) || request_of(&requests, page).is_some();
            if is_known || self.cold.cache.has((self.id, page)) {
                continue;
            }
            match runs.last_mut() {
                Some(run)
                    if page - run.end < GAP_PAGES
                        && page - run.start < REQUEST_PAGES_MAX
                        && requests.range(run.end..page).next().is_none() =>
                {
                    run.end = page + 1
                }
                _ => runs.push(page..page + 1),
            }
        }
        for pages in runs {
            self.outage().map_or(Ok(()), |reason| Err(Failure::Outage(reason)))?;
            let runtime = tokio::runtime::Handle::try_current().map_err(|error| Failure::Outage(error.to_string()))?;
            let bytes = self.bytes_of(&pages);
            reader.map_or(Ok(()), |reader| reader.admit(bytes.end - bytes.start)).map_err(Failure::Query)?;
            let request = Arc::new(Request { pages, outcome: Mutex::default(), ended: Condvar::new() });
            requests.insert(request.pages.start, request.clone());
            let remote = self.me.upgrade().expect("the caller holds it");
            runtime.spawn(remote.send(Pending(request), reader.cloned()));
        }
        Ok(ranges.first().and_then(|range| request_of(&requests, range.start / PAGE_BYTES)).cloned())
    }

    async fn send(self: Arc<Self>, request: Pending, reader: Option<Arc<QueryReader>>) {
        let range = self.bytes_of(&request.0.pages);
        let turn = self.cold.fetcher.turn(reader.as_deref(), range.end - range.start).await;
        let outcome = match self.outage() {
            Some(reason) => Outcome::Outage(reason),
            None if reader.as_ref().is_some_and(|reader| reader.stop.check_without_pause().is_err()) => {
                Outcome::Skipped
            }
            None => self.fetch(range).await,
        };
        tokio::task::spawn_blocking(move || {
            let _turn = turn;
            if let Outcome::Read(bytes) = &outcome {
                let id = reader.map_or(0, |reader| reader.id);
                let mut pages = request.0.pages.clone().zip(bytes.chunks(PAGE_BYTES as usize));
                if let Err(error) =
                    pages.try_for_each(|(page, bytes)| self.cold.cache.insert((self.id, page), bytes, id))
                {
                    debug!(%error, "pages of the bucket are not cached");
                }
            }
            lock(&self.requests).remove(&request.0.pages.start);
            *lock(&request.0.outcome) = Some(outcome);
            drop(request);
        });
    }

    async fn fetch(&self, range: Range<u64>) -> Outcome {
        match self.cold.fetcher.fetch(&self.object, range).await {
            Ok(bytes) => Outcome::Read(bytes),
            Err(error @ BackupError::Damaged { .. }) => Outcome::Damaged(error.to_string()),
            Err(error) => {
                let reason = error.cause();
                if self.cold.outages().insert(self.object.folder.clone(), reason.clone()).is_none() {
                    warn!(%error, "the bucket does not answer, so queries leave out its data");
                }
                Outcome::Outage(reason)
            }
        }
    }

    /// Fills the start of `buf` from the cache. Returns the number of bytes.
    fn read_cached(&self, buf: &mut [u8], offset: u64, reader: u32, may_wait: bool) -> usize {
        let mut done = 0;
        while done < buf.len() {
            let (page, within) = ((offset + done as u64) / PAGE_BYTES, (offset + done as u64) % PAGE_BYTES);
            let end = buf.len().min(done + (PAGE_BYTES - within) as usize);
            if !self.cold.cache.read(((self.id, page), within), &mut buf[done..end], reader, may_wait) {
                break;
            }
            done = end;
        }
        done
    }

    /// Fills the start of `buf` from the bucket. Returns the number of bytes, which may be 0.
    fn read_fetched(&self, buf: &mut [u8], offset: u64, reader: Option<&Arc<QueryReader>>) -> io::Result<usize> {
        let fail = |failure| QueryReader::fail(reader.map(Arc::as_ref), failure);
        // Work in the background reads whole blocks.
        let ahead = if reader.is_some() { 0 } else { (REQUEST_PAGES_MAX - 1) * PAGE_BYTES };
        let range = offset..offset + ahead.max(buf.len() as u64);
        let mut request = self.start(&[range], reader).map_err(fail)?;
        let is_cached = request.is_none();
        let mut copied = Ok(0);
        // It lets go of the answer's memory before it queues for its place again.
        let mut wait = || {
            let Some(request) = request.take() else { return };
            copied = match request.wait(reader) {
                Ok(Outcome::Read(bytes)) => {
                    io::Read::read(&mut &bytes[(offset - request.pages.start * PAGE_BYTES) as usize..], buf)
                }
                Ok(Outcome::Skipped) => Ok(0),
                Ok(Outcome::Damaged(reason)) => Err(io::Error::new(io::ErrorKind::InvalidData, reason)),
                Ok(Outcome::Outage(reason)) => Err(fail(Failure::Outage(reason))),
                Err(error) => Err(fail(Failure::Query(error))),
            };
        };
        match reader.filter(|_| !is_cached) {
            Some(reader) => reader.place.park(&mut wait).map_err(|error| fail(Failure::Query(error)))?,
            None => wait(),
        }
        copied
    }
}

fn request_of(requests: &BTreeMap<u64, Arc<Request>>, page: u64) -> Option<&Arc<Request>> {
    requests.range(..=page).next_back().map(|(_, request)| request).filter(|request| page < request.pages.end)
}

impl Request {
    fn wait(&self, reader: Option<&Arc<QueryReader>>) -> Result<Outcome, trine_query::Error> {
        let mut outcome = lock(&self.outcome);
        loop {
            if let Some(outcome) = &*outcome {
                return Ok(outcome.clone());
            }
            reader.map_or(Ok(()), |reader| reader.stop.check_without_pause())?;
            outcome = self.ended.wait_timeout(outcome, STOP_CHECK).unwrap_or_else(PoisonError::into_inner).0;
        }
    }
}

/// Wakes the readers of a request, also if its task is cancelled.
struct Pending(Arc<Request>);

impl Drop for Pending {
    fn drop(&mut self) {
        lock(&self.0.outcome).get_or_insert_with(|| Outcome::Outage("the node is stopping".to_owned()));
        self.0.ended.notify_all();
    }
}

impl ReadAt for Remote {
    fn len(&self) -> u64 {
        self.object.block.bytes
    }

    fn read_exact_at(&self, buf: &mut [u8], offset: u64) -> io::Result<()> {
        if offset.saturating_add(buf.len() as u64) > self.len() {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        let reader = QueryReader::current();
        let mut done = 0;
        while done < buf.len() {
            done += self.read_cached(
                &mut buf[done..],
                offset + done as u64,
                reader.as_ref().map_or(0, |reader| reader.id),
                true,
            );
            reader.iter().for_each(|reader| reader.count_read(done < buf.len()));
            if done < buf.len() {
                trine_query::cold::report_miss();
                done += self.read_fetched(&mut buf[done..], offset + done as u64, reader.as_ref())?;
            }
        }
        Ok(())
    }

    fn read_ready(&self, offset: u64, len: usize) -> Option<Vec<u8>> {
        let mut buf = (offset.saturating_add(len as u64) <= self.len()).then(|| vec![0; len])?;
        (self.read_cached(&mut buf, offset, 0, false) == len).then_some(buf)
    }

    fn prefetch(&self, ranges: &[Range<u64>]) {
        if let Some(reader) = QueryReader::current() {
            // The read itself meets the failure again.
            drop(self.start(ranges, Some(&reader)));
        }
    }

    fn discard(&self, range: Range<u64>) -> bool {
        for page in self.pages_of(&range) {
            // The faulty answer may still be on its way into the cache.
            let request = request_of(&lock(&self.requests), page).cloned();
            drop(request.map(|request| request.wait(QueryReader::current().as_ref())));
            self.cold.cache.remove((self.id, page)..=(self.id, page));
        }
        true
    }
}

impl std::fmt::Debug for Remote {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.object.path())
    }
}

impl Drop for Remote {
    fn drop(&mut self) {
        self.cold.cache.remove((self.id, 0)..=(self.id, u64::MAX));
        let path = self.object.path();
        let mut open = lock(&self.cold.open);
        if open.get(&path).is_some_and(|known| known.ptr_eq(&self.me)) {
            open.remove(&path);
        }
    }
}
