//! An Alertmanager that notes what it receives.
use std::collections::BTreeMap;

use trine_test_kit::mock::{Mock, reply};

/// One alert of a request.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Received {
    pub(super) labels: BTreeMap<String, String>,
    pub(super) annotations: BTreeMap<String, String>,
    pub(super) starts_at_ms: i64,
    pub(super) ends_at_ms: i64,
}

pub(super) struct Alertmanager(pub(super) Mock);

impl Alertmanager {
    pub(super) fn start() -> Self {
        Self(Mock::start_on_runtime(|_| reply(200, &[], "")))
    }

    pub(super) fn received(&self) -> Vec<Received> {
        let bodies: Vec<_> = self.0.requests().iter().map(|request| request.json()).collect();
        bodies.iter().flat_map(|body| body.as_array().unwrap()).map(alert).collect()
    }
}

fn alert(json: &serde_json::Value) -> Received {
    let texts = |field: &str| serde_json::from_value(json[field].clone()).unwrap();
    let time = |field: &str| {
        let time: jiff::Timestamp = json[field].as_str().unwrap().parse().unwrap();
        time.as_millisecond()
    };
    Received {
        labels: texts("labels"),
        annotations: texts("annotations"),
        starts_at_ms: time("startsAt"),
        ends_at_ms: time("endsAt"),
    }
}
