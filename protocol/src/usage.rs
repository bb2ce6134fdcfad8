//! Document of `/trine/v1/usage`: a tenant's bytes by metric, stream and operation, beside their readers.
use serde::{Deserialize, Serialize};

/// Route of the report. Its parameters are `signal`, `unread` and `limit`.
pub const USAGE_PATH: &str = "/trine/v1/usage";
/// Queries with this header do not count as reads.
pub const IGNORE_USAGE_HEADER: &str = "x-trine-ignore-usage";

/// The report of one tenant. All bytes are estimates for one replica.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct UsageReport {
    pub tenant: String,
    /// Clock of the node, Unix ms.
    pub now_ms: i64,
    /// Time whose queries are known. A row without a last read was not read in this time.
    pub observed_ms: i64,
    /// Whether a table of selectors was full, so that rows may have more readers.
    pub overflowed: bool,
    /// Stored bytes of all rows, also of those that are not listed.
    pub bytes: u64,
    pub bytes_per_day: u64,
    /// Largest first, by bytes a day.
    pub rows: Vec<UsageRow>,
    /// Rows beyond the limit.
    pub more_rows: u64,
    /// Sentences about everything that the report may miss, an overflow too.
    pub warnings: Vec<String>,
}

/// A metric, the lines of a service with one level, or the spans of a service with one name.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct UsageRow {
    /// `metrics`, `logs` or `traces`.
    pub signal: String,
    /// The data in words, such as `frontend, GET /healthz`.
    pub what: String,
    /// A query of these data, in the signal's language.
    pub query: String,
    pub bytes: u64,
    pub bytes_per_day: u64,
    /// Part of the tenant's bytes a day, from 0 to 1.
    pub share: f64,
    /// Unix ms.
    pub last_read_ms: Option<i64>,
    /// All readers in words, such as `3 rules, 1 dashboard`.
    pub read_by: String,
    /// The latest ten readers.
    pub readers: Vec<Reader>,
    /// A line for a shell, which saves bytes of this row.
    pub command: String,
    /// The effect of the command, as a sentence.
    pub effect: String,
}

/// Somebody whose queries may have matched some data.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Reader {
    /// `rule`, `dashboard`, `token`, or `client` for queries without any of these.
    pub kind: String,
    /// Empty for a client.
    pub name: String,
    /// Reads, one for each selector of each query.
    pub count: u64,
    /// Unix ms.
    pub last_read_ms: i64,
}

impl std::fmt::Display for Reader {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self.name.as_str() {
            "" => f.write_str("unnamed clients"),
            name => write!(f, "{} {name:?}", self.kind),
        }
    }
}
