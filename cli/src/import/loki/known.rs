//! The lines that the cluster has already, because agents sent them to both systems.
//!
//! The cluster stores equal lines once. But each system adds `detected_level` and `service_name` by its own rules, and makes
//! labels of other attributes of OTLP. So the cluster's lines are read beside Loki's, and compared without these differences.
use std::collections::{HashMap, HashSet};

use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use crate::client::remote::Remote;
use crate::error::Error;
use crate::import::live::Feed;
use crate::import::tally::LeftOut;
use crate::transfer::logs::page::{Entry, Page, Pairs};
use crate::transfer::logs::streams::SERVICE_NAME;
use crate::transfer::logs::{NS_PER_MS, Pager, Step};

/// Max lines to remember, which take about 50 MiB. Only lines of one nanosecond can reach it. Further ones are sent in any case.
const LINES_MAX: usize = 1_500_000;

pub(super) struct Known<'a> {
    /// `None` in a dry run.
    trine: Option<&'a Remote>,
    query: &'a str,
    pager: Pager,
    /// The last side that had a line, by its time and its [`fingerprint`].
    lines: HashMap<(i64, u64), Side>,
}

#[derive(Clone, Copy)]
enum Side {
    Loki,
    Trine,
}

impl<'a> Known<'a> {
    pub(super) fn new(trine: Option<&'a Remote>, query: &'a str, pager: Pager) -> Self {
        Self { trine, query, pager, lines: HashMap::new() }
    }

    /// Removes the known lines from Loki's next page. Returns `None` if the page had no lines.
    pub(super) async fn sift(&mut self, page: &mut Page, feed: &Feed) -> Result<Option<LeftOut>, Error> {
        let Some((first_ns, last_ns)) = page.times_ns() else { return Ok(None) };
        self.lines.retain(|(time_ns, _), _| *time_ns >= first_ns);
        if let Some(trine) = self.trine.filter(|_| self.pager.next_ns() <= last_ns) {
            self.pager.skip_to(first_ns);
            self.read_cluster(trine, page, last_ns, feed).await?;
        }
        let mut left_out = LeftOut { time_ms: first_ns / NS_PER_MS, stored: 0, twice: 0 };
        page.retain(|labels, entry| {
            let before = self.remember(labels, entry, Side::Loki);
            match before {
                Some(Side::Trine) => left_out.stored += 1,
                Some(Side::Loki) => left_out.twice += 1,
                None => {}
            }
            before.is_none()
        });
        Ok(Some(left_out))
    }

    /// Reads beyond the page's last time, and remembers the lines that this page or a later one may have.
    async fn read_cluster(&mut self, trine: &Remote, page: &Page, last_ns: i64, feed: &Feed) -> Result<(), Error> {
        let times: HashSet<i64> = page.entries().map(|(_, entry)| entry.time_ns).collect();
        while self.pager.next_ns() <= last_ns || !self.pager.is_between_times() {
            match self.pager.next(trine, self.query).await? {
                Some(Step::Lines(stored)) => {
                    for (labels, entry) in stored.entries() {
                        if entry.time_ns > last_ns || times.contains(&entry.time_ns) {
                            self.remember(labels, entry, Side::Trine);
                        }
                    }
                }
                Some(Step::Gap(range, failure)) => {
                    feed.gap(range, format_args!("the cluster's own lines, so some may be stored twice: {failure}"))
                        .await?;
                }
                None => break,
            }
        }
        Ok(())
    }

    /// Returns the side that had the line before.
    fn remember(&mut self, labels: &Pairs, entry: &Entry, side: Side) -> Option<Side> {
        let key = (entry.time_ns, fingerprint(labels, entry));
        if self.lines.len() < LINES_MAX { self.lines.insert(key, side) } else { self.lines.get(&key).copied() }
    }
}

/// A hash of the parts of a line that its agent has sent. Labels and metadata count alike.
pub(super) fn fingerprint(labels: &Pairs, entry: &Entry) -> u64 {
    let pairs = || labels.iter().chain(&entry.more.metadata);
    let is_added = |name: &str, value: &str| match name {
        "detected_level" | "detected_level_extracted" => true,
        SERVICE_NAME => value == "unknown_service" || pairs().any(|other| other.1 == value && other.0 != name),
        _ => value.is_empty(),
    };
    let sent = pairs().filter(|(name, value)| !is_added(name, value));
    let hashes = sent.map(|(name, value)| xxh3_64_with_seed(value.as_bytes(), xxh3_64(name.as_bytes())));
    xxh3_64_with_seed(entry.line.as_bytes(), hashes.fold(0, u64::wrapping_add))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, from_value, json};

    use super::*;

    fn of(labels: Value, line: &str, metadata: Value) -> u64 {
        let entry = from_value(json!(["1", line, {"structuredMetadata": metadata}])).unwrap();
        fingerprint(&from_value(labels).unwrap(), &entry)
    }

    #[test]
    fn only_the_parts_that_an_agent_sent_tell_lines_apart() {
        let sent = of(json!({"app": "a"}), "x", json!({"pod": "b"}));
        for (labels, line, metadata, is_same) in [
            (json!({"app": "a", "service_name": "a"}), "x", json!({"pod": "b", "detected_level": "info"}), true),
            (json!({"app": "a", "pod": "b", "service_name": "unknown_service"}), "x", json!({"user": ""}), true),
            (json!({"app": "a", "service_name": "shop"}), "x", json!({"pod": "b"}), false),
            (json!({"app": "b"}), "x", json!({"pod": "a"}), false),
            (json!({"app": "a"}), "y", json!({"pod": "b"}), false),
            (json!({"app": "a"}), "x", json!({}), false),
        ] {
            assert_eq!(of(labels.clone(), line, metadata) == sent, is_same, "{labels} {line}");
        }
    }
}
