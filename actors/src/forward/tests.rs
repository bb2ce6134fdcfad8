//! Requests against a receiver that refuses all of a request for one of its series, as Prometheus does.
use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};

use prost::Message;
use trine_collect::config::{Duration, RemoteWriteConfig, Secret};
use trine_protocol::remote_write::{Sample, TimeSeries, WriteRequest};
use trine_store::memory::Account;
use trine_store::model::STALE_NAN_BITS;
use trine_test_kit::Mock;
use trine_test_kit::mock::reply;
use xxhash_rust::xxh3::xxh3_64;

use super::encode;
use super::receiver::{Receiver, Stretch};
use super::requests::{Amount, Encoded, EncodedSeries};
use super::suspects::Standing;

const SAMPLES_MAX: u64 = 100;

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
            sent_hash: hash,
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
        self.receiver.deliver(encoded, Stretch { end_ms: 2, samples_max: SAMPLES_MAX, is_repeat }).await.unwrap();
        (self.stored.lock().unwrap().len(), self.receiver.state().failed.samples)
    }
}

#[tokio::test]
async fn a_repeat_in_other_batches_completes_a_stretch_that_was_sent_in_part() {
    let strict = Strict::start(|_| None);
    let first = encoded(hashes());
    let requests = first.cut(0..600, SAMPLES_MAX).requests;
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
        assert_eq!(strict.receiver.state().failure(None), None, "{status}");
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

#[tokio::test]
async fn a_limit_of_series_costs_no_second_request_and_stops_nothing() {
    let mimir = "the tenant exceeded the active series limit, set to 9 (err-mimir-max-active-series)";
    for (status, text) in [
        (429, mimir),
        (529, mimir),
        (429, "tenant is above active series limit"),
        (400, "user=a: per-user series limit of 9 exceeded, please contact administrator to raise it"),
        (400, "user=a: per-metric series limit of 9 exceeded for metric m"),
        (400, "user=a: err: out of bounds. timestamp=2027-01-01T00:00:00Z, series={a=\"b\"}"),
        (400, "series has too many labels (actual: 31, limit: 30) series: 'm'"),
    ] {
        let over: BTreeSet<u64> = hashes().into_iter().step_by(20).collect();
        let strict =
            Strict::start(move |series| series.iter().any(|hash| over.contains(hash)).then_some((status, text)));
        strict.deliver(encoded(hashes()), false).await;
        let requests = encoded(hashes()).cut(0..600, SAMPLES_MAX).requests;
        assert_eq!(strict.mock.requests().len(), requests.len(), "{text}");
        assert!(strict.receiver.state().failure(None).unwrap().starts_with("has lost samples"), "{text}");
    }
}

#[tokio::test]
async fn a_request_beyond_the_burst_size_is_halved() {
    for text in [
        "the tenant exceeded the ingestion burst size limit, set to 60 (err-mimir-tenant-max-ingestion-rate)",
        "ingestion rate limit (10) exceeded while adding 100 samples and 0 metadata",
    ] {
        let mut strict = Strict::start(move |series| (series.len() > 30).then_some((429, text)));
        strict.receiver.config.queue_config.max_backoff = Duration(10);
        assert_eq!(strict.deliver(encoded(hashes()), false).await, (600, 0), "{text}");
    }
}

#[tokio::test]
async fn refused_series_are_remembered_until_the_receiver_accepts_them() {
    let bad: Arc<Mutex<BTreeSet<u64>>> = Arc::new(Mutex::new(hashes().into_iter().step_by(20).collect()));
    let shared = bad.clone();
    let strict = Strict::start(move |series| {
        let bad = shared.lock().unwrap();
        series.iter().any(|hash| bad.contains(hash)).then_some((400, "no"))
    });
    let stretch = async || {
        strict.stored.lock().unwrap().clear();
        let before = strict.mock.requests().len();
        let (stored, _) = strict.deliver(encoded(hashes()), false).await;
        (stored, strict.mock.requests().len() - before)
    };
    let good = hashes().into_iter().filter(|hash| !bad.lock().unwrap().contains(hash));
    let plain = encoded(good).cut(0..570, SAMPLES_MAX).requests.len();
    assert_eq!(stretch().await.0, 570);
    // A series that was refused only once does not suffer from the others.
    let healed = bad.lock().unwrap().pop_first().unwrap();
    assert_eq!(stretch().await, (571, plain + 30));
    let (stored, requests) = stretch().await;
    assert!(stored == 571 && requests <= plain + 2, "{stored} {requests}");
    assert_eq!(strict.receiver.state().suspects.standing(healed), Standing::Good);
    bad.lock().unwrap().clear();
    assert_eq!(stretch().await.0, 600);
}

#[test]
fn series_with_the_same_labels_become_one_in_the_order_of_time() {
    let stale = f64::from_bits(STALE_NAN_BITS);
    let series = |samples: &[(i64, f64)]| TimeSeries {
        samples: samples.iter().map(|&(timestamp, value)| Sample { value, timestamp }).collect(),
        ..TimeSeries::of(&[("__name__", "m")], 0.0, 0)
    };
    let part = |hash, samples: &[(i64, f64)]| {
        let bytes = WriteRequest::of(vec![series(samples)]).encode_to_vec();
        let series = vec![EncodedSeries { hash, sent_hash: 9, bytes: 0..bytes.len(), amount: Amount::default() }];
        Encoded { bytes, series, ..Encoded::new(Account::unbounded().open()) }
    };
    let parts =
        [part(2, &[(2, 2.0), (4, 4.0), (5, 50.0), (6, 6.0)]), part(1, &[(1, 1.0), (4, stale), (5, 5.0), (6, 6.0)])];
    let merged = encode::merged(&parts, &Account::unbounded()).unwrap();
    let expected = series(&[(1, 1.0), (2, 2.0), (4, 4.0), (5, 5.0), (6, 6.0)]);
    assert_eq!(WriteRequest::decode(&merged.plain(0..1)[..]).unwrap().timeseries, [expected]);
    assert_eq!((merged.series.len(), merged.clashing), (1, 1));
}
