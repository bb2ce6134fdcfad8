//! Secrets and certificates that the configuration names, read from their files.
use std::path::Path;

use tracing::warn;
use trine_actors::OwnCertificate;
use trine_actors::discovery::generated_key::{Decision, GeneratedKey};
use trine_protocol::credentials::admin_token_of;

use super::{ClusterSection, Config};
use crate::error::{Error, io};

/// Shortest secret that nobody guesses.
const SECRET_BYTES_MIN: usize = 16;

/// Value of `cluster.second_key` that stands for nodes without a key.
const NO_KEY: &str = "none";

pub(super) fn bad(key: &str, reason: &str) -> Error {
    Error::Config { key: key.to_owned(), reason: format!(": {reason}") }
}

/// A file as an error names it. People write a secret itself in place of its path, so such a path is left out.
pub(crate) fn shown_file(key: &str, file: &Path) -> String {
    if ["key_file", "token_file", "secret_file"].iter().any(|end| key.ends_with(end)) {
        "the file".to_owned()
    } else {
        file.display().to_string()
    }
}

/// The secret of a key, or of the file that stands for it. An editor's line end is not part of a secret.
pub(super) fn secret(key: &str, value: &str, file: &Path) -> Result<String, Error> {
    if file.as_os_str().is_empty() {
        return Ok(value.to_owned());
    }
    if !value.is_empty() {
        return Err(bad(key, &format!("name the secret or {key}_file, not both")));
    }
    let text = std::fs::read_to_string(file).map_err(io(format!("read {key}_file")))?;
    match text.trim_end_matches(['\r', '\n']) {
        "" => Err(bad(&format!("{key}_file"), &format!("{} is empty", file.display()))),
        secret => Ok(secret.to_owned()),
    }
}

impl Config {
    /// Takes the key of `cluster.key_secret`, unless the operator has given one. Starts a task that passes it to later pods.
    pub(crate) async fn take_generated_key(&mut self) -> Result<(), Error> {
        let is_given = |value: &str, file: &Path| !value.is_empty() || !file.as_os_str().is_empty();
        let (cluster, node) = (&mut self.cluster, &self.node);
        if is_given(&cluster.second_key, &cluster.second_key_file) {
            return Ok(GeneratedKey::forget(&node.data_dir)?);
        }
        if cluster.key_secret.is_empty() || is_given(&cluster.key, &cluster.key_file) {
            return Ok(());
        }
        let generated = GeneratedKey {
            secret: cluster.key_secret.clone(),
            pod: node.name.clone(),
            data_dir: node.data_dir.clone(),
        };
        let decision = generated.obtain().await?;
        if let Decision::Key(key) = &decision {
            cluster.key.clone_from(key);
        }
        tokio::spawn(generated.publish(decision));
        Ok(())
    }

    /// Tokens with all rights that need no metadata: the one of the configuration, and those that the cluster's keys stand for.
    pub(crate) fn own_tokens(&self) -> Result<Vec<(&'static str, String)>, Error> {
        let first = secret("access.token", "", &self.access.token_file)?;
        if !first.is_empty() && first.len() < SECRET_BYTES_MIN {
            let reason = format!("the token has less than {SECRET_BYTES_MIN} characters, so it can be guessed");
            return Err(bad("access.token_file", &reason));
        }
        let keys = self.cluster.keys()?;
        let of_keys = keys.iter().filter(|key| !key.is_empty()).map(|key| ("(cluster key)", admin_token_of(key)));
        Ok([("(access.token_file)", first)].into_iter().filter(|(_, token)| !token.is_empty()).chain(of_keys).collect())
    }
}

impl ClusterSection {
    /// Secrets by which nodes know each other, the one to show first.
    pub(super) fn keys(&self) -> Result<Vec<String>, Error> {
        let first = secret("cluster.key", &self.key, &self.key_file)?;
        let second = secret("cluster.second_key", &self.second_key, &self.second_key_file)?;
        if !first.is_empty() && first.len() < SECRET_BYTES_MIN {
            warn!("cluster.key has less than {SECRET_BYTES_MIN} characters, so it can be guessed; it gives all rights");
        }
        Ok(match second.as_str() {
            "" => vec![first],
            NO_KEY => vec![first, String::new()],
            _ => vec![first, second],
        })
    }

    /// The certificate of the operator's own authority.
    pub(crate) fn certificate(&self) -> Result<Option<OwnCertificate>, Error> {
        let files = [
            ("cluster.certificate_file", &self.certificate_file),
            ("cluster.certificate_key_file", &self.certificate_key_file),
            ("cluster.certificate_authority_file", &self.certificate_authority_file),
        ];
        let is_named = !self.certificate_name.is_empty();
        if files.iter().all(|(_, file)| file.as_os_str().is_empty()) && !is_named {
            return Ok(None);
        }
        let is_set = |at: usize| !files[at].1.as_os_str().is_empty();
        if !is_set(2) || is_set(0) != is_set(1) {
            let lacking = files.iter().rfind(|(_, file)| file.as_os_str().is_empty()).map_or("", |(key, _)| key);
            return Err(bad(lacking, "a node's own certificate needs this file, too"));
        }
        if !is_named {
            return Err(bad("cluster.certificate_name", "name the DNS name that the certificates of all nodes have"));
        }
        let [certificate, key, authority] = files.map(|(key, file)| match file.as_os_str().is_empty() {
            true => Ok(Vec::new()),
            false => std::fs::read(file).map_err(io(format!("read {key}: {}", shown_file(key, file)))),
        });
        let name = self.certificate_name.clone();
        let certificate = certificate?;
        let first = x509_parser::pem::parse_x509_pem(&certificate);
        if first
            .is_ok_and(|(_, pem)| pem.parse_x509().is_ok_and(|own| own.version() == x509_parser::x509::X509Version::V1))
        {
            let reason = "this certificate has X.509 version 1, which cannot hold cluster.certificate_name; sign it \
                          again with that name as subjectAltName";
            return Err(bad("cluster.certificate_file", reason));
        }
        Ok(Some(OwnCertificate { certificate, key: key?, authority: authority?, name }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_secret_comes_from_one_place() {
        let dir = tempfile::tempdir().unwrap();
        let (file, empty) = (dir.path().join("key"), dir.path().join("empty"));
        std::fs::write(&file, "hush hush\r\n").unwrap();
        std::fs::write(&empty, "\n").unwrap();
        assert_eq!(secret("cluster.key", "", &file).unwrap(), "hush hush");
        assert_eq!(secret("cluster.key", "x", Path::new("")).unwrap(), "x");
        for (value, file, text) in
            [("x", file, "not both"), ("", empty, "is empty"), ("", dir.path().join("no"), "read cluster.key_file")]
        {
            let error = secret("cluster.key", value, &file).unwrap_err();
            assert!(crate::error::chain(&error).contains(text), "{error}");
        }
    }

    #[test]
    fn a_key_is_introduced_in_steps() {
        let keys = |key: &str, second_key: &str| {
            let section =
                ClusterSection { key: key.into(), second_key: second_key.into(), ..ClusterSection::default() };
            section.keys().unwrap()
        };
        assert_eq!(keys("", ""), [""]);
        assert_eq!(keys("", "new"), ["", "new"]);
        assert_eq!(keys("new", "none"), ["new", ""]);
        assert_eq!(keys("new", ""), ["new"]);
    }

    #[test]
    fn a_certificate_needs_all_of_its_parts() {
        let section = ClusterSection {
            certificate_file: "a".into(),
            certificate_key_file: "b".into(),
            ..ClusterSection::default()
        };
        assert!(section.certificate().unwrap_err().to_string().contains("certificate_authority_file"));
        assert!(ClusterSection::default().certificate().unwrap().is_none());
    }
}
