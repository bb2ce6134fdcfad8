//! Documents of `/admin/v1/spread`.
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// Log streams that are spread over several slots, so that several shards share their load.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct AdminSpreads {
    /// Earliest entry time, in Unix ms, at which a new spread can begin.
    pub earliest_unix_ms: i64,
    /// Entry time, in Unix ms, before which the answering node knows all slots for good.
    pub settled_unix_ms: i64,
    /// Rate of one stream in one shard, in bytes per second, above which Trine spreads the stream by itself; 0 means never.
    pub bytes_per_second: u64,
    /// Spreads, oldest first. A stream has one row for each change.
    pub spreads: Vec<AdminSpread>,
}

/// Number of slots that the entries of a stream go to from a time on.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct AdminSpread {
    pub tenant: String,
    /// Labels of the stream, such as `{app="shop"}`.
    pub stream: String,
    /// Time of the first entry that is spread, in Unix ms, rounded up.
    pub from_unix_ms: i64,
    /// Time of the first entry that is spread, in Unix ns.
    pub from_unix_ns: i64,
    /// Number of slots. 1 means that the stream is no longer spread.
    pub slots: u16,
    /// Whether the spread applies to current entries.
    pub begun: bool,
}

/// Request to spread a stream.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct SpreadRequest {
    /// Tenant of the stream; `default` if absent.
    #[serde(default)]
    pub tenant: Option<String>,
    /// Labels of the stream as clients push them, such as `{app="shop"}`.
    pub stream: String,
    /// Number of slots, from 1 to 256. 1 ends a spread.
    pub slots: u16,
    /// Time of the first entry to spread, in Unix ms; as early as possible if absent.
    #[serde(default)]
    pub from_unix_ms: Option<i64>,
}
