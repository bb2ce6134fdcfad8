//! Tokens in the words of the admin API.
use std::collections::BTreeMap;
use std::net::IpAddr;

use async_trait::async_trait;
use trine_actors::cluster::TokenError;
use trine_actors::meta::{self, Rotation, Setting, TokenRecord, TokenValue};
use trine_actors::{Cluster, Refusal};
use trine_api::admin::access::AccessAdmin;
use trine_api::backend::NotChanged;
use trine_api::credentials::{SCOPES, STRICT_BIT, hash_of, new_token};
use trine_api::request::tenant::check_name;
use trine_protocol::admin::{
    AdminAccess, AdminRefused, AdminToken, AdminTokenValue, RotateRequest, TokenRequest, TokenSecret,
};

use super::super::access::Told;
use super::settings::{REQUIRED, has_admin};
use crate::backend::ClusterBackend;
use crate::error::chain;
use crate::moment::now_ms;

/// Time for which the old value of a rotated token counts by default.
const OVERLAP_S: u64 = 86_400;
/// Longest name of a token.
const NAME_BYTES_MAX: usize = 100;

#[async_trait]
impl AccessAdmin for ClusterBackend {
    async fn tokens(&self) -> Vec<AdminToken> {
        let mut uses: BTreeMap<String, (u64, Option<IpAddr>)> = BTreeMap::new();
        for (hash, at_ms, from) in told(&self.cluster).await.0.into_iter().flat_map(|(_, told)| told.uses) {
            let last = uses.entry(hash).or_default();
            if at_ms > last.0 {
                *last = (at_ms, from);
            }
        }
        let value = |value: &TokenValue| {
            let used = uses.get(&hex(&value.hash));
            AdminTokenValue {
                made_unix_ms: value.made_ms,
                ends_unix_ms: (value.ends_ms > 0).then_some(value.ends_ms),
                last_used_unix_ms: used.map(|(at_ms, _)| *at_ms),
                last_used_from: used.and_then(|(_, from)| from.map(|from| from.to_string())),
            }
        };
        let token = |token: &TokenRecord| AdminToken {
            name: token.name.clone(),
            scopes: SCOPES
                .iter()
                .filter(|(_, bit)| token.scopes & bit != 0)
                .map(|(name, _)| (*name).to_owned())
                .collect(),
            tenants: match &token.tenants[..] {
                // The deletion of the tenant `default` doubles the last entry, so that the token implies no tenant.
                [first, second] if first == second => vec![first.clone()],
                all => all.to_vec(),
            },
            strict: token.scopes & STRICT_BIT != 0,
            expires_unix_ms: (token.ends_ms > 0).then_some(token.ends_ms),
            values: token.values.iter().map(value).collect(),
        };
        self.cluster.tokens().0.iter().map(token).collect()
    }

    async fn create_token(&self, request: TokenRequest) -> Result<TokenSecret, NotChanged> {
        let TokenRequest { name, scopes, tenants, expires_s, strict } = request;
        let is_plain = |c: char| c.is_ascii_alphanumeric() || "-_.@".contains(c);
        if name.trim_matches('.').is_empty() || name.len() > NAME_BYTES_MAX || !name.chars().all(is_plain) {
            let reason = format!(
                "{name:?} is not a name of a token: use up to {NAME_BYTES_MAX} letters, digits, `-`, `_`, `.` and `@`"
            );
            return Err(NotChanged::Invalid(reason));
        }
        let all = SCOPES.map(|(name, _)| name).join(", ");
        let mut bits = 0;
        for scope in &scopes {
            let known = SCOPES.iter().find(|(name, _)| name == scope);
            let reason = || format!("{scope:?} is not a scope; the scopes are {all}");
            bits |= known.ok_or_else(|| NotChanged::Invalid(reason()))?.1;
        }
        if bits == 0 {
            return Err(NotChanged::Invalid(format!("name at least one scope: {all}")));
        }
        if tenants.is_empty() && bits != 4 {
            let reason = "all scopes but admin need tenants: names, patterns such as team-*, or * for all".to_owned();
            return Err(NotChanged::Invalid(reason));
        }
        if bits == 4 && tenants.iter().any(|tenant| tenant != "*") {
            let reason = "the scope admin holds for the whole cluster: leave out the tenants".to_owned();
            return Err(NotChanged::Invalid(reason));
        }
        if strict {
            if !scopes.iter().any(|scope| scope == "read") {
                return Err(NotChanged::Invalid("only queries can be strict: add the scope read".to_owned()));
            }
            bits |= STRICT_BIT;
        }
        for tenant in &tenants {
            check_name(tenant).map_err(|error| NotChanged::Invalid(error.to_string()))?;
        }
        let (token, made_ms) = (new_token(), unix_ms());
        let ends_ms = expires_s.map_or(0, |seconds| made_ms.saturating_add(seconds.saturating_mul(1000)));
        let value = TokenValue { hash: hash_of(&token), made_ms, ends_ms: 0 };
        let record = TokenRecord { name: name.clone(), scopes: bits, tenants, ends_ms, values: vec![value] };
        self.cluster.store_token(record).await.map_err(refused)?;
        Ok(TokenSecret { name, token })
    }

    async fn rotate_token(&self, name: &str, request: RotateRequest) -> Result<TokenSecret, NotChanged> {
        let (token, made_ms) = (new_token(), unix_ms());
        let old_ends_ms = made_ms.saturating_add(request.overlap_s.unwrap_or(OVERLAP_S).saturating_mul(1000));
        let value = TokenValue { hash: hash_of(&token), made_ms, ends_ms: 0 };
        let ends_ms = request.expires_s.map(|seconds| made_ms.saturating_add(seconds.saturating_mul(1000)));
        let rotation = Rotation { name: name.to_owned(), value, old_ends_ms, ends_ms };
        self.cluster.rotate_token(rotation).await.map_err(refused)?;
        Ok(TokenSecret { name: name.to_owned(), token })
    }

    async fn revoke_token(&self, name: &str) -> Result<(), NotChanged> {
        let (tokens, mode) = self.cluster.tokens();
        let is_known = tokens.iter().any(|token| token.name == name);
        if mode == REQUIRED && is_known && has_admin(&self.cluster, "") && !has_admin(&self.cluster, name) {
            let reason = format!(
                "{name} is the last token with the scope admin, so nobody could take this back; make another one with `trine admin token create` first"
            );
            return Err(NotChanged::Conflict(reason));
        }
        self.cluster.revoke_token(name).await.map_err(refused)
    }

    async fn access(&self) -> AdminAccess {
        let ((told, silent), alerting) = tokio::join!(told(&self.cluster), self.cluster.check_alertmanagers());
        let weak =
            told.iter().flat_map(|(node, told)| told.weak_points.iter().map(move |text| format!("{node}: {text}")));
        let weak_points = weak.chain(alerting.err().map(|error| error.to_string())).collect();
        let refused = told.into_iter().flat_map(|(node, told)| {
            told.refused.into_iter().map(move |(kind, count, at_ms)| AdminRefused {
                node: node.clone(),
                from: kind.from.map(|from| from.to_string()),
                client: kind.client,
                tenant: kind.tenant,
                path: kind.path,
                reason: kind.reason,
                count,
                last_unix_ms: u64::try_from(at_ms).unwrap_or(0),
            })
        });
        let mut refused: Vec<AdminRefused> = refused.collect();
        refused.sort_by(|a, b| b.last_unix_ms.cmp(&a.last_unix_ms).then_with(|| a.path.cmp(&b.path)));
        AdminAccess { mode: Setting::AccessMode.text(self.cluster.tokens().1), refused, silent, weak_points }
    }
}

/// What all nodes tell of tokens, and the names of those that do not answer.
async fn told(cluster: &Cluster) -> (Vec<(String, Told)>, Vec<String>) {
    let (mut told, mut silent) = (Vec::new(), Vec::new());
    for (name, document) in cluster.access_of_all().await {
        match document.ok().and_then(|document| serde_json::from_slice(&document).ok()) {
            Some(document) => told.push((name, document)),
            None => silent.push(name),
        }
    }
    (told, silent)
}

pub(crate) fn hex(hash: &[u8; 32]) -> String {
    hash.iter().map(|byte| format!("{byte:02x}")).collect()
}

fn unix_ms() -> u64 {
    u64::try_from(now_ms()).unwrap_or(0)
}

fn refused(error: TokenError) -> NotChanged {
    let text = chain(&error);
    match error {
        TokenError::Unfinished(_) => NotChanged::Conflict(text),
        TokenError::Meta(meta::Error::Refused(refusal)) => match refusal {
            Refusal::UnknownToken { .. } => NotChanged::Unknown(text),
            Refusal::TokenExists { .. }
            | Refusal::TokensFull { .. }
            | Refusal::TokenExpired { .. }
            | Refusal::ManyValues { .. } => NotChanged::Conflict(text),
            Refusal::NameBytes { .. } => NotChanged::Invalid(text),
            _ => NotChanged::Unavailable(text),
        },
        TokenError::Meta(_) => NotChanged::Unavailable(text),
    }
}
