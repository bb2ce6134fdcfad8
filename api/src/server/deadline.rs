//! The last deadline of every request. Writes, queries and commands have shorter ones, whose errors name the cause.
//!
//! It covers the time until the answer begins, so it ends no stream: [`crate::request::answer`] watches those.
//! A request that panics also gets its answer here.
use std::time::Duration;

use axum::body::HttpBody;
use axum::extract::{Request, State};
use axum::middleware::Next;
use axum::response::Response;
use futures::FutureExt;
use trine_query::panics;

use crate::access::family_of;
use crate::decode::body::BYTES_PER_SECOND_MIN;
use crate::error::ApiError;

const ADMIN_TIMEOUT: Duration = Duration::from_secs(45);
/// Time of other requests, beside that of a query and of their body.
const TIMEOUT: Duration = Duration::from_secs(120);
/// Time of admin calls whose work grows with the data, beside that of a query.
const LONG_TIMEOUT: Duration = Duration::from_secs(600);
/// Last segments of the paths of these calls.
const LONG: [&str; 9] = [
    "backups",
    "cardinality",
    "clean_tombstones",
    "demotions",
    "enable",
    "flush",
    "operations",
    "recovery",
    "snapshot",
];
/// Assumed size of a body that announces no length, or a larger one.
const BODY_BYTES_MAX: u64 = 64 << 20;

/// The state is the time limit of a query.
pub(super) async fn layer(State(query_timeout): State<Duration>, request: Request, next: Next) -> Response {
    let family = family_of(request.uri().path(), request.headers());
    let timeout = timeout_of(&request, query_timeout);
    let answer = panics::contain_async(async move {
        panics::provoke("request", request.uri().query().unwrap_or_default().as_bytes());
        next.run(request).await
    });
    let answer =
        answer.map(|ended| ended.unwrap_or_else(|panicked| ApiError::Internal(panicked.to_string()).respond(family)));
    tokio::time::timeout(timeout, answer).await.unwrap_or_else(|_| {
        let reason = format!(
            "the request has not ended within {} s, and may still take effect; see `trine admin status`, or ask another node",
            timeout.as_secs()
        );
        ApiError::Unavailable { reason, retry_after_s: 5 }.respond(family)
    })
}

fn timeout_of(request: &Request, query_timeout: Duration) -> Duration {
    let path = request.uri().path();
    if path.contains("/admin/") && path.rsplit('/').next().is_some_and(|last| LONG.contains(&last)) {
        return query_timeout + LONG_TIMEOUT;
    }
    if path.starts_with("/admin/") {
        return ADMIN_TIMEOUT;
    }
    let bytes = request.body().size_hint().upper().unwrap_or(u64::MAX).min(BODY_BYTES_MAX);
    query_timeout + TIMEOUT + Duration::from_secs(bytes / BYTES_PER_SECOND_MIN)
}

#[cfg(test)]
mod tests {
    use axum::Router;
    use axum::body::Body;
    use axum::middleware::from_fn_with_state;
    use tower::ServiceExt;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_route_that_hangs_answers_in_the_words_of_its_protocol() {
        let hanging = Router::new().fallback(std::future::pending::<()>);
        let router: Router = hanging.layer(from_fn_with_state(Duration::from_secs(10), layer));
        for (path, bytes, seconds, (header, value)) in [
            ("/admin/v1/new", 0, 45, ("retry-after", "5")),
            ("/admin/v1/flush", 0, 610, ("retry-after", "5")),
            ("/api/v1/query", 0, 130, ("content-type", "application/json")),
            ("/logproto.Pusher/Push", 1 << 20, 194, ("grpc-status", "14")),
        ] {
            let started = tokio::time::Instant::now();
            let request = http::Request::post(path).body(Body::from(vec![0_u8; bytes])).unwrap();
            let response = router.clone().oneshot(request).await.unwrap();
            assert_eq!(started.elapsed().as_secs(), seconds, "{path}");
            assert_eq!(response.headers()[header], value, "{path}");
        }
    }
}
