//! Requests to the admin REST API, with failures in the node's words.
use std::time::{Duration, Instant};

use reqwest::header::RETRY_AFTER;
use reqwest::{Method, StatusCode};
use trine_protocol::admin::AdminCluster;
use trine_protocol::text::columns::printable;
use trine_store::level::{Level, number_of, release_of};

use crate::client::connection::NodeAddress;
use crate::client::{self, Http};
use crate::error::{Error, root_cause};
use crate::out;

/// The body of an error of the admin API.
#[derive(serde::Deserialize)]
struct AdminRefusal {
    error: String,
}

pub(super) struct Client {
    pub(super) node: client::Client,
    /// Longest wait for a node that asks to repeat the request later.
    patience: Duration,
}

const TIMEOUT: Duration = Duration::from_secs(30);
/// Longest wait for a node that starts.
pub(super) const READY_PATIENCE: Duration = Duration::from_secs(30);

/// Interval between two requests to a node that starts.
const READY_POLL: Duration = Duration::from_millis(500);

impl Client {
    pub(super) fn new(NodeAddress { url, sign_in }: &NodeAddress, patience: Duration) -> Result<Self, Error> {
        let http = Http { follows_proxy: true, ..Http::signed_in(sign_in) };
        Ok(Self { node: client::Client::with(url, http)?, patience })
    }

    /// A request with the usual time limit.
    pub(super) fn request(&self, method: Method, path: &str) -> reqwest::RequestBuilder {
        self.node.request(method, path).timeout(TIMEOUT)
    }

    pub(super) fn post(&self, path: &str) -> reqwest::RequestBuilder {
        self.request(Method::POST, path)
    }

    pub(super) async fn call<T: serde::de::DeserializeOwned>(
        &self,
        request: reqwest::RequestBuilder,
    ) -> Result<T, Error> {
        let body = self.send(request).await?;
        serde_json::from_slice(&body)
            .map_err(|e| Error::Admin(format!("{} gave an unexpected answer: {e}", self.node.url)))
    }

    /// Sends a request and returns the body of the answer. Waits for a node that is not ready, and says so once.
    pub(super) async fn send(&self, request: reqwest::RequestBuilder) -> Result<Vec<u8>, Error> {
        let unreachable = |error| Error::Admin(self.node.unreachable(&error));
        let began = Instant::now();
        let mut is_told = false;
        loop {
            let again = request.try_clone().ok_or_else(|| Error::Admin("the request cannot be retried".into()))?;
            let reply = again.send().await.map_err(unreachable)?;
            let (status, is_temporary) = (reply.status(), reply.headers().contains_key(RETRY_AFTER));
            let body = reply.bytes().await.map_err(unreachable)?;
            if status.is_success() {
                return Ok(body.into());
            }
            let refusal = self.refused(status, &body).await;
            if !is_temporary || status != StatusCode::SERVICE_UNAVAILABLE || began.elapsed() >= self.patience {
                return Err(refusal);
            }
            if !std::mem::replace(&mut is_told, true) {
                drop(out::note(format_args!("waiting up to {} s: {refusal}", self.patience.as_secs())));
            }
            tokio::time::sleep(READY_POLL).await;
        }
    }

    /// Failure of a request, in the node's words. Names the release of a node that lacks the route.
    pub(super) async fn refused(&self, status: StatusCode, body: &[u8]) -> Error {
        if let Ok(AdminRefusal { error }) = serde_json::from_slice(body) {
            // The text may quote a path or a name. Its own line breaks stay.
            let lines: Vec<String> = error.lines().map(printable).collect();
            return Error::Admin(format!("{}: {}", self.node.url, lines.join("\n")));
        }
        if matches!(status, StatusCode::NOT_FOUND | StatusCode::METHOD_NOT_ALLOWED)
            && let Some(release) = self.older_release().await
        {
            return Error::Admin(format!(
                "{} runs {release}, which does not have this command. `trine admin status` works with every release",
                self.node.url
            ));
        }
        // A proxy's page of HTML would hide the advice.
        let text = String::from_utf8_lossy(body);
        let text = if text.trim_start().starts_with('<') { "a web page".to_owned() } else { printable(text.trim()) };
        let advice = if status == StatusCode::NOT_FOUND {
            "; check that --url has a node's HTTP port, by default 9090, and behind a proxy its path"
        } else {
            ""
        };
        Error::Admin(format!("{} answered {status}: {text}{advice}", self.node.url))
    }

    /// The node's release, if it is older than this program.
    pub(super) async fn older_release(&self) -> Option<String> {
        let request = self.request(Method::GET, "/admin/v1/cluster").timeout(Duration::from_secs(10));
        let AdminCluster { version, .. } = request.send().await.ok()?.json().await.ok()?;
        (number_of(&version) < Level::NEWEST.number()).then(|| printable(release_of(&version)))
    }

    pub(super) fn no_answer(&self, error: &reqwest::Error) -> Error {
        Error::Admin(format!("no answer from {}: {}", self.node.url, root_cause(error)))
    }

    /// Asks the node for its readiness.
    pub(super) async fn readiness(&self) -> Result<String, Error> {
        let unreachable = |error| self.no_answer(&error);
        let request = self.request(Method::GET, "/ready").timeout(Duration::from_secs(10));
        let reply = request.send().await.map_err(unreachable)?;
        Ok(reply.text().await.map_err(unreachable)?.trim_end().to_owned())
    }

    /// As [`Self::get`] with a query of these names and values, which may be any text.
    pub(super) async fn get_with<T: serde::de::DeserializeOwned>(
        &self,
        path: &str,
        params: impl IntoIterator<Item = (&'static str, &str)>,
    ) -> Result<T, Error> {
        let params = Vec::from_iter(params);
        if params.is_empty() {
            return self.get(path).await;
        }
        self.call(self.request(Method::GET, path).query(&params).timeout(Duration::from_secs(60))).await
    }

    pub(super) async fn get<T: serde::de::DeserializeOwned>(&self, path: &str) -> Result<T, Error> {
        self.call(self.request(Method::GET, path).timeout(Duration::from_secs(10))).await
    }
}
