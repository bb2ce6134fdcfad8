//! `/admin/v1/ledger`: the accounts of all nodes in the words of the admin API.
use async_trait::async_trait;
use trine_actors::PeerError;
use trine_actors::integrity::ledger::{FactSums, Recounted, Summary, Verdict, Verify};
use trine_actors::rpc::proto::{BooksRow, IntakeRow, LedgerReply, Rejected, ReplicaBooks};
use trine_api::backend::Accounts;
use trine_protocol::admin::{
    AdminBooks, AdminBooksRow, AdminDropped, AdminIntake, AdminIntakeRow, AdminLedger, AdminLedgerRow, AdminRejected,
    AdminVerification, AdminVerificationNode, AdminVerifiedRow,
};
use trine_store::model::Signal;
use trine_store::shard::Books;

use super::replicas_of;
use crate::backend::ClusterBackend;

#[async_trait]
impl Accounts for ClusterBackend {
    async fn ledger(&self) -> AdminLedger {
        ledger(Summary::new(self.cluster.ledger(Verify::No, true).await))
    }

    fn has_lost_counts(&self) -> bool {
        let meta = self.cluster.meta();
        // A drained node may be stopped, and the ledger then does not miss it.
        !meta.gone.is_empty() || !meta.retiring.is_empty() || meta.restored.is_some()
    }

    async fn verify_ledger(&self, start: bool, cold: bool) -> AdminVerification {
        let start = match (start, cold) {
            (false, _) => Verify::No,
            (true, false) => Verify::Local,
            (true, true) => Verify::WithCold,
        };
        let verdict = Verdict::new(self.cluster.ledger(start, false).await);
        let (meta, nodes) = (self.cluster.meta(), self.cluster.nodes().await);
        let leads = |shard: &u32| replicas_of(&nodes, *shard).iter().any(|(_, replica)| replica.leads);
        verification(verdict, meta.shards.keys().copied().filter(|shard| !leads(shard)).collect())
    }
}

fn ledger(summary: Summary) -> AdminLedger {
    AdminLedger {
        facts: summary.facts.into_iter().map(|((tenant, signal), sums)| facts(tenant, signal, sums)).collect(),
        counted_unix_ms: summary.counted_unix_ms,
        nodes: summary.nodes.into_iter().map(|(node, answer)| intake(node, answer)).collect(),
        replicas: summary.replicas.into_iter().map(|(node, replica)| books(node, replica)).collect(),
    }
}

fn verification(verdict: Verdict, shards_without_leader: Vec<u32>) -> AdminVerification {
    AdminVerification {
        balanced: verdict.balanced,
        nodes: verdict.nodes.into_iter().map(|(node, answer)| progress(node, answer)).collect(),
        imbalances: verdict.imbalances,
        facts: verdict.facts.into_iter().map(|((tenant, signal), row)| verified(tenant, signal, row)).collect(),
        shards_without_leader,
    }
}

fn signal(number: u32) -> String {
    u8::try_from(number).ok().and_then(Signal::from_u8).map_or("unknown", Signal::as_str).to_owned()
}

fn facts(tenant: String, signal: &str, sums: FactSums) -> AdminLedgerRow {
    let FactSums { intake, books, in_heads, recounted } = sums;
    let Books { applied, deduplicated, conflicting, sealed, folded, expired, deleted, lost, .. } = books;
    AdminLedgerRow {
        tenant,
        signal: signal.to_owned(),
        received: intake.received,
        acknowledged: intake.acknowledged,
        rejected: intake.rejected.iter().map(|r| r.facts).sum(),
        rejected_by_reason: rejected(intake.rejected),
        dropped: intake.dropped.iter().map(|r| r.facts).sum(),
        dropped_by_rule: dropped(intake.dropped),
        unclear: intake.unclear,
        in_flight: intake.in_flight,
        applied,
        deduplicated,
        conflicting,
        in_heads,
        sealed,
        folded,
        expired,
        deleted,
        lost,
        readable: recounted.map(|r| r.readable),
        shadowed: recounted.map(|r| r.shadowed),
    }
}

fn rejected(rows: Vec<Rejected>) -> Vec<AdminRejected> {
    rows.into_iter().map(|Rejected { reason, facts }| AdminRejected { reason, facts }).collect()
}

fn dropped(rows: Vec<Rejected>) -> Vec<AdminDropped> {
    rows.into_iter().map(|Rejected { reason, facts }| AdminDropped { rule: reason, facts }).collect()
}

fn intake(node: String, answer: Result<LedgerReply, PeerError>) -> AdminIntake {
    let reply = match answer {
        Ok(reply) => reply,
        Err(error) => return AdminIntake { node, unreachable: Some(error.to_string()), ..AdminIntake::default() },
    };
    let row = |r: IntakeRow| AdminIntakeRow {
        tenant: r.tenant,
        signal: signal(r.signal),
        received: r.received,
        acknowledged: r.acknowledged,
        rejected: rejected(r.rejected),
        dropped: dropped(r.dropped),
        unclear: r.unclear,
        in_flight: r.in_flight,
    };
    let rows = reply.intake.into_iter().map(row).collect();
    AdminIntake { node, unreachable: None, since_unix_ms: Some(reply.since_unix_ms), rows }
}

fn books(node: String, replica: ReplicaBooks) -> AdminBooks {
    AdminBooks {
        shard: replica.shard,
        node,
        replica: replica.replica,
        leads: replica.leads,
        position: replica.position,
        since: replica.since,
        closed: Some(replica.closed).filter(|reason| !reason.is_empty()),
        rows: replica.rows.into_iter().map(books_row).collect(),
    }
}

fn books_row(row: BooksRow) -> AdminBooksRow {
    let Books { applied, deduplicated, conflicting, sealed, folded, expired, deleted, moved, inherited, lost } =
        (&row).into();
    let (tenant, signal) = (row.tenant, signal(row.signal));
    AdminBooksRow {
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

fn verified(tenant: String, signal: &str, row: Recounted) -> AdminVerifiedRow {
    let Recounted { books, in_blocks, readable, shadowed } = row;
    let Books { applied, deduplicated, conflicting, expired, deleted, .. } = books;
    let signal = signal.to_owned();
    AdminVerifiedRow {
        tenant,
        signal,
        applied,
        deduplicated,
        conflicting,
        expired,
        deleted,
        in_blocks,
        readable,
        shadowed,
    }
}

fn progress(node: String, answer: Result<LedgerReply, PeerError>) -> AdminVerificationNode {
    let v = match answer {
        Ok(reply) => reply.verification.unwrap_or_default(),
        Err(error) => {
            let unreachable = Some(error.to_string());
            return AdminVerificationNode { node, unreachable, ..AdminVerificationNode::default() };
        }
    };
    let time = |ms: u64| (ms != 0).then_some(ms);
    AdminVerificationNode {
        node,
        unreachable: None,
        running: v.running,
        started_unix_ms: time(v.started_unix_ms),
        finished_unix_ms: time(v.finished_unix_ms),
        shards_total: v.shards_total,
        shards_done: v.shards_done,
        bytes_total: v.bytes_total,
        bytes_done: v.bytes_done,
        facts_counted: v.facts_counted,
        runs: v.runs,
        errors: v.errors,
    }
}
