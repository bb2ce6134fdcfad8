//! A receiver of Loki pushes. It decodes them with prost, and shares no code with the agent.
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use prost::Message;
use trine_test_kit::mock::{Bytes, Mock, Request, reply};

/// Tenant and labels of a stream.
pub type Key = (Option<String>, BTreeMap<String, String>);
pub type Streams = BTreeMap<Key, Vec<Entry>>;

#[derive(Message)]
struct Push {
    #[prost(message, repeated, tag = 1)]
    streams: Vec<Stream>,
}

#[derive(Message)]
struct Stream {
    #[prost(string, tag = 1)]
    labels: String,
    #[prost(message, repeated, tag = 2)]
    entries: Vec<Entry>,
}

#[derive(Clone, Message)]
pub struct Entry {
    #[prost(message, required, tag = 1)]
    pub time: Time,
    #[prost(bytes = "vec", tag = 2)]
    pub line: Vec<u8>,
    /// A pair has the bytes of a map's entry.
    #[prost(btree_map = "string, string", tag = 3)]
    pub metadata: BTreeMap<String, String>,
}

#[derive(Clone, Copy, Message)]
pub struct Time {
    #[prost(int64, tag = 1)]
    pub seconds: i64,
    #[prost(int32, tag = 2)]
    pub nanos: i32,
}

struct Stored {
    status: u16,
    entries: Vec<(Key, Entry)>,
    requests: Vec<(Option<String>, Bytes)>,
}

/// A running receiver. It answers 204 until it is told otherwise, and stores only pushes.
pub struct Receiver {
    pub url: String,
    stored: Arc<Mutex<Stored>>,
    _mock: Mock,
}

impl Receiver {
    pub fn start() -> Self {
        let stored = Arc::new(Mutex::new(Stored { status: 204, entries: Vec::new(), requests: Vec::new() }));
        let shared = stored.clone();
        let mock = Mock::start(move |request| {
            let mut stored = shared.lock().unwrap();
            if stored.status == 204 && request.path == "/loki/api/v1/push" {
                stored.add(request);
            }
            reply(stored.status, &[], "")
        });
        Self { url: mock.url.clone(), stored, _mock: mock }
    }

    /// Gives all further requests this status.
    pub fn answer(&self, status: u16) {
        self.stored.lock().unwrap().status = status;
    }

    /// Returns all entries in their order of arrival.
    pub fn entries(&self) -> Vec<(Key, Entry)> {
        self.stored.lock().unwrap().entries.clone()
    }

    /// Returns the entries of each stream.
    pub fn streams(&self) -> Streams {
        let mut streams = Streams::new();
        for (key, entry) in self.entries() {
            streams.entry(key).or_default().push(entry);
        }
        streams
    }
}

impl Stored {
    fn add(&mut self, request: &Request) {
        let tenant = request.headers.get("x-scope-orgid").map(|name| String::from_utf8_lossy(name.as_bytes()).into());
        let identity = (tenant.clone(), request.body.clone());
        // A request is repeated if a slow machine lets it time out. Trine stores it once, too.
        if self.requests.contains(&identity) {
            return;
        }
        self.requests.push(identity);
        let message = snap::raw::Decoder::new().decompress_vec(&request.body).expect("snappy");
        for stream in Push::decode(&message[..]).expect("a push").streams {
            let key = (tenant.clone(), labels(&stream.labels));
            self.entries.extend(stream.entries.into_iter().map(|entry| (key.clone(), entry)));
        }
    }
}

/// Reads `{a="b", c="d"}`. The values of the cases need only the escapes that Go shares with JSON.
fn labels(text: &str) -> BTreeMap<String, String> {
    let mut labels = BTreeMap::new();
    let mut rest = text;
    while let Some((name, behind)) = rest.split_once('=') {
        let mut values = serde_json::Deserializer::from_str(behind).into_iter::<String>();
        let value = values.next().and_then(Result::ok).unwrap_or_else(|| panic!("no value of {name} in {text}"));
        labels.insert(name.trim_start_matches(['{', ',', ' ']).to_owned(), value);
        rest = &behind[values.byte_offset()..];
    }
    labels.retain(|_, value| !value.is_empty());
    labels
}
