//! A receiver with limits on streams and rates. Its words are those of Trine and of Loki 3.
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};

use super::World;
use crate::outbox::mock::{Reply, Request};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Trine,
    Loki,
}

/// The limits of a receiver, and all that it has stored. A stream is its label `app`.
#[derive(Debug)]
pub(super) struct Store {
    kind: Kind,
    pub(super) streams_max: usize,
    pub(super) burst_bytes: usize,
    /// A stream that is over its rate.
    pub(super) hot: Option<&'static str>,
    /// Texts by tenant and stream, in the order of their first arrival.
    pub(super) streams: BTreeMap<(Option<String>, String), Vec<String>>,
}

#[derive(Clone)]
pub(super) struct Receiver(Arc<Mutex<Store>>);

impl Receiver {
    pub(super) fn start(world: &World, kind: Kind, streams_max: usize) -> Self {
        let store = Store { kind, streams_max, burst_bytes: usize::MAX, hot: None, streams: BTreeMap::new() };
        let store = Arc::new(Mutex::new(store));
        let own = store.clone();
        world.mock.answer_with(move |request| own.lock().unwrap().push(request));
        Self(store)
    }

    pub(super) fn store(&self) -> MutexGuard<'_, Store> {
        self.0.lock().unwrap()
    }

    pub(super) fn texts(&self, app: &str) -> Vec<String> {
        self.store().streams.get(&(None, app.to_owned())).cloned().unwrap_or_default()
    }

    pub(super) fn lines_count(&self) -> u64 {
        self.store().streams.values().map(|texts| texts.len() as u64).sum()
    }
}

impl Store {
    fn push(&mut self, request: &Request) -> Reply {
        let lines = request.lines();
        let (count, bytes) = (lines.len(), lines.iter().map(|line| line.text.len()).sum::<usize>());
        if bytes > self.burst_bytes {
            let words = format!(
                "ingestion rate limit exceeded for user fake (limit: 4194304 bytes/sec) while attempting to ingest \
                 '{count}' lines totaling '{bytes}' bytes, reduce log volume or contact your Loki administrator to see \
                 if the limit can be increased\n"
            );
            return Reply::new(429, words);
        }
        let (mut refused, mut last_error) = (Vec::new(), None);
        for line in lines {
            let key = (line.tenant, line.labels["app"].clone());
            let labels = format!("{{app={:?}, service_name={:?}}}", key.1, key.1);
            let active = self.streams.keys().filter(|(tenant, _)| *tenant == key.0).count();
            last_error = if self.hot == Some(key.1.as_str()) {
                Some(format!(
                    "entry with timestamp 1970-01-01 00:00:00.000000001 +0000 UTC ignored, reason: 'Per stream rate \
                     limit exceeded (limit: 3MB/sec) while attempting to ingest for stream '{labels}' totaling 1B, \
                     consider splitting a stream via additional labels or contact your Loki administrator to see if \
                     the limit can be increased',\nuser 'fake', total ignored: 1 out of 1 for stream: {labels}\n"
                ))
            } else if !self.streams.contains_key(&key) && active >= self.streams_max {
                let words = format!(
                    "Maximum active stream limit exceeded when trying to create stream {labels}, reduce the number of \
                     active streams (reduce labels or reduce label values), or contact your Loki administrator to see \
                     if the limit can be increased, user: 'fake'\n"
                );
                refused.push(labels);
                Some(words)
            } else {
                let (texts, text) = (self.streams.entry(key).or_default(), String::from_utf8(line.text).unwrap());
                texts.extend((!texts.contains(&text)).then_some(text));
                None
            };
        }
        match (self.kind, refused.first(), last_error) {
            // Loki's answer is that for its last stream.
            (Kind::Loki, _, Some(words)) => Reply::new(429, words),
            (Kind::Trine, Some(first), _) => {
                let (limit, rejected) = (self.streams_max, refused.len());
                let others = if rejected < count { ", the others are stored" } else { "" };
                let words = format!(
                    "maximum active stream limit exceeded when trying to create stream {first}, user anonymous has \
                     {limit} active streams, limit {limit}; `trine admin limits show --tenant anonymous` shows more\n\
                     {rejected} of {count} entries rejected{others}\n"
                );
                Reply { headers: vec![("retry-after", "60".into())], ..Reply::new(429, words) }
            }
            _ => Reply::new(204, ""),
        }
    }
}
