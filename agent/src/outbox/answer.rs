//! The meaning of a receiver's answer.
use std::time::Duration;

use http::header::{DATE, RETRY_AFTER};
use http::{HeaderMap, StatusCode};
use trine_api::decode::wire::Field;

use super::protocol::Protocol;
use super::push::first_two;

/// Loki's status for a tenant whose ingestion is blocked. It looks like a success, but nothing is stored.
const BLOCKED: u16 = 260;
/// Length of a receiver's words in the status, the log and the file of refused lines.
const SUMMARY_BYTES_MAX: usize = 512;

/// An answer, whose body may be cut.
#[derive(Clone, Debug)]
pub(super) struct Answer {
    pub(super) status: StatusCode,
    pub(super) headers: HeaderMap,
    pub(super) body: Vec<u8>,
}

/// The next step for a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    Stored,
    /// The receiver objects to some or all of the content, or to the request as such.
    Refused,
    TooLarge,
    RateLimited,
    /// The same request may succeed later, or once an operator has acted.
    Retry,
}

impl Answer {
    pub(super) fn verdict(&self) -> Verdict {
        match self.status.as_u16() {
            BLOCKED => Verdict::Retry,
            200..300 => Verdict::Stored,
            400 | 422 => Verdict::Refused,
            413 => Verdict::TooLarge,
            429 => Verdict::RateLimited,
            _ => Verdict::Retry,
        }
    }

    /// Whether the receiver does not serve the path of the request.
    pub(super) fn lacks_path(&self) -> bool {
        matches!(self.status, StatusCode::NOT_FOUND | StatusCode::METHOD_NOT_ALLOWED)
    }

    /// The receiver's words. OTLP wraps them in a `google.rpc.Status`, but a proxy in front of it does not.
    pub(super) fn text(&self, protocol: Protocol) -> String {
        let wrapped = || first_two(&self.body).ok()?[1]?.bytes();
        String::from_utf8_lossy(protocol.is_otlp().then(wrapped).flatten().unwrap_or(&self.body)).into_owned()
    }

    /// The pause that the receiver asks for. A date counts from the answer's own `Date`, or else from `now_ns`.
    pub(super) fn retry_after(&self, now_ns: i64) -> Option<Duration> {
        let header = |name| Some(self.headers.get(name)?.to_str().ok()?.trim());
        let date_s = |text| Some(jiff::fmt::rfc2822::DateTimeParser::new().parse_timestamp(text).ok()?.as_second());
        let asked = header(RETRY_AFTER)?;
        let seconds = asked.parse().ok().or_else(|| {
            let now_s = header(DATE).and_then(date_s).unwrap_or(now_ns / 1_000_000_000);
            u64::try_from(date_s(asked)? - now_s).ok()
        });
        seconds.map(Duration::from_secs)
    }

    /// Samples and histograms that a receiver of remote write 2.0 has stored.
    pub(super) fn written(&self) -> Option<u64> {
        let count = |name| self.headers.get(name)?.to_str().ok()?.parse::<u64>().ok();
        let histograms = count("x-prometheus-remote-write-histograms-written").unwrap_or_default();
        Some(count("x-prometheus-remote-write-samples-written")?.saturating_add(histograms))
    }
}

/// Number of the rejected items in the body of an OTLP success, and the reason. `None` if all are stored.
pub(super) fn partial_success(body: &[u8]) -> Option<(u64, String)> {
    let [Some(Field::Varint(rejected @ 1..)), message] = first_two(first_two(body).ok()?[0]?.bytes()?).ok()? else {
        return None;
    };
    Some((rejected, String::from_utf8_lossy(message.and_then(Field::bytes).unwrap_or_default()).into_owned()))
}

/// The start of a text, on one line.
pub(super) fn summary(text: &str) -> String {
    let text = text.trim();
    let start = text[..text.floor_char_boundary(SUMMARY_BYTES_MAX)].replace(char::is_control, " ");
    if text.len() > SUMMARY_BYTES_MAX { start + "…" } else { start }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn retry_after_is_seconds_or_a_date() {
        let after = |headers: &[(&'static str, &str)]| {
            let headers = headers.iter().map(|(name, value)| (name.parse().unwrap(), value.parse().unwrap())).collect();
            let answer = Answer { status: StatusCode::TOO_MANY_REQUESTS, headers, body: Vec::new() };
            answer.retry_after(20_000_000_000).map(|pause| pause.as_secs())
        };
        let minute = ("retry-after", "Thu, 01 Jan 1970 00:01:00 GMT");
        assert_eq!(after(&[("retry-after", "7")]), Some(7));
        assert_eq!(after(&[minute]), Some(40));
        assert_eq!(after(&[minute, ("date", "Thu, 01 Jan 1970 00:00:55 GMT")]), Some(5));
        assert_eq!(after(&[minute, ("date", "Thu, 01 Jan 1970 00:02:00 GMT")]), None);
        assert_eq!(after(&[("retry-after", "soon")]), None);
        assert_eq!(after(&[]), None);
    }
}
