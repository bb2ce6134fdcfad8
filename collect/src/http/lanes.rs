//! Spreads the requests to one server over several HTTP/2 connections.
//!
//! hyper keeps one such connection for each server, and requests beyond the server's limit of streams wait. The many
//! targets of one blackbox exporter would then time out. Each lane is a pool of its own.
use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError};

/// Requests on one connection. RFC 9113 recommends that servers allow so many.
pub(super) const STREAMS_MAX: u32 = 100;

/// Counts of the running requests, by server and lane. No count is 0.
#[derive(Clone, Default)]
pub(super) struct Lanes(Arc<Mutex<HashMap<(String, usize), u32>>>);

/// The place of one request in a lane, until it is dropped.
pub(super) struct Seat {
    lanes: Lanes,
    key: (String, usize),
}

impl Lanes {
    /// Takes a seat in the first lane that has room for this server.
    pub(super) fn enter(&self, server: &str) -> Seat {
        let mut counts = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let mut key = (server.to_owned(), 0);
        while counts.get(&key) == Some(&STREAMS_MAX) {
            key.1 += 1;
        }
        *counts.entry(key.clone()).or_default() += 1;
        Seat { lanes: self.clone(), key }
    }
}

impl Seat {
    pub(super) fn lane(&self) -> usize {
        self.key.1
    }
}

impl Drop for Seat {
    fn drop(&mut self) {
        let mut counts = self.lanes.0.lock().unwrap_or_else(PoisonError::into_inner);
        match counts.get_mut(&self.key) {
            Some(count) if *count > 1 => *count -= 1,
            _ => drop(counts.remove(&self.key)),
        }
    }
}
