//! Takes a shard's counts to the shard that keeps the sums (ADR 0036).
//!
//! A shipment that does not arrive stays in its shard, and is sent again in the next interval.
use std::sync::PoisonError;
use std::time::Duration;

use tracing::{debug, warn};
use trine_store::entry::encode_generator;
use trine_store::fair::Report;
use trine_store::generator::{Command, Piece};
use trine_store::model::Slot;

use super::{Generators, now_ms};
use crate::context::NodeContext;
use crate::host::level::Level;
use crate::rpc::{answer, outcome, proto};
use crate::shard::{ShardHandle, SubmitError};

/// The shard with this slot keeps the sums. A split leaves it its lower slots.
const SUMS_SLOT: Slot = Slot(0);
/// Tries for one piece. Each may learn of another leader.
const ATTEMPTS: u32 = 4;
const TIMEOUT: Duration = Duration::from_secs(5);

pub(super) fn sums_bytes(context: &NodeContext) -> u64 {
    context.budget.shares.generator / 4
}

/// Each tenant's part of the sums. Empty unless this node leads their shard.
pub(crate) async fn report(context: &NodeContext) -> Report {
    let handle = context.handles().get(&context.shard_of(SUMS_SLOT)).cloned();
    match handle {
        Some(handle) if handle.group.is_leader() => handle.report_sums(sums_bytes(context)).await,
        _ => Report::default(),
    }
}

impl Generators {
    /// Closes the shard's counts of this interval, and has them added.
    pub(super) async fn ship(&self, handle: &ShardHandle) {
        let shard = handle.shard;
        // The shard makes a new shipment only once the last one is known to be added.
        let added = self.deliver(handle).await;
        let command = Command::Ship { time_ms: now_ms(&self.context), added: *added.as_ref().unwrap_or(&0) };
        if let Err(error) = handle.propose(encode_generator(&command), false).await {
            return debug!(shard, %error, "the counts of spans were not shipped");
        }
        if let Err(error) = if added.is_ok() { self.deliver(handle).await } else { added } {
            warn!(shard, %error, "metrics from traces lack the counts of a shard until the next interval");
        }
    }

    /// Has the shard's last shipment added, and returns its id.
    async fn deliver(&self, handle: &ShardHandle) -> Result<u64, SubmitError> {
        let shipment = handle.observed().generator.load().shipment.clone();
        // A backup that has this piece in the sums must also have the shipment, or a restore would count it again.
        handle.observed().marks.released().await;
        let delivered = || self.delivered.lock().unwrap_or_else(PoisonError::into_inner);
        if delivered().get(&handle.shard) != Some(&shipment.id) {
            for (rows, number) in shipment.pieces.iter().zip(0..) {
                let (shard, rows) = (handle.shard, rows.clone());
                self.send(proto::AddCountsRequest { to: None, shard, shipment: shipment.id, number, rows }).await?;
            }
            delivered().insert(handle.shard, shipment.id);
        }
        Ok(shipment.id)
    }

    async fn send(&self, request: proto::AddCountsRequest) -> Result<(), SubmitError> {
        let owner = self.context.shard_of(SUMS_SLOT);
        let mut result = Ok(());
        for attempt in 0..ATTEMPTS {
            result = match self.context.leader_of(owner, attempt) {
                Some(node) if node == self.context.node_id() => self.add(request.clone()).await,
                Some(node) => self.send_to(node, request.clone()).await,
                None => Err(SubmitError::NotLeader { leader_node: None }),
            };
            match result {
                Ok(()) => break,
                Err(SubmitError::NotLeader { leader_node }) => self.context.leaders.set(owner, leader_node),
                Err(_) => self.context.leaders.set(owner, None),
            }
        }
        result
    }

    async fn send_to(&self, node: u64, request: proto::AddCountsRequest) -> Result<(), SubmitError> {
        let unknown =
            |error| SubmitError::Unknown { reason: format!("node {}: {error}", self.context.node_name(node)) };
        let mut client = self.context.peers.client(node).map_err(unknown)?;
        let request = proto::AddCountsRequest { to: self.context.peers.to(node), ..request };
        let reply = answer(TIMEOUT, client.add_counts(request)).await.map_err(unknown)?;
        outcome::from_proto(reply).map(drop)
    }

    /// Adds a piece to the sums, if this node leads their shard.
    pub(crate) async fn add(&self, request: proto::AddCountsRequest) -> Result<(), SubmitError> {
        let handle = self.context.handles().get(&self.context.shard_of(SUMS_SLOT)).cloned();
        let handle = handle.ok_or(SubmitError::NotLeader { leader_node: None })?;
        let status = handle.group.status();
        if !status.is_leader {
            return Err(SubmitError::NotLeader { leader_node: status.leader.map(|(_, node)| node.0) });
        }
        if !self.steer(&handle) || handle.observed().level() < Level::THIRD {
            return Err(SubmitError::Unknown { reason: "the shard that keeps the sums is not ready".into() });
        }
        let piece = Piece::new(request.shard, (request.shipment, request.number), request.rows)
            .map_err(|error| SubmitError::Invalid { reason: error.to_string() })?;
        let command = Command::Add { piece, bytes_max: sums_bytes(&self.context) };
        let added = tokio::time::timeout(TIMEOUT, handle.propose(encode_generator(&command), false)).await;
        added.map_err(|_| SubmitError::Unknown { reason: "no majority has answered".into() })??;
        // The sender drops the piece after this answer, so a backup that lacks it here must be cut by then.
        handle.observed().marks.released().await;
        Ok(())
    }
}
