//! The client of a bucket, from `--object-store` and the environment.
use std::fmt::Display;

use serde_json::{Value as Json, json};
use trine_bucket::{Bucket, Client, Location, ObjectStoreConfig};

use crate::error::Error;

/// Memory of downloads.
const MEMORY_BYTES: u64 = 32 << 20;
/// Keys of `[object_store]` that only a node has.
const OF_NODES: [&str; 3] = ["url", "enable_tier", "archive_interval_s"];

/// Sends no request. `settings` have the form `KEY=VALUE`.
pub(super) fn open(url: &str, settings: &[String]) -> Result<Bucket, Error> {
    let usage = |error: &dyn Display| Error::Usage(worded(error));
    let location: Location = url.parse().map_err(|error| usage(&error))?;
    let mut config = ObjectStoreConfig { url: location.to_string(), ..config(settings)? };
    if config.endpoint.is_empty() && config.url.starts_with("s3:") {
        let names = ["AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL"];
        config.endpoint = names.into_iter().flat_map(std::env::var).find(|url| !url.is_empty()).unwrap_or_default();
    }
    config.check_files().map_err(|error| usage(&error))?;
    let variables =
        std::env::vars_os().filter_map(|(name, value)| name.into_string().ok().zip(value.into_string().ok()));
    let client = Client::new(&config, variables.collect(), MEMORY_BYTES).map_err(|error| usage(&error))?;
    Bucket::new(&client.ok_or_else(|| usage(&"the URL names no bucket"))?, location).map_err(|error| usage(&error))
}

/// Turns advice for a node's configuration into advice for this command.
pub(super) fn worded(error: &dyn Display) -> String {
    let text = error.to_string().replace("object_store.", "--object-store ");
    text.replace("the section [object_store]", "--object-store")
        .replace("list, read, write and delete", "list and read")
}

/// No error quotes a setting, because it may hold a secret.
fn config(settings: &[String]) -> Result<ObjectStoreConfig, Error> {
    let defaults = json!(ObjectStoreConfig { credentials: "keys".into(), ..ObjectStoreConfig::default() });
    let mut fields = defaults.as_object().cloned().unwrap_or_default();
    fields.retain(|key, _| !OF_NODES.contains(&key.as_str()));
    for setting in settings {
        let Some((field, text)) =
            setting.split_once('=').and_then(|(key, text)| Some((fields.get_mut(key.trim())?, text.trim())))
        else {
            let keys: Vec<&str> = fields.keys().map(String::as_str).collect();
            return Err(Error::Usage(format!(
                "--object-store takes KEY=VALUE with one of these keys: {}",
                keys.join(", ")
            )));
        };
        *field = if field.is_string() { text.into() } else { text.parse().unwrap_or_default() };
    }
    serde_json::from_value(Json::Object(fields)).map_err(|_| {
        Error::Usage("--object-store takes true or false for virtual_hosted, and a number for timeout_s".into())
    })
}
