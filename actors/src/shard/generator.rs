//! Reading the counters of spans from the actor that owns them.
use actix::{Handler, Message};
use trine_store::generator::Collection;

use super::actor::ShardActor;
use super::handle::ShardHandle;

/// Asks for the counters, if the latest collection has this time.
#[derive(Debug, Message)]
#[rtype(result = "Option<Vec<Collection>>")]
struct ReadCollections {
    time_ms: i64,
}

impl Handler<ReadCollections> for ShardActor {
    type Result = Option<Vec<Collection>>;

    fn handle(&mut self, msg: ReadCollections, _ctx: &mut Self::Context) -> Self::Result {
        self.state.generator().collections(msg.time_ms)
    }
}

impl ShardHandle {
    /// Counters of each tenant. `None` if the shard has stopped, or if its latest collection has another time.
    pub(crate) async fn collections(&self, time_ms: i64) -> Option<Vec<Collection>> {
        self.addr.send(ReadCollections { time_ms }).await.ok().flatten()
    }
}
