//! Document of `/trine/v1/usage`: a tenant's bytes by metric, stream and operation, beside their readers.
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// Route of the report. Its parameters are `signal`, `unread` and `limit`.
pub const USAGE_PATH: &str = "/trine/v1/usage";
/// Queries with this header do not count as reads.
pub const IGNORE_USAGE_HEADER: &str = "x-trine-ignore-usage";

/// The report of one tenant. All bytes are estimates for one replica.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(default)]
pub struct UsageReport {
    #[schema(required)]
    pub tenant: String,
    /// Clock of the node, Unix ms.
    #[schema(required)]
    pub now_ms: i64,
    /// Time whose queries are known. A row without a last read was not read in this time.
    #[schema(required)]
    pub observed_ms: i64,
    /// Whether a table of selectors was full, so that rows may have more readers.
    #[schema(required)]
    pub overflowed: bool,
    /// Stored bytes of all rows, also of those that are not listed.
    #[schema(required)]
    pub bytes: u64,
    #[schema(required)]
    pub bytes_per_day: u64,
    /// Largest first, by bytes a day.
    #[schema(required)]
    pub rows: Vec<UsageRow>,
    /// Rows beyond the limit.
    #[schema(required)]
    pub more_rows: u64,
    /// Sentences about everything that the report may miss, an overflow too.
    #[schema(required)]
    pub warnings: Vec<String>,
}

/// A metric, the lines of a service with one level, or the spans of a service with one name.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(default)]
pub struct UsageRow {
    /// `metrics`, `logs` or `traces`.
    #[schema(required)]
    pub signal: String,
    /// The data in words, such as `frontend, GET /healthz`.
    #[schema(required)]
    pub what: String,
    /// A query of these data, in the signal's language.
    #[schema(required)]
    pub query: String,
    #[schema(required)]
    pub bytes: u64,
    #[schema(required)]
    pub bytes_per_day: u64,
    /// Part of the tenant's bytes a day, from 0 to 1.
    #[schema(required)]
    pub share: f64,
    /// Unix ms.
    #[schema(required)]
    pub last_read_ms: Option<i64>,
    /// All readers in words, such as `3 rules, 1 dashboard`.
    #[schema(required)]
    pub read_by: String,
    /// The latest ten readers.
    #[schema(required)]
    pub readers: Vec<Reader>,
    /// A line for a shell, which saves bytes of this row.
    #[schema(required)]
    pub command: String,
    /// The effect of the command, as a sentence.
    #[schema(required)]
    pub effect: String,
}

/// Somebody whose queries may have matched some data.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default)]
pub struct Reader {
    /// `rule`, `dashboard`, `token`, or `client` for queries without any of these.
    #[schema(required)]
    pub kind: String,
    /// Empty for a client.
    #[schema(required)]
    pub name: String,
    /// Reads, one for each selector of each query.
    #[schema(required)]
    pub count: u64,
    /// Unix ms.
    #[schema(required)]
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
