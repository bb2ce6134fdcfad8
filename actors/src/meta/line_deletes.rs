//! Requests to delete log lines or traces, and how far each one is.
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use trine_store::limits::{DeleteLines, DeleteTraces};
use trine_store::model::tenant::{Companion, owner_of};
use trine_store::model::{STORED_TENANT_BYTES_MAX, Signal};

use super::command::Reply;
use super::state::MetaState;
use crate::error::wire_text::Refusal;
use crate::host::level::Level;

/// Longest query of a request.
const QUERY_BYTES_MAX: usize = 64 << 10;
/// Bytes of a request besides its query.
const RECORD_BYTES: usize = 256;
/// Bytes of the open requests of one tenant, and of all. Every shard has a copy of them.
const TENANT_OPEN_BYTES_MAX: usize = 512 << 10;
const OPEN_BYTES_MAX: usize = 4 << 20;
/// More room that only repeats may take, so that they do not wait for the cancel windows of other requests.
const REPEATS_BYTES: usize = 2 << 20;
/// Bytes of the requests that only wait for wipes, from which on no traces are deleted. Shards have forgotten these.
const WIPING_BYTES_MAX: usize = 4 << 20;
/// Bytes of the processed requests that stay in the list, for one tenant and for all.
const TENANT_PAST_BYTES_MAX: usize = 512 << 10;
const PAST_BYTES_MAX: usize = 4 << 20;

/// Progress of a request. It only goes forward.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum LineDeleteState {
    /// Some shard may still show the lines.
    Hiding,
    /// No shard shows them, and the request waits for the end of its cancel window.
    Hidden,
    /// These shards may still have lines on disk.
    Removing {
        left: BTreeSet<u32>,
    },
    Processed,
    /// Some shard may still hide the lines. The request goes once none does.
    Cancelled,
    /// Nodes erase the other copies of traces, before `Processed`. From level 3 on.
    Wiping {
        /// The nodes that are done, each with its newest replica at that time.
        wiped: BTreeMap<u64, u64>,
    },
}

/// A request to delete the lines that a query finds, or some traces.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LineDelete {
    /// Drawn by the node that took the request.
    pub id: u64,
    pub tenant: String,
    /// LogQL, or from level 3 on [`DeleteTraces::text`].
    pub query: String,
    /// Unix ns, both inclusive.
    pub start_ns: i64,
    pub end_ns: i64,
    /// Unix ms.
    pub made_ms: u64,
    /// End of the cancel window, Unix ms.
    pub due_ms: u64,
    pub state: LineDeleteState,
}

impl LineDelete {
    pub fn signal(&self) -> Signal {
        if DeleteTraces::is_text(&self.query) { Signal::Traces } else { Signal::Logs }
    }

    /// The traces to delete; `None` in a request for log lines.
    pub fn traces(&self) -> Option<DeleteTraces> {
        DeleteTraces::parse(&self.query)
    }

    /// The request as shards know it.
    pub(crate) fn lines(&self) -> DeleteLines {
        let (min_ns, max_ns) = (self.start_ns, self.end_ns);
        DeleteLines {
            id: self.id,
            tenant: self.tenant.as_str().into(),
            query: self.query.as_str().into(),
            min_ns,
            max_ns,
        }
    }

    /// Whether it repeats another request for the kept copies that came too late for it.
    pub(crate) fn is_repeat(&self) -> bool {
        Companion::split(&self.tenant).is_some()
    }

    pub(crate) fn is_repeat_of(&self, first: &Self) -> bool {
        self.made_ms == first.made_ms
            && Companion::split(&self.tenant) == Some((&first.tenant, Companion::Kept))
            && self.query == first.query
    }

    fn bytes(&self) -> usize {
        self.query.len() + RECORD_BYTES
    }

    /// Whether shards may still know it. Until then it can be cancelled.
    pub(crate) fn is_in_shards(&self) -> bool {
        !matches!(self.state, LineDeleteState::Wiping { .. } | LineDeleteState::Processed)
    }

    fn is_open(&self) -> bool {
        self.state != LineDeleteState::Processed
    }
}

/// A change of the requests. Variants are added at the end only: their number is on disk.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum LineDeleteChange {
    Request(LineDelete),
    /// A client takes a request back, at a time in Unix ms.
    Cancel {
        tenant: String,
        id: u64,
        is_forced: bool,
        at_ms: u64,
    },
    /// The shards have come further. It does nothing if the request is further already.
    Advance {
        id: u64,
        to: LineDeleteState,
    },
    /// No shard hides the lines of a cancelled request any more.
    Forget {
        id: u64,
    },
}

/// The requests of all tenants.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LineDeletes {
    /// Oldest first.
    requests: Vec<LineDelete>,
    changes: u64,
}

impl LineDeletes {
    /// Oldest first.
    pub fn requests(&self) -> &[LineDelete] {
        &self.requests
    }

    pub fn get(&self, id: u64) -> Option<&LineDelete> {
        self.requests.iter().find(|request| request.id == id)
    }

    pub(crate) fn open_repeats(&self, first: &LineDelete) -> impl Iterator<Item = &LineDelete> {
        self.requests.iter().filter(move |request| request.is_open() && request.is_repeat_of(first))
    }

    /// The requests to delete traces whose cancel window is over.
    pub(crate) fn removed_traces(&self) -> impl Iterator<Item = DeleteLines> {
        use LineDeleteState::{Cancelled, Hidden, Hiding};
        let past = self.requests.iter().filter(|request| !matches!(request.state, Hiding | Hidden | Cancelled));
        past.filter(|request| request.signal() == Signal::Traces).map(LineDelete::lines)
    }

    /// Number of changes ever made.
    pub(crate) fn changes(&self) -> u64 {
        self.changes
    }

    /// Whether the table may have dropped a processed request for lack of room. It stays over half full from then on.
    pub(crate) fn may_have_forgotten(&self) -> bool {
        let past = self.requests.iter().filter(|request| !request.is_open());
        past.map(LineDelete::bytes).sum::<usize>() > TENANT_PAST_BYTES_MAX / 2
    }

    /// Adds a request to the tables of a restore. The old cluster has checked it.
    pub(crate) fn adopt(&mut self, request: LineDelete) {
        self.requests.insert(self.requests.partition_point(|known| known.made_ms <= request.made_ms), request);
    }

    /// The same for a repeat. It is cancelled if its request is, or can still be: that request then covers all copies itself.
    pub(crate) fn adopt_repeat(&mut self, repeat: LineDelete) {
        use LineDeleteState::{Cancelled, Hidden, Hiding};
        if self.get(repeat.id).is_none() {
            let first = self.requests.iter().find(|first| repeat.is_repeat_of(first));
            let is_needless = first.is_some_and(|first| matches!(first.state, Hiding | Hidden | Cancelled));
            self.adopt(LineDelete { state: if is_needless { Cancelled } else { Hiding }, ..repeat });
        }
    }

    /// Has a restore announce the hidden requests again. A shard whose clock was ahead is restored without their step.
    pub(crate) fn hide_again(&mut self) {
        for request in self.requests.iter_mut().filter(|request| request.state == LineDeleteState::Hidden) {
            request.state = LineDeleteState::Hiding;
        }
    }

    /// Forgets the reports of another cluster's nodes, in the tables of a restore.
    pub(super) fn restart_wipes(&mut self) {
        for request in &mut self.requests {
            if let LineDeleteState::Wiping { wiped } = &mut request.state {
                wiped.clear();
            }
        }
    }

    fn request(&mut self, new: LineDelete) -> Result<(), Refusal> {
        if self.get(new.id).is_some() {
            return Ok(());
        }
        let query_bytes_max =
            if new.signal() == Signal::Traces { DeleteTraces::TEXT_BYTES_MAX } else { QUERY_BYTES_MAX };
        for (what, text, bytes_max) in
            [("a tenant", &new.tenant, STORED_TENANT_BYTES_MAX), ("a query", &new.query, query_bytes_max)]
        {
            if !(1..=bytes_max).contains(&text.len()) {
                return Err(Refusal::NameBytes { what: what.to_owned(), bytes: text.len(), bytes_max });
            }
        }
        let wiping = self.requests.iter().filter(|request| matches!(request.state, LineDeleteState::Wiping { .. }));
        // A wiping request may wait for its repeat in the companion.
        let needs_room = new.signal() == Signal::Traces && !new.is_repeat();
        if needs_room && wiping.map(LineDelete::bytes).sum::<usize>() > WIPING_BYTES_MAX {
            return Err(Refusal::WipesFull);
        }
        let open = || self.requests.iter().filter(|request| request.is_in_shards()).chain([&new]);
        if open().filter(|request| request.tenant == new.tenant).map(LineDelete::bytes).sum::<usize>()
            > TENANT_OPEN_BYTES_MAX
        {
            return Err(Refusal::LineDeletesFull { whose: "the tenant".to_owned(), bytes_max: TENANT_OPEN_BYTES_MAX });
        }
        let bytes_max = OPEN_BYTES_MAX + if new.is_repeat() { REPEATS_BYTES } else { 0 };
        if open().map(LineDelete::bytes).sum::<usize>() > bytes_max {
            return Err(Refusal::LineDeletesFull { whose: "all tenants".to_owned(), bytes_max });
        }
        self.requests.push(LineDelete { state: LineDeleteState::Hiding, ..new });
        Ok(())
    }

    fn cancel(&mut self, tenant: &str, id: u64, is_forced: bool, at_ms: u64) -> Result<(), Refusal> {
        let request = self.requests.iter_mut().find(|request| request.id == id && request.tenant == tenant);
        let request = request.ok_or(Refusal::UnknownLineDelete)?;
        let is_late = matches!(request.state, LineDeleteState::Removing { .. }) || at_ms > request.due_ms;
        match request.state {
            LineDeleteState::Processed | LineDeleteState::Wiping { .. } => return Err(Refusal::LineDeleteProcessed),
            LineDeleteState::Cancelled => {}
            _ if is_late && !is_forced => return Err(Refusal::LineDeleteBegun),
            _ => request.state = LineDeleteState::Cancelled,
        }
        Ok(())
    }

    /// Whether a request repeats one that has not begun its removal. That one covers all copies, or is cancelled.
    fn is_needless_repeat(&self, new: &LineDelete) -> bool {
        use LineDeleteState::{Cancelled, Hidden, Hiding};
        let has_begun = |first: &LineDelete| !matches!(first.state, Hiding | Hidden | Cancelled);
        matches!(Companion::split(&new.tenant), Some((_, Companion::Kept)))
            && !self.requests.iter().any(|first| new.is_repeat_of(first) && has_begun(first))
    }

    fn cancel_repeats(&mut self, id: u64) {
        let Some(first) = self.get(id).cloned() else { return };
        for repeat in self.requests.iter_mut().filter(|other| other.is_in_shards() && other.is_repeat_of(&first)) {
            repeat.state = LineDeleteState::Cancelled;
        }
    }

    fn advance(&mut self, id: u64, to: LineDeleteState) {
        use LineDeleteState::{Hidden, Hiding, Processed, Removing, Wiping};
        let Some(request) = self.requests.iter_mut().find(|request| request.id == id) else { return };
        match (&mut request.state, to) {
            (Removing { left }, Removing { left: now }) => left.retain(|shard| now.contains(shard)),
            (state @ Hiding, to @ Hidden) | (state @ Hidden, to @ Removing { .. }) => *state = to,
            (Wiping { wiped }, Wiping { wiped: more }) => wiped.extend(more),
            (state @ Removing { .. }, to @ Wiping { .. }) => *state = to,
            (state @ (Removing { .. } | Wiping { .. }), Processed) => {
                *state = Processed;
                self.forget_oldest();
            }
            _ => {}
        }
    }

    /// Drops the processed requests of a deleted tenant.
    pub(super) fn forget_tenant(&mut self, tenant: &str) {
        self.requests.retain(|request| request.is_open() || owner_of(&request.tenant) != tenant);
        self.changes += 1;
    }

    /// Keeps the newest processed requests.
    fn forget_oldest(&mut self) {
        let (mut all, mut of_tenant) = (0, BTreeMap::<&str, usize>::new());
        let mut gone = BTreeSet::new();
        for request in self.requests.iter().rev().filter(|request| !request.is_open()) {
            let own = of_tenant.entry(&request.tenant).or_default();
            if *own + request.bytes() > TENANT_PAST_BYTES_MAX || all + request.bytes() > PAST_BYTES_MAX {
                gone.insert(request.id);
            } else {
                *own += request.bytes();
                all += request.bytes();
            }
        }
        self.requests.retain(|request| !gone.contains(&request.id));
    }
}

impl MetaState {
    /// The highest id among a node's replicas of shards, or 0.
    pub(crate) fn newest_replica(&self, node: u64) -> u64 {
        self.shards.values().filter_map(|record| record.opened_on(node)).map(|held| held.replica).max().unwrap_or(0)
    }

    /// Whether a request waits for a node. A new replica may have brought the traces back from a node that was not done.
    pub(crate) fn awaits_wipe(&self, request: &LineDelete, node: u64) -> bool {
        let LineDeleteState::Wiping { wiped } = &request.state else { return false };
        wiped.get(&node).is_none_or(|newest| *newest < self.newest_replica(node))
    }

    /// The ids of the requests and the deletions of tenants that wait for a node.
    pub(crate) fn wipes_of(&self, node: u64) -> Vec<u64> {
        let requests = self.line_deletes.requests.iter();
        let tenants = self.tenant_deletions.locks().filter(|one| self.awaits_tenant_wipe(one, node)).map(|one| one.id);
        requests.filter(|request| self.awaits_wipe(request, node)).map(|request| request.id).chain(tenants).collect()
    }

    /// Answers the number of changes, which tells a node whether it has applied this one.
    pub(super) fn change_line_deletes(&mut self, change: LineDeleteChange) -> Result<Reply, Refusal> {
        let level = match &change {
            LineDeleteChange::Request(new) if new.signal() == Signal::Traces => Level::THIRD,
            _ => Level::SECOND,
        };
        if self.level < level {
            return Err(Refusal::NeedsLevel { level: level.number() });
        }
        let table = Arc::make_mut(&mut self.line_deletes);
        match change {
            LineDeleteChange::Request(new) if self.level >= Level::FOURTH && table.is_needless_repeat(&new) => {}
            LineDeleteChange::Request(new) => table.request(new)?,
            LineDeleteChange::Cancel { tenant, id, is_forced, at_ms } => {
                table.cancel(&tenant, id, is_forced, at_ms)?;
                if self.level >= Level::FOURTH {
                    table.cancel_repeats(id);
                }
            }
            LineDeleteChange::Advance { id, to } => table.advance(id, to),
            LineDeleteChange::Forget { id } => {
                table.requests.retain(|request| request.id != id || request.state != LineDeleteState::Cancelled);
            }
        }
        table.changes += 1;
        Ok(Reply::Changes(table.changes))
    }
}

#[cfg(test)]
mod tests {
    use LineDeleteState::{Cancelled, Hidden, Hiding, Processed, Removing};

    use super::*;

    fn request(id: u64, tenant: &str, query_bytes: usize) -> LineDelete {
        let (tenant, query) = (tenant.to_owned(), "q".repeat(query_bytes));
        LineDelete { id, tenant, query, start_ns: 1, end_ns: 2, made_ms: 10, due_ms: 20, state: Hiding }
    }

    fn removing<const N: usize>(left: [u32; N]) -> LineDeleteState {
        Removing { left: left.into() }
    }

    #[test]
    fn a_request_only_goes_forward() {
        let mut table = LineDeletes::default();
        table.request(request(1, "t", 5)).unwrap();
        for (to, expected) in [
            (Processed, Hiding),
            (Hidden, Hidden),
            (removing([1, 2]), removing([1, 2])),
            (Hidden, removing([1, 2])),
            (removing([2, 3]), removing([2])),
            (Cancelled, removing([2])),
            (Processed, Processed),
            (removing([1]), Processed),
        ] {
            table.advance(1, to);
            table.request(request(1, "t", 5)).unwrap();
            assert_eq!(table.requests().iter().map(|r| &r.state).collect::<Vec<_>>(), [&expected]);
        }
    }

    #[test]
    fn a_wipe_waits_for_each_node_and_again_for_one_with_a_new_replica() {
        let mut meta = MetaState::default();
        let table = Arc::make_mut(&mut meta.line_deletes);
        table.adopt(LineDelete { state: removing([]), ..request(7, "t", 5) });
        for node in [1, 2] {
            table.advance(7, LineDeleteState::Wiping { wiped: [(node, 10)].into() });
        }
        assert_eq!(table.cancel("t", 7, true, 0), Err(Refusal::LineDeleteProcessed));
        let waits = |meta: &MetaState| [1, 2, 3].map(|node| meta.wipes_of(node) == [7]);
        assert_eq!(waits(&meta), [false, false, true]);
        meta.shards.entry(0).or_default().replicas.push(crate::meta::ReplicaRecord { replica: 11, node: 2 });
        assert_eq!(waits(&meta), [false, true, true]);
        Arc::make_mut(&mut meta.line_deletes).restart_wipes();
        assert_eq!(waits(&meta), [true; 3]);
        Arc::make_mut(&mut meta.line_deletes).advance(7, Processed);
        assert_eq!(waits(&meta), [false; 3]);
    }

    #[test]
    fn the_report_of_a_wipe_keeps_its_bytes() {
        let report = LineDeleteChange::Advance { id: 7, to: LineDeleteState::Wiping { wiped: [(3, 9)].into() } };
        assert_eq!(crate::meta::encode(&report), [1, 2, 7, 5, 1, 3, 9]);
    }

    #[test]
    fn only_force_cancels_behind_the_window() {
        for (state, tenant, is_forced, at_ms, expected) in [
            (Hidden, "t", false, 20, Ok(())),
            (Hidden, "other", true, 20, Err(Refusal::UnknownLineDelete)),
            (Hidden, "t", false, 21, Err(Refusal::LineDeleteBegun)),
            (removing([1]), "t", false, 20, Err(Refusal::LineDeleteBegun)),
            (removing([1]), "t", true, 21, Ok(())),
            (Processed, "t", true, 21, Err(Refusal::LineDeleteProcessed)),
        ] {
            let mut table = LineDeletes { requests: vec![LineDelete { state, ..request(1, "t", 5) }], changes: 0 };
            assert_eq!(table.cancel(tenant, 1, is_forced, at_ms), expected);
            table.advance(1, Processed);
            assert_eq!(table.requests[0].state == Cancelled, expected.is_ok());
        }
    }

    #[test]
    fn requests_for_traces_need_level_3_and_four_of_the_longest_fit() {
        let ids = (0..DeleteTraces::IDS_MAX as u128).map(u128::to_be_bytes).collect();
        let traces = DeleteTraces { ids, spans: u64::MAX, query_hash: Some("f".repeat(64)) };
        let change = |id| LineDeleteChange::Request(LineDelete { query: traces.text(), ..request(id, "t", 0) });
        let mut state = MetaState { level: Level::SECOND, ..MetaState::default() };
        assert!(matches!(state.change_line_deletes(change(0)), Err(Refusal::NeedsLevel { level: 3 })));
        state.level = Level::THIRD;
        assert!((0..4).all(|id| state.change_line_deletes(change(id)).is_ok()));
        assert!(matches!(state.change_line_deletes(change(4)), Err(Refusal::LineDeletesFull { .. })));
        assert_eq!(state.line_deletes.get(3).unwrap().traces(), Some(traces));
        let table = Arc::make_mut(&mut state.line_deletes);
        [(1, Hidden), (2, Hidden), (2, removing([1]))].into_iter().for_each(|(id, to)| table.advance(id, to));
        assert_eq!(table.removed_traces().map(|delete| delete.id).collect::<Vec<_>>(), [2]);
    }

    #[test]
    fn wipes_have_room_of_their_own_and_hold_up_no_deletion_of_lines() {
        let mut table = LineDeletes::default();
        let traces = |id| LineDelete { query: format!("traces 1 - {}", "0".repeat(128_000)), ..request(id, "t", 0) };
        for id in 0..33 {
            table.request(traces(id)).unwrap();
            let wiping = LineDeleteState::Wiping { wiped: BTreeMap::new() };
            [Hidden, removing([]), wiping].into_iter().for_each(|to| table.advance(id, to));
        }
        assert_eq!(table.request(traces(33)), Err(Refusal::WipesFull));
        table.request(LineDelete { id: 34, tenant: Companion::Kept.of("t"), ..traces(0) }).unwrap();
        assert_eq!([traces(0), request(0, "t", 1)].map(|first| table.open_repeats(&first).count()), [1, 0]);
        table.request(request(33, "t", QUERY_BYTES_MAX)).unwrap();
    }

    #[test]
    fn repeats_have_room_of_their_own_up_to_a_bound() {
        let mut table = LineDeletes::default();
        let mut is_taken =
            |id, tenant: String| table.request(request(id, &tenant, QUERY_BYTES_MAX - RECORD_BYTES)).is_ok();
        assert_eq!((0..100).filter(|id| is_taken(*id, id.to_string())).count(), 64);
        assert_eq!((100..200).filter(|id| is_taken(*id, Companion::Kept.of(&id.to_string()))).count(), 32);
    }

    #[test]
    fn a_restore_needs_a_repeat_only_if_the_removal_of_its_request_has_begun() {
        for (state, expected) in [(Cancelled, Cancelled), (Hiding, Cancelled), (removing([1]), Hiding)] {
            let (mut table, first) = (LineDeletes::default(), request(1, "t", 1));
            table.adopt(LineDelete { state, ..first.clone() });
            table.adopt_repeat(LineDelete { id: 2, tenant: Companion::Kept.of("t"), state: Processed, ..first });
            assert_eq!(table.get(2).unwrap().state, expected);
        }
    }

    #[test]
    fn no_repeat_carries_out_a_cancelled_request_from_level_4_on() {
        let repeat = |id| LineDeleteChange::Request(request(id, &Companion::Kept.of("t"), 1));
        for (level, expected) in
            [(Level::THIRD, vec![(2, Hiding), (3, Hiding), (4, Hiding)]), (Level::FOURTH, vec![(3, Cancelled)])]
        {
            let mut meta = MetaState { level, ..MetaState::default() };
            for change in [
                LineDeleteChange::Request(request(1, "t", 1)),
                LineDeleteChange::Advance { id: 1, to: Hidden },
                repeat(2),
                LineDeleteChange::Advance { id: 1, to: removing([0]) },
                repeat(3),
                LineDeleteChange::Cancel { tenant: "t".to_owned(), id: 1, is_forced: true, at_ms: 21 },
                LineDeleteChange::Forget { id: 1 },
                repeat(4),
            ] {
                meta.change_line_deletes(change).unwrap();
            }
            let left: Vec<_> = meta.line_deletes.requests().iter().map(|one| (one.id, one.state.clone())).collect();
            assert_eq!(left, expected);
        }
    }

    #[test]
    fn open_and_processed_requests_have_bounds() {
        let mut table = LineDeletes::default();
        let (long, fitting) = (QUERY_BYTES_MAX - RECORD_BYTES, (TENANT_OPEN_BYTES_MAX / QUERY_BYTES_MAX) as u64);
        assert!(matches!(table.request(request(0, "t", QUERY_BYTES_MAX + 1)), Err(Refusal::NameBytes { .. })));
        (0..fitting).for_each(|id| table.request(request(id, "t", long)).unwrap());
        assert!(matches!(table.request(request(99, "t", 1)), Err(Refusal::LineDeletesFull { .. })));
        table.request(request(99, "other", 1)).unwrap();
        for id in 0..=fitting {
            table.request(request(id, "t", long)).unwrap();
            [Hidden, removing([]), Processed].into_iter().for_each(|to| table.advance(id, to));
        }
        assert_eq!((table.get(0), table.requests.len() as u64), (None, fitting + 1));
    }
}
