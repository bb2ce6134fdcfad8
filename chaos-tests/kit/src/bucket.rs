//! A store of objects in memory that speaks S3, for unit tests that count requests or fail a chosen one.
//!
//! It has every bucket, and checks no signature. The system tests use real stores.
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use crate::mock::{Bytes, Mock, Request, Response, reply};

const PAGE_ENTRIES: usize = 1_000;

type Fault = Box<dyn FnMut(&Request) -> Option<Response> + Send>;

/// A running store.
pub struct BucketMock {
    pub server: Mock,
    state: Arc<Mutex<BucketState>>,
}

/// The content of a [`BucketMock`].
#[derive(Default)]
pub struct BucketState {
    /// Bytes and Unix seconds of each object, by `/BUCKET/KEY`.
    pub objects: BTreeMap<String, (Bytes, i64)>,
    /// The parts of unfinished uploads, in the order of their arrival.
    pub uploads: BTreeMap<String, Vec<Bytes>>,
    /// The store's clock. Each write advances it by a second.
    pub now_s: i64,
    /// Answers in place of the store.
    pub fault: Option<Fault>,
}

impl BucketMock {
    pub fn start() -> Self {
        let state = Arc::<Mutex<BucketState>>::default();
        let shared = state.clone();
        let server = Mock::start(move |request| shared.lock().unwrap_or_else(PoisonError::into_inner).answer(request));
        Self { server, state }
    }

    pub fn state(&self) -> MutexGuard<'_, BucketState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Answers the requests in a range, counted from the next one, with an error. An empty code makes a proxy's answer.
    pub fn fail(&self, requests: std::ops::Range<usize>, status: u16, code: &'static str) {
        let mut numbers = 0..;
        self.state().fault = Some(Box::new(move |_| requests.contains(&numbers.next()?).then(|| error(status, code))));
    }
}

impl BucketState {
    fn answer(&mut self, request: &Request) -> Response {
        if let Some(answer) = self.fault.as_mut().and_then(|fault| fault(request)) {
            return answer;
        }
        let key = request.path.clone();
        let has = |name| !request.parameters(name).is_empty();
        match (request.method.as_str(), has("uploadId")) {
            ("GET", _) if has("list-type") => return self.list(request),
            ("GET", _) => return self.read(request),
            ("PUT", false) => self.write(key, request.body.clone()),
            ("PUT", true) => self.uploads.entry(key).or_default().push(request.body.clone()),
            ("POST", false) => drop(self.uploads.insert(key, Vec::new())),
            ("POST", true) => {
                let parts = self.uploads.remove(&key).unwrap_or_default();
                self.write(key, parts.concat().into());
            }
            ("DELETE", false) => drop(self.objects.remove(&key)),
            ("DELETE", true) => drop(self.uploads.remove(&key)),
            _ => return error(501, "NotImplemented"),
        }
        reply(200, &[("etag", "1")], "<Result><UploadId>1</UploadId><ETag>1</ETag></Result>")
    }

    fn write(&mut self, key: String, bytes: Bytes) {
        self.now_s += 1;
        self.objects.insert(key, (bytes, self.now_s));
    }

    fn read(&self, request: &Request) -> Response {
        let Some((bytes, written_s)) = self.objects.get(&request.path) else { return error(404, "NoSuchKey") };
        let bounds: Vec<usize> = request.header("range").split(['=', '-']).flat_map(str::parse).collect();
        let (first, end) = match bounds[..] {
            [first, last] if first < bytes.len() => (first, bytes.len().min(last + 1)),
            _ => return error(416, "InvalidRange"),
        };
        let range = format!("bytes {first}-{}/{}", end - 1, bytes.len());
        reply(206, &[("content-range", &range), ("etag", &written_s.to_string())], bytes.slice(first..end))
    }

    fn list(&self, request: &Request) -> Response {
        let prefix = request.parameters("prefix").concat();
        let start = format!("{}/{prefix}", request.path.trim_end_matches('/'));
        let entry = |(key, (bytes, written_s)): (&String, &(Bytes, i64))| {
            let (name, time) = (key.strip_prefix(&start)?, jiff::Timestamp::from_second(*written_s).ok()?);
            Some(match name.split_once('/') {
                Some((folder, _)) => format!("<CommonPrefixes><Prefix>{prefix}{folder}/</Prefix></CommonPrefixes>"),
                None => format!(
                    "<Contents><Key>{prefix}{name}</Key><Size>{}</Size><LastModified>{time}</LastModified></Contents>",
                    bytes.len()
                ),
            })
        };
        let mut entries: Vec<String> = self.objects.range(start.clone()..).map_while(entry).collect();
        entries.dedup();
        let first = request.parameters("continuation-token").concat().parse().unwrap_or(0);
        let end = entries.len().min(first + PAGE_ENTRIES);
        let next = (end < entries.len()).then(|| format!("<NextContinuationToken>{end}</NextContinuationToken>"));
        reply(
            200,
            &[],
            format!(
                "<ListBucketResult>{}{}</ListBucketResult>",
                entries[first..end].concat(),
                next.unwrap_or_default()
            ),
        )
    }
}

fn error(status: u16, code: &str) -> Response {
    reply(status, &[], format!("<Error><Code>{code}</Code></Error>"))
}
