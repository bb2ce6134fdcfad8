//! The ledger of a whole cluster: sums over the answers of its nodes, and whether everything balances.
//!
//! Surfaces are counted by node, so their figures add up over nodes. Shards are counted by each replica, so of each shard only
//! the replica that is furthest counts.
use std::collections::BTreeMap;

use trine_protocol::admin::AdminImbalance;
use trine_store::shard::Books;

use super::compare::{imbalances, signal_name};
use crate::error::PeerError;
use crate::rpc::proto::{IntakeRow, LedgerReply, Recount, Rejected, ReplicaBooks, Verification};

/// Name and answer of each node.
pub type Answers = Vec<(String, Result<LedgerReply, PeerError>)>;

/// Figures by tenant and name of the signal.
pub type ByTenant<T> = BTreeMap<(String, &'static str), T>;

const RECEIVED: &str = "received = acknowledged + rejected + dropped + unclear + in flight";

/// Facts of one tenant and signal in the whole cluster.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct FactSums {
    /// Facts that came to the surfaces, since the start of each node.
    pub intake: IntakeRow,
    /// Facts that shards applied, since the first fact of each shard.
    pub books: Books,
    pub in_heads: u64,
    /// `None` unless every shard was recounted.
    pub recounted: Option<Recounted>,
}

impl FactSums {
    /// Counts stored facts as expired or deleted if queries did not see them at the recount. The running books count a fact
    /// there once a compaction has removed it, which may have happened since the recount.
    fn hide(&mut self, counted: &Books) {
        let Books { sealed, expired, deleted, .. } = &mut self.books;
        for (gone, counted) in [(expired, counted.expired), (deleted, counted.deleted)] {
            let hidden = counted.saturating_sub(*gone).min(*sealed + self.in_heads);
            let in_blocks = hidden.min(*sealed);
            *gone += hidden;
            *sealed -= in_blocks;
            self.in_heads -= hidden - in_blocks;
        }
    }
}

/// Facts of one tenant and signal that a recount found, with the books of that time. These count stored facts that queries do
/// not see any more as expired or deleted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Recounted {
    pub books: Books,
    pub in_blocks: u64,
    /// Facts that queries see.
    pub readable: u64,
    /// Facts that queries do not see, because an older fact has the same key.
    pub shadowed: u64,
}

/// Accounts of all nodes and replicas, with their sums.
#[derive(Clone, Debug, Default)]
pub struct Summary {
    pub facts: ByTenant<FactSums>,
    /// Start of the oldest recount in `facts`.
    pub counted_unix_ms: Option<u64>,
    /// Books of each replica with the name of its node, by shard and node.
    pub replicas: Vec<(String, ReplicaBooks)>,
    /// Answer of each node, by name. The books are in `replicas`.
    pub nodes: Answers,
}

impl Summary {
    /// Adds up the answers of all nodes.
    pub fn new(mut nodes: Answers) -> Self {
        nodes.sort_by(|a, b| a.0.cmp(&b.0));
        let mut replicas = Vec::new();
        for (node, reply) in nodes.iter_mut().filter_map(|(node, answer)| Some((node, answer.as_mut().ok()?))) {
            let books = std::mem::take(&mut reply.replicas);
            replicas.extend(books.into_iter().map(|replica| (node.clone(), replica)));
        }
        replicas.sort_by(|(node, a), (other, b)| (a.shard, node).cmp(&(b.shard, other)));
        let (facts, counted_unix_ms) = sums(&nodes, &replicas);
        Self { facts, counted_unix_ms, replicas, nodes }
    }
}

fn sums(nodes: &Answers, replicas: &[(String, ReplicaBooks)]) -> (ByTenant<FactSums>, Option<u64>) {
    let mut facts = ByTenant::<FactSums>::new();
    for came in nodes.iter().filter_map(|(_, answer)| answer.as_ref().ok()).flat_map(|reply| &reply.intake) {
        add_intake(&mut facts.entry(key(&came.tenant, came.signal)).or_default().intake, came);
    }
    let replicas = || replicas.iter().map(|(_, replica)| replica);
    let open = replicas().filter(|replica| replica.closed.is_empty());
    for row in furthest(open, |r| (r.shard, r.position)).into_iter().flat_map(|replica| &replica.rows) {
        let (sum, books) = (facts.entry(key(&row.tenant, row.signal)).or_default(), Books::from(row));
        sum.in_heads += books.applied.saturating_sub(books.outside_heads());
        sum.books = sum.books.plus(&books);
    }
    let shares = replicas().any(|replica| replica.shares);
    facts.values_mut().for_each(|sum| count_once(&mut sum.books, shares));
    let verifications = verifications(nodes);
    let recounts = furthest_recounts(&verifications);
    let shards_count = furthest(replicas(), |r| (r.shard, r.position)).len();
    if shards_count == 0 || recounts.len() != shards_count {
        return (facts, None);
    }
    facts.values_mut().for_each(|row| row.recounted = Some(Recounted::default()));
    for (key, recounted) in recounted(&recounts) {
        let sums = facts.entry(key).or_default();
        sums.hide(&recounted.books);
        sums.recounted = Some(recounted);
    }
    let began = verifications.iter().map(|(_, v)| v.started_unix_ms).filter(|ms| *ms > 0).min();
    (facts, began)
}

/// Outcome of the recounts of all nodes.
#[derive(Clone, Debug, Default)]
pub struct Verdict {
    /// `None` while a node counts, has not counted since its start, does not answer, or could not count a replica.
    pub balanced: Option<bool>,
    pub imbalances: Vec<AdminImbalance>,
    pub facts: ByTenant<Recounted>,
    /// Answer of each node, by name.
    pub nodes: Answers,
}

impl Verdict {
    /// Compares the recounts of all nodes with the books, with each other, and the surfaces' figures with themselves.
    pub fn new(mut nodes: Answers) -> Self {
        nodes.sort_by(|a, b| a.0.cmp(&b.0));
        let verifications = verifications(&nodes);
        let facts = recounted(&furthest_recounts(&verifications));
        let mut found = imbalances(verifications);
        for (node, reply) in nodes.iter().filter_map(|(node, answer)| Some((node, answer.as_ref().ok()?))) {
            found.extend(reply.intake.iter().filter_map(|row| unbalanced_intake(node, row)));
        }
        let is_whole = !nodes.is_empty() && nodes.iter().all(|(_, answer)| answer.as_ref().is_ok_and(is_counted));
        let balanced = if found.is_empty() { is_whole.then_some(true) } else { Some(false) };
        Self { balanced, imbalances: found, facts, nodes }
    }
}

/// Whether a node has counted everything and does not count now.
fn is_counted(reply: &LedgerReply) -> bool {
    reply.verification.as_ref().is_some_and(|v| !v.running && v.runs > 0 && v.errors.is_empty())
}

fn key(tenant: &str, signal: u32) -> (String, &'static str) {
    (tenant.to_owned(), signal_name(signal))
}

fn verifications(nodes: &Answers) -> Vec<(&str, &Verification)> {
    let answered = nodes.iter().filter_map(|(node, answer)| Some((node, answer.as_ref().ok()?)));
    answered.filter_map(|(node, reply)| Some((node.as_str(), reply.verification.as_ref()?))).collect()
}

fn furthest_recounts<'a>(verifications: &[(&str, &'a Verification)]) -> Vec<&'a Recount> {
    furthest(verifications.iter().flat_map(|(_, v)| &v.recounts), |r| (r.shard, r.position))
}

/// Returns for each shard the first item with the highest position. `place` gives shard and position.
fn furthest<'a, T>(items: impl IntoIterator<Item = &'a T>, place: impl Fn(&T) -> (u32, u64)) -> Vec<&'a T> {
    let mut best: BTreeMap<u32, &T> = BTreeMap::new();
    for item in items {
        let (shard, position) = place(item);
        if best.get(&shard).is_none_or(|known| place(known).1 < position) {
            best.insert(shard, item);
        }
    }
    best.into_values().collect()
}

fn add_intake(sum: &mut IntakeRow, came: &IntakeRow) {
    sum.received += came.received;
    sum.acknowledged += came.acknowledged;
    sum.unclear += came.unclear;
    sum.in_flight += came.in_flight;
    add_reasons(&mut sum.rejected, &came.rejected);
    add_reasons(&mut sum.dropped, &came.dropped);
}

fn add_reasons(sum: &mut Vec<Rejected>, came: &[Rejected]) {
    for Rejected { reason, facts } in came {
        match sum.iter_mut().find(|known| known.reason == *reason) {
            Some(known) => known.facts += facts,
            None => sum.push(Rejected { reason: reason.clone(), facts: *facts }),
        }
    }
}

/// Takes the second count of the facts out that both halves of a split have. Those that no compaction has left out yet are in
/// blocks while a shard `shares` some. After that they were left out for another reason, by both halves.
fn count_once(sum: &mut Books, shares: bool) {
    let mut twice = sum.inherited.saturating_sub(sum.moved);
    sum.applied = sum.applied.saturating_sub(sum.inherited);
    (sum.inherited, sum.moved) = (0, 0);
    let Books { sealed, folded, expired, deleted, .. } = sum;
    for count in if shares { [sealed, expired, deleted, folded] } else { [expired, folded, deleted, sealed] } {
        let taken = twice.min(*count);
        (*count, twice) = (*count - taken, twice - taken);
    }
    sum.lost = sum.lost.min(sum.deleted);
}

fn recounted(recounts: &[&Recount]) -> ByTenant<Recounted> {
    let mut rows = ByTenant::<Recounted>::new();
    for row in recounts.iter().flat_map(|recount| &recount.rows) {
        let Some(books) = &row.books else { continue };
        let sum = rows.entry(key(&books.tenant, books.signal)).or_default();
        sum.books = sum.books.plus(&books.into());
        sum.in_blocks += row.in_blocks;
        sum.readable += row.readable;
        sum.shadowed += row.shadowed;
    }
    for Recounted { books, readable, shadowed, .. } in rows.values_mut().filter(|row| row.books.inherited > 0) {
        // Queries see each fact in one half only. Both halves may have left out the same repeated or expired one.
        count_once(books, true);
        let hidden = books.applied.saturating_sub(*readable + books.deleted);
        books.expired = books.expired.min(hidden);
        *shadowed = (*shadowed).min(hidden - books.expired);
    }
    rows
}

fn unbalanced_intake(node: &str, row: &IntakeRow) -> Option<AdminImbalance> {
    let left_out: u64 = row.rejected.iter().chain(&row.dropped).map(|r| r.facts).sum();
    let counted = row.acknowledged + left_out + row.unclear + row.in_flight;
    (counted != row.received).then(|| AdminImbalance {
        shard: None,
        node: node.to_owned(),
        tenant: row.tenant.clone(),
        signal: signal_name(row.signal).to_owned(),
        rule: RECEIVED.to_owned(),
        books: row.received,
        counted,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rpc::proto::{BooksRow, RecountRow};

    fn told(applied: u64, sealed: u64) -> BooksRow {
        BooksRow { tenant: "acme".into(), signal: 2, applied, sealed, ..BooksRow::default() }
    }

    /// A node with a replica of shard 7 that has counted itself.
    fn answer(position: u64, applied: u64, readable: u64) -> LedgerReply {
        let rejected = vec![Rejected { reason: "invalid".into(), facts: 2 }];
        let (tenant, signal) = ("acme".to_owned(), 2);
        let came =
            IntakeRow { tenant, signal, received: 12, acknowledged: 9, unclear: 1, rejected, ..IntakeRow::default() };
        let rows = vec![RecountRow { books: Some(told(applied, 4)), in_blocks: 4, readable, shadowed: 1 }];
        let recount = Recount { shard: 7, position, rows, ..Recount::default() };
        let verification = Verification { runs: 1, started_unix_ms: 5, recounts: vec![recount], ..Default::default() };
        LedgerReply {
            since_unix_ms: 3,
            intake: vec![came],
            replicas: vec![ReplicaBooks { shard: 7, position, rows: vec![told(applied, 4)], ..Default::default() }],
            verification: Some(verification),
        }
    }

    #[test]
    fn sums_are_over_nodes_at_the_surfaces_and_over_shards_behind_them() {
        let answers = vec![("n2".into(), Ok(answer(9, 10, 9))), ("n1".into(), Ok(answer(8, 9, 8)))];
        let summary = Summary::new(answers);
        assert_eq!(summary.facts.len(), 1);
        let row = &summary.facts[&("acme".to_owned(), "logs")];
        let came = &row.intake;
        assert_eq!((came.received, came.acknowledged, came.rejected[0].facts, came.unclear), (24, 18, 4, 2));
        assert_eq!((row.books.applied, row.books.sealed, row.in_heads), (10, 4, 6));
        let recounted = row.recounted.unwrap();
        assert_eq!((recounted.readable, recounted.shadowed, summary.counted_unix_ms), (9, 1, Some(5)));
        assert_eq!((summary.nodes[0].0.as_str(), summary.replicas.len()), ("n1", 2));
    }

    #[test]
    fn hidden_facts_count_as_expired_or_deleted_until_a_compaction_removes_them() {
        let books = |sealed, expired, deleted| Books { applied: 10, sealed, expired, deleted, ..Books::default() };
        let cases = [
            // (running books, facts in heads, recount; then what is shown)
            (books(10, 0, 0), 0, books(10, 0, 10), (0, 0, 0, 10)),
            (books(6, 0, 0), 4, books(6, 3, 5), (0, 2, 3, 5)),
            // A compaction has removed them since.
            (books(0, 0, 10), 0, books(10, 0, 10), (0, 0, 0, 10)),
            (books(2, 0, 8), 0, books(10, 0, 6), (2, 0, 0, 8)),
        ];
        for (books, in_heads, counted, (sealed, left, expired, deleted)) in cases {
            let mut sums = FactSums { books, in_heads, ..FactSums::default() };
            sums.hide(&counted);
            let shown = (sums.books.sealed, sums.in_heads, sums.books.expired, sums.books.deleted);
            assert_eq!(shown, (sealed, left, expired, deleted), "{books:?}");
        }
    }

    #[test]
    fn a_cluster_balances_only_when_all_of_it_was_counted() {
        let balanced = |answers: Answers| Verdict::new(answers).balanced;
        let sound = || ("n1".to_owned(), Ok(answer(9, 10, 9)));
        assert_eq!(balanced(vec![sound()]), Some(true));
        assert_eq!(balanced(vec![]), None);
        assert_eq!(balanced(vec![sound(), ("n2".into(), Err(PeerError::Silent))]), None);
        let mut running = answer(9, 10, 9);
        running.verification.get_or_insert_default().running = true;
        assert_eq!(balanced(vec![sound(), ("n2".into(), Ok(running))]), None);
        let mut uncounted = answer(9, 10, 9);
        uncounted.verification.get_or_insert_default().errors.push("shard 8: lost".into());
        assert_eq!(balanced(vec![("n2".into(), Ok(uncounted))]), None);
        assert_eq!(balanced(vec![sound(), ("n2".into(), Ok(answer(9, 10, 8)))]), Some(false));
    }

    #[test]
    fn a_surface_that_loses_count_is_named() {
        let mut lost = answer(9, 10, 9);
        lost.intake[0].received += 1;
        let found = Verdict::new(vec![("n1".into(), Ok(lost))]).imbalances;
        let figures: Vec<_> = found.iter().map(|i| (i.shard, i.books, i.counted)).collect();
        assert_eq!(figures, [(None, 13, 12)]);
    }
}
