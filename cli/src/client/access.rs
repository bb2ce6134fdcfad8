//! Credentials for a system that Trine replaces. None of them comes from the environment, which has those of the cluster.
use std::path::{Path, PathBuf};

use reqwest::header::{HeaderMap, HeaderName, HeaderValue};
use trine_protocol::tenant::TENANT_HEADER;

use super::sign_in::SignIn;
use crate::error::{Error, io};

#[derive(Clone, Default)]
pub(crate) struct Access {
    /// Start of the flags that messages name, such as `--from`.
    pub(crate) prefix: &'static str,
    /// Headers of the form `Name: value`.
    pub(crate) headers: Vec<String>,
    /// File with a bearer token, or with the password of `user`.
    pub(crate) token_file: Option<PathBuf>,
    pub(crate) user: Option<String>,
    pub(crate) tenant: Option<String>,
    pub(crate) ca_file: Option<PathBuf>,
    pub(crate) certificate_file: Option<PathBuf>,
}

impl Access {
    /// The headers of the flags, with the tenant.
    pub(crate) fn header_map(&self) -> Result<HeaderMap, Error> {
        let prefix = self.prefix;
        let headers: Option<HeaderMap> = self.headers.iter().map(|text| header(text)).collect();
        let mut headers =
            headers.ok_or_else(|| Error::Usage(format!("{prefix}-header must have the form `Name: value`")))?;
        if let Some(tenant) = &self.tenant {
            let value = tenant.parse().map_err(|_| Error::Usage(format!("{prefix}-tenant has control characters")))?;
            headers.insert(TENANT_HEADER, value);
        }
        Ok(headers)
    }

    pub(super) fn token(&self) -> Result<Option<String>, Error> {
        self.token_file.as_deref().map(|file| self.read_token(file)).transpose()
    }

    /// Errors name the flag and not the file, because its value may be the token itself.
    fn read_token(&self, file: &Path) -> Result<String, Error> {
        let name = format!("the file of {}-token-file", self.prefix);
        let bytes = std::fs::read(file).map_err(io(format!("read {name}")))?;
        let text = trine_query::go::yaml::decode(bytes).unwrap_or_default();
        let token = text.trim_start_matches('\u{feff}').trim();
        if token.is_empty() || token.contains(char::is_control) {
            return Err(Error::Query(format!("{name} must have one line of text with the token")));
        }
        Ok(token.to_owned())
    }

    pub(super) fn tls(&self) -> Result<rustls::ClientConfig, Error> {
        let files = SignIn {
            ca_file: self.ca_file.clone(),
            certificate_file: self.certificate_file.clone(),
            ..SignIn::default()
        };
        files.tls_of_flags(self.prefix).map_err(Error::Query)
    }
}

/// Parses `Name: value`.
pub(crate) fn header(text: &str) -> Option<(HeaderName, HeaderValue)> {
    let (name, value) = text.split_once(':')?;
    Some((name.parse().ok()?, value.trim().parse().ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_is_read_as_editors_save_it() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let access = Access { prefix: "--from", token_file: Some(file.path().into()), ..Access::default() };
        let token = |bytes: &[u8]| {
            std::fs::write(file.path(), bytes).unwrap();
            access.token()
        };
        for bytes in [&b"ab"[..], b"\xef\xbb\xbfab \r\n", b"\xff\xfea\0b\0\r\0\n\0"] {
            assert_eq!(token(bytes).unwrap().unwrap(), "ab");
        }
        for bytes in [&b"\n"[..], b"a\nb", b"\xff"] {
            assert!(token(bytes).unwrap_err().to_string().contains("--from-token-file must have one line"));
        }
    }
}
