//! Tokens, grants and logins in the words of the admin API.
use std::collections::BTreeMap;
use std::net::IpAddr;

use async_trait::async_trait;
use trine_actors::cluster::{Credentials, TokenError};
use trine_actors::meta::{
    self, AccessChange, GrantRecord, LoginChange, LoginRecord, Rotation, Setting, TokenRecord, TokenValue,
};
use trine_actors::{Cluster, Refusal};
use trine_api::admin::access::AccessAdmin;
use trine_api::admin::access::checks::{check_own_name, checked_claims, scope_bits};
use trine_api::backend::{Identity, Login, Logins, NotChanged};
use trine_api::credentials::{RESTRICTED_BIT, STRICT_BIT, hash_of, new_token, scope_names};
use trine_protocol::admin::{
    AdminAccess, AdminGrant, AdminLogin, AdminRefused, AdminToken, AdminTokenValue, GrantClaim, GrantRequest,
    RotateRequest, TokenRequest, TokenSecret,
};

use super::super::access::Told;
use super::settings::{REQUIRED, has_admin};
use crate::backend::ClusterBackend;
use crate::error::chain;
use crate::moment::now_ms;

/// Time for which the old value of a rotated token counts by default.
const OVERLAP_S: u64 = 86_400;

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
        let Credentials { tokens, rights, .. } = self.cluster.credentials();
        let token = |token: &TokenRecord| AdminToken {
            name: token.name.clone(),
            scopes: scope_names(token.scopes),
            tenants: shown_tenants(&token.tenants),
            only: rights.selectors.get(&token.name).cloned().unwrap_or_default(),
            strict: token.scopes & STRICT_BIT != 0,
            expires_unix_ms: (token.ends_ms > 0).then_some(token.ends_ms),
            values: token.values.iter().map(value).collect(),
        };
        tokens.iter().map(token).collect()
    }

    async fn create_token(&self, request: TokenRequest) -> Result<TokenSecret, NotChanged> {
        let TokenRequest { name, scopes, tenants, expires_s, strict, only } = request;
        check_own_name("token", &name)?;
        let mut bits = scope_bits(&scopes, &tenants, &only)?;
        if strict {
            if !scopes.iter().any(|scope| scope == "read") {
                return Err(NotChanged::Invalid("only queries can be strict: add the scope read".to_owned()));
            }
            bits |= STRICT_BIT;
        }
        if !only.is_empty() {
            bits |= RESTRICTED_BIT;
        }
        let (token, made_ms) = (new_token(), unix_ms());
        let ends_ms = expires_s.map_or(0, |seconds| made_ms.saturating_add(seconds.saturating_mul(1000)));
        let value = TokenValue { hash: hash_of(&token), made_ms, ends_ms: 0 };
        let record = TokenRecord { name: name.clone(), scopes: bits, tenants, ends_ms, values: vec![value] };
        let stored = match only.is_empty() {
            true => self.cluster.store_token(record).await,
            false => self.cluster.change_access(AccessChange::StoreToken { token: record, only }).await,
        };
        stored.map_err(refused)?;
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
        let Credentials { tokens, mode, .. } = self.cluster.credentials();
        let is_known = tokens.iter().any(|token| token.name == name);
        if mode == REQUIRED && is_known && has_admin(&self.cluster, "") && !has_admin(&self.cluster, name) {
            let reason = format!(
                "{name} is the last token with the scope admin, so nobody could take this back; make another one with `trine admin token create` first"
            );
            return Err(NotChanged::Conflict(reason));
        }
        self.cluster.revoke_token(name).await.map_err(refused)
    }

    fn grants(&self) -> Vec<AdminGrant> {
        let grant = |(name, grant): (&String, &GrantRecord)| AdminGrant {
            name: name.clone(),
            issuer: grant.issuer.clone(),
            claims: grant.claims.iter().cloned().map(|(name, value)| GrantClaim { name, value }).collect(),
            scopes: scope_names(grant.scopes),
            tenants: shown_tenants(&grant.tenants),
            only: grant.only.clone(),
        };
        self.cluster.credentials().rights.grants.iter().map(grant).collect()
    }

    async fn set_grant(&self, name: &str, request: GrantRequest) -> Result<(), NotChanged> {
        let GrantRequest { issuer, claims, scopes, tenants, only } = request;
        check_own_name("grant", name)?;
        let scopes = scope_bits(&scopes, &tenants, &only)?;
        let grant = GrantRecord { issuer, claims: checked_claims(claims)?, scopes, tenants, only };
        let change = AccessChange::SetGrant { name: name.to_owned(), grant: Some(grant) };
        self.cluster.change_access(change).await.map_err(refused)
    }

    async fn remove_grant(&self, name: &str) -> Result<(), NotChanged> {
        self.cluster.change_access(AccessChange::SetGrant { name: name.to_owned(), grant: None }).await.map_err(refused)
    }

    fn logins(&self) -> Vec<AdminLogin> {
        let login = |login: &LoginRecord| AdminLogin {
            name: login.name.clone(),
            issuer: login.issuer.clone(),
            subject: login.subject.clone(),
            made_unix_ms: login.made_ms,
            ends_unix_ms: login.ends_ms,
        };
        self.cluster.credentials().logins.iter().filter(|login| login.ends_ms > unix_ms()).map(login).collect()
    }

    async fn revoke_logins(&self, name: &str) -> Result<(), NotChanged> {
        if !self.cluster.credentials().logins.iter().any(|login| login.is_of(name)) {
            let reason = format!("nobody of the name {name:?} is signed in; `trine admin logins list` shows who is");
            return Err(NotChanged::Unknown(reason));
        }
        self.change_logins(LoginChange::EndAll { name: name.to_owned() }).await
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
        let mode = Setting::AccessMode.text(self.cluster.credentials().mode);
        AdminAccess { mode, refused, silent, weak_points, ..AdminAccess::default() }
    }
}

#[async_trait]
impl Logins for ClusterBackend {
    async fn add_login(&self, Login { hash, identity, ends_ms }: Login) -> Result<u64, NotChanged> {
        let Identity { issuer, subject, name, claims } = Identity::clone(&identity);
        let (made_ms, ends_ms) = (unix_ms(), u64::try_from(ends_ms).unwrap_or(0));
        self.change_logins(LoginChange::Add(LoginRecord { hash, issuer, subject, name, claims, made_ms, ends_ms }))
            .await?;
        Ok(self.cluster.credentials().logins.changes())
    }

    async fn end_login(&self, hash: [u8; 32]) -> Result<(), NotChanged> {
        self.change_logins(LoginChange::End { hash }).await
    }
}

impl ClusterBackend {
    async fn change_logins(&self, change: LoginChange) -> Result<(), NotChanged> {
        self.cluster.change_access(AccessChange::Logins(change)).await.map_err(refused)
    }
}

/// The deletion of the tenant `default` doubles the last entry, so that it is not implied.
fn shown_tenants(tenants: &[String]) -> Vec<String> {
    match tenants {
        [first, second] if first == second => vec![first.clone()],
        all => all.to_vec(),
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
            Refusal::UnknownToken { .. } | Refusal::UnknownGrant { .. } => NotChanged::Unknown(text),
            Refusal::TokenExists { .. }
            | Refusal::TokensFull { .. }
            | Refusal::SelectorsFull { .. }
            | Refusal::GrantsFull { .. }
            | Refusal::TokenExpired { .. }
            | Refusal::ManyValues { .. } => NotChanged::Conflict(text),
            Refusal::NameBytes { .. } => NotChanged::Invalid(text),
            _ => NotChanged::Unavailable(text),
        },
        TokenError::Meta(_) => NotChanged::Unavailable(text),
    }
}
