//! Reads alerts and changes silences through the API v2 of one group of Alertmanagers.
//!
//! The members of a group share their silences, so the first one that answers is enough.
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use bytes::Bytes;
use http::header::CONTENT_TYPE;
use http::{Method, Request, StatusCode};
use serde::de::{DeserializeOwned, Error as _, IgnoredAny};
use serde::{Deserialize, Deserializer, Serialize};
use trine_collect::discovery::Labels;
use trine_collect::http::{HttpError, HttpLimits};
use trine_protocol::alerting::Matcher;
use trine_protocol::tenant::TENANT_HEADER;
use trine_query::go::template::url_encode;

use super::group::Group;
use super::message::rfc_3339;
use super::origin::Origin;
use super::{Current, Notification};

/// Limits for one member. An answer has room for about 30,000 alerts.
const LIMITS: HttpLimits = HttpLimits { timeout: Duration::from_secs(4), answer_bytes_max: 32 << 20 };
/// Time for all members, with the wait for a place.
const TIMEOUT: Duration = Duration::from_secs(10);
const REASON_CHARS_MAX: usize = 300;

/// The texts go to tenants, so they name no address.
#[derive(Debug, thiserror::Error)]
pub enum AskError {
    #[error("none was found")]
    NoMember,
    #[error(transparent)]
    Http(#[from] HttpError),
    #[error(transparent)]
    Request(#[from] http::Error),
    #[error("status {status}")]
    Status { status: StatusCode },
    #[error("status 401; it needs credentials, or `tenant_header: true` if it is Mimir's")]
    Unauthorized,
    #[error("status {status}, which Mimir gives a tenant without a configuration")]
    UnknownTenant { status: StatusCode },
    #[error("{reason}")]
    Invalid { reason: String },
    #[error("its answer is not from Alertmanager's API v2")]
    Answer,
}

#[derive(Debug, Deserialize)]
pub(crate) struct HeldAlert {
    pub labels: Labels,
    #[serde(default, rename = "generatorURL")]
    pub link: String,
    pub status: Status,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Status {
    pub state: String,
    pub silenced_by: Option<Vec<String>>,
    pub inhibited_by: Option<Vec<String>>,
}

/// Times are Unix ms.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct HeldSilence {
    #[serde(skip_serializing)]
    pub id: String,
    #[serde(skip_serializing)]
    pub status: Status,
    pub matchers: Vec<Matcher>,
    #[serde(serialize_with = "rfc_3339", deserialize_with = "unix_ms")]
    pub starts_at: i64,
    #[serde(serialize_with = "rfc_3339", deserialize_with = "unix_ms")]
    pub ends_at: i64,
    pub created_by: String,
    pub comment: String,
}

/// People end silences in the year 9999, which is partly beyond the last time of `jiff`.
fn unix_ms<'de, D: Deserializer<'de>>(from: D) -> Result<i64, D::Error> {
    let text = String::deserialize(from)?;
    let time = if text.starts_with("9999-") { Ok(jiff::Timestamp::MAX) } else { text.parse() };
    time.map(jiff::Timestamp::as_millisecond).map_err(D::Error::custom)
}

pub(crate) struct Client {
    pub(super) current: Arc<Current>,
    pub(super) group: Arc<Group>,
    pub(super) tenant: String,
    pub is_changing: bool,
}

impl Client {
    /// Returns the labels with which an alert arrives. `None` if relabelling drops it.
    pub(crate) fn sent_labels(&self, origin: Origin, labels: Labels) -> Option<Labels> {
        let alert = Notification { origin, labels, ..Notification::default() };
        let alert = self.current.relabelled(alert, self.has_tenant_header())?;
        alert.origin.relabelled(&alert.labels, &self.group.config.alert_relabel_configs)
    }

    /// Whether the Alertmanagers keep tenants apart by themselves.
    pub(crate) fn has_tenant_header(&self) -> bool {
        self.group.config.tenant_header
    }

    pub(crate) fn external_label(&self, name: &str) -> &str {
        self.current.external_labels.get(name).map_or("", String::as_str)
    }

    pub(crate) async fn alerts(&self, matchers: &[Matcher]) -> Result<Vec<HeldAlert>, AskError> {
        let filters: Vec<String> =
            matchers.iter().map(|matcher| format!("filter={}", url_encode(&matcher.to_string()))).collect();
        parse(self.ask(Method::GET, &format!("alerts?{}", filters.join("&")), Bytes::new()).await?).await
    }

    /// Includes the expired silences, which an Alertmanager keeps for five days by default.
    pub(crate) async fn silences(&self) -> Result<Vec<HeldSilence>, AskError> {
        parse(self.ask(Method::GET, "silences", Bytes::new()).await?).await
    }

    pub(crate) async fn check(&self) -> Result<(), AskError> {
        match self.ask(Method::GET, "receivers", Bytes::new()).await {
            // The Alertmanager is there, and this tenant may have no alerts.
            Err(AskError::UnknownTenant { .. }) => Ok(()),
            answer => parse::<Vec<IgnoredAny>>(answer?).await.map(drop),
        }
    }

    /// Returns the id of the new silence.
    pub(crate) async fn add(&self, silence: &HeldSilence) -> Result<String, AskError> {
        #[derive(Deserialize)]
        struct Added {
            #[serde(rename = "silenceID")]
            id: String,
        }
        let body = serde_json::to_vec(silence).expect("texts and flags always encode");
        Ok(parse::<Added>(self.ask(Method::POST, "silences", body.into()).await?).await?.id)
    }

    pub(crate) async fn expire(&self, id: &str) -> Result<(), AskError> {
        self.ask(Method::DELETE, &format!("silence/{}", url_encode(id)), Bytes::new()).await.map(drop)
    }

    async fn ask(&self, method: Method, path: &str, body: Bytes) -> Result<Bytes, AskError> {
        let in_turns = async {
            let places = if self.is_changing { &self.group.changing } else { &self.group.reading };
            let _place = places.acquire().await;
            let mut outcome = Err(AskError::NoMember);
            let members = self.group.members();
            let urls = members.active.keys().enumerate().cycle().skip(self.group.preferred.load(Relaxed));
            for (position, url) in urls.take(members.active.len()) {
                let url = format!("{}/{path}", url.trim_end_matches("/alerts"));
                let mut request = Request::builder().method(&method).uri(url).header(CONTENT_TYPE, "application/json");
                if self.has_tenant_header() {
                    request = request.header(TENANT_HEADER, self.tenant.as_str());
                }
                outcome = self.send(request.body(body.clone())?).await;
                if matches!(outcome, Ok(_) | Err(AskError::Invalid { .. })) {
                    break;
                }
                self.group.preferred.store(position + 1, Relaxed);
            }
            outcome
        };
        tokio::time::timeout(TIMEOUT, in_turns).await.map_err(|_| HttpError::Timeout(TIMEOUT))?
    }

    async fn send(&self, request: Request<Bytes>) -> Result<Bytes, AskError> {
        let (head, body) = self.group.client.send(request, LIMITS).await?.into_parts();
        match head.status {
            status if status.is_success() => Ok(body),
            StatusCode::BAD_REQUEST | StatusCode::UNPROCESSABLE_ENTITY => {
                let text: String =
                    serde_json::from_slice(&body).unwrap_or_else(|_| String::from_utf8_lossy(&body).into());
                Err(AskError::Invalid { reason: text.trim().chars().take(REASON_CHARS_MAX).collect() })
            }
            StatusCode::UNAUTHORIZED if !self.has_tenant_header() => Err(AskError::Unauthorized),
            status @ (StatusCode::NOT_ACCEPTABLE | StatusCode::PRECONDITION_FAILED) if self.has_tenant_header() => {
                Err(AskError::UnknownTenant { status })
            }
            status => Err(AskError::Status { status }),
        }
    }
}

async fn parse<T: DeserializeOwned + Send + 'static>(body: Bytes) -> Result<T, AskError> {
    let parsed = tokio::task::spawn_blocking(move || serde_json::from_slice(&body).ok()).await;
    parsed.ok().flatten().ok_or(AskError::Answer)
}
