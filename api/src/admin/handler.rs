//! Arguments and answers that the handlers of the admin API share.
use std::sync::Arc;

use axum::Json;
use axum::extract::FromRequestParts;
use axum::response::{IntoResponse, Response};
use http::request::Parts;
use utoipa_axum::router::OpenApiRouter;

use super::Admin;
use crate::error::{ApiError, Family};
pub(super) use crate::request::call::parse_like;
use crate::state::Api;

/// Routes with their part of the OpenAPI document.
pub(super) type Routes = OpenApiRouter<Node>;

/// The node that answers.
#[derive(Clone)]
pub(super) struct Node {
    pub(super) api: Api,
    pub(super) admin: Arc<dyn Admin>,
}

/// A node that has the metadata of its cluster. Requests to other nodes get 503, because an empty list would say that
/// the cluster has nothing.
pub(super) struct Known(pub(super) Node);

impl FromRequestParts<Node> for Known {
    type Rejection = Refused;

    async fn from_request_parts(_parts: &mut Parts, node: &Node) -> Result<Self, Refused> {
        node.api.check_ready()?;
        Ok(Self(node.clone()))
    }
}

pub(super) type Answer<T> = Result<Json<T>, Refused>;

/// An error in the words of the admin API.
pub(super) struct Refused(pub(super) Box<Response>);

impl<E: Into<ApiError>> From<E> for Refused {
    fn from(error: E) -> Self {
        Self(Box::new(error.into().respond(Family::Admin)))
    }
}

impl IntoResponse for Refused {
    fn into_response(self) -> Response {
        *self.0
    }
}
