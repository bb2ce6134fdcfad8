//! A mock of Grafana's HTTP API for data sources, correlations, folders and dashboards.
use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::{Arc, Mutex, MutexGuard};

use serde_json::{Value as Json, json};

pub(super) const TOKEN: &str = "token-of-the-service-account";

#[derive(Debug, Default)]
pub(super) struct State {
    /// Permission that the token lacks.
    pub(super) missing: &'static str,
    pub(super) sources: BTreeMap<String, Json>,
    pub(super) correlations: Vec<Json>,
    pub(super) dashboards: BTreeMap<String, Json>,
    /// Heads and bodies of all requests.
    pub(super) received: String,
    folder: Json,
}

/// Serves until the test's process ends.
pub(super) struct Mock {
    pub(super) url: String,
    state: Arc<Mutex<State>>,
}

impl Mock {
    pub(super) fn start() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let mock = Self { url: format!("http://{}", listener.local_addr().unwrap()), state: Arc::default() };
        let state = mock.state.clone();
        std::thread::spawn(move || listener.incoming().for_each(|stream| serve(&stream.unwrap(), &state)));
        mock
    }

    pub(super) fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap()
    }
}

fn serve(mut stream: &TcpStream, state: &Mutex<State>) {
    let mut reader = BufReader::new(stream);
    let head: Vec<String> = (&mut reader).lines().map(Result::unwrap).take_while(|line| !line.is_empty()).collect();
    let header = |name: &str| head.iter().find_map(|line| line.strip_prefix(name)?.strip_prefix(": "));
    let mut body = String::new();
    reader
        .take(header("content-length").map_or(0, |length| length.parse().unwrap()))
        .read_to_string(&mut body)
        .unwrap();
    let mut state = state.lock().unwrap();
    state.received.push_str(&format!("{head:?}{body}"));
    let request: Vec<&str> = head[0].split(' ').collect();
    let (status, answer) = if header("authorization") == Some(&format!("Bearer {TOKEN}")) {
        state.answer(request[0], request[1], serde_json::from_str(&body).unwrap_or_default())
    } else {
        (401, json!({"message": "Invalid API key"}))
    };
    let answer = answer.to_string();
    write!(stream, "HTTP/1.1 {status} -\r\ncontent-length: {}\r\nconnection: close\r\n\r\n{answer}", answer.len())
        .unwrap();
}

impl State {
    fn answer(&mut self, method: &str, path: &str, mut body: Json) -> (u16, Json) {
        let parts: Vec<&str> = path.split('/').skip(2).collect();
        let permission = match (method, &parts[..]) {
            ("GET", _) => "datasources:read",
            (_, ["datasources"]) => "datasources:create",
            (_, ["folders"]) => "folders:create",
            (_, ["dashboards", ..]) => "dashboards:create",
            _ => "datasources:write",
        };
        if permission == self.missing {
            return (403, json!({"message": "Access denied"}));
        }
        let text = |value: &Json| value.as_str().unwrap_or_default().to_owned();
        match (method, &parts[..]) {
            ("GET", ["datasources"]) => return (200, self.sources.values().cloned().collect()),
            ("POST", ["datasources"]) if self.sources.contains_key(&text(&body["uid"])) => return (409, json!({})),
            ("POST", ["datasources"]) => drop(self.sources.insert(text(&body["uid"]), body)),
            (_, ["datasources", "uid", uid, ..]) if !self.sources.contains_key(*uid) => return (404, json!({})),
            ("GET", ["datasources", "uid", uid]) => return (200, self.sources[*uid].clone()),
            ("PUT", ["datasources", "uid", uid]) => drop(self.sources.insert((*uid).to_owned(), body)),
            ("GET", ["datasources", "uid", uid, "correlations"]) => {
                return (200, self.correlations.iter().filter(|link| link["sourceUID"] == *uid).cloned().collect());
            }
            ("POST", ["datasources", "uid", uid, "correlations"])
                if self.sources.contains_key(&text(&body["targetUID"])) && body["type"] == "query" =>
            {
                body["sourceUID"] = (*uid).into();
                body["uid"] = self.received.len().to_string().into();
                self.correlations.push(body);
            }
            ("DELETE", ["datasources", "uid", _, "correlations", uid]) => {
                self.correlations.retain(|link| link["uid"] != *uid)
            }
            ("POST", ["folders"]) if self.folder == body["uid"] => return (412, json!({})),
            ("POST", ["folders"]) => self.folder = body["uid"].take(),
            ("POST", ["dashboards", "db"]) if body["folderUid"] == self.folder && body["overwrite"] == true => {
                self.dashboards.insert(text(&body["dashboard"]["uid"]), body);
            }
            _ => return (400, json!({"message": "bad request data"})),
        }
        (200, json!({}))
    }
}
