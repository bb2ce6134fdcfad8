//! Requests against a receiver that refuses all of a request for one of its series, as Prometheus does.
use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};

use proptest::prelude::*;
use trine_collect::config::{Duration, RemoteWriteConfig, Secret};
use trine_store::memory::Account;
use trine_test_kit::Mock;
use trine_test_kit::mock::reply;
use xxhash_rust::xxh3::xxh3_64;

use super::position::Position;
use super::receiver::Receiver;
use super::requests::{Amount, Encoded, EncodedSeries};
use crate::jobs::cursor::{self, Progress};

const STRETCH: Position = Position { sent_ms: 1, open_ms: 2, samples_max: 100 };

/// Hashes in 64 slots. The first slot needs several requests.
fn hashes() -> BTreeSet<u64> {
    (0..600u64).map(|n| xxh3_64(&n.to_le_bytes()) >> if n < 200 { 12 } else { 6 }).collect()
}

/// Series with two samples each, whose bytes are their hashes.
fn encoded(hashes: impl IntoIterator<Item = u64>) -> Encoded {
    let mut out = Encoded::new(Account::unbounded().open());
    for hash in hashes {
        let start = out.bytes.len();
        out.bytes.extend(hash.to_le_bytes());
        out.series.push(EncodedSeries {
            hash,
            bytes: start..start + 8,
            amount: Amount { samples: 2, ..Amount::default() },
        });
    }
    out
}

struct Strict {
    stored: Arc<Mutex<BTreeSet<u64>>>,
    receiver: Receiver,
    mock: Mock,
}

impl Strict {
    /// `refusal` gets the series of each request.
    fn start(refusal: impl Fn(&[u64]) -> Option<(u16, &'static str)> + Send + Sync + 'static) -> Self {
        let stored: Arc<Mutex<BTreeSet<u64>>> = Arc::default();
        let shared = stored.clone();
        let mock = Mock::start(move |request| {
            let plain = snap::raw::Decoder::new().decompress_vec(&request.body).unwrap();
            let series: Vec<u64> = plain.as_chunks().0.iter().copied().map(u64::from_le_bytes).collect();
            let mut stored = shared.lock().unwrap();
            let known = series.iter().any(|hash| stored.contains(hash)).then_some((400, "out of order sample"));
            let (status, text) = refusal(&series).or(known).unwrap_or((204, ""));
            // A gateway's timeout comes although the samples are stored.
            if matches!(status, 204 | 504) {
                stored.extend(series);
            }
            reply(status, &[], text)
        });
        let config = RemoteWriteConfig { url: Secret::new(format!("http://{}/", mock.address)), ..Default::default() };
        Self { stored, receiver: Receiver::new(1, config, Arc::default(), "c").unwrap(), mock }
    }

    /// Returns the series that the receiver has, and the samples that count as lost.
    async fn deliver(&self, encoded: Encoded, is_repeat: bool) -> (usize, u64) {
        self.receiver.deliver(encoded, STRETCH, is_repeat).await.unwrap();
        (self.stored.lock().unwrap().len(), self.receiver.state().failed.samples)
    }
}

#[tokio::test]
async fn a_repeat_in_other_batches_completes_a_stretch_that_was_sent_in_part() {
    let strict = Strict::start(|_| None);
    let first = encoded(hashes());
    let requests = first.cut(STRETCH.samples_max).requests;
    assert!(requests.iter().all(|request| request.len() <= 50));
    let delivered: Vec<u64> = requests.into_iter().step_by(2).flatten().map(|n| first.series[n].hash).collect();
    strict.stored.lock().unwrap().extend(&delivered);
    let (even, odd): (Vec<u64>, Vec<u64>) = hashes().into_iter().partition(|hash| hash >> 52 & 1 == 0);
    strict.deliver(encoded(even), true).await;
    assert_eq!(strict.deliver(encoded(odd), true).await, (600, 0));
    assert_eq!(strict.receiver.state().repeated, 2 * delivered.len() as u64);
}

#[tokio::test]
async fn a_refused_series_costs_no_other_one() {
    let bad = *hashes().first().unwrap();
    let strict = Strict::start(move |series| series.contains(&bad).then_some((400, "label too long")));
    assert_eq!(strict.deliver(encoded(hashes()), false).await, (599, 2));
    assert!(strict.receiver.state().trouble.as_ref().unwrap().1.contains("label too long"));
}

#[tokio::test]
async fn failures_of_the_receiver_lose_nothing() {
    for status in [401, 404, 429, 503, 504, 508] {
        let first = Mutex::new(Some((status, "")));
        let strict = Strict::start(move |_| first.lock().unwrap().take());
        assert_eq!(strict.deliver(encoded(hashes()), false).await, (600, 0), "{status}");
        assert!(strict.mock.requests().iter().any(|request| request.header("retry-attempt") == "1"));
    }
    let strict = Strict::start(|series| (series.len() > 3).then_some((413, "")));
    assert_eq!(strict.deliver(encoded(hashes()), false).await, (600, 0));
}

#[tokio::test]
async fn a_receiver_that_refuses_everything_gets_a_bounded_number_of_requests() {
    for (text, requests_max) in [("no", 2 * (80 + 256)), ("too old (err-mimir-sample-timestamp-too-old)", 20)] {
        let strict = Strict::start(move |_| Some((400, text)));
        assert_eq!(strict.deliver(encoded(hashes()), false).await, (0, 1200));
        assert!(strict.mock.requests().len() <= requests_max, "{}", strict.mock.requests().len());
    }
}

#[tokio::test]
async fn samples_beyond_the_age_limit_are_counted_and_not_sent() {
    let mut strict = Strict::start(|_| None);
    strict.receiver.config.queue_config.sample_age_limit = Duration(60_000);
    assert_eq!(strict.deliver(encoded(hashes()), false).await, (0, 0));
    assert_eq!(strict.receiver.state().too_old, 1200);
}

#[test]
fn a_position_keeps_its_bytes() {
    assert_eq!(cursor::key(Position::KIND, 7)[..], [0x80, 1, 7, 0, 0, 0, 0, 0, 0, 0]);
    let bytes = [1, 1, 0, 0, 0, 0, 0, 0, 0, 2, 0, 0, 0, 0, 0, 0, 0, 100, 0, 0, 0, 0, 0, 0, 0];
    assert_eq!((&STRETCH.to_register()[..], Position::from_register(&bytes).unwrap()), (&bytes[..], STRETCH));
}

proptest! {
    #[test]
    fn any_bytes_are_a_position_or_an_error(version in 0..3u8, rest in prop::collection::vec(any::<u8>(), 0..40)) {
        let bytes = [&[version], &rest[..]].concat();
        match Position::from_register(&bytes) {
            Ok(position) => prop_assert!(bytes.starts_with(&position.to_register())),
            Err(_) => prop_assert!(version != 1 || rest.len() < 24),
        }
    }
}
