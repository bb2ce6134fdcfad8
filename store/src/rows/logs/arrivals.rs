//! The newest log lines of a shard in log order, for clients that follow them.
//!
//! Every replica keeps them, so a client continues on another replica from the same log position.
use std::collections::VecDeque;
use std::sync::Arc;

use crate::rows::head::HeadView;
use crate::rows::piece::{ClosedPiece, Source};
use crate::rows::stream_table::StreamTable;
use crate::rows::tail::TailBatch;

/// Memory of the batches of one shard. The batches of the newest log entry stay, whatever their size.
const BYTES_MAX: usize = 2 << 20;
/// Batches of one shard.
const BATCHES_MAX: usize = 1024;
/// Views share the list of batches in groups of this length. A new batch copies only the first and the last group.
const GROUP_LEN: usize = 32;

/// A batch behind its log position.
type Arrival = (u64, Arc<TailBatch>);

/// Applied batches with their log positions.
#[derive(Clone, Debug, Default)]
pub struct Arrivals {
    /// Every batch behind this position is here.
    complete_after: u64,
    /// No group is empty.
    groups: VecDeque<Arc<Vec<Arrival>>>,
    len: usize,
    bytes: usize,
    /// Number of the first batches that belong to a frozen head, and its streams. The others belong to the open head.
    frozen: Option<(usize, Arc<StreamTable>)>,
}

impl Arrivals {
    /// Begins behind a log position.
    pub(crate) fn after(position: u64) -> Self {
        Self { complete_after: position, ..Self::default() }
    }

    /// Whether all lines that came behind a log position are still here.
    pub fn reach_back_to(&self, position: u64) -> bool {
        position >= self.complete_after
    }

    pub(crate) fn push(&mut self, position: u64, batch: Arc<TailBatch>) {
        self.bytes += batch.memory_bytes();
        self.len += 1;
        match self.groups.back_mut().filter(|last| last.len() < GROUP_LEN) {
            Some(last) => Arc::make_mut(last).push((position, batch)),
            None => self.groups.push_back(Arc::new(vec![(position, batch)])),
        }
        while (self.bytes > BYTES_MAX || self.len > BATCHES_MAX) && self.groups[0][0].0 < position {
            self.forget_oldest();
        }
    }

    /// Notes that the open head was frozen. The batches of an earlier head go, so that only one table of streams stays.
    pub(crate) fn freeze(&mut self, head: &HeadView) {
        if self.len > self.frozen_count() {
            while self.frozen.is_some() {
                self.forget_oldest();
            }
            self.frozen = Some((self.len, head.streams.clone()));
        }
    }

    fn batches(&self) -> impl DoubleEndedIterator<Item = &Arrival> {
        self.groups.iter().flat_map(|group| group.iter())
    }

    fn frozen_count(&self) -> usize {
        self.frozen.as_ref().map_or(0, |(count, _)| *count)
    }

    fn forget_oldest(&mut self) {
        if let Some(first) = self.groups.front_mut() {
            let (position, batch) = Arc::make_mut(first).remove(0);
            if first.is_empty() {
                self.groups.pop_front();
            }
            self.len -= 1;
            self.complete_after = position;
            self.bytes -= batch.memory_bytes();
        }
        self.frozen = self.frozen.take().filter(|(count, _)| *count > 1).map(|(count, streams)| (count - 1, streams));
    }

    /// Whether a batch of the tenant came behind a log position.
    pub fn has_news(&self, tenant: &str, position: u64) -> bool {
        self.batches().rev().take_while(|(at, _)| *at > position).any(|(_, batch)| *batch.tenant == *tenant)
    }

    /// The tenant's batches, and the log position of each.
    pub(in crate::rows) fn sources(&self, tenant: &str, open: Option<&HeadView>) -> (Vec<Source>, Vec<u64>) {
        let frozen = self.frozen.as_ref().map(|(count, streams)| (0..*count, streams));
        let open = open.map(|head| (self.frozen_count()..self.len, &head.streams));
        let (mut sources, mut positions) = (Vec::new(), Vec::new());
        for (range, streams) in frozen.into_iter().chain(open) {
            let own = || self.batches().take(range.end).skip(range.start).filter(|(_, batch)| *batch.tenant == *tenant);
            positions.extend(own().map(|(position, _)| *position));
            sources.push(Source::new(streams.clone(), own().map(|(_, b)| ClosedPiece::Tail(b.clone())).collect()));
        }
        (sources, positions)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::{Labels, Signal};
    use crate::part::{PartRef, RowsPartBuilder};
    use crate::rows::{HeadConfig, RowsHead};

    fn push(head: &mut RowsHead, arrivals: &mut Arrivals, position: u64, line_bytes: usize) {
        let (labels, tenant) = (Labels::from_pairs([("a", "b")]).unwrap(), Arc::from("t"));
        let mut builder = RowsPartBuilder::new(Signal::Logs, &tenant);
        let stream = builder.stream(1, labels.as_bytes());
        builder.row(stream, position as i64, &vec![b'x'; line_bytes], std::iter::empty());
        let part = builder.finish();
        let stream = head.resolve(&tenant, 1, labels.as_bytes()).unwrap();
        head.append(&tenant, position, &[stream], PartRef::decode(&part).unwrap().body, 0).unwrap();
        head.announce(arrivals);
    }

    #[test]
    fn small_batches_arrive_one_by_one_and_change_no_earlier_view() {
        let (mut head, mut arrivals) = (RowsHead::new(Signal::Logs, HeadConfig::default()), Arrivals::default());
        (1..=50).for_each(|position| push(&mut head, &mut arrivals, position, 10));
        let earlier = arrivals.clone();
        (51..=1100).for_each(|position| push(&mut head, &mut arrivals, position, 10));
        assert!(earlier.sources("t", Some(&head.view())).1.into_iter().eq(1..=50));
        assert!(arrivals.sources("t", Some(&head.view())).1.into_iter().eq(77..=1100));
        assert!(arrivals.batches().all(|(position, batch)| batch.len() == 1 && batch.min_ns == *position as i64));
    }

    #[test]
    fn the_newest_batches_stay_over_one_freeze_and_within_their_bound() {
        let new_head = || RowsHead::new(Signal::Logs, HeadConfig::default());
        let (mut head, mut arrivals) = (new_head(), Arrivals::after(5));
        assert!(arrivals.reach_back_to(5) && !arrivals.reach_back_to(4));
        for position in [6, 7] {
            push(&mut head, &mut arrivals, position, 10);
            arrivals.freeze(&std::mem::replace(&mut head, new_head()).view());
            arrivals.freeze(&head.view());
        }
        push(&mut head, &mut arrivals, 8, 10);
        assert_eq!(arrivals.sources("t", Some(&head.view())).1, [7, 8]);
        assert!(arrivals.reach_back_to(6) && !arrivals.reach_back_to(5));
        assert!(arrivals.has_news("t", 7) && !arrivals.has_news("t", 8) && !arrivals.has_news("other", 7));
        push(&mut head, &mut arrivals, 9, BYTES_MAX);
        assert_eq!(arrivals.sources("t", Some(&head.view())).1, [9]);
        assert!(arrivals.reach_back_to(8) && !arrivals.reach_back_to(7));
    }
}
