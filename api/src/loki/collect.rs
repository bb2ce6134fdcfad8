//! The receiver of the streams and entries that the decoders find in a push body.
use std::borrow::Cow;
use std::fmt::Display;

use crate::ingest::log_entries::{Collector, Stream};

/// A node's [`Collector`], which documents the methods, or a relay. Entries follow their stream.
pub(super) trait Collect {
    type Stream;

    fn received(&mut self, lines: u64, bytes: usize);
    fn empty_stream(&mut self);
    fn unreadable_stream(&mut self, entries: u64, why: &str);
    fn no_stream(&mut self, why: &str);
    fn unreadable_entry(&mut self, stream: &Self::Stream, why: &dyn Display);
    fn stream(&mut self, pairs: Vec<(String, String)>, entries: u64) -> Option<Self::Stream>;
    fn entry(&mut self, stream: &Self::Stream, time_ns: i64, line: &str, metadata: &[(Cow<'_, str>, Cow<'_, str>)]);
}

impl Collect for Collector<'_> {
    type Stream = Stream;

    fn received(&mut self, lines: u64, bytes: usize) {
        Collector::received(self, lines, bytes);
    }

    fn empty_stream(&mut self) {
        Collector::empty_stream(self);
    }

    fn unreadable_stream(&mut self, entries: u64, why: &str) {
        Collector::unreadable_stream(self, entries, why);
    }

    fn no_stream(&mut self, why: &str) {
        Collector::no_stream(self, why);
    }

    fn unreadable_entry(&mut self, stream: &Stream, why: &dyn Display) {
        Collector::unreadable_entry(self, stream, why);
    }

    fn stream(&mut self, pairs: Vec<(String, String)>, entries: u64) -> Option<Stream> {
        Collector::stream(self, pairs, entries)
    }

    fn entry(&mut self, stream: &Stream, time_ns: i64, line: &str, metadata: &[(Cow<'_, str>, Cow<'_, str>)]) {
        Collector::entry(self, stream, time_ns, line, metadata);
    }
}
