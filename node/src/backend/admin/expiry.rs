//! The waits of expiry in the words of the admin API.
use async_trait::async_trait;
use trine_actors::rpc::proto::{ExpiryReply, ExpiryRequest, SizeLimit};
use trine_api::admin::expiry::{ExpiryAdmin, ExpiryOrder};
use trine_protocol::admin::{AdminExpiry, AdminExpiryNode, AdminSizeLimit};

use crate::backend::ClusterBackend;
use crate::error::chain;
use crate::moment::now_ms;

const AHEAD: &str = "The clock of this node has jumped ahead, or the node was stopped for days. Expiry waits: it advances \
    only by the running time. Correct the clock, or run `trine admin expiry confirm-time` if it is right.";
const BEHIND: &str = "The clock of this node has jumped back, so expiry waits. Correct the clock, or run \
    `trine admin expiry confirm-time` if it is right.";
const FUTURE_CUTOFF: &str = "A wrong clock has expired times of the future, so fresh data is refused. The cluster takes \
    that back by itself, once its upgrade is finalised: see `trine admin upgrade`.";
const SIZE_WAITS: &str = "A new size limit of this node will delete the oldest data after retention.delay. \
    `trine admin expiry undo-size` cancels it, and `trine admin expiry confirm-size` applies it now.";
const SIZE_UNDONE: &str = "A size limit of this node is exceeded, but it was undone. Correct the configuration, or run \
    `trine admin expiry confirm-size`.";
const SIZE_FOR_TIER: &str = "A size limit of this node is exceeded. It deletes nothing, because a node has \
    object_store.enable_tier. The tier is not on: see `trine admin tier`.";

#[async_trait]
impl ExpiryAdmin for ClusterBackend {
    async fn expiry(&self, order: ExpiryOrder) -> AdminExpiry {
        let clock_unix_ms = now_ms().unsigned_abs();
        let mut request = ExpiryRequest::default();
        match order {
            ExpiryOrder::Show => {}
            ExpiryOrder::ConfirmTime => request.confirmed_ms = Some(clock_unix_ms),
            ExpiryOrder::ConfirmSize => request.confirms_sizes = Some(true),
            ExpiryOrder::UndoSize => request.confirms_sizes = Some(false),
        }
        let answers = self.cluster.expiry_of_all(&request).await.into_iter();
        let failed = |node, error| AdminExpiryNode { node, error: Some(error), ..AdminExpiryNode::default() };
        let mut nodes = Vec::from_iter(answers.map(|(node, answer)| match answer {
            Err(error) => failed(node, chain(&error)),
            Ok(ExpiryReply { save_error: Some(error), .. }) => failed(node, format!("save the change: {error}")),
            Ok(state) => AdminExpiryNode {
                node,
                error: None,
                clock_unix_ms: state.unix_ms,
                jump_s: state.jump_ms / 1000,
                size_limits: state.limits.iter().map(|limit| size_limit(&state, limit)).collect(),
                warnings: warnings(&state),
            },
        }));
        nodes.sort_by(|a, b| a.node.cmp(&b.node));
        AdminExpiry { clock_unix_ms, nodes }
    }
}

fn size_limit(node: &ExpiryReply, limit: &SizeLimit) -> AdminSizeLimit {
    let (state, wait_s) = match node.wait_ms {
        _ if node.is_for_tier => ("tier", None),
        _ if limit.in_force == limit.configured => ("in_force", None),
        Some(wait_ms) => ("waiting", Some(wait_ms / 1000)),
        None => ("undone", None),
    };
    let in_force_bytes = (limit.in_force > 0 && !node.is_for_tier).then_some(limit.in_force);
    AdminSizeLimit { key: limit.key.clone(), bytes: limit.configured, state: state.to_owned(), in_force_bytes, wait_s }
}

/// Texts for notifications and for `trine check cluster`.
pub(in crate::backend) fn warnings(node: &ExpiryReply) -> Vec<String> {
    let is_open = node.limits.iter().any(|limit| limit.in_force != limit.configured);
    let of_size = match node.wait_ms {
        _ if node.is_for_tier => SIZE_FOR_TIER,
        Some(_) => SIZE_WAITS,
        None => SIZE_UNDONE,
    };
    let all = [
        (node.jump_ms > 0, AHEAD),
        (node.jump_ms < 0, BEHIND),
        (node.has_future_cutoff, FUTURE_CUTOFF),
        (node.is_holding && is_open, of_size),
    ];
    all.into_iter().filter(|(applies, _)| *applies).map(|(_, text)| text.to_owned()).collect()
}
