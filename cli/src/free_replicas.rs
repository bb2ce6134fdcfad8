//! `trine free-replicas`: lets Helm 4 set the size of a StatefulSet again after `kubectl scale`.
//!
//! Kubernetes notes which program has set a field, and refuses another value from a program that applies on the server.
use serde_json::Value;
use trine_collect::kubernetes::{self, Client, Kind, Replaced};

use super::client::block_on;
use super::out;
use crate::error::{Error, chain};

/// A try fails if the status of the StatefulSet changes meanwhile.
const TRIES_MAX: usize = 10;

pub fn run(name: &str) -> Result<(), Error> {
    let failed =
        |reason: &str| Error::Admin(format!("change the StatefulSet {name}: {reason}; run `helm upgrade` again"));
    match block_on(async { free(name).await.map_err(|error| failed(&chain(&error))) })? {
        Replaced::Done => out::line(format!("Helm may set the replicas of {name}")),
        Replaced::Conflict => Err(failed("another program keeps changing it")),
    }
}

async fn free(name: &str) -> Result<Replaced, kubernetes::Error> {
    let client = Client::connect(None).await?;
    for _ in 0..TRIES_MAX {
        let Some(mut set) = client.get::<Value>(Kind::StatefulSet, name).await? else { return Ok(Replaced::Done) };
        let managers = set.pointer_mut("/metadata/managedFields").and_then(Value::as_array_mut).into_iter().flatten();
        for manager in managers.filter(|manager| manager["operation"] == "Update") {
            if let Some(Value::Object(fields)) = manager.pointer_mut("/fieldsV1/f:spec") {
                fields.remove("f:replicas");
            }
        }
        if matches!(client.replace(Kind::StatefulSet, name, &set).await?, Replaced::Done) {
            return Ok(Replaced::Done);
        }
    }
    Ok(Replaced::Conflict)
}
