//! Failed calls as [`PeerError`]s. The transport's own texts are for those who write transports.
use std::error::Error as _;

use tonic::{Code, Status};

use crate::error::PeerError;
use crate::error::wire_text::Refusal;

impl From<Status> for PeerError {
    fn from(status: Status) -> Self {
        match status.code() {
            Code::Unavailable | Code::Unknown if status.source().is_some() => Self::Silent,
            Code::DeadlineExceeded | Code::Cancelled => Self::Late,
            _ if status.message().is_empty() => Self::Silent,
            _ => Self::Refused(Refusal::from_words(status.message())),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_node_that_is_down_is_silent_and_one_that_refuses_is_not() {
        let closed = trine_test_kit::own_address().to_string();
        let nobody =
            tonic::transport::Endpoint::from_shared(format!("http://{closed}")).unwrap().connect().await.unwrap_err();
        let error = PeerError::from(Status::from_error(Box::new(nobody)));
        assert!(matches!(error, PeerError::Silent), "{error:?}");
        let mut client = crate::rpc::Peers::new(std::sync::Arc::default(), 0)
            .connect(&trine_raft::Address::new(&closed, None))
            .unwrap();
        let status = client.status(crate::rpc::proto::StatusRequest::default()).await.unwrap_err();
        assert!(matches!(PeerError::from(status), PeerError::Silent));
        let refused = PeerError::from(Status::unavailable("this is node 7"));
        assert!(matches!(refused, PeerError::Refused(Refusal::OtherNode { node: 7 })), "{refused:?}");
        assert!(matches!(PeerError::from(Status::deadline_exceeded("x")), PeerError::Late));
    }
}
