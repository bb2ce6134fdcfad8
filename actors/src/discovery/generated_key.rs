//! The key that the pods of a new cluster on Kubernetes make for themselves (ADR 0029).
//!
//! Each node keeps the key beside its data. A Secret, which the chart leaves empty, passes it to pods with an empty volume.
//! A key is drawn only once each of the first three pods has noted there that its volume is empty. So a cluster that has
//! run without a key never gets one by itself.
use std::collections::BTreeMap;
use std::fs;
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};
use tracing::{info, warn};
use trine_collect::kubernetes::{self, Client, Kind, Replaced};
use trine_store::error_chain;

use crate::error::{Error, io_error};
use crate::host::identity::Identity;

const FILE: &str = "generated-key";
/// Entry of the Secret with the key, as hexadecimal digits.
const KEY: &str = "key";
/// Entry of the Secret of a cluster that runs without a key.
const NO_KEY: &str = "no-key";
/// Variable of all pods that take part. Those of earlier releases lack it.
const VARIABLE: &str = "TRINE__CLUSTER__KEY_SECRET";
const KEY_BYTES: usize = 32;
const FOUNDERS_MAX: u64 = 3;
const PAUSE: Duration = Duration::from_secs(1);
const PAUSE_AFTER_ERROR: Duration = Duration::from_secs(5);
/// Longest wait for the API server of a node that has data, but no key.
const PATIENCE: Duration = Duration::from_secs(3);
/// A wait is logged at every so many tries.
const TRIES_PER_LINE: u64 = 30;

/// The generated key, as one pod of a StatefulSet sees it.
#[derive(Clone, Debug)]
pub struct GeneratedKey {
    /// Name of the Secret, in the pod's namespace.
    pub secret: String,
    pub pod: String,
    pub data_dir: PathBuf,
}

/// The result for a whole cluster.
#[derive(Clone, PartialEq, Eq)]
pub enum Decision {
    Key(String),
    NoKey,
}

/// Reason why a try has brought no decision.
#[derive(Debug, thiserror::Error)]
enum Wait {
    #[error("the pod must reach the API server; otherwise give the cluster a key, or set clusterKey.generate=false")]
    Api(#[from] kubernetes::Error),
    #[error("the {0:?} {1} does not exist; `helm upgrade` makes it again")]
    Missing(Kind, String),
    #[error("the Secret has a key that no node has made; remove that entry, and restart a pod that has its volume")]
    Foreign,
    #[error("a new cluster needs {} to start, too; in a running one, restart a pod that has its volume", .0.join(" and "))]
    Founders(Vec<String>),
    #[error("another pod has changed the Secret at the same time")]
    Conflict,
}

impl GeneratedKey {
    /// Finds the key, or finds that the cluster has none. Only a pod with an empty volume waits for that.
    pub async fn obtain(&self) -> Result<Decision, Error> {
        let path = self.data_dir.join(FILE);
        let is_damaged = match fs::read(&path).map(as_key) {
            Ok(Some(key)) => return Ok(Decision::Key(key)),
            Ok(None) => true,
            Err(error) if error.kind() == io::ErrorKind::NotFound => false,
            Err(error) => return Err(io_error("read", &path)(error)),
        };
        let client = match Client::connect(None).await {
            Ok(client) => client,
            Err(error) => {
                warn!(error = %error_chain(&error), "this node has no account in Kubernetes, so it gets no cluster key");
                return Ok(Decision::NoKey);
            }
        };
        let is_empty = matches!(Identity::load(&self.data_dir), Ok(None));
        let decision = if is_empty || is_damaged {
            self.agree(&client, None).await
        } else {
            // The cluster is older than generated keys, unless the Secret says otherwise.
            let asked = tokio::time::timeout(PATIENCE, self.try_to_agree(&client, Some(&Decision::NoKey))).await;
            asked.ok().and_then(Result::ok).unwrap_or(Decision::NoKey)
        };
        if let Decision::Key(key) = &decision {
            save(&self.data_dir, key).map_err(io_error("write", &path))?;
        }
        Ok(decision)
    }

    /// Puts this node's decision into the Secret if that has none, as after an install on old volumes.
    pub async fn publish(self, own: Decision) {
        let Ok(client) = Client::connect(None).await else { return };
        if self.agree(&client, Some(&own)).await != own {
            warn!(secret = %self.secret, "the Secret and this volume differ in the cluster key; check that all volumes belong to one cluster");
        }
    }

    /// Removes the key from a data directory, because an operator is changing it.
    pub fn forget(data_dir: &Path) -> Result<(), Error> {
        let path = data_dir.join(FILE);
        if path.exists() { fs::remove_file(&path).map_err(io_error("remove", &path)) } else { Ok(()) }
    }

    async fn agree(&self, client: &Client, own: Option<&Decision>) -> Decision {
        let mut tries = 0_u64;
        loop {
            let wait = match self.try_to_agree(client, own).await {
                Ok(decision) => return decision,
                Err(wait) => wait,
            };
            if tries.is_multiple_of(TRIES_PER_LINE) {
                info!(secret = %self.secret, reason = %error_chain(&wait), "waiting for the Secret of the cluster key");
            }
            tries += 1;
            let pause = if let Wait::Api(error) = &wait { error.retry_after().max(PAUSE_AFTER_ERROR) } else { PAUSE };
            tokio::time::sleep(pause).await;
        }
    }

    /// The API server refuses a change of a Secret that has changed since it was read, so only one decision counts.
    async fn try_to_agree(&self, client: &Client, own: Option<&Decision>) -> Result<Decision, Wait> {
        let mut secret = existing(client, Kind::Secret, &self.secret).await?;
        let before = Entries(serde_json::from_value(secret["data"].clone()).unwrap_or_default());
        if let Some(decision) = before.decision()? {
            return Ok(decision);
        }
        let noted = before.with_empty_volume(&self.pod);
        let outcome = match own {
            Some(own) => Ok(own.clone()),
            None => self.decide(client, &noted).await,
        };
        let after = outcome.as_ref().map_or(noted, Entries::from_decision);
        if after != before
            && let Some(fields) = secret.as_object_mut()
        {
            fields.insert("data".to_owned(), json!(after.0));
            if matches!(client.replace(Kind::Secret, &self.secret, &secret).await?, Replaced::Conflict) {
                return Err(Wait::Conflict);
            }
        }
        outcome
    }

    /// Decides for a pod with an empty volume.
    async fn decide(&self, client: &Client, entries: &Entries) -> Result<Decision, Wait> {
        let set = self.pod.rsplit_once('-').map_or(self.pod.as_str(), |(set, _)| set);
        let replicas = existing(client, Kind::StatefulSet, set).await?["spec"]["replicas"].as_u64();
        let silent = entries.silent_founders(set, replicas.unwrap_or(FOUNDERS_MAX));
        if silent.is_empty() {
            return Ok(Decision::Key(draw()));
        }
        for name in &silent {
            if client.get::<Value>(Kind::Pod, name).await?.is_some_and(|pod| !takes_part(&pod)) {
                return Ok(Decision::NoKey);
            }
        }
        Err(Wait::Founders(silent))
    }
}

/// Entries of the Secret, with their values in Base64.
#[derive(Clone, Default, PartialEq)]
struct Entries(BTreeMap<String, String>);

impl Entries {
    fn from_decision(decision: &Decision) -> Self {
        let (name, text) = match decision {
            Decision::Key(key) => (KEY, key.as_str()),
            Decision::NoKey => (NO_KEY, "this cluster has run without a key"),
        };
        Self([(name.to_owned(), STANDARD.encode(text))].into())
    }

    fn decision(&self) -> Result<Option<Decision>, Wait> {
        let Some(text) = self.0.get(KEY) else { return Ok(self.0.contains_key(NO_KEY).then_some(Decision::NoKey)) };
        STANDARD.decode(text).ok().and_then(as_key).map(|key| Some(Decision::Key(key))).ok_or(Wait::Foreign)
    }

    fn with_empty_volume(&self, pod: &str) -> Self {
        let mut entries = self.clone();
        entries.0.insert(pod.to_owned(), STANDARD.encode("empty"));
        entries
    }

    /// First pods of the StatefulSet that have not noted an empty volume.
    fn silent_founders(&self, set: &str, replicas: u64) -> Vec<String> {
        let founders = (0..replicas.clamp(1, FOUNDERS_MAX)).map(|ordinal| format!("{set}-{ordinal}"));
        founders.filter(|pod| !self.0.contains_key(pod)).collect()
    }
}

async fn existing(client: &Client, kind: Kind, name: &str) -> Result<Value, Wait> {
    client.get::<Value>(kind, name).await?.ok_or_else(|| Wait::Missing(kind, name.to_owned()))
}

fn takes_part(pod: &Value) -> bool {
    let containers = pod["spec"]["containers"].as_array().into_iter().flatten();
    containers.filter_map(|container| container["env"].as_array()).flatten().any(|entry| entry["name"] == VARIABLE)
}

/// Draws a key. It ends in its own checksum, so the file and the Secret hold nothing but the key, and damage still shows.
fn draw() -> String {
    with_checksum(blake3::Hash::from_bytes(rand::random::<[u8; KEY_BYTES]>()).to_hex().as_str())
}

fn with_checksum(digits: &str) -> String {
    format!("{digits}{:08x}", Identity::checksum(digits))
}

fn as_key(bytes: Vec<u8>) -> Option<String> {
    let key = String::from_utf8(bytes).ok()?;
    (key == with_checksum(key.get(..2 * KEY_BYTES)?)).then_some(key)
}

fn save(dir: &Path, key: &str) -> io::Result<()> {
    fs::create_dir_all(dir)?;
    let temporary = dir.join(FILE).with_extension("new");
    let mut file = fs::File::options().write(true).create(true).truncate(true).mode(0o640).open(&temporary)?;
    file.write_all(key.as_bytes())?;
    file.sync_all()?;
    fs::rename(&temporary, dir.join(FILE))?;
    fs::File::open(dir)?.sync_all()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn added_pods_never_stand_in_for_the_first_three() {
        let silent = |empty: &[&str], replicas| {
            let entries = empty.iter().fold(Entries::default(), |entries, pod| entries.with_empty_volume(pod));
            entries.silent_founders("t", replicas).join(" ")
        };
        assert_eq!(silent(&["t-0"], 1), "");
        assert_eq!(silent(&["t-0", "t-1", "t-2"], 5), "");
        assert_eq!(silent(&["t-1", "t-2"], 3), "t-0");
        assert_eq!(silent(&["t-0", "t-3", "t-4", "t-5"], 6), "t-1 t-2");
        assert_eq!(silent(&["t-1"], 0), "t-0");
    }

    #[test]
    fn a_damaged_key_is_not_taken() {
        let key = draw();
        assert_ne!(key, draw());
        for at in 0..key.len() {
            assert_eq!(as_key(key.as_bytes()[..at].to_vec()), None);
            for bit in 0..8 {
                let mut bytes = key.clone().into_bytes();
                bytes[at] ^= 1 << bit;
                assert_eq!(as_key(bytes), None);
            }
        }
        let foreign = Entries::from_decision(&Decision::Key("a key of my own".into()));
        assert!(matches!(foreign.decision(), Err(Wait::Foreign)));
        for decision in [Decision::Key(key), Decision::NoKey] {
            assert!(Entries::from_decision(&decision).decision().unwrap() == Some(decision));
        }
    }

    #[tokio::test]
    async fn a_saved_key_needs_no_api_server() {
        let (dir, key) = (tempfile::tempdir().unwrap(), draw());
        save(dir.path(), &key).unwrap();
        let generated = GeneratedKey { secret: "s".into(), pod: "t-0".into(), data_dir: dir.path().into() };
        assert!(generated.obtain().await.unwrap() == Decision::Key(key));
        GeneratedKey::forget(dir.path()).unwrap();
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 0);
    }
}
