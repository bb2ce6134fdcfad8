//! A webhook that keeps the notifications of Alertmanager. It never refuses one, because Alertmanager would repeat it.
use std::collections::BTreeMap;
use std::net::SocketAddr;

use serde::Deserialize;
use trine_test_kit::mock::{Mock, reply};

/// An alert in a notification.
#[derive(Clone, Debug, Deserialize)]
pub struct Notification {
    /// `firing` or `resolved`.
    pub status: String,
    pub labels: BTreeMap<String, String>,
}

/// A running webhook; it ends when dropped.
#[derive(Debug)]
pub struct Webhook {
    /// Address for Alertmanager.
    pub at: SocketAddr,
    mock: Mock,
}

impl Webhook {
    pub fn start() -> Self {
        let mock = Mock::start(|_| reply(200, &[], ""));
        Self { at: mock.address, mock }
    }

    /// All notifications so far, in the order of their arrival.
    pub fn received(&self) -> Vec<Notification> {
        let alerts = |body| Vec::<Notification>::deserialize(body).expect("Alertmanager sends alerts");
        self.mock.requests().iter().flat_map(|request| alerts(request.json()["alerts"].take())).collect()
    }
}
