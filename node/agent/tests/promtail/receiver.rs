//! A receiver of Loki pushes. It decodes them with prost, and shares no code with the agent.
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use http::{Request, Response, StatusCode};
use http_body_util::{BodyExt, Empty};
use hyper::body::Incoming;
use hyper_util::rt::TokioIo;
use prost::Message;
use tokio::net::TcpListener;
use tokio::task::JoinSet;

/// Tenant and labels of a stream.
pub(crate) type Key = (Option<String>, BTreeMap<String, String>);
pub(crate) type Streams = BTreeMap<Key, Vec<Entry>>;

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
pub(crate) struct Entry {
    #[prost(message, required, tag = 1)]
    pub(crate) time: Time,
    #[prost(bytes = "vec", tag = 2)]
    pub(crate) line: Vec<u8>,
    /// A pair has the bytes of a map's entry.
    #[prost(btree_map = "string, string", tag = 3)]
    pub(crate) metadata: BTreeMap<String, String>,
}

#[derive(Clone, Copy, Message)]
pub(crate) struct Time {
    #[prost(int64, tag = 1)]
    pub(crate) seconds: i64,
    #[prost(int32, tag = 2)]
    pub(crate) nanos: i32,
}

#[derive(Default)]
struct Stored {
    streams: Streams,
    requests: Vec<(Option<String>, Bytes)>,
}

pub(crate) struct Receiver {
    pub(crate) url: String,
    stored: Arc<Mutex<Stored>>,
    _task: JoinSet<()>,
}

impl Receiver {
    pub(crate) async fn start() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let url = format!("http://{}", listener.local_addr().expect("an address"));
        let stored = Arc::<Mutex<Stored>>::default();
        let shared = stored.clone();
        let mut task = JoinSet::new();
        task.spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                let stored = shared.clone();
                let service = hyper::service::service_fn(move |request| store(request, stored.clone()));
                tokio::spawn(
                    hyper::server::conn::http1::Builder::new().serve_connection(TokioIo::new(stream), service),
                );
            }
        });
        Self { url, stored, _task: task }
    }

    pub(crate) fn streams(&self) -> Streams {
        self.stored.lock().expect("no request has panicked").streams.clone()
    }
}

async fn store(request: Request<Incoming>, stored: Arc<Mutex<Stored>>) -> Result<Response<Empty<Bytes>>, Infallible> {
    assert_eq!(request.uri().path(), "/loki/api/v1/push");
    let tenant =
        request.headers().get("x-scope-orgid").map(|name| String::from_utf8_lossy(name.as_bytes()).into_owned());
    let body = request.into_body().collect().await.expect("a whole body").to_bytes();
    let message = snap::raw::Decoder::new().decompress_vec(&body).expect("snappy");
    let mut stored = stored.lock().expect("no request has panicked");
    // A request is repeated if a slow machine lets it time out. Trine stores it once, too.
    if !stored.requests.contains(&(tenant.clone(), body.clone())) {
        for stream in Push::decode(&message[..]).expect("a push").streams {
            stored.streams.entry((tenant.clone(), labels(&stream.labels))).or_default().extend(stream.entries);
        }
        stored.requests.push((tenant, body));
    }
    let mut response = Response::new(Empty::new());
    *response.status_mut() = StatusCode::NO_CONTENT;
    Ok(response)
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
