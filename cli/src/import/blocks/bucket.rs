//! Blocks in a bucket. Reads are retried through an outage, and a file is fetched when it is needed.
use std::fs::File;
use std::io::{self, Read};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use super::access::{self, worded};
use super::scratch::Scratch;
use super::store::Store;
use crate::error::Error;
use crate::import::ImportFlags;
use crate::import::input::is_ulid;
use crate::out;

/// Time for which a read is retried.
const RETRY: Duration = Duration::from_secs(300);
const WAIT: Duration = Duration::from_secs(2);
/// Folders that a message shows.
const SHOWN_MAX: usize = 10;

pub(in crate::import) struct Bucket {
    bucket: trine_bucket::Bucket,
    scratch: Scratch,
    /// A store that has never answered most likely has another address.
    has_answered: AtomicBool,
}

impl Bucket {
    /// Sends no request.
    pub(in crate::import) fn new(url: &str, flags: &ImportFlags) -> Result<Self, Error> {
        let bucket = access::open(url, &flags.object_store)?;
        Ok(Self { bucket, scratch: Scratch::new(flags.temp_dir.as_deref())?, has_answered: AtomicBool::new(false) })
    }

    /// Hands an object to `take`, once for each try. The inner error says that this object is absent or refused.
    fn fetch<T>(&self, key: &str, take: impl Fn(&mut dyn Read) -> io::Result<T>) -> Result<io::Result<T>, Error> {
        let read = self.retried(|| match self.bucket.open(key)?.map(|mut download| take(&mut download)) {
            Some(Err(error)) => error.downcast::<trine_bucket::Error>().map_or_else(|local| Ok(Some(Err(local))), Err),
            taken => Ok(taken),
        })?;
        let cause = match read {
            Ok(Some(Ok(taken))) => return Ok(Ok(taken)),
            Ok(None) => return Ok(Err(io::Error::new(io::ErrorKind::NotFound, "the object does not exist"))),
            Err(error) if error.may_concern_one_object() => return Ok(Err(io::Error::other(worded(&error)))),
            Err(error) => worded(&error),
            Ok(Some(Err(local))) => self.scratch.failure(&local),
        };
        Err(Error::Import(format!(
            "fetch {}/{key}: {cause}; run the command again to continue the import",
            self.name()
        )))
    }

    fn retried<T>(
        &self,
        call: impl Fn() -> Result<T, trine_bucket::Error>,
    ) -> Result<Result<T, trine_bucket::Error>, Error> {
        let mut failed_at: Option<Instant> = None;
        loop {
            let may_wait = self.has_answered.load(Ordering::Relaxed) && failed_at.is_none_or(|at| at.elapsed() < RETRY);
            match call() {
                Err(error) if error.is_transient() && may_wait => {
                    if failed_at.is_none() {
                        out::note(format_args!("waiting: {}", worded(&error)))?;
                        failed_at = Some(Instant::now());
                    }
                    std::thread::sleep(WAIT);
                }
                result => return Ok(result),
            }
        }
    }
}

impl Store for Bucket {
    fn noun(&self) -> &'static str {
        "the bucket"
    }

    fn name(&self) -> String {
        self.bucket.client().home().to_string()
    }

    fn identity(&self) -> String {
        let config = self.bucket.client().config();
        format!("{:?}", [&config.url, &config.endpoint, &config.account])
    }

    fn is_live(&self) -> bool {
        true
    }

    /// Deeper folders are left alone, because they belong to several tenants.
    fn ids(&self) -> Result<Vec<String>, Error> {
        let entries = self.retried(|| self.bucket.list(""))?;
        let entries = entries.map_err(|error| Error::Import(format!("list {}: {}", self.name(), worded(&error))))?;
        self.has_answered.store(true, Ordering::Relaxed);
        let folders = entries.into_iter().filter(|entry| entry.modified.is_none()).map(|entry| entry.name);
        let (ids, mut others): (Vec<String>, Vec<String>) = folders.partition(|name| is_ulid(name));
        if ids.is_empty() {
            others.truncate(SHOWN_MAX);
            let folders = if others.is_empty() { String::new() } else { format!(", but folders such as {others:?}") };
            let advice = "name the folder that has the blocks, which in Mimir and Cortex is that of a tenant";
            return Err(Error::Import(format!("{} has no blocks{folders}; {advice}", self.name())));
        }
        Ok(ids)
    }

    fn path(&self, id: &str) -> String {
        id.to_owned()
    }

    fn read(&self, id: &str, name: &str, bytes_max: u64) -> Result<io::Result<Vec<u8>>, Error> {
        self.fetch(&format!("{id}/{name}"), |object| {
            let mut bytes = Vec::new();
            object.take(bytes_max).read_to_end(&mut bytes).map(|_| bytes)
        })
    }

    fn open(&self, id: &str, name: &str) -> Result<io::Result<File>, Error> {
        self.fetch(&format!("{id}/{name}"), |object| {
            let mut file = self.scratch.file()?;
            io::copy(object, &mut file).map(|_| file)
        })
    }
}
