//! Shows and ends the waits of expiry on all nodes: for a confirmed time, and for new size limits.
use std::io;

use tracing::info;

use super::Cluster;
use super::services::Services;
use crate::context::NodeContext;
use crate::context::ask::by_name;
use crate::error::PeerError;
use crate::host::clock::unix_ms;
use crate::retention::size_limits::KEYS;
use crate::retention::{delay_ms, is_for_tier};
use crate::rpc::proto::{ExpiryReply, ExpiryRequest, SizeLimit};

impl Cluster {
    /// Has each node carry out a request. Returns their states afterwards, by name.
    pub async fn expiry_of_all(&self, request: &ExpiryRequest) -> Vec<(String, Result<ExpiryReply, PeerError>)> {
        by_name(self.context.ask_all(request, carry_out(&self.context, &self.services, request)).await)
    }

    /// This node's time in Unix ms, without any unconfirmed jump ahead.
    pub fn trusted_ms(&self) -> u64 {
        self.context.clocks.trusted_ms()
    }

    /// The state of this node.
    pub fn expiry(&self) -> ExpiryReply {
        state(&self.context, &self.services)
    }
}

pub(super) async fn carry_out(context: &NodeContext, services: &Services, request: &ExpiryRequest) -> ExpiryReply {
    let save_error = change(context, services, request).await.err().map(|error| error.to_string());
    ExpiryReply { save_error, ..state(context, services) }
}

async fn change(context: &NodeContext, services: &Services, request: &ExpiryRequest) -> io::Result<()> {
    if let Some(time_ms) = request.confirmed_ms {
        context.clocks.confirm(time_ms).await?;
    }
    let Some(is_confirmed) = request.confirms_sizes else { return Ok(()) };
    match is_confirmed {
        true => services.size_limits.sizes().confirm(),
        false => services.size_limits.sizes().undo(),
    }
    info!(is_confirmed, "ended the wait of the size limits on request");
    services.size_limits.save().await
}

fn state(context: &NodeContext, services: &Services) -> ExpiryReply {
    let meta = context.meta();
    let sizes = *services.size_limits.sizes();
    let limit = |at: usize| SizeLimit {
        key: KEYS[at].to_owned(),
        configured: sizes.configured[at],
        in_force: sizes.in_force[at],
    };
    let is_for_tier = is_for_tier(context);
    let has_future = |now_ms| context.handles().values().any(|handle| handle.has_future_cutoff(now_ms));
    ExpiryReply {
        unix_ms: unix_ms(),
        jump_ms: context.clocks.jump_ms(),
        has_future_cutoff: context.clocks.settled_ms(meta.nodes_in_use()).is_some_and(has_future),
        limits: (0..KEYS.len()).map(limit).filter(|limit| limit.configured > 0).collect(),
        wait_ms: (sizes.is_waiting() && !is_for_tier).then(|| delay_ms(&meta).saturating_sub(sizes.waited_ms)),
        is_for_tier,
        is_holding: services.size_limits.is_holding(),
        save_error: None,
    }
}
