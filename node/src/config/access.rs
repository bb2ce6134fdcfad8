//! The section `[access]`, with its issuers and its sign-in.
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use trine_api::identity::SignInConfig;
use trine_api::identity::sections::{BadKey, IssuerSection, SignInSection, check_sections};

use super::secrets::{bad, secret};
use crate::error::Error;

/// Credentials of clients. The setting `access.mode` says whether requests need them: see docs/operations/access.md.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct AccessConfig {
    /// The `access.mode` of a cluster that this node founds: `off`, `observe` or `required`. It never changes an existing
    /// cluster. With `required`, the node is also closed until it knows the mode of its cluster.
    pub(crate) first_mode: FirstMode,
    /// File with a token that has all rights on this node, to make the first tokens with.
    pub(crate) token_file: PathBuf,
    /// Show `/metrics` to everybody, also where requests need a token.
    pub(crate) open_metrics: bool,
    /// Record each read in the audit trail, too, with its path and tenant.
    pub(crate) audit_reads: bool,
    /// Shortest retention of the audit trail, in seconds. No setting of the cluster shortens it. Give all nodes the same value.
    pub(crate) audit_retention_s: u64,
    /// File that also gets this node's audit records, as lines of JSON. `-` is the standard output. Empty: no copy.
    pub(crate) audit_file: PathBuf,
    pub(crate) issuers: BTreeMap<String, IssuerSection>,
    pub(crate) sign_in: SignInSection,
}

impl Default for AccessConfig {
    fn default() -> Self {
        Self {
            first_mode: FirstMode::Off,
            token_file: PathBuf::new(),
            open_metrics: false,
            audit_reads: false,
            audit_retention_s: 365 * 24 * 3600,
            audit_file: PathBuf::new(),
            issuers: BTreeMap::new(),
            sign_in: SignInSection::default(),
        }
    }
}

/// Values of the setting `access.mode`, with their numbers in the metadata.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum FirstMode {
    Off = 0,
    Observe = 1,
    Required = 2,
}

impl AccessConfig {
    pub(super) fn check_issuers(&self) -> Result<(), Error> {
        check_sections(&self.issuers, &self.sign_in).map_err(|BadKey { key, reason }| bad(&key, &reason))
    }

    /// (key, value) of the files of the issuers and the sign-in.
    pub(super) fn issuer_files(&self) -> impl Iterator<Item = (String, &Path)> {
        let of_issuers =
            self.issuers.iter().map(|(name, own)| (format!("access.issuers.{name}.ca_file"), &*own.ca_file));
        of_issuers.chain([("access.sign_in.client_secret_file".to_owned(), &*self.sign_in.client_secret_file)])
    }

    /// Reads the client's secret.
    pub(crate) fn sign_in(&self) -> Result<Option<SignInConfig>, Error> {
        let SignInSection { issuer, client_id, client_secret_file, public_url, scopes, session_s } =
            self.sign_in.clone();
        if issuer.is_empty() {
            return Ok(None);
        }
        let client_secret = secret("access.sign_in.client_secret", "", &client_secret_file)?;
        let client_secret = client_secret.trim_start_matches('\u{feff}').trim().to_owned();
        let public_url = public_url.trim_end_matches('/').to_owned();
        Ok(Some(SignInConfig { issuer, client_id, client_secret, public_url, scopes, session_s }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_of_issuers_and_sign_in_name_their_keys() {
        let good = "[issuers.id]\nurl = 'https://id.example.org'\n[issuers.pods]\nkubernetes = true\naudiences = ['t']\n\
            [sign_in]\nissuer = 'id'\nclient_id = 'c'\nclient_secret_file = 'f'\npublic_url = 'http://[::1]:9090/trine/'";
        let check =
            |text: &str| toml::from_str::<AccessConfig>(text).unwrap().check_issuers().map_err(|e| e.to_string());
        assert_eq!((check(good), check("")), (Ok(()), Ok(())));
        for (old, new, key, part) in [
            ("https://id", "http://id", "issuers.id.url", "plain HTTP is only for loopback"),
            ("https://id", "https://a:secret@id", "issuers.id.url", "without credentials"),
            ("url = 'https://id.example.org'", "", "issuers.id.url", "must be a URL"),
            ("issuers.pods", "issuers.'p:s'", "issuers.p:s", "letters, digits"),
            ("audiences = ['t']", "", "issuers.pods.audiences", "name the audience"),
            ("kubernetes = true", "url = 'https://id.example.org'", "issuers.pods", "same issuer as id"),
            ("issuer = 'id'", "issuer = 'di'", "sign_in.issuer", "\"di\" is not the NAME"),
            ("issuer = 'id'", "issuer = 'pods'", "sign_in.issuer", "with a url"),
            ("client_secret_file = 'f'", "", "sign_in.client_secret_file", "name the file"),
            ("client_id = 'c'", "client_id = 'c'\nscopes = []", "sign_in.scopes", "openid"),
            ("/trine/", "/login/callback", "sign_in.public_url", "leave out"),
            ("[::1]", "trine.example.org", "sign_in.public_url", "https://"),
        ] {
            let said = check(&good.replace(old, new)).unwrap_err();
            assert!(said.contains(&format!("`access.{key}`")) && said.contains(part), "{said}");
        }
    }
}
