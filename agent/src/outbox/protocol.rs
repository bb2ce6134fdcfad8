//! The protocols that an outbox sends, with their paths, headers and compression.
use std::io::{self, Read, Write};

use flate2::Compression;
use flate2::read::GzDecoder;
use flate2::write::GzEncoder;

/// Kind of a request. The numbers are on disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Protocol {
    LokiPush = 1,
    RemoteWrite1 = 2,
    RemoteWrite2 = 3,
    OtlpLogs = 4,
    OtlpMetrics = 5,
    OtlpTraces = 6,
}

impl Protocol {
    pub(super) const ALL: [Self; 6] =
        [Self::LokiPush, Self::RemoteWrite1, Self::RemoteWrite2, Self::OtlpLogs, Self::OtlpMetrics, Self::OtlpTraces];

    pub(super) fn from_number(number: u8) -> Option<Self> {
        Self::ALL.into_iter().find(|protocol| *protocol as u8 == number)
    }

    /// Word for logs and labels.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::LokiPush => "loki_push",
            Self::RemoteWrite1 | Self::RemoteWrite2 => "remote_write",
            Self::OtlpLogs => "otlp_logs",
            Self::OtlpMetrics => "otlp_metrics",
            Self::OtlpTraces => "otlp_traces",
        }
    }

    /// Path on a node of Trine. Loki has the same paths for logs.
    pub fn path(self) -> &'static str {
        match self {
            Self::LokiPush => "/loki/api/v1/push",
            Self::RemoteWrite1 | Self::RemoteWrite2 => "/api/v1/write",
            Self::OtlpLogs => "/otlp/v1/logs",
            Self::OtlpMetrics => "/v1/metrics",
            Self::OtlpTraces => "/v1/traces",
        }
    }

    pub(super) fn is_otlp(self) -> bool {
        matches!(self, Self::OtlpLogs | Self::OtlpMetrics | Self::OtlpTraces)
    }

    /// Whether the protocol carries logs.
    pub(super) fn has_streams(self) -> bool {
        matches!(self, Self::LokiPush | Self::OtlpLogs)
    }

    pub(super) fn headers(self) -> &'static [(&'static str, &'static str)] {
        const PROTOBUF: (&str, &str) = ("content-type", "application/x-protobuf");
        const SNAPPY: (&str, &str) = ("content-encoding", "snappy");
        const VERSION: &str = "x-prometheus-remote-write-version";
        match self {
            Self::LokiPush => &[PROTOBUF],
            Self::RemoteWrite1 => &[PROTOBUF, SNAPPY, (VERSION, "0.1.0")],
            Self::RemoteWrite2 => &[
                ("content-type", "application/x-protobuf;proto=io.prometheus.write.v2.Request"),
                SNAPPY,
                (VERSION, "2.0.0"),
            ],
            Self::OtlpLogs | Self::OtlpMetrics | Self::OtlpTraces => &[PROTOBUF, ("content-encoding", "gzip")],
        }
    }

    /// Appends the body that carries `message`. Equal messages give equal bodies.
    pub(super) fn compress(self, message: &[u8], out: &mut Vec<u8>) -> io::Result<()> {
        if self.is_otlp() {
            let mut encoder = GzEncoder::new(out, Compression::fast());
            encoder.write_all(message)?;
            return encoder.try_finish();
        }
        let start = out.len();
        out.resize(start + snap::raw::max_compress_len(message.len()), 0);
        let written = snap::raw::Encoder::new().compress(message, &mut out[start..])?;
        out.truncate(start + written);
        Ok(())
    }

    /// Size of the message in a body that [`Self::compress`] has made. Gzip has it in its last bytes.
    pub(super) fn message_bytes(self, body: &[u8]) -> usize {
        if self.is_otlp() {
            return body.last_chunk().map_or(0, |size| u32::from_le_bytes(*size) as usize);
        }
        snap::raw::decompress_len(body).unwrap_or_default()
    }

    /// The message in a body that [`Self::compress`] has made.
    pub(super) fn decompress(self, body: &[u8]) -> io::Result<Vec<u8>> {
        if !self.is_otlp() {
            return Ok(snap::raw::Decoder::new().decompress_vec(body)?);
        }
        let mut message = Vec::new();
        GzDecoder::new(body).read_to_end(&mut message)?;
        Ok(message)
    }
}
