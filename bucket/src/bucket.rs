//! The objects below one folder of a bucket.
use std::ops::Range;
use std::sync::Arc;
use std::time::SystemTime;

use bytes::Bytes;
use object_store::ObjectStoreExt;
use object_store::list::PaginatedListOptions;
use object_store::path::Path;

use crate::client::Client;
use crate::connect::Store;
use crate::download::{Download, fetch_or_empty};
use crate::error::Error;
use crate::location::{Location, Service};
use crate::upload::Upload;

const PAGE_OBJECTS: usize = 1_000;
/// Memory of one listing. It holds about 500,000 blocks.
const LISTING_BYTES_MAX: usize = 64 << 20;
/// Ends the listing of a store that sends empty pages for ever.
const PAGES_MAX: usize = 2_000;

/// A folder of a bucket. Keys are relative to it, with slashes between their parts.
#[derive(Clone, Debug)]
pub struct Bucket {
    client: Client,
    location: Location,
}

/// An object or a folder in a listing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    pub name: String,
    pub bytes: u64,
    /// Time of the write, by the store's clock. A folder has none.
    pub modified: Option<SystemTime>,
}

impl Bucket {
    /// Sends no request. The bucket may be any of the client's store.
    pub fn new(client: &Client, location: Location) -> Result<Self, Error> {
        let service = client.home().service;
        if location.service != service {
            return Err(Error::OtherService { scheme: service.scheme() });
        }
        Ok(Self { client: client.clone(), location })
    }

    pub fn client(&self) -> &Client {
        &self.client
    }

    /// Whether the answers so far show that deleted objects stay, as old versions or by soft deletion.
    ///
    /// GCS always counts, because it keeps them for seven days by default, and its answers do not tell.
    pub fn keeps_deleted(&self) -> bool {
        self.location.service == Service::Gcs || self.client.keeps_deleted(&self.location.bucket)
    }

    /// Begins to read an object. Returns `None` if the store says that it does not exist.
    pub fn open(&self, key: &str) -> Result<Option<Download>, Error> {
        self.open_part(key, 0..u64::MAX)
    }

    /// Works like [`Self::open`] for a part of an object.
    pub fn open_part(&self, key: &str, part: Range<u64>) -> Result<Option<Download>, Error> {
        let (store, path) = self.resolve(key)?;
        match Download::begin(self.client.clone(), store, path, part) {
            Err(error) if error.is_absent() => Ok(None),
            begun => begun.map(Some),
        }
    }

    /// Reads up to [`crate::ANSWER_BYTES_MAX`] with one request, and blocks no thread. Returns fewer bytes at the object's end.
    pub async fn read(&self, key: String, range: Range<u64>) -> Result<Option<Bytes>, Error> {
        let bucket = self.clone();
        let read = self.client.run(async move {
            let (store, path) = bucket.resolve(&key)?;
            fetch_or_empty(&*store, &path, range).await
        });
        match read.await {
            Err(error) if error.is_absent() => Ok(None),
            read => read.map(|(_, bytes)| Some(bytes)),
        }
    }

    /// Copies an object inside the store. Returns `false` if the two folders lie in different buckets.
    pub fn copy(&self, (from, from_key): (&Self, &str), key: &str) -> Result<bool, Error> {
        if from.location.bucket != self.location.bucket {
            return Ok(false);
        }
        let (store, path) = self.resolve(key)?;
        self.client.wait(store.copy(&from.resolve(from_key)?.1, &path))?;
        Ok(true)
    }

    /// Begins to write an object. It replaces an older one once it is finished.
    pub fn create(&self, key: &str) -> Result<Upload, Error> {
        let (store, path) = self.resolve(key)?;
        Ok(Upload::new(self.client.clone(), store, path))
    }

    /// Removes an object, if it exists.
    pub fn remove(&self, key: &str) -> Result<(), Error> {
        let (store, path) = self.resolve(key)?;
        match self.client.wait(store.delete(&path)) {
            Ok(()) | Err(object_store::Error::NotFound { .. }) => Ok(()),
            Err(error) => Some(Error::from(error)).filter(|error| !error.is_absent()).map_or(Ok(()), Err),
        }
    }

    /// Lists the objects and folders directly in a folder, by name. The list is whole, or the call fails.
    pub fn list(&self, folder: &str) -> Result<Vec<Entry>, Error> {
        let (store, path) = self.resolve(folder)?;
        let prefix = (!path.as_ref().is_empty()).then(|| format!("{path}/"));
        let mut options =
            PaginatedListOptions { delimiter: Some("/".into()), max_keys: Some(PAGE_OBJECTS), ..Default::default() };
        let mut entries = Vec::new();
        let mut held_bytes = 0;
        for _ in 0..PAGES_MAX {
            let page = self.client.wait(store.list_paginated(prefix.as_deref(), options.clone()))?;
            let folders = page.result.common_prefixes.iter().map(|folder| (folder, 0, None));
            let objects = page.result.objects.iter().map(|it| (&it.location, it.size, Some(it.last_modified.into())));
            // A web console marks a new folder with an empty object of the folder's own name.
            for (found, bytes, modified) in folders.chain(objects).filter(|(found, ..)| **found != path) {
                let name = found.filename().unwrap_or_default().to_owned();
                held_bytes += size_of::<Entry>() + name.len();
                entries.push(Entry { name, bytes, modified });
            }
            options.page_token = page.page_token.filter(|token| !token.is_empty());
            if options.page_token.is_none() {
                entries.sort_unstable_by(|a, b| a.name.cmp(&b.name));
                entries.dedup();
                return Ok(entries);
            }
            if held_bytes > LISTING_BYTES_MAX {
                break;
            }
        }
        Err(Error::TooManyObjects { max: entries.len() })
    }

    fn resolve(&self, key: &str) -> Result<(Arc<dyn Store>, Path), Error> {
        // The parser refuses `..`, so a key cannot leave the folder.
        let path = Path::parse(format!("{}/{key}", self.location.folder)).map_err(Error::unexpected)?;
        Ok((self.client.store(&self.location.bucket)?, path))
    }
}
