//! Requests for a relay: a process that passes data on and stores none, such as `trine agent`.
//!
//! A relay reads a body with [`Memory::read`], and decodes it with `loki::relay` or `otlp::relay`. It gets the decoders
//! and the answers of a node, and needs no [`crate::Api`].
use axum::body::Body;
use bytes::Bytes;
use http::{HeaderMap, Request, StatusCode};
use hyper::body::Incoming;
use trine_protocol::headers::merge_equal;

use crate::decode::body;
use crate::decode::budget::{Budget, Held};
use crate::error::ApiError;
use crate::request::reply;
use crate::request::tenant::{TENANT_HEADER, tenant_of};

/// An answer that hyper can send.
pub type Response = axum::response::Response;

/// An answer with a plain text.
pub fn text(status: StatusCode, text: String) -> Response {
    reply::text(status, text)
}

/// An answer without a body.
pub fn empty(status: StatusCode) -> Response {
    reply::empty(status)
}

/// The memory of all requests in flight. Clones share it.
#[derive(Clone, Debug)]
pub struct Memory {
    budget: Budget,
    bytes_max: usize,
    copies: usize,
}

/// A request with its body, and the memory that it holds until it is dropped.
#[derive(Debug)]
pub struct Received {
    pub(crate) headers: HeaderMap,
    pub(crate) body: Bytes,
    pub(crate) held: Held,
    pub(crate) bytes_max: usize,
    copies: usize,
}

/// Outcome of a request that could be read.
#[derive(Debug)]
pub struct Relayed {
    /// The answer for the time when the data are safe.
    pub answer: Response,
    /// Number of the facts that could not be read. The answer names them.
    pub refused: u64,
    /// Text of the first refusal.
    pub reason: Option<String>,
}

impl Memory {
    /// `copies` is the number of copies that the relay makes of each decompressed body.
    pub fn new(bytes_max: usize, copies: usize) -> Self {
        Self { budget: Budget::new(bytes_max), bytes_max, copies }
    }

    /// Bytes that requests hold now.
    pub fn used_bytes(&self) -> usize {
        self.budget.used_bytes()
    }

    /// Reads the body of a request. [`ApiError::Busy`] says that other requests hold the memory.
    pub async fn read(&self, request: Request<Incoming>) -> Result<Received, ApiError> {
        let (mut head, incoming) = request.into_parts();
        merge_equal(&mut head.headers);
        let (body, held) = body::read(&head.headers, Body::new(incoming), self.bytes_max, &self.budget).await?;
        Ok(Received { headers: head.headers, body, held, bytes_max: self.bytes_max, copies: self.copies })
    }

    /// [`Self::read`] for a body that is in memory already.
    pub fn take(&self, mut headers: HeaderMap, body: Bytes) -> Result<Received, ApiError> {
        merge_equal(&mut headers);
        let held = self.budget.take(body.len())?;
        Ok(Received { headers, body, held, bytes_max: self.bytes_max, copies: self.copies })
    }
}

impl Received {
    /// The tenant of the header `X-Scope-OrgID`, if the request names one.
    pub fn tenant(&self) -> Result<Option<String>, ApiError> {
        let tenant = tenant_of(&self.headers, false)?;
        Ok((!self.header(TENANT_HEADER).is_empty()).then(|| tenant.to_string()))
    }

    /// Takes the body out, without its `Content-Encoding`.
    pub fn content(&mut self) -> Result<Bytes, ApiError> {
        let encoding = self.header("content-encoding").to_ascii_lowercase();
        let decoded = body::decode_content(&encoding, std::mem::take(&mut self.body), self.bytes_max, &mut self.held);
        let content =
            decoded.ok_or_else(|| ApiError::BadRequest(format!("unsupported Content-Encoding: {encoding}")))??;
        self.charge_copies(content.len())?;
        Ok(content)
    }

    /// Takes memory for the relay's copies of `bytes` more.
    pub fn charge_copies(&mut self, bytes: usize) -> Result<(), ApiError> {
        self.held.grow(bytes.saturating_mul(self.copies))
    }

    pub(crate) fn header(&self, name: &str) -> &str {
        self.headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default()
    }
}
