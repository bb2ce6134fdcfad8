//! A proxy before a store, which refuses requests and spoils answers.
use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard};

use trine_test_kit::mock::{Body, Request, Response, reply};
use trine_test_kit::{Mock, own_address};

pub(crate) struct Proxy {
    pub(crate) server: Mock,
    faults: Arc<Mutex<Faults>>,
}

#[derive(Default)]
pub(crate) struct Faults {
    /// Requests with this text in their path get 503.
    pub(crate) outage: Option<&'static str>,
    /// Number of requests that pass before the outage or the trap.
    pub(super) spared_count: usize,
    /// Whether the first write of each object gets 503, and its first read is cut or has a flipped bit.
    pub(super) is_flaky: bool,
    /// The next request for an object with this method gets no answer. `true`: the store has got it.
    pub(super) trap: Option<(&'static str, bool)>,
    /// Methods and paths that have had their fault.
    pub(super) spoilt: BTreeSet<(String, String)>,
}

impl Faults {
    fn refuses(&mut self, path: &str) -> bool {
        self.outage.is_some_and(|text| path.contains(text)) && !self.spares()
    }

    fn traps(&mut self, method: &str, has_arrived: bool) -> bool {
        self.trap == Some((method, has_arrived)) && !self.spares() && self.trap.take().is_some()
    }

    fn spares(&mut self) -> bool {
        self.spared_count.checked_sub(1).inspect(|rest| self.spared_count = *rest).is_some()
    }
}

impl Proxy {
    pub(crate) fn start(store: SocketAddr) -> Self {
        let faults = Arc::<Mutex<Faults>>::default();
        let shared = faults.clone();
        // The kit's client installs the provider of TLS, without which no client is built.
        drop(trine_test_kit::Http::new(""));
        let client = reqwest::Client::builder().no_proxy().pool_max_idle_per_host(0).build().unwrap();
        let server =
            Mock::start_at(own_address(), move |request| forward(client.clone(), store, shared.clone(), request));
        Self { server, faults }
    }

    pub(crate) fn faults(&self) -> MutexGuard<'_, Faults> {
        self.faults.lock().unwrap()
    }
}

async fn forward(client: reqwest::Client, store: SocketAddr, faults: Arc<Mutex<Faults>>, request: Request) -> Response {
    let Request { method, path, query, headers, body } = request;
    let next_fault = || {
        let mut faults = faults.lock().unwrap();
        (faults.is_flaky && faults.spoilt.insert((method.clone(), path.clone()))).then_some(faults.spoilt.len())
    };
    let is_trapped = |has_arrived| path.contains("/objects/") && faults.lock().unwrap().traps(&method, has_arrived);
    if is_trapped(false) {
        std::future::pending::<()>().await;
    }
    let is_down = faults.lock().unwrap().refuses(&path);
    if is_down || (method == "PUT" && next_fault().is_some()) {
        return reply(503, &[], "<Error><Code>SlowDown</Code></Error>");
    }
    let url = format!("http://{store}{path}?{query}");
    let sent = client.request(method.parse().unwrap(), url.trim_end_matches('?')).headers(headers).body(body).send();
    let answer = sent.await.unwrap();
    if is_trapped(true) {
        std::future::pending::<()>().await;
    }
    let (status, headers) = (answer.status().as_u16(), answer.headers().clone());
    let mut bytes = answer.bytes().await.unwrap().to_vec();
    let middle = bytes.len() / 2;
    match (status == 206).then(next_fault).flatten() {
        Some(number) if number.is_multiple_of(2) => bytes[middle] ^= 1,
        Some(_) => bytes.truncate(middle),
        None => {}
    }
    // A stream has no length of its own, so the store's header stays.
    let mut answer = reply(status, &[], Body::from_stream(futures::stream::iter([std::io::Result::Ok(bytes)])));
    *answer.headers_mut() = headers;
    answer
}
