//! Label matchers and the inverted index, shared by the series of metrics and the streams of logs.
mod kept;
mod label_index;
mod matcher;
mod order;
mod pattern;
mod restriction;
mod select;

pub use label_index::LabelIndex;
pub(crate) use label_index::postings_bytes;
pub use matcher::{MatchOp, Matcher, MatcherError};
pub use order::compare_labels;
pub(crate) use pattern::has_prefix;
pub(crate) use restriction::read_matcher;
pub use restriction::{Restriction, Selector};
pub use select::{Postings, matches_labels, select};
pub(crate) use select::{SeeValue, select_with};
