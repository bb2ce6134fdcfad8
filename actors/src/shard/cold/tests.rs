//! Reads of one object in a bucket, with the requests that they take.

use std::io;
use std::time::Duration;

use tempfile::TempDir;
use trine_bucket::ObjectStoreConfig;
use trine_query::cold::with_reader;
use trine_query::stop::Stop;
use trine_store::model::Signal;
use trine_store::objects::BlockEntry;
use trine_store::read_at::Unavailable;
use trine_test_kit::BucketMock;

use super::cache::{PAGE_BYTES, PAGES_MIN};
use super::*;
use crate::backup::Directory;
use crate::host::level::Level;

const PAGES: u64 = 100;

struct Unlimited;

impl reader::Place for Unlimited {
    fn park(&self, wait: &mut dyn FnMut()) -> Result<(), trine_query::Error> {
        wait();
        Ok(())
    }
}

struct Bench {
    store: BucketMock,
    cold: Arc<Cold>,
    file: Arc<dyn ReadAt>,
    runtime: tokio::runtime::Runtime,
    dir: TempDir,
}

impl Bench {
    /// Each byte of the object is the number of its page.
    fn new() -> Self {
        let store = BucketMock::start();
        let config = ObjectStoreConfig {
            url: "s3://abc/own".into(),
            endpoint: store.server.url.clone(),
            credentials: "keys".into(),
            ..Default::default()
        };
        let keys = ["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"].map(|name| (name.to_owned(), "a".to_owned()));
        let client = Client::new(&config, keys.into_iter().collect(), 0).unwrap();
        Directory::new(&config.url, client.as_ref()).unwrap().claim("c", Level::THIRD).unwrap();
        let block = BlockEntry {
            signal: Signal::Logs,
            file: "b".into(),
            bytes: PAGES * PAGE_BYTES,
            crc: 0,
            facts: 1,
            series: 1,
            min_time: 0,
            max_time: 0,
            digest: 0,
            made_at: 0,
            window_ms: 0,
            cold: None,
        };
        let object = Arc::new(Object {
            block,
            folder: config.url,
            shard: 0,
            round: 0,
            nonce: 0,
            outline_bytes: 0,
            outline_crc: 0,
        });
        let content = Vec::from_iter((0..PAGES as u8).map(|page| vec![page; PAGE_BYTES as usize])).concat();
        store.state().objects.insert(format!("/abc/own/{}", object.key()), (content.into(), 0));
        let dir = tempfile::tempdir().unwrap();
        let cold = Arc::new(Cold::new(client, dir.path(), 0, 0));
        Self { store, file: cold.clone().open(&object), cold, runtime: tokio::runtime::Runtime::new().unwrap(), dir }
    }

    /// Announces pages and reads them, as one query. Returns its requests and their pages.
    fn query(&self, pages: &[u64], bytes_max: u64) -> Result<(u64, u64), (io::Error, Option<Failure>)> {
        let _entered = self.runtime.enter();
        let stop = Stop::at((tokio::time::Instant::now() + Duration::from_secs(60)).into_std());
        let reader = QueryReader::new("t".into(), stop, bytes_max, 0, Arc::new(Unlimited));
        let read = with_reader(Some(reader.clone()), || {
            self.file.prefetch(&Vec::from_iter(pages.iter().map(|page| page * PAGE_BYTES + 5..page * PAGE_BYTES + 8)));
            pages.iter().try_for_each(|page| {
                self.file.read_range(page * PAGE_BYTES + 5, 3).map(|bytes| assert_eq!(bytes, [*page as u8; 3]))
            })
        });
        read.map(|()| (reader.fetched().requests, reader.fetched().bytes / PAGE_BYTES))
            .map_err(|error| (error, reader.take_failure()))
    }
}

#[test]
fn near_ranges_share_a_request_and_a_repeated_query_sends_none() {
    let bench = Bench::new();
    let before = bench.store.server.requests().len();
    assert_eq!(bench.query(&[0, 4, 9], 0).unwrap(), (2, 6));
    assert_eq!(bench.query(&[0, 2, 9], 0).unwrap(), (0, 0));
    assert_eq!(bench.query(&Vec::from_iter(10..PAGES), 0).unwrap(), (2, 90));
    assert_eq!(bench.store.server.requests().len() - before, 4);
    assert_eq!(bench.file.read_ready(PAGE_BYTES * 5 - 1, 2), None);
    assert_eq!(bench.file.read_range(PAGE_BYTES - 1, 2).unwrap(), [0, 1]);
    assert!(bench.file.discard(0..1));
    assert_eq!(bench.query(&[0, 1], 0).unwrap(), (1, 1));
}

#[test]
fn a_query_reads_without_a_cache_and_stops_at_its_limit() {
    let bench = Bench::new();
    std::fs::remove_dir(bench.dir.path()).unwrap();
    bench.query(&[3, 50], 0).unwrap();
    let (error, failure) = bench.query(&[10, 20], PAGE_BYTES).unwrap_err();
    assert!(matches!(failure, Some(Failure::Query(trine_query::Error::Limit { .. }))), "{error}");
}

#[test]
fn earlier_slices_count_for_the_limit() {
    let stop = Stop::at((tokio::time::Instant::now() + Duration::from_secs(60)).into_std());
    let reader = QueryReader::new("t".into(), stop, 10, 7, Arc::new(Unlimited));
    assert_eq!([3, 1].map(|bytes| reader.admit(bytes).is_ok()), [true, false]);
}

#[test]
fn only_a_missing_object_beside_a_marker_is_damage() {
    let is_outage = |(error, failure): (io::Error, _)| {
        error.downcast::<Unavailable>().is_ok() && matches!(failure, Some(Failure::Outage(_)))
    };
    let bench = Bench::new();
    bench.query(&[0], 0).unwrap();
    bench.store.fail(0..usize::MAX, 403, "AccessDenied");
    assert!(is_outage(bench.query(&[10], 0).unwrap_err()));
    let sent = bench.store.server.requests().len();
    assert!(is_outage(bench.query(&[20], 0).unwrap_err()));
    assert_eq!((bench.query(&[0], 0).unwrap(), bench.store.server.requests().len()), ((0, 0), sent));

    bench.store.state().fault = None;
    bench.cold.outages().clear();
    bench.store.state().objects.retain(|key, _| !key.contains("objects"));
    assert_eq!(bench.query(&[30], 0).unwrap_err().0.kind(), io::ErrorKind::InvalidData);
    bench.store.state().objects.clear();
    assert!(is_outage(bench.query(&[40], 0).unwrap_err()));
}

#[test]
fn a_scan_leaves_reused_pages_and_removed_ones_are_erased() {
    let dir = tempfile::tempdir().unwrap();
    let cache = PageCache::new(dir.path(), 2 * PAGES_MIN as u64 * PAGE_BYTES, u64::MAX);
    let read = |key, reader| {
        let mut bytes = [0; 6];
        cache.read((key, 0), &mut bytes, reader, true).then_some(bytes)
    };
    for page in 0..2 {
        cache.insert((1, page), b"secret", 1).unwrap();
    }
    assert_eq!([read((1, 0), 2), read((1, 1), 1)], [Some(*b"secret"); 2]);
    (0..5 * PAGES_MIN as u64).for_each(|page| cache.insert((2, page), b"others", 3).unwrap());
    assert_eq!([read((1, 0), 4), read((1, 1), 4)], [Some(*b"secret"), None]);
    assert_eq!(cache.bytes().0, cache.bytes().1);

    cache.remove((1, 0)..=(1, u64::MAX));
    cache.tidy(false).unwrap();
    let file = std::fs::read_dir(dir.path()).unwrap().next().unwrap().unwrap().path();
    assert_eq!(trine_store::read_at::LocalFile::open(&file).unwrap().read_range(0, 6).unwrap(), [0; 6]);
    cache.tidy(true).unwrap();
    assert_eq!((file.exists(), cache.bytes()), (false, (0, PAGES_MIN as u64 * PAGE_BYTES)));

    cache.insert((3, 0), b"secret", 1).unwrap();
    cache.clear().unwrap();
    assert_eq!((file.exists(), read((3, 0), 1)), (false, None));
}
