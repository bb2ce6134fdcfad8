//! Bodies of write requests, in sizes that pass a proxy. A body that is too large is cut into [`halves`].
mod halves;

use bytes::Bytes;

use super::remote_write::{self, Counts};

/// Size before compression at which a sender stops adding to a request. Its last addition then seldom exceeds [`BYTES_MAX`].
pub(crate) const FULL_BYTES: usize = 768 << 10;
/// Max size of a body with several facts. By default, nginx refuses more than 1 MiB.
const BYTES_MAX: usize = 1_000_000;
/// Refusals lower the max size down to this. Smaller bodies are halved only when they are refused themselves.
const BYTES_MIN: usize = 4 << 10;
/// The remedy for a single fact that is answered with 413.
pub(crate) const TOO_LARGE_ADVICE: &str =
    "raise the max size of a request in the proxy, such as nginx's client_max_body_size";

#[derive(Clone, Copy, Debug)]
pub(crate) enum Format {
    /// Remote write 2.0.
    Samples,
    /// Loki's push in JSON.
    Lines,
    /// OTLP's protobuf.
    Spans,
}

impl Format {
    pub(crate) fn path(self) -> &'static str {
        match self {
            Self::Samples => "/api/v1/write",
            Self::Lines => "/loki/api/v1/push",
            Self::Spans => "/v1/traces",
        }
    }

    pub(crate) fn headers(self) -> &'static [(&'static str, &'static str)] {
        match self {
            Self::Samples => &remote_write::HEADERS,
            Self::Lines => &[("content-type", "application/json")],
            Self::Spans => &[("content-type", "application/x-protobuf")],
        }
    }
}

/// Cheap to clone.
#[derive(Clone, Debug)]
pub(crate) struct Body {
    pub(crate) format: Format,
    pub(crate) bytes: Bytes,
    /// Number of its samples, lines or spans.
    pub(crate) facts: u64,
    pub(crate) exemplars: u64,
}

impl Body {
    pub(crate) fn new(format: Format, bytes: Vec<u8>, facts: u64) -> Self {
        Self { format, bytes: bytes.into(), facts, exemplars: 0 }
    }

    pub(crate) fn of_samples((bytes, counts): (Vec<u8>, Counts)) -> Self {
        Self { exemplars: counts.exemplars, ..Self::new(Format::Samples, bytes, counts.samples) }
    }
}

/// The parts of a body that are still to be sent, and the max size that the receiver is known to take.
#[derive(Debug)]
pub(crate) struct Bodies {
    /// The next part is the last one.
    left: Vec<Body>,
    bytes_max: usize,
}

impl Default for Bodies {
    fn default() -> Self {
        Self { left: Vec::new(), bytes_max: BYTES_MAX }
    }
}

impl Bodies {
    /// Makes a body the next one.
    pub(crate) fn push(&mut self, body: Body) {
        self.left.push(body);
    }

    /// The next part. Only a single fact exceeds the max size.
    pub(crate) fn pop(&mut self) -> Option<Body> {
        loop {
            let body = self.left.pop()?;
            if body.bytes.len() <= self.bytes_max || !self.push_halves(&body) {
                return Some(body);
            }
        }
    }

    /// Puts the halves of a part back that was answered with 413, and keeps later ones smaller. Returns false for a single fact.
    pub(crate) fn halve(&mut self, refused: &Body) -> bool {
        let has_halves = self.push_halves(refused);
        if has_halves {
            self.bytes_max = (refused.bytes.len() / 4 * 3).clamp(BYTES_MIN, self.bytes_max);
        }
        has_halves
    }

    fn push_halves(&mut self, body: &Body) -> bool {
        let Some([first, second]) = halves::halves(body) else { return false };
        self.left.extend([second, first]);
        true
    }
}
