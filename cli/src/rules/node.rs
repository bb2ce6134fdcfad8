//! Requests about rules and targets to a node.
use clap::Args;
use reqwest::{RequestBuilder, Response};

use crate::client::sign_in::SignIn;
use crate::client::url::server_url;
use crate::error::{Error, chain};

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
    http: reqwest::Client,
    url: String,
    tenant: Option<String>,
}

impl Node {
    pub(crate) fn new(flags: &RulesNode) -> Result<Self, Error> {
        let url = server_url(&flags.url).map_err(Error::Rules)?.as_str().trim_end_matches('/').to_owned();
        let http = flags.sign_in.client(reqwest::Client::builder().no_proxy()).map_err(Error::Rules)?;
        Ok(Self { http, url, tenant: flags.tenant.clone() })
    }

    pub(crate) fn get(&self, path: &str) -> RequestBuilder {
        let request = self.http.get(format!("{}{path}", self.url));
        match &self.tenant {
            Some(tenant) => request.header("x-scope-orgid", tenant),
            None => request,
        }
    }

    /// A request of the admin API, which has the tenant as a parameter.
    pub(super) fn post(&self, path: &str) -> RequestBuilder {
        let request = self.http.post(format!("{}{path}", self.url));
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
        Err(Error::Rules(format!("{} answered {status}: {text}", self.url)))
    }

    /// Sends a request and reads the answer.
    pub(crate) async fn ask<T: serde::de::DeserializeOwned>(&self, request: RequestBuilder) -> Result<T, Error> {
        let reply = self.send(request).await?;
        reply.json().await.map_err(|error| Error::Rules(format!("{} gave an unexpected answer: {error}", self.url)))
    }

    pub(super) fn unreachable(&self, error: &reqwest::Error) -> Error {
        Error::Rules(format!("no answer from {}: {}; use --url to give a node's address", self.url, chain(error)))
    }
}
