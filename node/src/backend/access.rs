//! The tokens of the metadata as the surfaces check them.
use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tracing::warn;
use trine_actors::Cluster;
use trine_actors::meta::Tokens;
use trine_api::Api;
use trine_api::credentials::{AccessMode, AccessTable, Holder, Refused, Uses, hash_of};

use super::admin::access::hex;
use crate::tls::Ends;

/// File that says that requests needed a token when the node ran last. It is there from feature level 2 on, if at all.
const NOTE: &str = "access.required";
/// Number of [`AccessMode::Required`] among the values of the setting.
const REQUIRED: u64 = 2;

/// Longest wait for the newest tokens at a start, if requests did not need one before.
const PATIENCE: Duration = Duration::from_secs(5);
/// The same if they did. A node without the metadata group then goes by the tokens that it knows.
const STRICT_PATIENCE: Duration = Duration::from_secs(30);

/// What a node tells the others of tokens.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Told {
    /// Latest uses: hash of the value, Unix ms, address of the client.
    pub(crate) uses: Vec<(String, u64, Option<IpAddr>)>,
    /// Kinds of refused requests with their numbers and latest times.
    pub(crate) refused: Vec<(Refused, u64, i64)>,
    /// Weak points of the node's configuration.
    #[serde(default)]
    pub(crate) weak_points: Vec<String>,
}

fn told(api: &Api, weak_points: Vec<String>) -> Told {
    let table = api.access();
    let uses = table.holders.iter().filter_map(|(hash, holder)| {
        let last = holder.uses.last()?;
        Some((hex(hash), u64::try_from(last.at_ms).unwrap_or(0), last.from))
    });
    Told { uses: uses.collect(), refused: api.refused().all(), weak_points }
}

/// The table of a node that does not know the cluster's tokens yet.
pub(crate) fn at_start(cluster: &Cluster, own: &[(&'static str, String)]) -> AccessTable {
    let config = cluster.config();
    let starts_closed = config.named.first_access_mode == REQUIRED || config.data_dir.join(NOTE).exists();
    let table = table(&Tokens::default(), REQUIRED, &AccessTable::default(), own);
    AccessTable { mode: AccessMode::Unknown, starts_closed, ..table }
}

/// Keeps the surfaces' table of tokens up to date. `own` are values with all rights that this node's configuration names, and
/// `weak_points` are those of the configuration. Never returns.
pub(crate) async fn follow(
    cluster: Cluster,
    api: Api,
    own: Vec<(&'static str, String)>,
    weak_points: Vec<String>,
    ends: Ends,
) {
    let note = cluster.config().data_dir.join(NOTE);
    let (asked, node) = (api.clone(), cluster.clone());
    cluster.tell_access(Arc::new(move || {
        let founding = node.founding_risk().into_iter().chain(node.second_cluster()).collect();
        let expiry = super::admin::expiry::warnings(&node.expiry());
        let weak_points = [weak_points.clone(), ends.warnings(), founding, expiry].concat();
        serde_json::to_vec(&told(&asked, weak_points)).unwrap_or_default()
    }));
    let is_strict = api.access().starts_closed;
    cluster.catch_up(if is_strict { STRICT_PATIENCE } else { PATIENCE }).await;
    let mut known = None;
    loop {
        let (tokens, mode) = cluster.tokens_after(known).await;
        if known.is_none() && mode < cluster.config().named.first_access_mode {
            warn!(
                "access.first_mode applies only to a new cluster, and this one accepts requests without a token; \
                 `trine admin settings set access.mode=required` closes it"
            );
        }
        known = Some((tokens.changes(), mode));
        let noted = match mode {
            REQUIRED => std::fs::write(&note, ""),
            _ if note.exists() => std::fs::remove_file(&note),
            _ => Ok(()),
        };
        if let Err(error) = noted {
            warn!(%error, path = %note.display(), "the next start does not know whether requests need a token");
        }
        api.set_access(table(&tokens, mode, &api.access(), &own));
    }
}

fn table(tokens: &Tokens, mode: u64, before: &AccessTable, own: &[(&'static str, String)]) -> AccessTable {
    // Uses outlast a change of the table.
    let uses = |hash: &[u8; 32]| before.holders.get(hash).map_or_else(Arc::<Uses>::default, |known| known.uses.clone());
    let end = |ms: u64| if ms == 0 { i64::MAX } else { i64::try_from(ms).unwrap_or(i64::MAX) };
    let (mut holders, mut certified) = (HashMap::new(), HashMap::new());
    for (name, value) in own {
        let hash = hash_of(value);
        let tenants = ["*".to_owned()].into();
        holders.insert(hash, Holder { name: (*name).into(), scopes: 7, tenants, ends_ms: i64::MAX, uses: uses(&hash) });
    }
    for token in tokens.iter() {
        let (name, tenants): (Arc<str>, Arc<[String]>) = (token.name.as_str().into(), token.tenants.as_slice().into());
        for value in &token.values {
            let ends_ms = end(token.ends_ms).min(end(value.ends_ms));
            let (name, tenants, uses) = (name.clone(), tenants.clone(), uses(&value.hash));
            let holder = Holder { name, scopes: token.scopes, tenants, ends_ms, uses };
            certified.insert(token.name.clone(), Holder { ends_ms: end(token.ends_ms), ..holder.clone() });
            holders.insert(value.hash, holder);
        }
    }
    let mode = match mode {
        0 => AccessMode::Off,
        1 => AccessMode::Observe,
        _ => AccessMode::Required,
    };
    AccessTable { mode, holders, certified, starts_closed: false }
}
