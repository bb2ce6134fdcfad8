//! The questions that are plain protobuf messages, with their methods and time limits.
use std::time::Duration;

use async_trait::async_trait;
use tonic::Status;

use super::{ASK_TIMEOUT, Question};
use crate::context::commands::PROPOSE_PATIENCE;
use crate::rpc::{Call, FLUSH_TIMEOUT, proto};

/// The sender fills in the field `to`, so callers leave it `None`.
macro_rules! methods {
    ($($method:ident($request:ident) -> $reply:ident, $timeout:expr;)+) => {$(
        #[async_trait]
        impl Question for proto::$request {
            type Reply = proto::$reply;

            fn timeout(&self) -> Duration {
                $timeout
            }

            async fn send(&self, call: Call) -> Result<proto::$reply, Status> {
                let mut client = call.client;
                let mut request = self.clone();
                request.to = call.to;
                Ok(client.$method(request).await?.into_inner())
            }
        }
    )+};
}

methods! {
    access(AccessRequest) -> AccessReply, ASK_TIMEOUT;
    delete(DeleteRequest) -> DeleteReply, Duration::from_secs(20);
    expiry(ExpiryRequest) -> ExpiryReply, ASK_TIMEOUT;
    flush(FlushRequest) -> FlushReply, FLUSH_TIMEOUT;
    healing(HealingRequest) -> HealingReply, ASK_TIMEOUT;
    ledger(LedgerRequest) -> LedgerReply, ASK_TIMEOUT;
    // Clients wait for it with every request of a limited tenant.
    limits(LimitsRequest) -> LimitsReply, Duration::from_millis(300);
    list_blocks(ListBlocksRequest) -> ListBlocksReply, ASK_TIMEOUT;
    notes(NotesRequest) -> NotesReply, ASK_TIMEOUT;
    progress(ProgressRequest) -> ProgressReply, Duration::from_secs(2);
    propose(ProposeRequest) -> ProposeReply, PROPOSE_PATIENCE;
    queries(QueriesRequest) -> QueriesReply, ASK_TIMEOUT;
    scrub(ScrubRequest) -> ScrubReply, ASK_TIMEOUT;
    settings(SettingsRequest) -> SettingsReply, ASK_TIMEOUT;
    status(StatusRequest) -> StatusReply, ASK_TIMEOUT;
    upgrade(UpgradeRequest) -> UpgradeReply, ASK_TIMEOUT;
}
