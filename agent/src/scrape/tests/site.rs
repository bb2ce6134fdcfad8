//! Servers on loopback: targets with pages, and a receiver of remote write.
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};

use prost::Message;
use trine_protocol::remote_write::{Metadata, TimeSeries, WriteRequest};
use trine_test_kit::mock::{Mock, Response, reply};

use crate::line::Labels;
use crate::targets::tests::eventually;

/// Answers with a page in Prometheus' text format.
pub(super) fn text_page(text: String) -> Response {
    reply(200, &[("content-type", "text/plain; version=0.0.4")], text)
}

/// Questions about a received series.
pub(super) trait Series {
    fn labels(&self) -> Labels;
    fn has(&self, name: &str, value: &str) -> bool;
    fn is(&self, name: &str, value: f64) -> bool;
}

impl Series for TimeSeries {
    fn labels(&self) -> Labels {
        self.labels.iter().map(|label| (label.name.clone(), label.value.clone())).collect()
    }

    fn has(&self, name: &str, value: &str) -> bool {
        self.labels.iter().any(|label| label.name == name && label.value == value)
    }

    fn is(&self, name: &str, value: f64) -> bool {
        self.has("__name__", name) && self.samples.iter().any(|sample| sample.value.to_bits() == value.to_bits())
    }
}

/// Everything that a receiver has taken.
#[derive(Default)]
pub(super) struct Received {
    /// Each with the tenant of its request.
    pub(super) series: Vec<(Option<String>, TimeSeries)>,
    pub(super) metadata: Vec<Metadata>,
    pub(super) request_bytes_max: usize,
}

pub(super) struct Receiver {
    pub(super) site: Mock,
    pub(super) received: Arc<Mutex<Received>>,
    pub(super) is_away: Arc<AtomicBool>,
}

impl Receiver {
    pub(super) fn start() -> Self {
        let (received, is_away) = (Arc::<Mutex<Received>>::default(), Arc::<AtomicBool>::default());
        let (all, refuses) = (received.clone(), is_away.clone());
        let site = Mock::start(move |request| {
            if refuses.load(Ordering::Relaxed) {
                return reply(503, &[], "");
            }
            assert_eq!(request.path, "/api/v1/write");
            let body = snap::raw::Decoder::new().decompress_vec(&request.body).unwrap();
            let WriteRequest { timeseries: series, metadata } = WriteRequest::decode(&*body).unwrap();
            assert!(series.iter().all(|series| series.labels.is_sorted_by(|a, b| a.name < b.name)));
            let (mut all, tenant) = (
                all.lock().unwrap(),
                request.headers.get("x-scope-orgid").map(|name| name.to_str().unwrap().to_owned()),
            );
            all.series.extend(series.into_iter().map(|series| (tenant.clone(), series)));
            all.metadata.extend(metadata);
            all.request_bytes_max = all.request_bytes_max.max(body.len());
            reply(200, &[], "")
        });
        Self { site, received, is_away }
    }

    pub(super) fn all(&self, matches: impl Fn(&TimeSeries) -> bool) -> Vec<TimeSeries> {
        let received = self.received.lock().unwrap();
        received.series.iter().map(|(_, series)| series).filter(|series| matches(series)).cloned().collect()
    }

    /// Waits for a series that matches.
    pub(super) async fn first(&self, what: &str, matches: impl Fn(&TimeSeries) -> bool) -> TimeSeries {
        eventually(what, || self.all(&matches).into_iter().next()).await
    }
}
