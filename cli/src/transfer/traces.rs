//! All traces of a range, through Tempo's API of a Tempo or a cluster.
//!
//! That API has no cursor, and a [`search`] returns any traces up to its limit. So the range is cut into [`windows`] whose pages
//! are not full, and each trace is read by a [`lookup`] of its id.
mod listing;
mod lookup;
mod search;
mod texts;
mod windows;

pub(crate) use self::listing::Listed;
pub(crate) use self::lookup::{Lookup, SpanKey, Trace};
pub(crate) use self::search::Search;
pub(crate) use self::windows::{Order, Window, Windows};

pub(crate) const NS_PER_S: u64 = 1_000_000_000;
const PROTOBUF: &str = "application/protobuf";

/// A time of a span in Unix ms.
pub(crate) fn ms_of(time_ns: u64) -> i64 {
    (time_ns / 1_000_000) as i64
}
