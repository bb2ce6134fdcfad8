//! Finds the samples for whose time the cluster has another value. It acknowledges most of them, and shows the old value.
//!
//! The series of each request are read before it is sent. For new data, that answer is empty.
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::time::Duration;

use prost::Message;
use trine_protocol::remote_read::ReadResponse;
use trine_protocol::remote_write::{TimeSeries, v2};
use trine_store::index::Matcher;

use super::ImportFlags;
use super::sender::Sender;
use crate::client::Failure;
use crate::client::remote::Remote;
use crate::error::Error;
use crate::transfer::Range;
use crate::transfer::remote_read::{self, Form};

const RETRY_FOR: Duration = Duration::from_secs(10);
/// Max size of a compressed answer.
const ANSWER_BYTES_MAX: usize = 8 << 20;
/// Max bytes of the values that one matcher lists.
const VALUES_BYTES_MAX: usize = 16 << 10;
const NAME: &str = "__name__";

type Labels<'a> = BTreeMap<&'a str, &'a str>;

/// A series of a request. A native histogram stands here with its sum.
struct Series<'r> {
    labels: Labels<'r>,
    /// Unix ms and value.
    samples: Vec<(i64, f64)>,
}

/// Reads the samples that the tenant has.
pub(super) struct StoredSamples {
    trine: Remote,
    /// The labels that remote read adds to each series.
    external: Vec<(String, String)>,
}

impl StoredSamples {
    pub(super) fn new(flags: &ImportFlags, sender: &Sender) -> Result<Self, Error> {
        let config = sender.get("/api/v1/status/config").unwrap_or_default();
        let external = remote_read::external_labels(config["data"]["yaml"].as_str().unwrap_or_default());
        Ok(Self { trine: Remote::trine(&flags.url, &flags.sign_in, flags.tenant.as_deref(), RETRY_FOR)?, external })
    }

    /// Counts the samples of a request's body that stored ones would shadow.
    pub(super) async fn shadowed(&self, body: &[u8]) -> Result<u64, Failure> {
        let request: v2::Request = self.decode(body)?;
        let series = series_of(&request);
        let mut left = vec![&series[..]];
        let mut count = 0;
        while let Some(sent) = left.pop() {
            let matchers = selector(sent);
            let is_narrow = sent.len() <= 1 || matchers.iter().any(|matcher| matcher.name == NAME);
            let stored = if is_narrow { Some(self.read(sent, matchers).await) } else { None };
            match stored {
                Some(Ok(stored)) => count += differing(sent, &stored, &self.external),
                Some(Err(failure)) if sent.len() <= 1 || failure.is_temporary() || !failure.wants_less() => {
                    return Err(failure);
                }
                _ => left.extend(sent.chunks(sent.len().div_ceil(2))),
            }
        }
        Ok(count)
    }

    async fn read(&self, sent: &[Series<'_>], matchers: Vec<Matcher>) -> Result<Vec<TimeSeries>, Failure> {
        let times = sent.iter().flat_map(|series| &series.samples).map(|(time_ms, _)| *time_ms);
        let Some((start_ms, end_ms)) = times.clone().min().zip(times.max()) else { return Ok(Vec::new()) };
        let request = remote_read::request(
            self.trine.post("/api/v1/read"),
            &[matchers],
            Range { start_ms, end_ms },
            Form::Samples,
        );
        let answer: ReadResponse = self.decode(&self.trine.fetch(request, ANSWER_BYTES_MAX).await?.body)?;
        Ok(answer.results.into_iter().flat_map(|result| result.timeseries).collect())
    }

    fn decode<M: Message + Default>(&self, body: &[u8]) -> Result<M, Failure> {
        let fits = snap::raw::decompress_len(body).is_ok_and(|bytes| bytes <= 8 * ANSWER_BYTES_MAX);
        let bytes = fits.then(|| snap::raw::Decoder::new().decompress_vec(body).ok()).flatten();
        bytes
            .and_then(|bytes| M::decode(&bytes[..]).ok())
            .ok_or_else(|| self.trine.incomplete("it is too large or damaged"))
    }
}

fn series_of(request: &v2::Request) -> Vec<Series<'_>> {
    let symbol = |number: u32| request.symbols.get(number as usize).map_or("", String::as_str);
    let one = |series: &v2::TimeSeries| {
        let labels = series.labels_refs.as_chunks().0.iter().map(|[name, value]| (symbol(*name), symbol(*value)));
        let floats = series.samples.iter().map(|sample| (sample.timestamp, sample.value.unwrap_or_default()));
        let samples = floats.chain(series.histograms.iter().map(|one| (one.timestamp, one.sum))).collect();
        Series { labels: labels.filter(|(_, value)| !value.is_empty()).collect(), samples }
    };
    request.timeseries.iter().map(one).collect()
}

/// Matchers that all of some series satisfy. A label with too many values has none.
fn selector(sent: &[Series<'_>]) -> Vec<Matcher> {
    let names = sent.iter().take(1).flat_map(|first| first.labels.keys());
    let matcher = |name: &&str| {
        let values: BTreeSet<&str> =
            sent.iter().map(|series| series.labels.get(name).copied().unwrap_or_default()).collect();
        let bytes: usize = values.iter().map(|value| value.len() + 1).sum();
        (bytes <= VALUES_BYTES_MAX).then(|| Matcher::any_of(*name, values))
    };
    names.filter_map(matcher).collect()
}

fn differing(sent: &[Series<'_>], stored: &[TimeSeries], external: &[(String, String)]) -> u64 {
    let mut values: HashMap<Labels<'_>, HashMap<i64, f64>> = HashMap::new();
    for series in stored {
        let own = values.entry(series.labels.iter().map(|label| (&*label.name, &*label.value)).collect()).or_default();
        own.extend(series.samples.iter().map(|sample| (sample.timestamp, sample.value)));
        own.extend(series.histograms.iter().map(|histogram| (histogram.timestamp, histogram.sum)));
    }
    let added = external.iter().map(|(name, value)| (&**name, &**value)).filter(|(_, value)| !value.is_empty());
    let mut count = 0;
    for series in sent {
        let mut shown: Labels<'_> = added.clone().collect();
        shown.extend(&series.labels);
        let Some(old) = values.get(&shown) else { continue };
        let differs = |(time_ms, new): &&(i64, f64)| {
            old.get(time_ms).is_some_and(|old| old != new && !(old.is_nan() && new.is_nan()))
        };
        count += series.samples.iter().filter(differs).count() as u64;
    }
    count
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_another_value_of_the_same_series_and_time_shadows() {
        let sent = [Series { labels: [(NAME, "m")].into(), samples: vec![(1, 1.0), (2, f64::NAN)] }];
        let external = [("dc".to_owned(), "eu".to_owned())];
        for (dc, value, time_ms, count) in
            [("eu", 7.0, 1, 1), ("eu", 1.0, 1, 0), ("eu", f64::NAN, 2, 0), ("eu", 7.0, 3, 0), ("us", 7.0, 1, 0)]
        {
            let stored = [TimeSeries::of(&[(NAME, "m"), ("dc", dc)], value, time_ms)];
            assert_eq!(differing(&sent, &stored, &external), count, "{dc} {value} {time_ms}");
        }
    }
}
