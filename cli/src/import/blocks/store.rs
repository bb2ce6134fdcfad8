//! Reads of a bucket, retried through an outage.
use std::io::{self, Read};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use trine_bucket::Bucket;

use super::access::worded;
use crate::error::Error;
use crate::out;

/// Time for which a read is retried.
const RETRY: Duration = Duration::from_secs(300);
const WAIT: Duration = Duration::from_secs(2);

pub(super) struct Store {
    bucket: Bucket,
    /// A store that has never answered most likely has another address.
    has_answered: AtomicBool,
}

impl Store {
    pub(super) fn new(bucket: Bucket) -> Self {
        Self { bucket, has_answered: AtomicBool::new(false) }
    }

    pub(super) fn url(&self) -> String {
        self.bucket.client().home().to_string()
    }

    /// The settings that choose the data.
    pub(super) fn identity(&self) -> [&str; 3] {
        let config = self.bucket.client().config();
        [&config.url, &config.endpoint, &config.account]
    }

    /// Lists the folders below the URL, by name.
    pub(super) fn folders(&self) -> Result<Vec<String>, Error> {
        let entries = self.retried(|| self.bucket.list(""))?;
        let entries = entries.map_err(|error| Error::Import(format!("list {}: {}", self.url(), worded(&error))))?;
        self.has_answered.store(true, Ordering::Relaxed);
        Ok(entries.into_iter().filter(|entry| entry.modified.is_none()).map(|entry| entry.name).collect())
    }

    /// Hands an object to `take`, once for each try. The inner error says that this object is absent or refused.
    pub(super) fn read<T>(
        &self,
        key: &str,
        take: impl Fn(&mut dyn Read) -> io::Result<T>,
    ) -> Result<io::Result<T>, Error> {
        let read = self.retried(|| match self.bucket.open(key)?.map(|mut download| take(&mut download)) {
            Some(Err(error)) => error.downcast::<trine_bucket::Error>().map_or_else(|local| Ok(Some(Err(local))), Err),
            taken => Ok(taken),
        })?;
        let cause = match read {
            Ok(Some(Ok(taken))) => return Ok(Ok(taken)),
            Ok(None) => return Ok(Err(io::Error::new(io::ErrorKind::NotFound, "the object does not exist"))),
            Err(error) if error.may_concern_one_object() => return Ok(Err(io::Error::other(worded(&error)))),
            Err(error) => worded(&error),
            Ok(Some(Err(local))) => format!("{local}; set TMPDIR to a directory with room for the file"),
        };
        Err(Error::Import(format!("fetch {}/{key}: {cause}; run the command again to continue the import", self.url())))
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

pub(super) fn is_absent<T>(read: &io::Result<T>) -> bool {
    read.as_ref().is_err_and(|error| error.kind() == io::ErrorKind::NotFound)
}
