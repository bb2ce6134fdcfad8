//! Live tail over a socket.
use std::net::SocketAddr;
use std::time::Duration;

use futures::StreamExt;
use serde_json::{Value, json};
use tokio::net::TcpStream;
use tokio_tungstenite::tungstenite::client::IntoClientRequest;
use tokio_tungstenite::tungstenite::{Error, Message};
use tokio_tungstenite::{WebSocketStream, client_async};
use trine_api::credentials::{AccessMode, AccessTable, parse_only};

use crate::access::table;
use crate::client::{Client, enc, now_ns, serve};
use crate::issuer::{Key, grant, trusting};

type Socket = WebSocketStream<TcpStream>;
type Headers<'a> = &'a [(&'static str, &'a str)];

const PATIENCE: Duration = Duration::from_secs(60);
const TAIL: &str = "/loki/api/v1/tail";

struct Served {
    client: Client,
    address: SocketAddr,
}

impl Served {
    async fn new() -> Self {
        Self::of(Client::new()).await
    }

    async fn of(client: Client) -> Self {
        let (address, _) = serve(&client.router, std::future::pending()).await;
        Self { client, address }
    }

    /// The socket, or status and text of the refusal.
    async fn open(&self, path: &str, query: &str, headers: Headers<'_>) -> Result<Socket, (u16, String)> {
        let mut request = format!("ws://{}{path}?query={query}", self.address).into_client_request().unwrap();
        request.headers_mut().extend(
            headers.iter().map(|(name, value)| (name.parse::<http::HeaderName>().unwrap(), value.parse().unwrap())),
        );
        match client_async(request, TcpStream::connect(self.address).await.unwrap()).await {
            Ok((socket, _)) => Ok(socket),
            Err(Error::Http(reply)) => {
                Err((reply.status().as_u16(), String::from_utf8(reply.into_body().unwrap()).unwrap()))
            }
            Err(error) => panic!("{error}"),
        }
    }

    /// Pushes lines of the app `x`, each so many ns old.
    async fn push(&self, tenant: &str, lines: &[(i64, &str)]) {
        let values: Vec<Value> = lines.iter().map(|(age, line)| json!([(now_ns() - age).to_string(), line])).collect();
        let body = json!({"streams": [{"stream": {"app": "x"}, "values": values}]}).to_string();
        let headers = [("content-type", "application/json"), ("x-scope-orgid", tenant)];
        assert_eq!(self.client.post("/loki/api/v1/push", &headers, body).await.status, 204);
    }
}

/// The next message that is no ping.
async fn next(socket: &mut Socket) -> Message {
    let mut others = socket.map(Result::unwrap).filter(|message| std::future::ready(!message.is_ping()));
    tokio::time::timeout(PATIENCE, others.next()).await.unwrap().unwrap()
}

async fn frame(socket: &mut Socket) -> Value {
    serde_json::from_str(next(socket).await.to_text().unwrap()).unwrap()
}

async fn lines(socket: &mut Socket) -> Vec<String> {
    let line = |stream: &Value| stream["values"][0][1].as_str().unwrap().to_owned();
    frame(socket).await["streams"].as_array().unwrap().iter().map(line).collect()
}

#[tokio::test]
async fn history_comes_first_and_then_each_line_once() {
    let served = Served::new().await;
    served.push("default", &[(30, "a 1"), (20, "a 2"), (10, "a 3")]).await;
    let mut socket = served.open(TAIL, &format!("{}&limit=2", enc(r#"{app="x"} |= "a""#)), &[]).await.unwrap();
    assert_eq!(lines(&mut socket).await, ["a 2", "a 3"]);
    served.push("other", &[(5, "a foreign")]).await;
    served.push("default", &[(10, "a 3"), (4, "b"), (500, "a late"), (3, "a 4")]).await;
    assert_eq!(lines(&mut socket).await, ["a late", "a 4"]);
}

#[tokio::test]
async fn a_page_of_the_node_names_its_tenant_in_the_address() {
    let served = Served::new().await;
    served.push("a", &[(1, "of a")]).await;
    served.push("default", &[(1, "of default")]).await;
    let query = |tenant: &str| enc("{app=\"x\"}") + "&tenant=" + tenant;
    for (origin, tenant) in [(format!("http://{}", served.address), "a"), ("http://other".to_owned(), "default")] {
        let mut socket = served.open(TAIL, &query(tenant), &[("origin", &origin)]).await.unwrap();
        assert_eq!(lines(&mut socket).await, [format!("of {tenant}")]);
    }
    let (status, text) = served.open(TAIL, &query("a"), &[("origin", "http://other")]).await.unwrap_err();
    assert!(status == 403 && text.contains("may not choose the tenant"), "{text}");
}

#[tokio::test]
async fn equal_headers_are_one() {
    let served = Served::new().await;
    served.push("a", &[(1, "of a")]).await;
    served.client.api.set_access(table(AccessMode::Required));
    let headers = [("x-scope-orgid", "a"), ("authorization", "Bearer reader")].repeat(2);
    let mut socket = served.open(TAIL, &enc(r#"{app="x"}"#), &headers).await.unwrap();
    assert_eq!(lines(&mut socket).await, ["of a"]);
}

#[tokio::test]
async fn frames_have_the_form_that_was_asked_for() {
    let served = Served::new().await;
    served.push("default", &[(0, "k=v")]).await;
    let (query, time) = (enc(r#"{app="x"} | logfmt"#), now_ns().to_string());
    let first = async |path, headers| frame(&mut served.open(path, &query, headers).await.unwrap()).await;
    let all = json!({"app": "x", "service_name": "x", "detected_level": "unknown", "k": "v"});
    assert_eq!(first(TAIL, &[]).await, json!({"streams": [{"stream": all, "values": [[time, "k=v"]]}]}));
    let kinds = json!({"structuredMetadata": {"detected_level": "unknown"}, "parsed": {"k": "v"}});
    assert_eq!(
        first(TAIL, &[("x-loki-response-encoding-flags", "categorize-labels")]).await,
        json!({
            "streams": [{"stream": {"app": "x", "service_name": "x"}, "values": [[time, "k=v", kinds]]}],
            "encodingFlags": ["categorize-labels"],
        })
    );
    let legacy = first("/api/prom/tail", &[]).await;
    assert_eq!(legacy["streams"][0]["entries"], json!([{"ts": "2026-11-21T21:46:40Z", "line": "k=v"}]));
}

#[tokio::test]
async fn bad_requests_and_the_eleventh_tail_are_refused() {
    let served = Served::new().await;
    let query = enc(r#"{app="x"}"#);
    let plain = served.client.get(&format!("{TAIL}?query={query}")).await;
    assert!(plain.status == 400 && plain.text().contains("not using the websocket protocol"), "{}", plain.text());
    for bad in [enc("{"), enc(r#"rate({app="x"}[1m])"#), format!("{query}&delay_for=6"), format!("{query}&limit=0")] {
        assert_eq!(served.open(TAIL, &bad, &[]).await.unwrap_err().0, 400, "{bad}");
    }
    let mut open = Vec::new();
    for _ in 0..10 {
        open.push(served.open(TAIL, &query, &[]).await.unwrap());
    }
    assert_eq!(served.open(TAIL, &query, &[]).await.unwrap_err().0, 400);
    served.open(TAIL, &query, &[("x-scope-orgid", "other")]).await.unwrap();
    open.pop();
    let freed = async { while served.open(TAIL, &query, &[]).await.is_err() {} };
    tokio::time::timeout(PATIENCE, freed).await.unwrap();
}

#[tokio::test]
async fn a_tail_ends_with_its_token_and_takes_no_cookie_from_other_pages() {
    let served = Served::new().await;
    served.client.api.set_access(table(AccessMode::Required));
    let (query, cookie) = (enc(r#"{app="x"}"#), ("cookie", "trine_token=reader"));
    assert_eq!(served.open(TAIL, &query, &[cookie, ("origin", "http://other")]).await.unwrap_err().0, 401);
    let mut socket = served.open(TAIL, &query, &[cookie]).await.unwrap();
    served.client.api.set_access(AccessTable { mode: AccessMode::Required, ..AccessTable::default() });
    let Message::Close(Some(close)) = next(&mut socket).await else { panic!("the tail goes on") };
    assert_eq!((u16::from(close.code), &*close.reason), (1011, "the token is not known; it may have been revoked"));
}

#[tokio::test]
async fn a_tail_with_a_jwt_shows_only_visible_lines_and_ends_when_its_grant_changes() {
    let key = Key::new("k");
    let served = Served::of(trusting(&key).0).await;
    let grant_only = |changes: u64, selector: &str| {
        let mut grant = grant(&[("groups", "read")], 1);
        grant.right.only = Some(parse_only(&[selector.to_owned()]).unwrap().into());
        served.client.api.set_access(AccessTable { grants: [grant].into(), changes, ..table(AccessMode::Required) });
    };
    served.client.api.set_access(AccessTable::default());
    served.push("a", &[(1, "hidden")]).await;
    grant_only(1, r#"{app="y"}"#);
    let mut socket = served.open(TAIL, &enc(r#"{app="x"}"#), &[("x-id-token", &key.jwt(json!({})))]).await.unwrap();
    grant_only(2, r#"{app="x"}"#);
    let Message::Close(Some(close)) = next(&mut socket).await else { panic!("the tail has a line") };
    assert!(close.reason.contains("have changed"), "{close}");
    let mut socket = served.open(TAIL, &enc(r#"{app="x"}"#), &[("x-id-token", &key.jwt(json!({})))]).await.unwrap();
    assert!(next(&mut socket).await.to_text().unwrap().contains("hidden"));
}

#[tokio::test]
async fn a_tail_ends_with_the_deletion_of_its_tenant() {
    let served = Served::new().await;
    let mut socket = served.open(TAIL, &enc(r#"{app="x"}"#), &[]).await.unwrap();
    *served.client.cluster.locked.lock().unwrap() = Some("default".to_owned());
    let Message::Close(Some(close)) = next(&mut socket).await else { panic!("the tail goes on") };
    assert!(close.reason.contains("is deleted"), "{close:?}");
}

#[tokio::test]
async fn an_operator_sees_and_stops_a_tail() {
    let served = Served::new().await;
    let mut socket = served.open(TAIL, &enc(r#"{app="x"}"#), &[]).await.unwrap();
    let listed = served.client.api.running().list();
    assert_eq!((listed.len(), &*listed[0].language, &*listed[0].query), (1, "tail", r#"{app="x"}"#));
    served.client.api.running().stop(&listed[0].id).unwrap();
    let Message::Close(Some(close)) = next(&mut socket).await else { panic!("the tail goes on") };
    assert_eq!(&*close.reason, "an operator has stopped the query");
}

#[tokio::test]
async fn a_route_without_a_query_text_is_listed_until_its_answer_is_gone() {
    let client = Client::new();
    let request = http::Request::get("/loki/api/v1/labels").body(axum::body::Body::empty()).unwrap();
    let unread = tower::ServiceExt::oneshot(client.router.clone(), request).await.unwrap();
    let listed = || client.api.running().list().into_iter().map(|query| query.query).collect::<Vec<_>>();
    assert_eq!(listed(), ["loki_labels"]);
    drop(unread);
    assert!(listed().is_empty());
}
