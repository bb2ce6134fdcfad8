//! The tokens, grants and logins of the metadata as the surfaces check them.
use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tracing::warn;
use trine_actors::Cluster;
use trine_actors::cluster::Credentials;
use trine_actors::meta::{GrantRecord, LoginRecord};
use trine_api::Api;
use trine_api::backend::{Identity, Login};
use trine_api::credentials::{
    AccessMode, AccessTable, Grant, Holder, RESTRICTED_BIT, Refused, Right, Uses, hash_of, parse_only,
};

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

fn told(api: &Api, mut weak_points: Vec<String>) -> Told {
    let failing = api.issuers().failing();
    weak_points
        .extend(failing.map(|name| format!("cannot fetch the keys of the issuer {name}; its log has the reason")));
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
    let table = with_tokens(&Credentials::default(), &AccessTable::default(), own);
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
    let mut known: Option<Credentials> = None;
    loop {
        let credentials = cluster.credentials_after(known.as_ref()).await;
        let mode = credentials.mode;
        if known.is_none() && mode < cluster.config().named.first_access_mode {
            warn!(
                "access.first_mode applies only to a new cluster, and this one accepts requests without a token; \
                 `trine admin settings set access.mode=required` closes it"
            );
        }
        let noted = match mode {
            REQUIRED => std::fs::write(&note, ""),
            _ if note.exists() => std::fs::remove_file(&note),
            _ => Ok(()),
        };
        if let Err(error) = noted {
            warn!(%error, path = %note.display(), "the next start does not know whether requests need a token");
        }
        let before = api.access();
        // Most changes are logins, for which no selector needs to be parsed again.
        let table = match known.is_some_and(|known| known.tokens.changes() == credentials.tokens.changes()) {
            true => AccessTable::clone(&before),
            false => with_tokens(&credentials, &before, &own),
        };
        api.set_access(AccessTable {
            mode: match mode {
                0 => AccessMode::Off,
                1 => AccessMode::Observe,
                _ => AccessMode::Required,
            },
            logins: Arc::new(credentials.logins.iter().map(|record| (record.hash, login(record))).collect()),
            login_changes: credentials.logins.changes(),
            ignores_policies: !credentials.has_restrictions,
            ..table
        });
        known = Some(credentials);
    }
}

/// A table that has only the tokens and the grants.
fn with_tokens(credentials: &Credentials, before: &AccessTable, own: &[(&'static str, String)]) -> AccessTable {
    let Credentials { tokens, rights, .. } = credentials;
    // Uses outlast a change of the table.
    let uses = |hash: &[u8; 32]| before.holders.get(hash).map_or_else(Arc::<Uses>::default, |known| known.uses.clone());
    let (mut holders, mut certified) = (HashMap::new(), HashMap::new());
    for (name, value) in own {
        let (hash, all) = (hash_of(value), right(7, &["*".to_owned()], None));
        holders.insert(hash, Holder { uses: uses(&hash), ..Holder::new(name, all, i64::MAX) });
    }
    for token in tokens.iter() {
        let selectors = rights.selectors.get(&token.name).map_or(&[][..], Vec::as_slice);
        let only = (token.scopes & RESTRICTED_BIT != 0).then_some(selectors);
        let holder = Holder::new(&token.name, right(token.scopes, &token.tenants, only), end(token.ends_ms));
        for value in &token.values {
            let (ends_ms, uses) = (holder.ends_ms.min(end(value.ends_ms)), uses(&value.hash));
            certified.insert(token.name.clone(), Holder { uses: uses.clone(), ..holder.clone() });
            holders.insert(value.hash, Holder { ends_ms, uses, ..holder.clone() });
        }
    }
    let grant = |GrantRecord { issuer, claims, scopes, tenants, only }: &GrantRecord| Grant {
        issuer: issuer.clone(),
        claims: claims.clone(),
        right: right(*scopes, tenants, (!only.is_empty()).then_some(only)),
    };
    let grants = rights.grants.values().map(grant).collect();
    AccessTable { holders, certified, grants, changes: tokens.changes(), ..AccessTable::default() }
}

/// Selectors that this release cannot read show nothing.
fn right(scopes: u8, tenants: &[String], only: Option<&[String]>) -> Right {
    Right { scopes, tenants: tenants.into(), only: only.map(|texts| parse_only(texts).unwrap_or_default().into()) }
}

fn login(LoginRecord { hash, issuer, subject, name, claims, ends_ms, .. }: &LoginRecord) -> Login {
    let identity =
        Identity { issuer: issuer.clone(), subject: subject.clone(), name: name.clone(), claims: claims.clone() };
    Login { hash: *hash, identity: Arc::new(identity), ends_ms: i64::try_from(*ends_ms).unwrap_or(i64::MAX) }
}

/// The metadata has 0 for no end.
fn end(ms: u64) -> i64 {
    if ms == 0 { i64::MAX } else { i64::try_from(ms).unwrap_or(i64::MAX) }
}
