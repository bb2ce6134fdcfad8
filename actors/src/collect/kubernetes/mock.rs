//! Kubernetes API server on loopback, for tests: TLS, a token, lists in pages, watches with bookmarks.
//!
//! The file uses outside crates only, so that the tests of other crates can include it by its path.
#![allow(dead_code, reason = "each test uses a part of the server")]
#![allow(clippy::unwrap_used, reason = "only tests use the server")]
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::{self, pki_types::PrivatePkcs8KeyDer};

/// Token that the server accepts.
pub(crate) const TOKEN: &str = "token-of-the-test";
/// Objects of one page, whatever the client asks for.
const PAGE_OBJECTS: usize = 3;

type Connection = BufReader<tokio_rustls::server::TlsStream<TcpStream>>;

/// Trouble for all watches that are open.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Fault {
    /// The server ends the answer, as at the end of its time.
    End,
    /// The connection closes in the middle of an event.
    Break,
    /// The server forgets its history. Watches end with 410, and so do new ones at an old version.
    Gone,
    /// The connection stays open, and nothing more is sent.
    Silence,
}

#[derive(Default)]
struct State {
    version: u64,
    /// By resource, namespace and name.
    objects: BTreeMap<(String, String, String), Value>,
    history: Vec<Change>,
    /// Oldest version at which a watch may begin.
    oldest: u64,
    faults: Vec<Fault>,
    /// Number of the bookmarks that tests have asked for.
    bookmarks: usize,
    /// Status that all requests for a resource get.
    refusals: BTreeMap<String, u16>,
    /// Objects and version of each list, for its later pages.
    lists: Vec<(Vec<Value>, u64)>,
    requests: Vec<String>,
    open_watches: usize,
}

struct Change {
    version: u64,
    resource: String,
    before: Option<Value>,
    after: Option<Value>,
}

/// The server. It ends when it is dropped.
pub(crate) struct ApiServer {
    port: u16,
    authority: String,
    state: watch::Sender<State>,
    _task: JoinSet<()>,
}

impl ApiServer {
    pub(crate) async fn start() -> Self {
        let names = ["127.0.0.1".to_owned(), "kubernetes".to_owned()];
        let identity = rcgen::generate_simple_self_signed(names).unwrap();
        let key = PrivatePkcs8KeyDer::from(identity.signing_key.serialize_der());
        #[allow(deprecated, reason = "a test needs no keys that outlast quantum computers")]
        let tls = rustls::ServerConfig::builder_with_provider(Arc::new(rustls::crypto::ring::default_provider()));
        let tls = tls.with_safe_default_protocol_versions().unwrap().with_no_client_auth();
        let tls = tls.with_single_cert(vec![identity.cert.der().clone()], key.into()).unwrap();
        let tls = TlsAcceptor::from(Arc::new(tls));
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let port = listener.local_addr().unwrap().port();
        let state = watch::Sender::new(State { version: 1, ..State::default() });
        let served = state.clone();
        let mut task = JoinSet::new();
        task.spawn(async move {
            let mut connections = JoinSet::new();
            while let Ok((stream, _)) = listener.accept().await {
                let (tls, state) = (tls.clone(), served.clone());
                stream.set_nodelay(true).ok();
                connections.spawn(async move { serve(BufReader::new(tls.accept(stream).await?), &state).await });
            }
        });
        Self { port, authority: identity.cert.pem(), state, _task: task }
    }

    pub(crate) fn port(&self) -> u16 {
        self.port
    }

    pub(crate) fn url(&self) -> String {
        format!("https://127.0.0.1:{}", self.port)
    }

    /// Certificate that clients must trust, as PEM.
    pub(crate) fn authority(&self) -> &str {
        &self.authority
    }

    /// Writes the files of a service account: `token`, `ca.crt` and `namespace`.
    pub(crate) fn write_account(&self, directory: &Path, namespace: &str) {
        for (name, text) in [("token", TOKEN), ("ca.crt", &self.authority), ("namespace", namespace)] {
            std::fs::write(directory.join(name), text).unwrap();
        }
    }

    /// Writes a kubeconfig file for this server, and returns its path.
    pub(crate) fn write_kubeconfig(&self, directory: &Path) -> PathBuf {
        let authority = BASE64_STANDARD.encode(&self.authority);
        let file = json!({
            "current-context": "test",
            "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test"}}],
            "clusters": [{"name": "test", "cluster": {"server": self.url(), "certificate-authority-data": authority}}],
            "users": [{"name": "test", "user": {"token": TOKEN}}],
        });
        let path = directory.join("kubeconfig");
        std::fs::write(&path, file.to_string()).unwrap();
        path
    }

    /// Creates or replaces an object, which needs `kind` and `metadata.name`.
    pub(crate) fn apply(&self, object: Value) {
        let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
        let metadata = &object["metadata"];
        let key = (resource(&text(&object["kind"])), text(&metadata["namespace"]), text(&metadata["name"]));
        self.change(key, Some(object));
    }

    /// Applies a document in YAML.
    pub(crate) fn apply_yaml(&self, text: &str) {
        self.apply(serde_saphyr::from_str(text).unwrap());
    }

    /// Applies all files of a directory that end in `.yaml`.
    pub(crate) fn apply_directory(&self, directory: &Path) {
        for path in std::fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path()) {
            if path.extension().is_some_and(|extension| extension == "yaml") {
                self.apply_yaml(&std::fs::read_to_string(path).unwrap());
            }
        }
    }

    pub(crate) fn delete(&self, kind: &str, namespace: &str, name: &str) {
        self.change((resource(kind), namespace.to_owned(), name.to_owned()), None);
    }

    fn change(&self, key: (String, String, String), mut after: Option<Value>) {
        self.state.send_modify(|state| {
            state.version += 1;
            let resource = key.0.clone();
            let before = match &mut after {
                Some(object) => {
                    object["metadata"]["resourceVersion"] = state.version.to_string().into();
                    state.objects.insert(key, object.clone())
                }
                None => state.objects.remove(&key),
            };
            state.history.push(Change { version: state.version, resource, before, after });
        });
    }

    /// Troubles the open watches. They see no later change.
    pub(crate) fn inject(&self, fault: Fault) {
        self.state.send_modify(|state| {
            state.faults.push(fault);
            if fault == Fault::Gone {
                state.version += 1;
                state.oldest = state.version;
            }
        });
    }

    /// Sends a bookmark to all open watches, and returns its version.
    pub(crate) fn bookmark(&self) -> u64 {
        self.state.send_modify(|state| state.bookmarks += 1);
        self.state.borrow().version
    }

    /// Answers all new requests for a kind with a status, or as usual again with `None`.
    pub(crate) fn refuse(&self, kind: &str, status: Option<u16>) {
        self.state.send_modify(|state| {
            match status {
                Some(status) => state.refusals.insert(resource(kind), status),
                None => state.refusals.remove(&resource(kind)),
            };
        });
    }

    /// Paths and parameters of all requests so far.
    pub(crate) fn requests(&self) -> Vec<String> {
        self.state.borrow().requests.clone()
    }

    /// Waits until exactly this number of watches is open. Watches in trouble do not count.
    pub(crate) async fn watches_are(&self, count: usize) {
        self.state.subscribe().wait_for(|state| state.open_watches == count).await.unwrap();
    }
}

/// Name of a kind in paths.
fn resource(kind: &str) -> String {
    match kind.to_lowercase() {
        kind if kind == "endpoints" => kind,
        kind if kind.ends_with('s') => kind + "es",
        kind => kind + "s",
    }
}

/// Path of the API group that serves a resource.
fn group(resource: &str) -> &'static str {
    match resource {
        "pods" | "services" | "endpoints" | "nodes" | "namespaces" | "secrets" | "configmaps" => "/api/v1/",
        "endpointslices" => "/apis/discovery.k8s.io/v1/",
        "ingresses" => "/apis/networking.k8s.io/v1/",
        "replicasets" => "/apis/apps/v1/",
        "jobs" => "/apis/batch/v1/",
        "scrapeconfigs" => "/apis/monitoring.coreos.com/v1alpha1/",
        _ => "/apis/monitoring.coreos.com/v1/",
    }
}

/// Objects that a request asks for.
struct Asked {
    resource: String,
    namespace: String,
    name: String,
    parameters: BTreeMap<String, String>,
}

impl Asked {
    fn parse(target: &str) -> Option<Self> {
        let (path, query) = target.split_once('?').unwrap_or((target, ""));
        let parts: Vec<&str> = path.split('/').skip(if path.starts_with("/api/") { 3 } else { 4 }).collect();
        let [namespace, resource, name] = match parts[..] {
            [resource] => ["", resource, ""],
            ["namespaces", namespace, resource] => [namespace, resource, ""],
            ["namespaces", namespace, resource, name] => [namespace, resource, name],
            _ => return None,
        }
        .map(str::to_owned);
        let parameters = form_urlencoded::parse(query.as_bytes()).into_owned().collect();
        path.starts_with(group(&resource)).then_some(Self { resource, namespace, name, parameters })
    }

    fn parameter(&self, name: &str) -> &str {
        self.parameters.get(name).map_or("", String::as_str)
    }

    /// Whether the object is among those asked for. Selectors may have the forms `a`, `a=b` and `a!=b`.
    fn selects(&self, object: &Value) -> bool {
        let holds = |selector: &str, value: &dyn Fn(&str) -> Value| {
            selector.split(',').filter(|term| !term.is_empty()).all(|term| match term.split_once('=') {
                Some((name, wanted)) => (value(name.trim_end_matches('!')) == wanted) != name.ends_with('!'),
                None => !value(term).is_null(),
            })
        };
        let metadata = &object["metadata"];
        (self.namespace.is_empty() || metadata["namespace"] == self.namespace)
            && holds(self.parameter("labelSelector"), &|name| metadata["labels"][name].clone())
            && holds(self.parameter("fieldSelector"), &|path| path.split('.').fold(object, |at, key| &at[key]).clone())
    }

    /// Event that a watch sees for a change.
    fn event(&self, change: &Change) -> Option<Value> {
        let [before, after] = [&change.before, &change.after].map(|o| o.as_ref().filter(|o| self.selects(o)));
        let (kind, mut object) = match (before, after) {
            (None, Some(after)) => ("ADDED", after.clone()),
            (Some(_), Some(after)) => ("MODIFIED", after.clone()),
            (Some(before), None) => ("DELETED", before.clone()),
            (None, None) => return None,
        };
        object["metadata"]["resourceVersion"] = change.version.to_string().into();
        (change.resource == self.resource).then(|| json!({"type": kind, "object": object}))
    }
}

fn failure(code: u16) -> Value {
    json!({"kind": "Status", "metadata": {}, "status": "Failure", "message": "refused by the test", "code": code})
}

async fn serve(mut connection: Connection, state: &watch::Sender<State>) -> std::io::Result<()> {
    loop {
        let mut head = String::new();
        while !head.ends_with("\r\n\r\n") {
            if connection.read_line(&mut head).await? == 0 {
                return Ok(());
            }
        }
        let target = head.split(' ').nth(1).unwrap_or_default();
        state.send_modify(|state| state.requests.push(target.to_owned()));
        let has_token = head.lines().any(|line| line.eq_ignore_ascii_case(&format!("authorization: Bearer {TOKEN}")));
        let asked = Asked::parse(target).filter(|_| head.starts_with("GET "));
        let refusal = asked.as_ref().and_then(|asked| state.borrow().refusals.get(&asked.resource).copied());
        let mut answer = Err(404);
        match (asked, refusal) {
            _ if !has_token => answer = Err(401),
            (_, Some(status)) => answer = Err(status),
            (Some(asked), _) if asked.parameter("watch") == "true" => {
                stream(&mut connection, state, &asked).await?;
                continue;
            }
            (Some(asked), _) => state.send_modify(|state| answer = read(state, &asked)),
            (None, _) => {}
        }
        let (status, body) = answer.map_or_else(|code| (code, failure(code)), |body| (200, body));
        let body = body.to_string();
        let head = format!("HTTP/1.1 {status} \r\ncontent-type: application/json\r\ncontent-length: {}", body.len());
        send(&mut connection, &format!("{head}\r\n\r\n{body}")).await?;
    }
}

/// Answers with one object or one page.
fn read(state: &mut State, asked: &Asked) -> Result<Value, u16> {
    if !asked.name.is_empty() {
        let key = (asked.resource.clone(), asked.namespace.clone(), asked.name.clone());
        return state.objects.get(&key).cloned().ok_or(404);
    }
    let (list, offset) = match asked.parameter("continue").split_once('/') {
        Some((list, offset)) => (list.parse().unwrap(), offset.parse().unwrap()),
        None => {
            let objects = state.objects.iter().filter(|(key, object)| key.0 == asked.resource && asked.selects(object));
            state.lists.push((objects.map(|(_, object)| object.clone()).collect(), state.version));
            (state.lists.len() - 1, 0)
        }
    };
    let (objects, version) = &state.lists[list];
    if *version < state.oldest {
        return Err(410);
    }
    let end = objects.len().min(offset + PAGE_OBJECTS);
    let next = if end < objects.len() { format!("{list}/{end}") } else { String::new() };
    Ok(json!({"metadata": {"resourceVersion": version.to_string(), "continue": next}, "items": objects[offset..end]}))
}

/// Serves a watch until a fault or the client ends it.
async fn stream(connection: &mut Connection, state: &watch::Sender<State>, asked: &Asked) -> std::io::Result<()> {
    state.send_modify(|state| state.open_watches += 1);
    let fault = events(connection, state.subscribe(), asked).await;
    state.send_modify(|state| state.open_watches -= 1);
    let closed = Err(std::io::ErrorKind::ConnectionAborted.into());
    match fault? {
        Fault::End => {}
        Fault::Gone => chunk(connection, &format!("{}\n", json!({"type": "ERROR", "object": failure(410)}))).await?,
        Fault::Break => return chunk(connection, r#"{"type": "ADDED", "obj"#).await.and(closed),
        Fault::Silence => return connection.read_u8().await.and(closed),
    }
    send(connection, "0\r\n\r\n").await
}

async fn events(
    connection: &mut Connection,
    mut state: watch::Receiver<State>,
    asked: &Asked,
) -> std::io::Result<Fault> {
    let mut version: u64 = asked.parameter("resourceVersion").parse().unwrap();
    let faults = state.borrow().faults.len();
    let mut bookmarks = state.borrow().bookmarks;
    let is_gone = version < state.borrow().oldest;
    send(connection, "HTTP/1.1 200 \r\ncontent-type: application/json\r\ntransfer-encoding: chunked\r\n\r\n").await?;
    if is_gone {
        return Ok(Fault::Gone);
    }
    let time_limit = std::time::Duration::from_secs(asked.parameter("timeoutSeconds").parse().unwrap_or(3600));
    let end = tokio::time::Instant::now() + time_limit;
    loop {
        let lines = {
            let state = state.borrow_and_update();
            if let Some(fault) = state.faults.get(faults) {
                return Ok(*fault);
            }
            let changes = state.history.iter().filter(|change| change.version > version);
            let mut lines: Vec<Value> = changes.filter_map(|change| asked.event(change)).collect();
            version = state.version;
            let is_due = std::mem::replace(&mut bookmarks, state.bookmarks) < state.bookmarks;
            if is_due && asked.parameter("allowWatchBookmarks") == "true" {
                lines.push(
                    json!({"type": "BOOKMARK", "object": {"metadata": {"resourceVersion": version.to_string()}}}),
                );
            }
            lines
        };
        for line in lines {
            // Each event comes in two pieces, because a client must not rely on their borders.
            let line = format!("{line}\n");
            chunk(connection, &line[..5]).await?;
            chunk(connection, &line[5..]).await?;
        }
        tokio::select! {
            _ = state.changed() => {}
            () = tokio::time::sleep_until(end) => return Ok(Fault::End),
            _ = connection.read_u8() => return Err(std::io::ErrorKind::ConnectionAborted.into()),
        }
    }
}

async fn chunk(connection: &mut Connection, text: &str) -> std::io::Result<()> {
    send(connection, &format!("{:x}\r\n{text}\r\n", text.len())).await
}

async fn send(connection: &mut Connection, text: &str) -> std::io::Result<()> {
    connection.write_all(text.as_bytes()).await?;
    connection.flush().await
}
