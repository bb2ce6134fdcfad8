//! A mock of Grafana's HTTP API for data sources, correlations, folders and dashboards.
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};

use serde_json::{Value as Json, json};
use trine_test_kit::Mock;
use trine_test_kit::mock::json_reply;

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

pub(super) struct Grafana {
    server: Mock,
    state: Arc<Mutex<State>>,
}

impl Grafana {
    pub(super) fn start() -> Self {
        let state = Arc::<Mutex<State>>::default();
        let shared = state.clone();
        let server = Mock::start(move |request| {
            let mut state = shared.lock().unwrap();
            state.received.push_str(&format!("{request:?}"));
            let (status, answer) = if request.header("authorization") == format!("Bearer {TOKEN}") {
                state.answer(&request.method, &request.path, request.json())
            } else {
                (401, json!({"message": "Invalid API key"}))
            };
            json_reply(status, &answer)
        });
        Self { server, state }
    }

    pub(super) fn url(&self) -> &str {
        &self.server.url
    }

    pub(super) fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap()
    }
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
