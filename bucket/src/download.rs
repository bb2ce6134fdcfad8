//! Reads an object or a part of it, in ranges.
use std::collections::VecDeque;
use std::io::{self, Read};
use std::ops::Range;
use std::sync::Arc;

use bytes::{Buf, Bytes};
use futures::future::try_join_all;
use http::StatusCode;
use object_store::GetOptions;
use object_store::path::Path;
use tokio::sync::OwnedSemaphorePermit;

use crate::client::{Client, TRANSFER_BYTES};
use crate::connect::Store;
use crate::error::Error;
use crate::transport::ANSWER_BYTES_MAX;

/// Length of the first range. An object of this size takes one request, and waits for no other transfer.
const FIRST_BYTES: u64 = 256 << 10;

/// An open object. The errors of its reads hold an [`Error`].
pub struct Download {
    client: Client,
    store: Arc<dyn Store>,
    path: Path,
    version: Version,
    /// Offset behind the fetched ranges.
    offset: u64,
    end: u64,
    fetched: VecDeque<Bytes>,
    transfer: Option<OwnedSemaphorePermit>,
}

#[derive(Default, PartialEq, Eq)]
pub(crate) struct Version {
    bytes: u64,
    etag: Option<String>,
}

impl Download {
    pub(crate) fn begin(client: Client, store: Arc<dyn Store>, path: Path, part: Range<u64>) -> Result<Self, Error> {
        let (version, first) = client.wait(fetch_or_empty(
            &*store,
            &path,
            part.start..part.end.min(part.start.saturating_add(FIRST_BYTES)),
        ))?;
        let (offset, end) = (part.start + first.len() as u64, part.end.min(version.bytes));
        Ok(Self { client, store, path, version, offset, end, fetched: [first].into(), transfer: None })
    }

    /// Length of the whole object.
    pub fn object_bytes(&self) -> u64 {
        self.version.bytes
    }

    /// Fetches the next ranges side by side.
    fn fetch_more(&mut self) -> Result<(), Error> {
        // It queues again each time, so that a large object holds up no other transfer.
        self.transfer = None;
        self.transfer = self.client.begin_transfer();
        let end = self.end.min(self.offset + TRANSFER_BYTES as u64);
        let ranges = (self.offset..end).step_by(ANSWER_BYTES_MAX).map(|at| at..end.min(at + ANSWER_BYTES_MAX as u64));
        let fetched = self.client.wait(try_join_all(ranges.map(|range| fetch(&*self.store, &self.path, range))));
        let fetched = match fetched {
            Ok(fetched) if fetched.iter().all(|(version, _)| *version == self.version) => fetched,
            Err(Error::Refused(refusal))
                if refusal.status == StatusCode::RANGE_NOT_SATISFIABLE || refusal.is_absent() =>
            {
                return Err(Error::Replaced);
            }
            other => return other.and(Err(Error::Replaced)),
        };
        self.fetched.extend(fetched.into_iter().map(|(_, bytes)| bytes));
        self.offset = end;
        Ok(())
    }
}

impl Read for Download {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.fetched.is_empty() && self.offset < self.end {
            self.fetch_more().map_err(io::Error::other)?;
        }
        let Some(range) = self.fetched.front_mut() else { return Ok(0) };
        let count = range.len().min(buffer.len());
        range.copy_to_slice(&mut buffer[..count]);
        if range.is_empty() {
            self.fetched.pop_front();
        }
        Ok(count)
    }
}

/// An object that ends before the range counts as empty.
pub(crate) async fn fetch_or_empty(
    store: &dyn Store,
    path: &Path,
    range: Range<u64>,
) -> Result<(Version, Bytes), Error> {
    match fetch(store, path, range).await {
        Err(Error::Refused(refusal)) if refusal.status == StatusCode::RANGE_NOT_SATISFIABLE => Ok(Default::default()),
        fetched => fetched,
    }
}

async fn fetch(store: &dyn Store, path: &Path, range: Range<u64>) -> Result<(Version, Bytes), Error> {
    let answer = store.get_opts(path, GetOptions::default().with_range(Some(range))).await?;
    let version = Version { bytes: answer.meta.size, etag: answer.meta.e_tag.clone() };
    let announced = answer.range.end - answer.range.start;
    let bytes = answer.bytes().await?;
    if bytes.len() as u64 != announced {
        return Err(Error::unexpected(format!("the store sent {} bytes for a range of {announced}", bytes.len())));
    }
    Ok((version, bytes))
}
