//! Requests to the API server of this pod, for callers that read the answers themselves.
use bytes::Bytes;
use http::{Request, Response};

use super::{Access, Error};
use crate::config::HttpClientConfig;
use crate::http::{HttpClient, HttpLimits};

/// Sends a request with the credentials of the pod's service account. The request has only a path. No redirect is followed.
pub async fn send_as_pod(mut request: Request<Bytes>, limits: HttpLimits) -> Result<Response<Bytes>, Error> {
    let server = Access::InCluster.server().await?;
    *request.uri_mut() = format!("{}{}", server.url, request.uri().path()).parse().map_err(http::Error::from)?;
    let client = HttpClient::new(&HttpClientConfig { follow_redirects: false, ..server.http })?;
    Ok(client.send(request, limits).await?)
}
