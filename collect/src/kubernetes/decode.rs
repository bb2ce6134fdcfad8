//! Answers of the API in JSON: pages of lists, and events of watches.
//!
//! An answer is read twice, for the metadata and for the fields of its kind. No tree of all its fields is built.
use serde::Deserialize;
use serde::de::{DeserializeOwned, Error as _};

use super::Kind;
use super::object::{Body, Metadata, Object, nullable};

/// Part of a list.
#[derive(Debug)]
pub(crate) struct Page {
    pub(crate) objects: Vec<Object>,
    /// Version of the whole list, at which a watch begins.
    pub(crate) version: String,
    /// Token for the next page; empty on the last one.
    pub(crate) next: String,
}

/// One line of a watch.
#[derive(Debug)]
pub(crate) enum Event {
    /// An object is new or has changed.
    Put {
        object: Box<Object>,
        version: String,
    },
    Delete {
        key: String,
        version: String,
    },
    /// Nothing has changed up to this version.
    Bookmark {
        version: String,
    },
    Failure(Status),
}

/// Reason for a refusal, as the server gives it.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(crate) struct Status {
    pub(crate) code: u16,
    pub(crate) message: String,
    #[serde(deserialize_with = "nullable")]
    pub(super) details: Details,
    #[serde(deserialize_with = "nullable")]
    pub(super) metadata: StatusMetadata,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct StatusMetadata {
    pub(super) r#continue: String,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Details {
    pub(super) retry_after_seconds: u64,
    pub(super) causes: Vec<Cause>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct Cause {
    pub(super) reason: Reason,
}

/// Reason for a refusal that its HTTP status does not tell.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
pub enum Reason {
    /// The server has not reached the version, such as after a restore of the cluster.
    ResourceVersionTooLarge,
    #[default]
    #[serde(other)]
    Other,
}

#[derive(Deserialize)]
struct Head {
    metadata: Metadata,
}

#[derive(Deserialize)]
struct List {
    metadata: ListMetadata,
    #[serde(deserialize_with = "nullable")]
    items: Vec<Head>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct ListMetadata {
    resource_version: String,
    #[serde(default)]
    r#continue: String,
}

#[derive(Deserialize)]
struct Typed {
    r#type: EventType,
}

#[derive(Deserialize)]
#[serde(rename_all = "UPPERCASE")]
enum EventType {
    Added,
    Modified,
    Deleted,
    Bookmark,
    Error,
}

#[derive(Deserialize)]
struct Line<T> {
    object: T,
}

/// Objects of a page, or the one of an event.
#[derive(Deserialize)]
struct Carried<T> {
    items: Option<Vec<T>>,
    object: Option<T>,
}

/// Reads one page of a list.
pub(crate) fn page(kind: Kind, bytes: &[u8]) -> serde_json::Result<Page> {
    let List { metadata, items } = serde_json::from_slice(bytes)?;
    if metadata.resource_version.is_empty() {
        return Err(serde_json::Error::missing_field("resourceVersion"));
    }
    let mut bodies = bodies(kind, bytes)?.into_iter();
    let object = |Head { metadata }| {
        let metadata = Metadata { resource_version: String::new(), ..metadata };
        Object { metadata, body: bodies.next().unwrap_or(Body::Unread) }
    };
    let objects = items.into_iter().map(object).collect();
    Ok(Page { objects, version: metadata.resource_version, next: metadata.r#continue })
}

/// Reads one line of a watch.
pub(crate) fn event(kind: Kind, bytes: &[u8]) -> serde_json::Result<Event> {
    let Typed { r#type } = serde_json::from_slice(bytes)?;
    if matches!(r#type, EventType::Error) {
        return Ok(Event::Failure(serde_json::from_slice::<Line<Status>>(bytes)?.object));
    }
    let mut metadata = serde_json::from_slice::<Line<Head>>(bytes)?.object.metadata;
    let version = std::mem::take(&mut metadata.resource_version);
    if version.is_empty() {
        return Err(serde_json::Error::missing_field("resourceVersion"));
    }
    Ok(match r#type {
        EventType::Added | EventType::Modified => {
            let body = bodies(kind, bytes)?.pop().unwrap_or(Body::Unread);
            Event::Put { object: Box::new(Object { metadata, body }), version }
        }
        EventType::Deleted => Event::Delete { key: metadata.key(), version },
        EventType::Bookmark | EventType::Error => Event::Bookmark { version },
    })
}

fn bodies(kind: Kind, bytes: &[u8]) -> serde_json::Result<Vec<Body>> {
    match kind {
        Kind::Pod => carried(bytes, Body::Pod),
        Kind::Service => carried(bytes, Body::Service),
        Kind::Endpoints => carried(bytes, Body::Endpoints),
        Kind::EndpointSlice => carried(bytes, Body::EndpointSlice),
        Kind::Node => carried(bytes, Body::Node),
        Kind::Ingress => carried(bytes, Body::Ingress),
        Kind::Event => carried(bytes, Body::Event),
        _ if kind.is_custom() => carried(bytes, Body::Custom),
        _ => Ok(Vec::new()),
    }
}

fn carried<T: DeserializeOwned>(bytes: &[u8], body: fn(T) -> Body) -> serde_json::Result<Vec<Body>> {
    let Carried { items, object } = serde_json::from_slice(bytes)?;
    Ok(items.into_iter().flatten().chain(object).map(body).collect())
}
