//! Reading each tenant's use of the shard's shared pools from the actor that owns them.
use std::sync::Arc;

use actix::{Handler, Message, MessageResult};
use trine_store::fair::Report;

use super::actor::ShardActor;
use super::handle::ShardHandle;

#[derive(Debug, Message)]
#[rtype(result = "Vec<(Arc<str>, u64)>")]
struct ReadSeriesBytes;

impl Handler<ReadSeriesBytes> for ShardActor {
    type Result = MessageResult<ReadSeriesBytes>;

    fn handle(&mut self, _msg: ReadSeriesBytes, _ctx: &mut Self::Context) -> Self::Result {
        MessageResult(self.state.metrics.series_bytes_by_tenant())
    }
}

#[derive(Debug, Message)]
#[rtype(result = "Report")]
struct ReportSums {
    bytes_max: u64,
}

impl Handler<ReportSums> for ShardActor {
    type Result = MessageResult<ReportSums>;

    fn handle(&mut self, msg: ReportSums, _ctx: &mut Self::Context) -> Self::Result {
        MessageResult(self.state.generator().report(msg.bytes_max))
    }
}

impl ShardHandle {
    /// Memory of each tenant's series in the open head. Empty if the shard has stopped.
    pub(crate) async fn series_bytes_by_tenant(&self) -> Vec<(Arc<str>, u64)> {
        self.addr.send(ReadSeriesBytes).await.unwrap_or_default()
    }

    /// Each tenant's part of the sums of span metrics. Empty if the shard has stopped.
    pub(crate) async fn report_sums(&self, bytes_max: u64) -> Report {
        self.addr.send(ReportSums { bytes_max }).await.unwrap_or_default()
    }
}
