//! The loss ledger of a node: what its surfaces took and refused, what its replicas keep of it, and whether that is so when
//! everything is counted again. `docs/adr/0010-books-of-every-fact.md` has the rules.
mod compare;
mod intake;
mod recount;
mod summary;
mod verify;

use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, timeout_at};
use trine_store::model::Signal;
use trine_store::shard::{Books, Ledger};

pub use compare::imbalances;
pub use intake::Intake;
pub use summary::{Answers, ByTenant, FactSums, Recounted, Summary, Verdict};

use crate::context::NodeContext;
use crate::context::background::Background;
use crate::rpc::proto::{BooksRow, LedgerReply, ReplicaBooks, Verification};
use crate::shard::ShardHandle;

/// Reason why a replica has no books while its node starts.
const OPENING: &str = "it is being opened; try again once the node is ready";
/// Time limit for the replicas of this node to show their books.
const BOOKS_TIMEOUT: Duration = Duration::from_secs(10);

/// The service that keeps a node's books and verifies them.
pub(crate) struct NodeLedger {
    context: Arc<NodeContext>,
    /// Counts of the facts that came to the surfaces of this node.
    pub(crate) intake: Intake,
    verifications: Background<Verification>,
}

impl NodeLedger {
    pub(crate) fn new(context: Arc<NodeContext>) -> Self {
        Self { context, intake: Intake::default(), verifications: Background::default() }
    }

    /// The books of this node; with `books` false those of its replicas are left out.
    pub(crate) async fn tell(&self, books: bool) -> LedgerReply {
        let mut reply = LedgerReply {
            since_unix_ms: self.context.started_unix_ms,
            intake: self.intake.rows(),
            verification: Some(self.verifications.report()),
            ..LedgerReply::default()
        };
        if books {
            let deadline = Instant::now() + BOOKS_TIMEOUT;
            for handle in self.context.handles().values() {
                reply.replicas.push(replica_books(handle, deadline).await);
            }
            let unopened = self.unopened().into_iter();
            reply.replicas.extend(unopened.map(|(shard, replica, closed)| ReplicaBooks {
                shard,
                replica,
                closed,
                ..ReplicaBooks::default()
            }));
        }
        reply
    }

    /// Replicas that the metadata places on this node and that do not run yet, by shard: shard, replica, and the reason.
    fn unopened(&self) -> Vec<(u32, u64, String)> {
        let (meta, handles, closed) = (self.context.meta(), self.context.handles(), self.context.closed.load());
        let here =
            meta.shards.iter().filter_map(|(shard, record)| Some((*shard, record.on_node(self.context.node_id())?)));
        let unopened = here.filter(|(shard, _)| !handles.contains_key(shard));
        let reason = |shard: &u32| closed.get(shard).cloned().unwrap_or_else(|| OPENING.to_owned());
        unopened.map(|(shard, record)| (shard, record.replica, reason(&shard))).collect()
    }

    /// Progress of the verification that is running, or of the last one.
    pub(crate) fn verification(&self) -> Verification {
        self.verifications.report()
    }
}

async fn replica_books(handle: &ShardHandle, deadline: Instant) -> ReplicaBooks {
    let (shard, replica, leads) = (handle.shard, handle.replica, handle.group.status().is_leader);
    let told = ReplicaBooks { shard, replica, leads, ..ReplicaBooks::default() };
    let Ok(cut) = timeout_at(deadline, handle.cut()).await else {
        return ReplicaBooks { closed: "the replica has not answered in time".to_owned(), ..told };
    };
    match cut {
        Ok(cut) => {
            let shares = handle.has_shared_blocks(|_| true);
            ReplicaBooks {
                shares,
                position: cut.view.position,
                since: cut.books.since,
                rows: books_rows(&cut.books),
                ..told
            }
        }
        Err(error) => ReplicaBooks { closed: error.to_string(), ..told },
    }
}

fn books_rows(ledger: &Ledger) -> Vec<BooksRow> {
    ledger.rows().map(|(tenant, signal, books)| books_row(tenant, signal, &books)).collect()
}

fn books_row(tenant: &str, signal: Signal, books: &Books) -> BooksRow {
    let Books { applied, deduplicated, conflicting, sealed, folded, expired, deleted, moved, inherited, lost } = *books;
    let (tenant, signal) = (tenant.to_owned(), u32::from(signal as u8));
    BooksRow {
        tenant,
        signal,
        applied,
        deduplicated,
        conflicting,
        sealed,
        folded,
        expired,
        deleted,
        moved,
        inherited,
        lost,
    }
}

impl From<&BooksRow> for Books {
    fn from(row: &BooksRow) -> Self {
        let BooksRow {
            applied,
            deduplicated,
            conflicting,
            sealed,
            folded,
            expired,
            deleted,
            moved,
            inherited,
            lost,
            ..
        } = *row;
        Self { applied, deduplicated, conflicting, sealed, folded, expired, deleted, moved, inherited, lost }
    }
}

/// The verification that a request for the ledger starts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verify {
    No,
    /// It trusts the footers of cold blocks.
    Local,
    WithCold,
}
