//! Operations that may be refused or fail, from their start to their end.
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use reqwest::StatusCode;
use serde_json::Value;

use super::{Admin, Operation};
use crate::client::chain;
use crate::error::{Error, Result};
use crate::wait;

/// Time limit for an operation. It is generous, because debug builds share small machines.
const END_PATIENCE: Duration = Duration::from_secs(180);
/// Time limit for an answer to a request that is repeated while the metadata has no leader.
const ANSWER_PATIENCE: Duration = Duration::from_secs(90);

/// The final answer to a request.
#[derive(Debug)]
pub(super) enum Verdict {
    Accepted,
    /// Text of an answer with the status 400 or 409.
    Refused(String),
}

impl Admin {
    /// Starts an operation, and returns its id.
    pub async fn begin(&self, request: &Value) -> Result<String> {
        let (id, verdict) = self.offer(request).await?;
        match verdict {
            Verdict::Accepted => Ok(id),
            Verdict::Refused(text) => Err(broken("a sound request is accepted", request, &text)),
        }
    }

    /// Waits for the end of an operation, which must be done.
    pub async fn finish(&self, id: &str) -> Result<Operation> {
        match self.ended(id).await? {
            done if done.state == "done" => Ok(done),
            other => Err(Error::Promise { promise: "an operation succeeds", evidence: format!("{other:?}") }),
        }
    }

    /// Runs an operation, which must be done in the end.
    pub async fn run(&self, request: &Value) -> Result<Operation> {
        self.finish(&self.begin(request).await?).await
    }

    /// Requires that an operation is refused or fails, and that the reasons contain all these names.
    pub async fn fails(&self, request: &Value, names: &[&str]) -> Result<String> {
        let reasons = match self.offer(request).await? {
            (_, Verdict::Refused(text)) => text,
            (id, Verdict::Accepted) => match self.ended(&id).await? {
                failed if failed.state == "failed" => failed.problems.join("; "),
                other => return Err(broken("an operation fails", request, &format!("{other:?} despite {names:?}"))),
            },
        };
        match names.iter().find(|name| !reasons.contains(**name)) {
            None => Ok(reasons),
            Some(name) => Err(broken("an error names its cause", request, &format!("{reasons:?} lacks {name:?}"))),
        }
    }

    /// Gives a request an id of its own, so that a repetition starts nothing.
    async fn offer(&self, request: &Value) -> Result<(String, Verdict)> {
        static NEXT: AtomicU32 = AtomicU32::new(1);
        let id = format!("chaos-{:08x}", NEXT.fetch_add(1, Ordering::Relaxed));
        let mut request = request.clone();
        request["id"] = id.as_str().into();
        Ok((id, self.verdict("operations", &request).await?))
    }

    /// Posts a request until the cluster accepts or refuses it.
    pub(super) async fn verdict(&self, page: &str, body: &Value) -> Result<Verdict> {
        wait::until(&format!("an answer to {body}"), ANSWER_PATIENCE, || async {
            let reply = self.http.post(self.url(page)).json(body).timeout(ANSWER_PATIENCE).send().await;
            let reply = reply.map_err(|error| chain(&error))?;
            let status = reply.status();
            let answer: Value = reply.json().await.map_err(|error| format!("{status}: {}", chain(&error)))?;
            match (status, answer["error"].as_str()) {
                _ if status.is_success() => Ok(Verdict::Accepted),
                (StatusCode::BAD_REQUEST | StatusCode::CONFLICT, Some(text)) => Ok(Verdict::Refused(text.to_owned())),
                _ => Err(format!("{status}: {answer}")),
            }
        })
        .await
    }

    async fn ended(&self, id: &str) -> Result<Operation> {
        wait::until(&format!("the end of operation {id}"), END_PATIENCE, || async {
            let operation = self.operation(id).await.map_err(|error| error.to_string())?;
            let has_ended = matches!(operation.state.as_str(), "done" | "failed");
            if has_ended { Ok(operation) } else { Err(format!("{operation:?}")) }
        })
        .await
    }
}

fn broken(promise: &'static str, request: &Value, answer: &str) -> Error {
    Error::Promise { promise, evidence: format!("{request}: {answer}") }
}
