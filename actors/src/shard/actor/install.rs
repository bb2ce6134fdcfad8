//! The actor's part in the install of a snapshot.
use std::sync::Arc;
use std::sync::atomic::Ordering;

use actix::{ActorFutureExt, Addr, AsyncContext, Handler, Message, WrapFuture};
use tokio::sync::oneshot;
use tracing::info;
use trine_store::shard::{Manifest, OpenBlocks, ShardState};

use super::{ShardActor, WhenQuiet};
use crate::shard::error::WorkError;

/// Replaces the whole state: a snapshot has been installed on disk.
#[derive(Debug, Message)]
#[rtype(result = "()")]
pub(crate) struct Reset {
    pub(crate) manifest: Manifest,
    pub(crate) blocks: OpenBlocks,
}

impl Handler<Reset> for ShardActor {
    type Result = ();

    fn handle(&mut self, msg: Reset, ctx: &mut Self::Context) {
        self.freezes.forget(None);
        self.resets += 1;
        self.writing = false;
        self.seals.clear();
        self.sealing_at.clear();
        self.merged.clear();
        if let Some(merging) = self.merging.take() {
            merging.cancel();
        }
        // Whoever waits for a repair is told by its end; all files are sound now.
        self.repairs.clear();
        self.observed.lost.store(Arc::default());
        self.sealing_bytes.clear();
        self.keep_retired(&msg.manifest);
        let (index, term) = (msg.manifest.position.index, msg.manifest.position.term);
        self.observed.manifest.store(Arc::new(msg.manifest.clone()));
        self.state = ShardState::new(self.shard, self.config.clone(), Some((msg.manifest, msg.blocks)));
        self.publish();
        self.publish_pending();
        self.observed.applied_term.store(term, Ordering::Release);
        self.sealed.send_replace(index);
        info!(shard = self.shard, index, "installed a snapshot");
        self.start_merge(ctx);
    }
}

/// Keeps the actor away from the manifest and the blocks while a snapshot replaces them. No new seal comes meanwhile,
/// because raft applies nothing.
#[derive(Debug, Message)]
#[rtype(result = "()")]
pub(crate) struct Install {
    ended: oneshot::Receiver<()>,
}

impl Install {
    /// Returns once the actor's running work is on disk. Dropping the result lets the actor go on.
    pub(crate) async fn begin(addr: &Addr<ShardActor>) -> Result<oneshot::Sender<()>, WorkError> {
        let (installing, ended) = oneshot::channel();
        addr.send(Self { ended }).await.map_err(|_| WorkError::Stopped)?;
        WhenQuiet::wait(addr).await?;
        Ok(installing)
    }
}

impl Handler<Install> for ShardActor {
    type Result = ();

    fn handle(&mut self, msg: Install, ctx: &mut Self::Context) {
        self.installs += 1;
        ctx.spawn(msg.ended.into_actor(self).map(|_, actor: &mut Self, ctx| {
            actor.installs -= 1;
            actor.start_writing(ctx);
        }));
    }
}
