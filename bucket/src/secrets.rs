//! Keys from files and from the environment.
use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs::File;
use std::io::{self, Read};

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use trine_collect::config::Secret;

use crate::config::{Mode, ObjectStoreConfig, is_word};
use crate::error::Error;

/// Largest file with a key. That of a service account has 2.4 KB.
const FILE_BYTES_MAX: u64 = 64 << 10;

/// The variables of the environment that belong to the three clouds.
#[derive(Debug, Default)]
pub struct Variables(BTreeMap<String, Secret>);

impl FromIterator<(String, String)> for Variables {
    fn from_iter<T: IntoIterator<Item = (String, String)>>(all: T) -> Self {
        let is_ours =
            |name: &str| ["AWS_", "AZURE_", "GOOGLE_", "IDENTITY_"].iter().any(|start| name.starts_with(start));
        let ours = all.into_iter().filter(|(name, value)| is_ours(name) && !value.trim().is_empty());
        Self(ours.map(|(name, value)| (name, Secret::new(value.trim()))).collect())
    }
}

impl FromIterator<(OsString, OsString)> for Variables {
    fn from_iter<T: IntoIterator<Item = (OsString, OsString)>>(all: T) -> Self {
        all.into_iter().filter_map(|(name, value)| name.into_string().ok().zip(value.into_string().ok())).collect()
    }
}

impl Variables {
    pub(crate) fn get(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(Secret::expose)
    }

    /// Returns a variable of a workload identity.
    pub(crate) fn require(&self, variable: &'static str) -> Result<&str, Error> {
        self.get(variable).ok_or(Error::NoIdentity { variable })
    }
}

/// The keys of a configuration. Those that it does not use are empty.
#[derive(Default, PartialEq, Eq)]
pub(crate) struct Secrets {
    pub(crate) id: String,
    /// Secret access key, service account, or key of the account.
    pub(crate) key: String,
    pub(crate) customer_key: String,
}

impl Secrets {
    pub(crate) fn read(config: &ObjectStoreConfig, mode: Mode, variables: &Variables) -> Result<Self, Error> {
        let variable = |key, variable| variables.get(variable).ok_or(Error::NoKey { key, variable });
        let line = |key, file: &str, name| {
            let text = if file.is_empty() { variable(key, name)?.to_owned() } else { read_file(key, file)? };
            let is_line = !text.is_empty() && !text.contains(char::is_control);
            if is_line { Ok(text) } else { Err(Error::BadKey { key, form: "one line with only the key" }) }
        };
        let mut secrets = Self::default();
        match mode {
            Mode::S3Keys => {
                secrets.id = line("access_key_id_file", &config.access_key_id_file, "AWS_ACCESS_KEY_ID")?;
                secrets.key = line("secret_access_key_file", &config.secret_access_key_file, "AWS_SECRET_ACCESS_KEY")?;
                if !is_word(&secrets.id) {
                    return Err(Error::BadKey { key: "access_key_id_file", form: "one word of ASCII" });
                }
            }
            Mode::GcsKeys => {
                let file = match config.service_account_file.as_str() {
                    "" => variable("service_account_file", "GOOGLE_APPLICATION_CREDENTIALS")?,
                    file => file,
                };
                secrets.key = read_file("service_account_file", file)?;
            }
            Mode::AzureKeys => secrets.key = line("account_key_file", &config.account_key_file, "AZURE_STORAGE_KEY")?,
            _ => {}
        }
        if !config.customer_key_file.is_empty() {
            secrets.customer_key = read_file("customer_key_file", &config.customer_key_file)?;
            if !BASE64_STANDARD.decode(&secrets.customer_key).is_ok_and(|key| key.len() == 32) {
                return Err(Error::BadKey { key: "customer_key_file", form: "32 bytes in Base64" });
            }
        }
        Ok(secrets)
    }
}

/// Reads UTF-8, or UTF-16 with its byte order mark, without the spaces around it.
fn read_file(key: &'static str, path: &str) -> Result<String, Error> {
    let mut bytes = Vec::new();
    let reason = match File::open(path).and_then(|file| file.take(FILE_BYTES_MAX + 1).read_to_end(&mut bytes)) {
        Ok(count) if count as u64 <= FILE_BYTES_MAX => {
            return Ok(encoding_rs::UTF_8.decode(&bytes).0.trim().to_owned());
        }
        Ok(_) => io::ErrorKind::FileTooLarge.into(),
        Err(error) => error,
    };
    Err(Error::KeyFile { key, reason: reason.to_string() })
}
