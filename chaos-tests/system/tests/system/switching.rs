//! A team switches to Trine: it imports from running systems and from buckets, and compares the answers.
mod bucket;
mod compare;
mod day;
mod loki;
mod prometheus;
mod source;
mod tempo;
mod victoria;
