//! The clients of the file and of `--url`, each with the name of its folder.
use trine_query::go::yaml;
use trine_store::error_chain;
use xxhash_rust::xxh3::xxh3_64;

use super::error::Error;
use super::options::{Label, Options};
use crate::outbox::ClientConfig;

/// Characters of a client's name in the name of its folder.
const NAME_CHARS_MAX: usize = 64;

#[derive(Clone, Debug, PartialEq)]
pub struct Client {
    /// Name of the folder of its outbox. It depends neither on the other clients nor on a password.
    pub folder: String,
    pub config: ClientConfig,
}

/// Errors of the clients of a file.
pub(super) fn check(clients: &[ClientConfig]) -> Vec<yaml::Error> {
    let error = |client: &ClientConfig| {
        Some(yaml::Error::new((client.place.line, client.place.column), error_chain(&client.check().err()?)))
    };
    clients.iter().filter_map(error).collect()
}

/// The client of `--url`. Its other settings are those of `base`, unless a flag replaces them.
pub(super) fn from_flags(
    options: &Options,
    base: impl FnOnce() -> Option<ClientConfig>,
) -> Result<Option<ClientConfig>, Error> {
    let mut urls = options.url.iter().map(|url| url.trim().to_owned()).filter(|url| !url.is_empty());
    let Some(url) = urls.next() else { return Ok(None) };
    let mut client = ClientConfig { url, further_urls: urls.collect(), ..base().unwrap_or_default() };
    client.tenant_id = options.tenant.clone().unwrap_or(client.tenant_id);
    if let Some(file) = &options.token_file {
        client.http.bearer_token_file = file.to_string_lossy().into_owned();
    }
    if let Some(file) = &options.ca_file {
        client.http.tls_config.get_or_insert_default().ca_file = file.to_string_lossy().into_owned();
    }
    client.check().map_err(|error| Error::Url(Box::new(error)))?;
    Ok(Some(client))
}

/// Gives each client its folder, a name of its own, and the labels of the command line.
pub(super) fn identify(configs: Vec<ClientConfig>, labels: &[Label]) -> Result<Vec<Client>, Error> {
    let mut clients: Vec<Client> = Vec::new();
    for mut config in configs {
        let folder = folder(&config);
        if clients.iter().any(|client| client.folder == folder) {
            return Err(Error::SameClient { name: config.name() });
        }
        if clients.iter().any(|client| client.config.name() == config.name()) {
            config.name.clone_from(&folder);
        }
        for Label(name, value) in labels {
            config.external_labels.entry(name.clone()).or_insert_with(|| value.clone());
        }
        clients.push(Client { folder, config });
    }
    Ok(clients)
}

fn folder(config: &ClientConfig) -> String {
    let name = config.name();
    let mut identity = name.clone();
    // Two accounts of a hosted Loki differ only in their user.
    if config.name.is_empty() {
        let behind_scheme = config.url.split_once("://").map_or("", |(_, rest)| rest);
        let (authority, path) = behind_scheme.split_once('/').unwrap_or((behind_scheme, ""));
        let in_url = authority.rsplit_once('@').and_then(|(credentials, _)| credentials.split(':').next());
        let user = in_url.or(config.http.basic_auth.as_ref().map(|basic| basic.username.as_str()));
        identity.extend(["\n", user.unwrap_or_default(), "\n", path.split('?').next().unwrap_or_default()]);
    }
    let plain = name.chars().take(NAME_CHARS_MAX).map(|c| if c.is_ascii_alphanumeric() { c } else { '-' });
    format!("{}-{:08x}", plain.collect::<String>(), xxh3_64(identity.as_bytes()) >> 32)
}
