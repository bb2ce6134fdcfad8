//! Requests about rules, silences, targets, usage and deletions to a node.
use reqwest::{Method, RequestBuilder, Response, StatusCode};
use serde::de::DeserializeOwned;

use crate::client::connection::Connection;
use crate::client::{Client, block_on, tenants};
use crate::error::Error;

/// A node that is asked for a tenant.
pub(crate) struct Node {
    client: Client,
    tenant: Option<String>,
}

impl Node {
    pub(crate) fn new(flags: &Connection) -> Result<Self, Error> {
        Ok(Self { client: flags.client()?, tenant: flags.tenant().map(str::to_owned) })
    }

    pub(crate) fn request(&self, method: Method, path: &str) -> RequestBuilder {
        self.client.request(method, path)
    }

    pub(crate) fn get(&self, path: &str) -> RequestBuilder {
        self.request(Method::GET, path)
    }

    /// A request of the admin API, which has the tenant as a parameter.
    pub(crate) fn post(&self, path: &str) -> RequestBuilder {
        let request = self.client.for_tenant(None).request(Method::POST, path);
        request.query(&self.tenant.iter().map(|tenant| ("tenant", tenant)).collect::<Vec<_>>())
    }

    /// Sends a request. An answer other than 2xx is an error in the node's words.
    pub(crate) async fn send(&self, request: RequestBuilder) -> Result<Response, Error> {
        self.successful(request.send().await.map_err(|error| self.unreachable(&error))?).await
    }

    /// Sends a request, and returns the text of the answer. `None` stands for 404.
    pub(crate) async fn find(&self, request: RequestBuilder) -> Result<Option<String>, Error> {
        self.text_unless(request, &[StatusCode::NOT_FOUND]).await
    }

    /// The same with other statuses that `None` stands for.
    pub(crate) async fn text_unless(
        &self,
        request: RequestBuilder,
        absent: &[StatusCode],
    ) -> Result<Option<String>, Error> {
        let reply = request.send().await.map_err(|error| self.unreachable(&error))?;
        if absent.contains(&reply.status()) {
            return Ok(None);
        }
        self.successful(reply).await?.text().await.map(Some).map_err(|error| self.unreachable(&error))
    }

    async fn successful(&self, reply: Response) -> Result<Response, Error> {
        let status = reply.status();
        if status.is_success() {
            return Ok(reply);
        }
        let body = reply.text().await.map_err(|error| self.unreachable(&error))?;
        let json: serde_json::Value = serde_json::from_str(&body).unwrap_or_default();
        // The node names the field beside the flag, for users of the REST API.
        let text = json["error"].as_str().unwrap_or(body.trim()).replace(r#" ("force": true)"#, "");
        Err(Error::Rules(format!("{} answered {status}: {text}", self.client.url)))
    }

    /// Sends a request and reads the answer.
    pub(crate) async fn ask<T: DeserializeOwned>(&self, request: RequestBuilder) -> Result<T, Error> {
        let reply = self.send(request).await?;
        reply.json().await.map_err(|error| self.unexpected(error))
    }

    /// Returns further lines for a message if other tenants have data, and this one has none. Blocks.
    pub(crate) fn empty_tenant(&self) -> Result<String, Error> {
        block_on(async { Ok(tenants::empty_tenant(&self.client, self.tenant.as_deref()).await.unwrap_or_default()) })
    }

    /// Asks a route that release 0.2.0 lacks, and blocks until it answers.
    pub(crate) fn ask_new_route<T: DeserializeOwned>(
        &self,
        command: &str,
        request: RequestBuilder,
    ) -> Result<T, Error> {
        let too_old =
            || Error::Query(format!("`trine {command}` needs a release after 0.2.0 on the node; check --url"));
        let answer = block_on(self.find(request))?.ok_or_else(too_old)?;
        serde_json::from_str(&answer).map_err(|error| self.unexpected(error))
    }

    pub(crate) fn unexpected(&self, error: impl std::fmt::Display) -> Error {
        Error::Rules(format!("{} gave an unexpected answer: {error}", self.client.url))
    }

    pub(crate) fn unreachable(&self, error: &reqwest::Error) -> Error {
        Error::Rules(self.client.unreachable(error))
    }
}
