//! Failures of requests, and the conclusions that a caller may draw from them.
use std::io;
use std::path::PathBuf;
use std::time::Duration;

use http::header::RETRY_AFTER;
use http::response::Parts;
use http_body_util::LengthLimitError;

use super::decode::{Reason, Status};
use super::kubeconfig::KubeconfigError;
use crate::http::HttpError;

/// Objects of one list. Kubernetes is made for 150,000 pods.
pub(super) const OBJECTS_MAX: usize = 500_000;
/// Pages of one list. A page may be empty, because the server applies the selectors after the limit.
pub(super) const PAGES_MAX: usize = 10_000;
/// Characters of a server's message that are kept.
const MESSAGE_CHARS_MAX: usize = 500;
/// Longest pause that a server can ask for, in seconds.
const RETRY_AFTER_S_MAX: u64 = 600;

/// Reason why a request has failed.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("this process runs in no pod, so a kubeconfig file or an api_server must name the cluster")]
    NoPod,
    #[error("read the namespace of this pod")]
    OwnNamespace(#[source] io::Error),
    #[error("read the kubeconfig file {}", path.display())]
    Kubeconfig { path: PathBuf, source: KubeconfigError },
    #[error("the address of the API server is not a URL")]
    Url(#[from] http::Error),
    #[error(transparent)]
    Http(#[from] HttpError),
    #[error("the API server answered {code}: {message}")]
    Refused {
        code: u16,
        message: String,
        reason: Reason,
        retry_after: Duration,
        /// Token for the rest of a list whose version has expired between two pages; otherwise empty.
        next: String,
    },
    #[error("read the answer of the API server")]
    Answer(#[from] serde_json::Error),
    #[error("the watch broke")]
    Broken(#[from] hyper::Error),
    #[error("the watch was silent for {0:?}")]
    Silent(Duration),
    #[error("an event of the watch is longer than {bytes_max} bytes")]
    LongEvent { bytes_max: usize },
    #[error("the list has more than {OBJECTS_MAX} objects or {PAGES_MAX} pages")]
    LongList,
    #[error("the process is stopping")]
    Stopping(#[from] tokio::task::JoinError),
}

impl Error {
    /// HTTP status of a refusal.
    pub(crate) fn status(&self) -> Option<u16> {
        if let Self::Refused { code, .. } = self { Some(*code) } else { None }
    }

    /// Whether the server does not know the account, or the account lacks the right.
    pub fn is_denied(&self) -> bool {
        matches!(self.status(), Some(401 | 403))
    }

    /// Whether a retry fails, too, until an operator changes something.
    pub fn is_final(&self) -> bool {
        matches!(
            self,
            Self::NoPod
                | Self::OwnNamespace(_)
                | Self::Kubeconfig { .. }
                | Self::Url(_)
                | Self::Http(HttpError::Tls { .. } | HttpError::Pem { .. } | HttpError::ClientKey)
                | Self::Refused { code: 400 | 401 | 403 | 422, .. }
        )
    }

    /// Pause that the server has asked for; zero if it has asked for none.
    pub fn retry_after(&self) -> Duration {
        if let Self::Refused { retry_after, .. } = self { *retry_after } else { Duration::ZERO }
    }

    /// Whether the server has forgotten the version of the request, or has not reached it.
    pub(super) fn is_unknown_version(&self) -> bool {
        matches!(self, Self::Refused { code: 410, .. } | Self::Refused { reason: Reason::ResourceVersionTooLarge, .. })
    }

    /// Whether the answer was longer than its limit.
    pub(super) fn is_long_answer(&self) -> bool {
        matches!(self, Self::Http(HttpError::Answer { source, .. }) if source.is::<LengthLimitError>())
    }

    pub(super) fn from_status(Status { code, message, details, metadata }: Status) -> Self {
        let cause = details.causes.iter().map(|cause| cause.reason).find(|reason| *reason != Reason::Other);
        Self::Refused {
            code,
            message: message.chars().take(MESSAGE_CHARS_MAX).collect(),
            reason: cause.unwrap_or_default(),
            retry_after: Duration::from_secs(details.retry_after_seconds.min(RETRY_AFTER_S_MAX)),
            next: metadata.r#continue,
        }
    }

    pub(super) fn from_answer(head: &Parts, body: &[u8]) -> Self {
        let mut status: Status = serde_json::from_slice(body).unwrap_or_default();
        status.code = head.status.as_u16();
        if status.message.is_empty() {
            head.status.canonical_reason().unwrap_or_default().clone_into(&mut status.message);
        }
        if let Some(seconds) = head.headers.get(RETRY_AFTER).and_then(|value| value.to_str().ok()?.parse().ok()) {
            status.details.retry_after_seconds = seconds;
        }
        Self::from_status(status)
    }
}
