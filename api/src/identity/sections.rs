//! The sections `[access.issuers.NAME]` and `[access.sign_in]` of a node's configuration, and their checks.
use std::collections::BTreeMap;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use super::check_url;

const SESSION_S: std::ops::RangeInclusive<u64> = 60..=30 * 86_400;

/// A provider of OpenID Connect whose identities count. Grants name it by `NAME`. See docs/operations/sign-in.md.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct IssuerSection {
    /// URL of the issuer, exactly as in the claim `iss`. It needs HTTPS, except on loopback.
    pub url: String,
    /// Use the service accounts of the Kubernetes in which this node runs, in place of `url`.
    pub kubernetes: bool,
    /// Audiences of the JWTs that clients may send. Empty: clients may send none.
    pub audiences: Vec<String>,
    /// PEM file with the CA of the issuer's certificate. Empty: those of the system.
    pub ca_file: PathBuf,
}

/// Sign-in of people in the browser and the terminal. Register `PUBLIC_URL/login/callback` with the provider.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct SignInSection {
    /// Name of an issuer. Empty: people sign in only with tokens.
    pub issuer: String,
    /// Id of Trine at the provider.
    pub client_id: String,
    /// File with the secret of that client. The node reads it at its start.
    pub client_secret_file: PathBuf,
    /// Address at which browsers reach the cluster, with the prefix of a proxy. It needs HTTPS, except on loopback.
    pub public_url: String,
    /// Scopes to ask the provider for. Some providers need `groups`, too.
    pub scopes: Vec<String>,
    /// Lifetime of a login, in seconds. Changes at the provider count from the next sign-in.
    pub session_s: u64,
}

impl Default for SignInSection {
    fn default() -> Self {
        Self {
            issuer: String::new(),
            client_id: String::new(),
            client_secret_file: PathBuf::new(),
            public_url: String::new(),
            scopes: ["openid", "email", "profile"].map(str::to_owned).into(),
            session_s: 43_200,
        }
    }
}

/// A key whose value cannot be as it is.
pub struct BadKey {
    pub key: String,
    pub reason: String,
}

fn bad(key: &str, reason: &str) -> BadKey {
    BadKey { key: key.to_owned(), reason: reason.to_owned() }
}

/// Names the first key of the issuers and the sign-in that cannot be as it is.
pub fn check_sections(issuers: &BTreeMap<String, IssuerSection>, sign_in: &SignInSection) -> Result<(), BadKey> {
    for (name, issuer) in issuers {
        let key = |key: &str| format!("access.issuers.{name}{key}");
        if name.is_empty() || name.len() > 100 || !name.bytes().all(|b| b.is_ascii_alphanumeric() || b"-_".contains(&b))
        {
            return Err(bad(&key(""), "the name of an issuer may have 100 letters, digits, `-` and `_`"));
        }
        match issuer {
            IssuerSection { kubernetes: false, url, .. } => check_base_url(&key(".url"), url)?,
            IssuerSection { url, ca_file, .. } if !url.is_empty() || !ca_file.as_os_str().is_empty() => {
                return Err(bad(&key(".kubernetes"), "leave out url and ca_file; the pod's account has both"));
            }
            IssuerSection { audiences, .. } if audiences.is_empty() => {
                return Err(bad(&key(".audiences"), "name the audience of the pods' tokens, such as [\"trine\"]"));
            }
            _ => {}
        }
        let mut earlier = issuers.iter().take_while(|(other, _)| *other != name);
        if let Some((other, _)) = earlier.find(|(_, other)| other.url == issuer.url) {
            return Err(bad(&key(""), &format!("it is the same issuer as {other}; list all audiences there")));
        }
    }
    if *sign_in == SignInSection::default() { Ok(()) } else { check_sign_in(issuers, sign_in) }
}

fn check_sign_in(issuers: &BTreeMap<String, IssuerSection>, sign_in: &SignInSection) -> Result<(), BadKey> {
    let SignInSection { issuer, client_id, client_secret_file, public_url, scopes, session_s } = sign_in;
    let wrong = |key: &str, reason: &str| Err(bad(&format!("access.sign_in.{key}"), reason));
    if issuers.get(issuer).is_none_or(|issuer| issuer.kubernetes) {
        return wrong("issuer", &format!("{issuer:?} is not the NAME of a section [access.issuers.NAME] with a url"));
    }
    if client_id.is_empty() {
        return wrong("client_id", "give the id under which the provider knows Trine");
    }
    if client_secret_file.as_os_str().is_empty() {
        return wrong("client_secret_file", "name the file with the client's secret");
    }
    if !scopes.iter().any(|scope| scope == "openid") {
        return wrong("scopes", "the list must have \"openid\"");
    }
    if !SESSION_S.contains(session_s) {
        return wrong(
            "session_s",
            &format!("{session_s} is not between {} and {}", SESSION_S.start(), SESSION_S.end()),
        );
    }
    if public_url.trim_end_matches('/').ends_with("/login/callback") {
        return wrong("public_url", "leave out /login/callback, which Trine adds");
    }
    check_base_url("access.sign_in.public_url", public_url)
}

fn check_base_url(key: &str, url: &str) -> Result<(), BadKey> {
    check_url(url).map_err(|reason| bad(key, &reason))?;
    if url.contains(['?', '#', ';']) { Err(bad(key, "the URL must end with its path")) } else { Ok(()) }
}
