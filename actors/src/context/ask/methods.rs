//! The questions that are plain protobuf messages, with their methods and time limits.
use std::time::Duration;

use async_trait::async_trait;
use tonic::Status;

use super::{ASK_TIMEOUT, Question};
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
    delete(DeleteRequest) -> DeleteReply, Duration::from_secs(20);
    flush(FlushRequest) -> FlushReply, FLUSH_TIMEOUT;
    status(StatusRequest) -> StatusReply, ASK_TIMEOUT;
}
