//! Text of requests and replies: JSON, numbers, broken UTF-8, and advice on units. Pure.
pub(crate) mod json;
pub(crate) mod json_body;
pub(crate) mod number;
pub(crate) mod points;
pub(crate) mod units;
pub(crate) mod utf8;
