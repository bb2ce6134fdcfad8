//! Messages of streamed answers: joined while they wait, and split into sizes that clients take.
use std::collections::HashMap;

use prost::Message;

use crate::error::ApiError;
use crate::tempo::pb;

/// Largest message that clients take by default.
const CLIENT_BYTES_MAX: usize = 4 << 20;
/// Messages are split at this size.
const MESSAGE_BYTES_MAX: usize = CLIENT_BYTES_MAX / 4;

/// A part of an answer, or all of it.
pub(super) trait Update: Sized + Send + Sync + 'static {
    fn has_results(&self) -> bool;

    fn metrics(&mut self) -> &mut Option<pb::SearchMetrics>;

    /// Adds the results of the update before this one, which are about newer times.
    fn absorb(&mut self, earlier: Self);

    /// Cuts the update into messages. Each has the metrics, and the last one has status and message.
    fn split(self) -> Vec<Self>;
}

/// Takes lists of bounded size from the front of `items`, until the rest is such a list, too.
fn overflow<T: Message>(items: &mut Vec<T>) -> impl Iterator<Item = Vec<T>> + use<T> {
    let mut full = Vec::new();
    let mut bytes = 0;
    for item in std::mem::take(items) {
        let len = prost::encoding::message::encoded_len(1, &item);
        if bytes + len > MESSAGE_BYTES_MAX && !items.is_empty() {
            full.push(std::mem::take(items));
            bytes = 0;
        }
        bytes += len;
        items.push(item);
    }
    full.into_iter()
}

impl Update for pb::SearchResponse {
    fn has_results(&self) -> bool {
        !self.traces.is_empty()
    }

    fn metrics(&mut self) -> &mut Option<pb::SearchMetrics> {
        &mut self.metrics
    }

    fn absorb(&mut self, earlier: Self) {
        self.traces.splice(..0, earlier.traces);
    }

    fn split(mut self) -> Vec<Self> {
        let metrics = self.metrics;
        overflow(&mut self.traces).map(|traces| Self { traces, metrics, warnings: Vec::new() }).chain([self]).collect()
    }
}

impl Update for pb::QueryRangeResponse {
    fn has_results(&self) -> bool {
        !self.series.is_empty()
    }

    fn metrics(&mut self) -> &mut Option<pb::SearchMetrics> {
        &mut self.metrics
    }

    fn absorb(&mut self, earlier: Self) {
        let key = |series: &pb::TimeSeries| series.labels.iter().map(Message::encode_to_vec).collect::<Vec<_>>();
        let places: HashMap<_, usize> = self.series.iter().map(key).zip(0..).collect();
        for series in earlier.series {
            match places.get(&key(&series)) {
                Some(place) => self.series[*place].samples.extend(series.samples),
                None => self.series.push(series),
            }
        }
    }

    fn split(mut self) -> Vec<Self> {
        let metrics = self.metrics;
        overflow(&mut self.series).map(|series| Self { series, metrics, ..Self::default() }).chain([self]).collect()
    }
}

impl Update for pb::QueryInstantResponse {
    fn has_results(&self) -> bool {
        !self.series.is_empty()
    }

    fn metrics(&mut self) -> &mut Option<pb::SearchMetrics> {
        &mut self.metrics
    }

    fn absorb(&mut self, earlier: Self) {
        self.series.extend(earlier.series);
    }

    /// Keeps the update whole, because Grafana takes the last message of an instant query for the whole answer.
    fn split(self) -> Vec<Self> {
        vec![self]
    }
}

/// Refuses an instant answer that does not fit into one message.
pub(super) fn check_one_message(answer: &pb::QueryInstantResponse) -> Result<(), ApiError> {
    let bytes = answer.encoded_len();
    if bytes <= CLIENT_BYTES_MAX {
        return Ok(());
    }
    Err(ApiError::TooLarge(format!(
        "the answer has {} series in {bytes} bytes, and a streamed instant query may have {CLIENT_BYTES_MAX} bytes; group by \
         fewer attributes, add topk, or turn streaming off",
        answer.series.len()
    )))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn big_answers_are_split_and_keep_their_metrics() {
        let trace =
            pb::TraceSearchMetadata { root_trace_name: "x".repeat(300_000), ..pb::TraceSearchMetadata::default() };
        let metrics = Some(pb::SearchMetrics { total_jobs: 2, ..pb::SearchMetrics::default() });
        let parts = pb::SearchResponse { traces: vec![trace; 10], metrics, warnings: Vec::new() }.split();
        assert!(parts.len() >= 3 && parts.iter().all(|p| p.metrics.is_some() && p.encoded_len() < 2 << 20));
        assert_eq!(parts.iter().map(|p| p.traces.len()).sum::<usize>(), 10);
        assert_eq!(pb::SearchResponse::default().split().len(), 1);
    }

    #[test]
    fn warnings_have_their_format() {
        let response = pb::SearchResponse { warnings: vec!["w".to_owned()], ..pb::SearchResponse::default() };
        assert_eq!(response.encode_to_vec(), b"\xc2\x3e\x01w");
    }

    #[test]
    fn joined_updates_have_each_series_once_and_in_order_of_time() {
        let update = |times: &[i64]| {
            let samples = times.iter().map(|&timestamp_ms| pb::Sample { timestamp_ms, value: 1.0 }).collect();
            pb::QueryRangeResponse {
                series: vec![pb::TimeSeries { samples, ..Default::default() }],
                ..Default::default()
            }
        };
        let mut later = update(&[1, 2]);
        later.absorb(update(&[3]));
        assert_eq!(later, update(&[1, 2, 3]));
    }
}
