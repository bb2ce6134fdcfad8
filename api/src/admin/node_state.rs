//! `/admin/v1/nodes/{name}`, with `may-stop` and `stop-permit` below it: maintenance and stops of a node.
use async_trait::async_trait;
use axum::Json;
use axum::extract::Path;
use http::header::RETRY_AFTER;
use http::{HeaderValue, StatusCode};
use trine_protocol::admin::{MayStop, NodeMaintenance, NodeRequest, NodeState, StopRequest};
use utoipa_axum::routes;

use super::handler::{Answer, Known, Refused, Routes};
use crate::backend::NotChanged;
use crate::error::{ApiError, Family};
use crate::text::json_body;

/// Longest maintenance: a week. A node that is away for longer is better removed.
const MAINTENANCE_S_MAX: u64 = 7 * 24 * 3600;
/// Longest reservation of a stop: a day.
const PERMIT_S_MAX: u64 = 24 * 3600;
const WEIGHT_MAX: u32 = 1000;
const ZONE_BYTES_MAX: usize = 256;

/// Changes the options of a node, and lets it go for a while.
#[async_trait]
pub trait NodeStateAdmin {
    /// Lets a node lead nothing and gives it no new replicas for some seconds; 0 ends that. Returns the end in Unix ms.
    async fn maintain_node(&self, name: &str, for_s: u64) -> Result<u64, NotAllowed>;

    /// Changes those of a node's zone and weight that are given.
    async fn configure_node(&self, name: &str, zone: Option<String>, weight: Option<u32>) -> Result<(), NotChanged>;

    /// Says whether a node can stop without costing a shard its majority.
    async fn may_stop(&self, name: &str) -> Result<(), NotAllowed>;

    /// Gives a node that may stop the permit for that, for so many seconds. 0 takes the permit back.
    async fn reserve_stop(&self, name: &str, for_s: u64) -> Result<(), NotAllowed>;
}

/// Reason for not letting a node go for a while.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum NotAllowed {
    /// The cluster has no node of that name. The text names the existing ones.
    Unknown(String),
    /// The state of the cluster does not allow it. `is_passing`: waiting helps.
    Conflict { reason: String, is_passing: bool },
    /// The same request may work later.
    Unavailable(String),
}

pub(super) fn routes() -> Routes {
    Routes::default().routes(routes!(change)).routes(routes!(may_stop)).routes(routes!(reserve_stop, release_stop))
}

/// Changes the zone or the weight of a node, and begins or ends its maintenance. A node in maintenance leads nothing and gets no new
/// replicas.
#[utoipa::path(
    patch,
    path = "/admin/v1/nodes/{name}",
    operation_id = "change_node",
    params(("name" = String, Path, description = "name of the node")),
    request_body = NodeRequest,
    responses(
        (status = 200, body = NodeMaintenance),
        (status = 400, description = "the request is not valid"),
        (status = 404, description = "no node has this name"),
        (status = 409, description = "a shard could lose its majority, or the cluster has to finish an upgrade first"),
        (status = 503, description = "the metadata group has no leader")
    )
)]
async fn change(Known(node): Known, Path(name): Path<String>, body: axum::body::Bytes) -> Answer<NodeMaintenance> {
    let NodeChange { for_s, zone, weight } = NodeChange::parse(&body).map_err(ApiError::BadRequest)?;
    if zone.is_some() || weight.is_some() {
        node.admin.configure_node(&name, zone, weight).await?;
    }
    let until = match for_s {
        Some(for_s) => node.admin.maintain_node(&name, for_s).await?,
        None => 0,
    };
    Ok(Json(NodeMaintenance { name, maintenance_until_unix_ms: (until > 0).then_some(until) }))
}

/// Change of a node that can be made.
#[derive(Debug, Default, PartialEq, Eq)]
struct NodeChange {
    /// Length of the maintenance in seconds; 0 ends it.
    for_s: Option<u64>,
    zone: Option<String>,
    weight: Option<u32>,
}

impl NodeChange {
    fn parse(body: &[u8]) -> Result<Self, String> {
        let request: NodeRequest = json_body::parse_object(body).map_err(|e| format!("not a change of a node: {e}"))?;
        let for_s = match (request.state, request.for_s) {
            (None, None) => None,
            (Some(NodeState::Active), None) => Some(0),
            (None | Some(NodeState::Active), Some(_)) => {
                return Err("for_s belongs to the state maintenance; leave it out".to_owned());
            }
            (Some(NodeState::Maintenance), Some(for_s @ 1..=MAINTENANCE_S_MAX)) => Some(for_s),
            (Some(NodeState::Maintenance), _) => {
                let most = MAINTENANCE_S_MAX;
                return Err(format!("maintenance lasts at most 7 days; for_s is its length, from 1 to {most} seconds"));
            }
        };
        let NodeRequest { zone, weight, .. } = request;
        if for_s.is_none() && zone.is_none() && weight.is_none() {
            return Err("nothing to change; give state, zone or weight".to_owned());
        }
        if weight.is_some_and(|weight| !(1..=WEIGHT_MAX).contains(&weight)) {
            return Err(format!("weight is a percentage from 1 to {WEIGHT_MAX}"));
        }
        if zone.as_ref().is_some_and(|zone| zone.len() > ZONE_BYTES_MAX) {
            return Err(format!("zone has more than {ZONE_BYTES_MAX} bytes"));
        }
        Ok(Self { for_s, zone, weight })
    }
}

/// Says whether a node can stop without costing a shard its majority. A refusal has `Retry-After` if waiting helps.
#[utoipa::path(
    get,
    path = "/admin/v1/nodes/{name}/may-stop",
    params(("name" = String, Path, description = "name of the node")),
    responses(
        (status = 200, body = MayStop),
        (status = 404, description = "no node has this name"),
        (status = 409, description = "a shard would lose its majority")
    )
)]
async fn may_stop(Known(node): Known, Path(name): Path<String>) -> Answer<MayStop> {
    node.admin.may_stop(&name).await?;
    Ok(Json(MayStop { may_stop: true }))
}

/// Reserves the stop of a node. Nodes that a majority then needs may not stop until it has restarted or the permit expires.
/// A refusal has `Retry-After` if waiting helps.
#[utoipa::path(
    put,
    path = "/admin/v1/nodes/{name}/stop-permit",
    params(("name" = String, Path, description = "name of the node")),
    request_body = StopRequest,
    responses(
        (status = 200, body = MayStop),
        (status = 400, description = "the request is not valid"),
        (status = 404, description = "no node has this name"),
        (status = 409, description = "a shard would lose its majority, or the cluster has to finish an upgrade first"),
        (status = 503, description = "the metadata group has no leader")
    )
)]
async fn reserve_stop(Known(node): Known, Path(name): Path<String>, body: axum::body::Bytes) -> Answer<MayStop> {
    let for_s = parse_reservation(&body).map_err(ApiError::BadRequest)?;
    node.admin.reserve_stop(&name, for_s).await?;
    Ok(Json(MayStop { may_stop: true }))
}

fn parse_reservation(body: &[u8]) -> Result<u64, String> {
    let request: StopRequest =
        json_body::parse_object(body).map_err(|e| format!("not a reservation of a stop: {e}"))?;
    match request.for_s {
        for_s @ 1..=PERMIT_S_MAX => Ok(for_s),
        _ => Err(format!("a reservation lasts at most a day; for_s is its length, from 1 to {PERMIT_S_MAX} seconds")),
    }
}

/// Ends the reservation of a stop.
#[utoipa::path(
    delete,
    path = "/admin/v1/nodes/{name}/stop-permit",
    params(("name" = String, Path, description = "name of the node")),
    responses(
        (status = 204, description = "the node has no permit to stop"),
        (status = 404, description = "no node has this name"),
        (status = 409, description = "the cluster has to finish an upgrade first"),
        (status = 503, description = "the metadata group has no leader")
    )
)]
async fn release_stop(Known(node): Known, Path(name): Path<String>) -> Result<StatusCode, Refused> {
    node.admin.reserve_stop(&name, 0).await?;
    Ok(StatusCode::NO_CONTENT)
}

impl From<NotAllowed> for Refused {
    fn from(refused: NotAllowed) -> Self {
        let (error, is_passing) = match refused {
            NotAllowed::Unknown(reason) => (ApiError::NotFound(reason), false),
            NotAllowed::Conflict { reason, is_passing } => (ApiError::Conflict(reason), is_passing),
            NotAllowed::Unavailable(reason) => (ApiError::Unavailable { reason, retry_after_s: 1 }, false),
        };
        let mut response = error.respond(Family::Admin);
        if is_passing {
            response.headers_mut().insert(RETRY_AFTER, HeaderValue::from_static("1"));
        }
        Self(Box::new(response))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reservation_needs_a_length() {
        assert_eq!(parse_reservation(br#"{"for_s":600}"#), Ok(600));
        for body in ["{}", r#"{"for_s":0}"#, r#"{"for_s":86401}"#, r#"{"for":1}"#] {
            assert!(parse_reservation(body.as_bytes()).unwrap_err().contains("for_s"), "{body}");
        }
    }

    #[test]
    fn changes_are_read_and_refusals_name_the_field() {
        let maintenance = |for_s| NodeChange { for_s: Some(for_s), ..NodeChange::default() };
        let zone = NodeChange { zone: Some("b".to_owned()), weight: Some(50), ..NodeChange::default() };
        for (body, expected) in [
            (r#"{"state":"maintenance","for_s":1800}"#, Ok(maintenance(1800))),
            (r#"{"state":"active"}"#, Ok(maintenance(0))),
            (r#"{"zone":"b","weight":50}"#, Ok(zone)),
            (r#"{"weight":0}"#, Err("from 1 to 1000")),
            ("{}", Err("give state, zone or weight")),
            (r#"{"state":"maintenance"}"#, Err("for_s is its length")),
            (r#"{"state":"maintenance","for_s":0}"#, Err("from 1 to 604800")),
            (r#"{"state":"active","for_s":5}"#, Err("leave it out")),
            (r#"{"state":"asleep"}"#, Err("`active` or `maintenance`")),
            (r#"{"state":"active","colour":1}"#, Err("unknown field `colour`, expected one of `state`, `for_s`")),
        ] {
            match (NodeChange::parse(body.as_bytes()), expected) {
                (Ok(got), Ok(expected)) => assert_eq!(got, expected, "{body}"),
                (Err(said), Err(part)) => assert!(said.contains(part), "{said}"),
                other => panic!("{body}: {other:?}"),
            }
        }
    }
}
