//! Requests of all users but the administrator, from the server's audit log.
use serde_json::Value;

use super::{ApiServer, TIMEOUT};
use crate::until::until;

/// A request whose answer has begun.
#[derive(Clone, Debug)]
pub struct ApiRequest {
    /// Verb as roles name it, such as `list`.
    pub verb: String,
    /// Path and parameters.
    pub target: String,
    pub status: u64,
    /// Whether the log lacks the end of the answer. The watches of a killed server stay open.
    pub is_open: bool,
}

impl ApiServer {
    /// Returns all requests so far. The log may get a request a moment after its client has got the answer.
    pub fn requests(&self) -> Vec<ApiRequest> {
        let log = std::fs::read_to_string(self.state.join("audit.log")).unwrap_or_default();
        let mut requests: Vec<(String, ApiRequest)> = Vec::new();
        // The last line may be incomplete.
        for event in log.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok()) {
            let [id, verb, target] =
                ["auditID", "verb", "requestURI"].map(|key| event[key].as_str().unwrap_or_default().to_owned());
            let status = event["responseStatus"]["code"].as_u64().unwrap_or_default();
            let request = ApiRequest { verb, target, status, is_open: event["stage"] == "ResponseStarted" };
            match requests.iter_mut().rfind(|(known, _)| *known == id) {
                Some((_, begun)) => *begun = request,
                None => requests.push((id, request)),
            }
        }
        requests.into_iter().map(|(_, request)| request).collect()
    }

    /// Waits until exactly this number of watches is open.
    pub async fn watches_are(&self, count: usize) {
        until(&format!("{count} watches"), TIMEOUT, || async {
            let open: Vec<_> = self.requests().into_iter().filter(|request| request.is_open).collect();
            if open.len() == count { Ok(()) } else { Err(format!("{open:?}")) }
        })
        .await;
    }

    /// Panics if a client has asked for something that its roles do not allow.
    pub fn assert_nothing_forbidden(&self) {
        let forbidden: Vec<_> = self.requests().into_iter().filter(|request| request.status == 403).collect();
        assert!(forbidden.is_empty(), "the roles lack rights: {forbidden:#?}");
    }
}
