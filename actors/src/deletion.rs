//! Carries out requests to delete series, log lines and traces, down to their last copies on each disk.
pub(crate) mod copies;
pub(crate) mod line_deletes;
pub(crate) mod series;
pub(crate) mod wiper;
