//! Reads from a receiver's refusal what it has done with the request. Only its texts tell that.
use http::StatusCode;

/// Mimir answers so in place of 429, if it is told to.
const OVERLOADED: u16 = 529;
/// Tries after which a request is taken to exceed the burst size of a rate limit. Cortex does not name that size.
const RATE_LIMITED_TRIES_MAX: u64 = 10;
/// Texts of receivers that have kept the good series: Mimir, the ingesters of Cortex, and its distributors.
const KEPT_OTHERS: [&str; 16] = [
    "err-mimir-",
    ". timestamp=",
    "series limit of",
    "sample invalid label",
    "sample invalid metric name",
    "sample missing metric name",
    "series has too many labels",
    "label name too long",
    "label value too long for metric",
    "labels size bytes exceeded",
    "duplicate label name: ",
    "timestamp too old: ",
    "timestamp too new: ",
    "exemplar missing labels",
    "exemplar missing timestamp",
    "exemplar combined labelset too long",
];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    /// The answer is not about the samples. So a wrong password or path loses nothing until it is corrected.
    Retry,
    /// A smaller request may pass.
    TooLarge,
    /// Further requests would deliver nothing more, or the entry forbids them.
    Final,
    /// The receiver may have refused good series together with a bad one, as Prometheus does.
    AllRefused,
}

/// A request that was not accepted.
pub(super) struct Refusal<'a> {
    pub(super) status: StatusCode,
    pub(super) text: &'a str,
    /// Number of the earlier tries.
    pub(super) attempt: u64,
    pub(super) has_several_series: bool,
}

impl Refusal<'_> {
    pub(super) fn verdict(&self, retries_429: bool) -> Verdict {
        let says = |words: &str| self.text.contains(words);
        match self.status.as_u16() {
            413 => Verdict::TooLarge,
            429 | OVERLOADED if says("burst size limit") => Verdict::TooLarge,
            // A limit of series lasts, and all later samples would wait behind this request.
            429 | OVERLOADED if says("err-mimir-max-active-series") || says("series limit") => Verdict::Final,
            429 if !retries_429 => Verdict::Final,
            429 | OVERLOADED
                if says("ingestion rate limit")
                    && self.has_several_series
                    && self.attempt >= RATE_LIMITED_TRIES_MAX =>
            {
                Verdict::TooLarge
            }
            // Thanos keeps the good samples.
            409 => Verdict::Final,
            400 | 422 if says("err-mimir-distributor-max-write-") => Verdict::TooLarge,
            400 | 422 if KEPT_OTHERS.into_iter().any(says) => Verdict::Final,
            400 | 422 => Verdict::AllRefused,
            _ => Verdict::Retry,
        }
    }

    /// Whether the answer fits samples that the receiver has already.
    pub(super) fn is_conflict(&self) -> bool {
        self.status == StatusCode::CONFLICT
            || ["out of order", "out-of-order", "duplicate"].iter().any(|words| self.text.contains(words))
    }
}
