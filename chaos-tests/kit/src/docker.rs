//! A mock of Docker's Engine API, after its documentation: containers, networks and logs.
use std::collections::BTreeMap;
use std::io;

use serde_json::{Value, json};
use tokio::sync::watch;

use crate::mock::{Body, Request, Response, json_reply, reply};
use crate::{Mock, now_ns};

/// Docker cuts a longer line into pieces that share one timestamp.
const PIECE_BYTES: usize = 16 << 10;

/// A daemon on a Unix socket in a temporary folder, and on a port of 127.0.0.1.
///
/// It has the networks `bridge`, `host` and `shop`, and knows the filters `label`, `name` and `status`.
#[derive(Debug)]
pub struct DockerMock {
    pub server: Mock,
    /// `unix://PATH`.
    pub host: String,
    state: watch::Sender<State>,
    _dir: tempfile::TempDir,
}

#[derive(Debug, Default)]
struct State {
    /// By id.
    containers: BTreeMap<String, Container>,
    /// Status of all answers while the daemon fails.
    failure: Option<u16>,
}

#[derive(Clone, Debug, Default)]
struct Container {
    /// Fields of the list and of `inspect`.
    fields: Value,
    runs: u32,
    is_running: bool,
    /// The API no longer knows the container, but open streams still reach their end.
    is_removed: bool,
    started_ns: i64,
    finished_ns: i64,
    /// Number of the stream, time and text.
    messages: Vec<(u8, i64, Vec<u8>)>,
    /// Messages that a rotation has removed.
    rotated: usize,
}

impl DockerMock {
    pub const STDOUT: u8 = 1;
    pub const STDERR: u8 = 2;

    pub fn start() -> Self {
        let dir = tempfile::tempdir().expect("a temporary folder");
        let socket = dir.path().join("docker.sock");
        let state = watch::Sender::<State>::default();
        let seen = state.subscribe();
        let server = Mock::start_with_socket(&socket, move |request| answer(request, &seen));
        Self { server, host: format!("unix://{}", socket.display()), state, _dir: dir }
    }

    /// The id of the container with this name.
    pub fn id(name: &str) -> String {
        format!("{:0<64}", name.bytes().map(|byte| format!("{byte:02x}")).collect::<String>())
    }

    /// Starts a container, or starts it again. `fields` replace those of the list, and `Config` or `HostConfig` of `inspect`.
    pub fn run(&self, name: &str, fields: Value) {
        let mut all = json!({
            "Id": Self::id(name), "Names": [format!("/{name}")], "Image": "busybox", "ImageID": "sha256:01",
            "Labels": null, "Ports": [], "Config": {"Tty": false, "Env": ["A=b"]},
            "HostConfig": {"NetworkMode": "bridge", "LogConfig": {"Type": "local"}},
            "NetworkSettings": {"Networks": {"bridge": {"NetworkID": "bridge-id", "IPAddress": "127.0.0.1"}}},
        });
        fields.as_object().into_iter().flatten().for_each(|(field, value)| all[field] = value.clone());
        self.change(name, |container| {
            container.fields = all;
            container.runs += 1;
            container.is_running = true;
            container.started_ns = now_ns();
        });
    }

    pub fn stop(&self, name: &str) {
        self.change(name, |container| {
            container.is_running = false;
            container.finished_ns = now_ns();
        });
    }

    /// Stops and removes a container in one step, as `docker run --rm` does.
    pub fn remove(&self, name: &str) {
        self.change(name, |container| {
            container.is_running = false;
            container.is_removed = true;
        });
    }

    /// Logs the output of a container, with one message for each line or piece.
    pub fn write(&self, name: &str, stream: u8, time_ns: i64, text: &str) {
        let pieces = text.as_bytes().split_inclusive(|byte| *byte == b'\n').flat_map(|line| line.chunks(PIECE_BYTES));
        self.change(name, |container| container.messages.extend(pieces.map(|piece| (stream, time_ns, piece.to_vec()))));
    }

    /// Removes all messages so far, as a rotation does.
    pub fn rotate(&self, name: &str) {
        self.change(name, |container| container.rotated = container.messages.len());
    }

    /// Breaks all streams and answers all requests with a status, until it gets `None`.
    pub fn fail(&self, status: Option<u16>) {
        self.state.send_modify(|state| state.failure = status);
    }

    fn change(&self, name: &str, change: impl FnOnce(&mut Container)) {
        self.state.send_modify(|state| change(state.containers.entry(Self::id(name)).or_default()));
    }
}

impl Container {
    fn state(&self) -> &'static str {
        if self.is_running { "running" } else { "exited" }
    }

    fn summary(&self) -> Value {
        let mut summary = self.fields.clone();
        summary["State"] = self.state().into();
        // Docker's text names the time since the last start or end, so it differs after each run.
        summary["Status"] = format!("{} {}", self.state(), self.runs).into();
        summary
    }

    fn details(&self) -> Value {
        let time = |time_ns| if time_ns == 0 { "0001-01-01T00:00:00Z".to_owned() } else { stamp(time_ns) };
        let mut details = self.fields.clone();
        details["State"] = json!({
            "Status": self.state(), "Running": self.is_running,
            "StartedAt": time(self.started_ns), "FinishedAt": time(self.finished_ns),
        });
        details
    }

    /// A container needs all values of `label`, and one value of each other filter.
    fn passes(&self, filter: &str, values: &[&str]) -> bool {
        let has_label = |wanted: &&str| match wanted.split_once('=') {
            Some((name, value)) => self.fields["Labels"][name] == value,
            None => self.fields["Labels"][*wanted].is_string(),
        };
        match filter {
            "label" => values.iter().all(has_label),
            "status" => values.contains(&self.state()),
            _ => values.iter().any(|part| self.fields["Names"].to_string().contains(part)),
        }
    }

    fn encode(&self, from: usize) -> Vec<u8> {
        let mut bytes = Vec::new();
        for (stream, time_ns, text) in &self.messages[from..] {
            let message = [stamp(*time_ns).as_bytes(), b" ", text].concat();
            if self.fields["Config"]["Tty"] != true {
                bytes.extend([*stream, 0, 0, 0]);
                bytes.extend((message.len() as u32).to_be_bytes());
            }
            bytes.extend(message);
        }
        bytes
    }
}

fn stamp(time_ns: i64) -> String {
    format!("{:.9}", jiff::Timestamp::from_nanosecond(time_ns.into()).expect("each i64 is a time"))
}

fn refusal(status: u16, message: &str) -> Response {
    json_reply(status, &json!({"message": message}))
}

fn answer(request: &Request, seen: &watch::Receiver<State>) -> Response {
    let state = seen.borrow();
    if let Some(status) = state.failure {
        return refusal(status, "the daemon fails");
    }
    let parts: Vec<&str> = request.path.split('/').skip(1).skip_while(|part| part.starts_with("v1.")).collect();
    let network = |name: &str, labels: Value| {
        let id = format!("{name}-id");
        json!({"Name": name, "Id": id, "Scope": "local", "Internal": name == "shop", "Ingress": false, "Labels": labels})
    };
    match parts[..] {
        ["_ping"] => reply(200, &[("api-version", "1.41")], "OK"),
        ["networks"] => {
            let shop = network("shop", json!({"com.docker.compose.network": "default"}));
            json_reply(200, &json!([network("bridge", json!({})), network("host", Value::Null), shop]))
        }
        ["containers", "json"] => list(request, &state),
        ["containers", id, call] => match state.containers.get(id).filter(|container| !container.is_removed) {
            None => refusal(404, &format!("No such container: {id}")),
            Some(container) if call == "json" => json_reply(200, &container.details()),
            Some(container) if container.fields["HostConfig"]["LogConfig"]["Type"] == "none" => {
                refusal(501, "configured logging driver does not support reading")
            }
            Some(container) => logs(request, id.to_owned(), container, seen.clone()),
        },
        _ => refusal(404, "page not found"),
    }
}

fn list(request: &Request, state: &State) -> Response {
    let filters: Value = serde_json::from_str(&request.parameters("filters").concat()).unwrap_or_default();
    let all = request.parameters("all") == ["1"];
    let mut listed: Vec<_> =
        state.containers.values().filter(|one| !one.is_removed && (all || one.is_running)).collect();
    for (filter, values) in filters.as_object().into_iter().flatten() {
        if !["label", "name", "status"].contains(&filter.as_str()) {
            return refusal(400, &format!("invalid filter '{filter}'"));
        }
        // The documentation has lists of values, and Docker's own client sends them as keys.
        let keys = values.as_object().into_iter().flatten().map(|(value, _)| value.as_str());
        let values: Vec<&str> = values.as_array().into_iter().flatten().filter_map(Value::as_str).chain(keys).collect();
        listed.retain(|container| container.passes(filter, &values));
    }
    json_reply(200, &listed.into_iter().map(Container::summary).collect())
}

/// Sends the messages from the first one at `since` on, and follows them until this run of the container ends.
fn logs(request: &Request, id: String, container: &Container, seen: watch::Receiver<State>) -> Response {
    if ["follow", "stdout", "stderr", "timestamps"].iter().any(|name| request.parameters(name) != ["1"]) {
        return refusal(400, "the mock only follows both streams with timestamps");
    }
    let since_ns = request.parameters("since").concat().parse::<i64>().unwrap_or(0) * 1_000_000_000;
    let older = container.messages[container.rotated..].iter().take_while(|message| message.1 < since_ns).count();
    let run = container.runs;
    let first = Some((seen, id, container.rotated + older));
    let chunks = futures::stream::unfold(first, move |next| async move {
        let (mut seen, id, from) = next?;
        let has_ended = |container: &Container| !container.is_running || container.runs != run;
        let has_news = |state: &State| {
            let container = &state.containers[&id];
            state.failure.is_some() || container.messages.len() > from || has_ended(container)
        };
        let state = seen.wait_for(has_news).await.ok()?;
        if state.failure.is_some() {
            return Some((Err(io::Error::other("the daemon fails")), None));
        }
        let container = &state.containers[&id];
        let (bytes, end, is_last) = (container.encode(from), container.messages.len(), has_ended(container));
        drop(state);
        Some((Ok(bytes), (!is_last).then_some((seen, id, end))))
    });
    reply(200, &[], Body::from_stream(chunks))
}
