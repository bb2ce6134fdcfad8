//! Values for the pods or containers that live, and for those that were deleted a short time ago.
use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use tokio::time::Instant;

/// Memory for the values of deleted pods. It holds the targets of about 3,000 containers.
const LINGERING_BYTES_MAX: usize = 8 << 20;
/// Memory of an entry beside its key and its value's own estimate.
const ENTRY_BYTES: usize = 256;

#[derive(Debug)]
pub(super) struct Table<T> {
    linger: Duration,
    living: BTreeMap<String, T>,
    /// The oldest first.
    lingering: VecDeque<Lingering<T>>,
    lingering_bytes: usize,
}

#[derive(Debug)]
struct Lingering<T> {
    key: String,
    value: T,
    bytes: usize,
    until: Instant,
}

impl<T> Table<T> {
    pub(super) fn new(linger: Duration) -> Self {
        Self { linger, living: BTreeMap::new(), lingering: VecDeque::new(), lingering_bytes: 0 }
    }

    pub(super) fn put(&mut self, key: String, value: T) {
        self.retain_lingering(|entry| entry.key != key);
        self.living.insert(key, value);
    }

    /// Keeps the last value of something that is deleted. The oldest such values make room for it.
    pub(super) fn depart(&mut self, key: String, value: T, value_bytes: usize, now: Instant) {
        self.living.remove(&key);
        self.retain_lingering(|entry| entry.key != key);
        let bytes = ENTRY_BYTES + key.len() + value_bytes;
        self.lingering.push_back(Lingering { key, value, bytes, until: now + self.linger });
        self.lingering_bytes += bytes;
        while self.lingering_bytes > LINGERING_BYTES_MAX
            && let Some(oldest) = self.lingering.pop_front()
        {
            self.lingering_bytes -= oldest.bytes;
        }
    }

    /// Forgets the values whose time is over, except for those that are still needed.
    pub(super) fn expire(&mut self, now: Instant, is_needed: impl Fn(&T) -> bool) {
        self.retain_lingering(|entry| entry.until > now || is_needed(&entry.value));
    }

    /// The next time after `now` at which a value expires.
    pub(super) fn next_expiry(&self, now: Instant) -> Option<Instant> {
        self.lingering.iter().map(|entry| entry.until).find(|until| *until > now)
    }

    pub(super) fn living(&self) -> impl Iterator<Item = &T> {
        self.living.values()
    }

    /// The values of deleted pods, the newest first.
    pub(super) fn lingering(&self) -> impl Iterator<Item = &T> {
        self.lingering.iter().rev().map(|entry| &entry.value)
    }

    pub(super) fn all(&self) -> impl Iterator<Item = &T> {
        self.living().chain(self.lingering())
    }

    fn retain_lingering(&mut self, stays: impl Fn(&Lingering<T>) -> bool) {
        let bytes = &mut self.lingering_bytes;
        self.lingering.retain(|entry| {
            let stays = stays(entry);
            *bytes -= if stays { 0 } else { entry.bytes };
            stays
        });
    }
}

/// Returns at this time, or never.
pub(super) async fn reach(time: Option<Instant>) {
    match time {
        Some(time) => tokio::time::sleep_until(time).await,
        None => std::future::pending().await,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MINUTE: Duration = Duration::from_secs(60);

    #[test]
    fn a_deleted_value_stays_for_its_time_or_while_it_is_needed() {
        let (mut table, start) = (Table::new(MINUTE), Instant::now());
        table.put("lives".to_owned(), 0);
        table.put("a".to_owned(), 1);
        table.depart("a".to_owned(), 1, 0, start);
        table.depart("b".to_owned(), 2, 0, start);
        table.depart("returns".to_owned(), 3, 0, start);
        table.put("returns".to_owned(), 4);
        table.expire(start + MINUTE / 2, |_| false);
        assert_eq!(table.all().collect::<Vec<_>>(), [&0, &4, &2, &1]);
        assert_eq!(table.next_expiry(start), Some(start + MINUTE));
        table.expire(start + MINUTE, |value| *value == 2);
        assert_eq!((table.lingering().collect::<Vec<_>>(), table.next_expiry(start + MINUTE)), (vec![&2], None));
        table.expire(start + MINUTE, |_| false);
        assert_eq!((table.lingering().count(), table.lingering_bytes), (0, 0));
    }

    #[test]
    fn the_oldest_deleted_values_make_room() {
        let mut table = Table::new(MINUTE);
        for number in 0..10 {
            table.depart(number.to_string(), number, LINGERING_BYTES_MAX / 4, Instant::now());
        }
        assert_eq!(table.all().collect::<Vec<_>>(), [&9, &8, &7]);
    }
}
