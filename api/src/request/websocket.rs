//! Turns a request over HTTP/1.1 into a WebSocket (RFC 6455 §4.2).
use axum::response::Response;
use http::header::{CONNECTION, SEC_WEBSOCKET_ACCEPT, SEC_WEBSOCKET_KEY, SEC_WEBSOCKET_VERSION, UPGRADE};
use http::{Extensions, HeaderMap, HeaderValue, StatusCode};
use hyper::upgrade::{OnUpgrade, Upgraded};
use hyper_util::rt::TokioIo;
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::Message;
use tokio_tungstenite::tungstenite::handshake::derive_accept_key;
use tokio_tungstenite::tungstenite::protocol::frame::coding::CloseCode;
use tokio_tungstenite::tungstenite::protocol::{CloseFrame, Role, WebSocketConfig};

use crate::error::ApiError;
use crate::request::reply;

/// Largest message of a client. Clients only listen.
const MESSAGE_BYTES_MAX: usize = 4 << 10;
/// Longest reason that fits into a close frame.
const REASON_BYTES_MAX: usize = 123;

pub(crate) type WebSocket = WebSocketStream<TokioIo<Upgraded>>;

/// A request that can become a WebSocket.
#[derive(Debug)]
pub(crate) struct Handshake {
    accept: HeaderValue,
    upgrade: OnUpgrade,
}

impl Handshake {
    pub(crate) fn of(headers: &HeaderMap, extensions: &mut Extensions) -> Result<Self, ApiError> {
        let bad = |text: &str| ApiError::BadRequest(format!("websocket: {text}"));
        let is =
            |name, value: &str| headers.get(name).is_some_and(|v| v.as_bytes().eq_ignore_ascii_case(value.as_bytes()));
        let (true, Some(key), Some(upgrade)) =
            (is(UPGRADE, "websocket"), headers.get(SEC_WEBSOCKET_KEY), extensions.remove())
        else {
            return Err(bad("the client is not using the websocket protocol; connect with a WebSocket over HTTP/1.1"));
        };
        if !is(SEC_WEBSOCKET_VERSION, "13") {
            return Err(bad("unsupported version: 13 not found in 'Sec-Websocket-Version' header"));
        }
        let accept = HeaderValue::try_from(derive_accept_key(key.as_bytes())).map_err(|e| bad(&e.to_string()))?;
        Ok(Self { accept, upgrade })
    }

    /// Returns the answer, and the socket that comes once the answer is sent. There is none if the client has left.
    pub(crate) fn accept(self) -> (Response, impl Future<Output = Option<WebSocket>>) {
        let mut response = reply::empty(StatusCode::SWITCHING_PROTOCOLS);
        let headers = response.headers_mut();
        headers.insert(CONNECTION, HeaderValue::from_static("Upgrade"));
        headers.insert(UPGRADE, HeaderValue::from_static("websocket"));
        headers.insert(SEC_WEBSOCKET_ACCEPT, self.accept);
        let config = WebSocketConfig::default()
            .read_buffer_size(MESSAGE_BYTES_MAX)
            .max_message_size(Some(MESSAGE_BYTES_MAX))
            .max_frame_size(Some(MESSAGE_BYTES_MAX));
        let socket = async move {
            let stream = TokioIo::new(self.upgrade.await.ok()?);
            Some(WebSocketStream::from_raw_socket(stream, Role::Server, Some(config)).await)
        };
        (response, socket)
    }
}

/// A close frame. A long reason is cut.
pub(crate) fn close(code: CloseCode, reason: &str) -> Message {
    let end = (0..=reason.len().min(REASON_BYTES_MAX)).rfind(|end| reason.is_char_boundary(*end)).unwrap_or(0);
    Message::Close(Some(CloseFrame { code, reason: reason[..end].into() }))
}
