//! The listener for the other nodes.
use std::convert::Infallible;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use http::header::CONTENT_TYPE;
use http::{HeaderValue, Request, Response, StatusCode};
use http_body_util::Full;
use tokio::net::TcpListener;
use tonic::body::Body;
use tonic::service::Routes;
use tracing::error;
use trine_collect::net::listen_tcp;
use trine_raft::Multi;

use super::service::NodeService;
use super::services::Services;
use crate::context::NodeContext;

/// The node-to-node port.
pub(super) enum Listener {
    Tcp(TcpListener),
    #[cfg(debug_assertions)]
    Pipes(tokio::sync::mpsc::Receiver<tokio::io::DuplexStream>),
}

/// Takes the port, and returns its address.
pub(super) async fn bind(context: &NodeContext) -> io::Result<(SocketAddr, Listener)> {
    let wanted = context.config.rpc_listen;
    #[cfg(debug_assertions)]
    if let Some(host) = &context.virtual_host {
        return Ok((wanted, Listener::Pipes(host.listen(wanted))));
    }
    let listener = listen_tcp(wanted)?;
    Ok((listener.local_addr()?, Listener::Tcp(listener)))
}

/// Serves the other nodes. Begins only once the node knows its cluster: until then connections wait in the backlog.
pub(super) fn serve(context: &Arc<NodeContext>, services: &Arc<Services>, multi: &Multi, listener: Listener) {
    let mut routes = Routes::new(multi.server()).add_service(NodeService::server(context.clone(), services.clone()));
    let apis =
        format!("This port is for other nodes of Trine. The APIs are at http://{}/\n", context.config.http_advertise);
    let router = std::mem::take(routes.axum_router_mut()).fallback_service(tower::service_fn(move |request| {
        let answer = no_such_call(&request, &apis);
        async { Ok::<_, Infallible>(answer) }
    }));
    let router = tonic::transport::Server::builder()
        // Only for people and agents that take this port for that of the APIs.
        .accept_http1(true)
        // A stream a group stays open, besides the calls.
        .max_concurrent_streams(Some(16_384))
        // Queries that end early reset their calls: peers may do so often, the default of 20 is against strangers.
        .http2_max_pending_accept_reset_streams(Some(16_384))
        .http2_keepalive_interval(Some(Duration::from_secs(5)))
        .initial_stream_window_size(4 << 20)
        .initial_connection_window_size(16 << 20)
        // Each frame costs a system call on both sides, and the default has only 16 KiB.
        .max_frame_size(256 << 10)
        .add_routes(router.into());
    let node = context.clone();
    let incoming = match listener {
        Listener::Tcp(listener) => context.book.link().incoming(listener, move || node.allows_plain()),
        #[cfg(debug_assertions)]
        Listener::Pipes(incoming) => context.book.link().incoming_pipes(incoming),
    };
    // Ended by the process: raft must go on talking while leaders are handed over at a stop.
    tokio::spawn(async move {
        if let Err(error) = router.serve_with_incoming(incoming).await {
            error!(%error, "the node-to-node listener ended");
        }
    });
}

/// The answer to a call that no node has, or to a client that is none.
fn no_such_call<B>(request: &Request<B>, apis: &str) -> Response<Body> {
    let content_type = request.headers().get(CONTENT_TYPE).map(HeaderValue::as_bytes);
    if content_type.is_some_and(|value| value.starts_with(b"application/grpc")) {
        return tonic::Status::unimplemented("this node does not know the call").into_http();
    }
    let mut answer = Response::new(Body::new(Full::from(apis.to_owned())));
    *answer.status_mut() = StatusCode::NOT_FOUND;
    answer
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn people_are_told_where_the_apis_are() {
        let ask = |content_type: &str| {
            let request = Request::builder().header(CONTENT_TYPE, content_type).body(()).unwrap();
            no_such_call(&request, "The APIs are at x")
        };
        assert_eq!(ask("application/json").status(), StatusCode::NOT_FOUND);
        assert_eq!(ask("application/grpc+proto").headers()["grpc-status"], "12");
    }
}
