//! A mock of Consul's HTTP API, after its documentation: the catalog, the health of services, and blocking queries.
use std::net::Ipv4Addr;

use serde_json::{Map, Value, json};
use tokio::sync::watch;

use crate::Mock;
use crate::mock::{Request, Response, json_reply, reply};

/// A server of the datacenter `dc1` on a port of 127.0.0.1. It knows the parameters `tag`, `node-meta` and `index`.
#[derive(Debug)]
pub struct ConsulMock {
    pub server: Mock,
    state: watch::Sender<State>,
}

#[derive(Debug, Default)]
struct State {
    changes: u64,
    instances: Vec<Value>,
    /// Part of the paths that are refused.
    refused: Option<String>,
}

impl ConsulMock {
    pub fn start() -> Self {
        let state = watch::Sender::<State>::default();
        let seen = state.subscribe();
        let server = Mock::start_at((Ipv4Addr::LOCALHOST, 0).into(), move |request| answer(request, seen.clone()));
        Self { server, state }
    }

    /// Adds an item of `/v1/health/service`, with the fields `Node`, `Service` and `Checks`.
    pub fn register(&self, instance: Value) {
        self.change(|state| state.instances.push(instance));
    }

    /// Removes the instance with this `Service.ID`.
    pub fn deregister(&self, id: &str) {
        self.change(|state| state.instances.retain(|instance| instance["Service"]["ID"] != id));
    }

    /// Answers 403 to each request whose path has this part, until it gets `None`.
    pub fn refuse(&self, part: Option<&str>) {
        self.change(|state| state.refused = part.map(str::to_owned));
    }

    fn change(&self, change: impl FnOnce(&mut State)) {
        self.state.send_modify(|state| {
            state.changes += 1;
            change(state);
        });
    }
}

async fn answer(request: Request, mut seen: watch::Receiver<State>) -> Response {
    let index = request.parameters("index").concat().parse::<u64>().unwrap_or(0);
    let Ok(state) = seen.wait_for(|state| state.changes + 1 > index).await else { return reply(500, &[], "") };
    if state.refused.as_ref().is_some_and(|part| request.path.contains(part)) {
        return reply(403, &[], "Permission denied");
    }
    let on_node = |instance: &&Value| {
        let holds = |pair: &String| pair.split_once(':').is_some_and(|(k, v)| instance["Node"]["Meta"][k] == v);
        request.parameters("node-meta").iter().all(holds)
    };
    let tags = |instance: &Value| instance["Service"]["Tags"].as_array().cloned().unwrap_or_default();
    let instances = state.instances.iter().filter(on_node);
    let path = request.path.split_once("/v1/").unwrap_or_default().1.replace("%20", " ");
    let body = if path == "agent/self" {
        return json_reply(200, &json!({"Config": {"Datacenter": "dc1", "NodeName": "server"}, "Member": {}}));
    } else if path == "catalog/services" {
        let mut services = Map::new();
        for instance in instances {
            let name = instance["Service"]["Service"].as_str().expect("each service has a name");
            let known = services.entry(name).or_insert(json!([]));
            known.as_array_mut().expect("it is a list").extend(tags(instance));
        }
        Value::Object(services)
    } else if let Some(name) = path.strip_prefix("health/service/") {
        let has_tags =
            |instance: &&Value| request.parameters("tag").iter().all(|tag| tags(instance).contains(&json!(tag)));
        instances.filter(|instance| instance["Service"]["Service"] == name).filter(has_tags).cloned().collect()
    } else {
        return reply(404, &[], "");
    };
    let index = (state.changes + 1).to_string();
    reply(200, &[("content-type", "application/json"), ("x-consul-index", &index)], body.to_string())
}
