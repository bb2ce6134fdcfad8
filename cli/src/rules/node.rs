//! Requests about rules and targets to a node.
use clap::Args;
use reqwest::{Method, RequestBuilder, Response};

use crate::client::sign_in::SignIn;
use crate::client::{Client, Http};
use crate::error::Error;

/// Node that is asked, and the tenant of the rules.
#[derive(Debug, Args)]
pub(crate) struct RulesNode {
    /// Base URL of any node.
    #[arg(long, env = "TRINE_URL", default_value = "http://127.0.0.1:9090")]
    pub(crate) url: String,
    #[command(flatten)]
    pub(crate) sign_in: SignIn,
    /// Tenant [default: the tenant of requests that name none].
    #[arg(long)]
    pub(crate) tenant: Option<String>,
}

/// A node that is asked for a tenant.
pub(crate) struct Node {
    client: Client,
    tenant: Option<String>,
}

impl Node {
    pub(crate) fn new(flags: &RulesNode) -> Result<Self, Error> {
        Ok(Self { client: Client::with(&flags.url, Http::signed_in(&flags.sign_in))?, tenant: flags.tenant.clone() })
    }

    pub(crate) fn get(&self, path: &str) -> RequestBuilder {
        self.client.for_tenant(self.tenant.as_deref()).request(Method::GET, path)
    }

    /// A request of the admin API, which has the tenant as a parameter.
    pub(super) fn post(&self, path: &str) -> RequestBuilder {
        let request = self.client.request(Method::POST, path);
        request.query(&self.tenant.iter().map(|tenant| ("tenant", tenant)).collect::<Vec<_>>())
    }

    /// Sends a request. An answer other than 2xx is an error in the node's words.
    pub(super) async fn send(&self, request: RequestBuilder) -> Result<Response, Error> {
        let reply = request.send().await.map_err(|error| self.unreachable(&error))?;
        let status = reply.status();
        if status.is_success() {
            return Ok(reply);
        }
        let body = reply.text().await.map_err(|error| self.unreachable(&error))?;
        let json: serde_json::Value = serde_json::from_str(&body).unwrap_or_default();
        let text = json["error"].as_str().unwrap_or(body.trim());
        Err(Error::Rules(format!("{} answered {status}: {text}", self.client.url)))
    }

    /// Sends a request and reads the answer.
    pub(crate) async fn ask<T: serde::de::DeserializeOwned>(&self, request: RequestBuilder) -> Result<T, Error> {
        let reply = self.send(request).await?;
        reply
            .json()
            .await
            .map_err(|error| Error::Rules(format!("{} gave an unexpected answer: {error}", self.client.url)))
    }

    pub(super) fn unreachable(&self, error: &reqwest::Error) -> Error {
        Error::Rules(self.client.unreachable(error))
    }
}
