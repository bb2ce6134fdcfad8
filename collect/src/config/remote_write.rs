//! Receivers of the stored samples.
//!
//! Release 0.2.0 accepted any content of this section. So an error in it stops the forwarding, but never the whole file.
pub mod identity;

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use http::{HeaderMap, HeaderName, HeaderValue, Uri};

use super::entries::{self, ENTRIES_MAX};
use super::{Duration, HttpClientConfig, Invalid, Place, Secret};
use crate::names::NameScheme;
use crate::relabel::{Action, Rule};
use crate::secret::hide_password;
use crate::section::Ignored;

const VERSION_1: &str = "prometheus.WriteRequest";
const VERSION_2: &str = "io.prometheus.write.v2.Request";
/// Headers that the protocol or the credentials set.
const RESERVED: [&str; 8] = [
    "authorization",
    "connection",
    "content-encoding",
    "content-length",
    "content-type",
    "host",
    "user-agent",
    "x-prometheus-remote-write-version",
];

/// The section `remote_write`.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct RemoteWrites {
    pub entries: Vec<RemoteWriteConfig>,
    /// A sentence for each entry that cannot be used.
    pub problems: Vec<String>,
}

section! {
    /// One receiver.
    pub struct RemoteWriteConfig {
        /// Hosted services take keys in the URL.
        pub url: Secret,
        pub name: String,
        /// The log always quotes the receiver, but never a request.
        #[serde(skip)]
        pub failed_request_logging: Ignored,
        pub remote_timeout: Duration,
        pub headers: BTreeMap<String, Secret>,
        /// Rules for the labels of each series, after the external labels are added.
        pub write_relabel_configs: Vec<Rule>,
        pub send_exemplars: bool,
        pub send_native_histograms: bool,
        pub protobuf_message: String,
        pub queue_config: QueueConfig,
        pub metadata_config: MetadataConfig,
        #[serde(skip)]
        pub round_robin_dns: Ignored,
        pub sigv4: Option<identity::Sigv4>,
        pub azuread: Option<identity::AzureAd>,
        #[serde(skip)]
        pub google_iam: Ignored,
        inline pub http: HttpClientConfig,
    }
}

section! {
    /// Size and pace of the requests.
    pub struct QueueConfig {
        /// Requests that a node has open at a time.
        pub max_shards: u64,
        pub max_samples_per_send: u64,
        pub batch_send_deadline: Duration,
        pub min_backoff: Duration,
        pub max_backoff: Duration,
        pub retry_on_http_429: bool,
        /// Older samples are dropped; 0 keeps all.
        pub sample_age_limit: Duration,
        /// There is no queue in memory.
        #[serde(skip)]
        pub capacity: Ignored,
        #[serde(skip)]
        pub min_shards: Ignored,
    }
}

section! {
    /// Sending of the types, help texts and units of metrics.
    pub struct MetadataConfig {
        pub send: bool,
        pub send_interval: Duration,
        pub max_samples_per_send: u64,
    }
}

impl Default for RemoteWriteConfig {
    fn default() -> Self {
        Self {
            url: Secret::default(),
            name: String::new(),
            failed_request_logging: Ignored(false),
            remote_timeout: Duration(30_000),
            headers: BTreeMap::new(),
            write_relabel_configs: Vec::new(),
            send_exemplars: false,
            send_native_histograms: false,
            protobuf_message: VERSION_1.to_owned(),
            queue_config: QueueConfig::default(),
            metadata_config: MetadataConfig::default(),
            round_robin_dns: Ignored(false),
            sigv4: None,
            azuread: None,
            google_iam: Ignored(false),
            // One connection of HTTP/2 would reach only one server behind a load balancer.
            http: HttpClientConfig { enable_http2: false, ..HttpClientConfig::default() },
            place: Place::default(),
        }
    }
}

impl Default for QueueConfig {
    fn default() -> Self {
        Self {
            max_shards: 50,
            max_samples_per_send: 2000,
            batch_send_deadline: Duration(5000),
            min_backoff: Duration(30),
            max_backoff: Duration(5000),
            // Unlike in Prometheus, because Trine sends in bursts, and a wait costs no memory.
            retry_on_http_429: true,
            sample_age_limit: Duration(0),
            capacity: Ignored(false),
            min_shards: Ignored(false),
            place: Place::default(),
        }
    }
}

impl Default for MetadataConfig {
    fn default() -> Self {
        Self { send: true, send_interval: Duration(60_000), max_samples_per_send: 2000, place: Place::default() }
    }
}

impl RemoteWrites {
    /// Reads the section from the text of a whole file.
    pub(super) fn read(text: &str, directory: &Path, names: NameScheme) -> Self {
        let mut section = Self::default();
        let count = entries::count(text).unwrap_or_else(|error| {
            section.problems.push(format!("remote_write sends nothing: {error}"));
            0
        });
        if count > ENTRIES_MAX {
            let why = format!("the max is {ENTRIES_MAX} entries");
            section.problems.push(format!("remote_write sends nothing from entry {} on: {why}", ENTRIES_MAX + 1));
        }
        let mut taken = BTreeSet::new();
        for (number, read) in (1..=count).zip(entries::READERS) {
            let mut entry = match read(text) {
                Ok(entry) => entry,
                Err(error) => {
                    section.problems.push(format!("entry {number} of remote_write sends nothing: {error}"));
                    continue;
                }
            };
            entry.http.set_directory(directory);
            let checked = if !entry.name.is_empty() && !taken.insert(entry.name.clone()) {
                Err(format!("found multiple remote write configs with job name {:?}", entry.name).into())
            } else {
                entry.settle(names)
            };
            match checked {
                Ok(()) => section.entries.push(entry),
                Err(why) => {
                    section.problems.push(format!("remote_write at line {} sends nothing: {why}", entry.place.line));
                }
            }
        }
        section
    }

    /// Whether the file has no entry, not even a wrong one.
    pub fn is_empty(&self) -> bool {
        self.entries.is_empty() && self.problems.is_empty()
    }

    /// A sentence for each setting that has another effect than in Prometheus.
    pub(super) fn notices(&self) -> impl Iterator<Item = String> {
        let newer = self.entries.iter().filter(|entry| entry.protobuf_message == VERSION_2);
        newer.map(|entry| format!("remote_write at line {} uses protocol 1.0, not 2.0", entry.place.line))
    }
}

impl RemoteWriteConfig {
    /// The URL without its password and its query.
    pub fn shown_url(&self) -> String {
        hide_password(self.url.expose().split('?').next().unwrap_or_default())
    }

    /// Whether two stored series may reach the receiver with the same labels.
    pub fn changes_labels(&self) -> bool {
        let is_filter =
            |rule: &Rule| matches!(rule.action, Action::Keep | Action::Drop | Action::KeepEqual | Action::DropEqual);
        !self.write_relabel_configs.iter().all(is_filter)
    }

    /// The URL and the entry's own headers.
    pub fn head(&self) -> Result<(Uri, HeaderMap), Invalid> {
        let url = self.url.expose().parse::<Uri>().ok();
        let url = url.filter(|url| matches!(url.scheme_str(), Some("http" | "https")));
        let url = url.ok_or("url must be a URL such as http://mimir:8080/api/v1/push")?;
        let mut headers = HeaderMap::new();
        for (name, value) in &self.headers {
            let pair = name.parse::<HeaderName>().ok().zip(value.expose().parse::<HeaderValue>().ok());
            let (name, mut value) =
                pair.ok_or_else(|| format!("HTTP does not allow the header {name:?} or its value"))?;
            if RESERVED.contains(&name.as_str()) {
                return Err(
                    format!("{name} is a reserved header; credentials belong in authorization or basic_auth").into()
                );
            }
            // A sensitive header follows no redirect to another host.
            value.set_sensitive(true);
            headers.insert(name, value);
        }
        Ok((url, headers))
    }

    fn settle(&mut self, names: NameScheme) -> Result<(), Invalid> {
        self.head()?;
        self.http.settle()?;
        self.write_relabel_configs.iter_mut().try_for_each(|rule| rule.check(names))?;
        self.check_identity()?;
        let numbers = [
            ("remote_timeout", self.remote_timeout.0),
            ("max_shards", self.queue_config.max_shards),
            ("max_samples_per_send", self.queue_config.max_samples_per_send),
            ("max_samples_per_send", self.metadata_config.max_samples_per_send),
        ];
        if let Some((name, _)) = numbers.iter().find(|(_, number)| *number == 0) {
            return Err(format!("{name} must be greater than 0").into());
        }
        match self.protobuf_message.as_str() {
            VERSION_1 => {}
            // Protocol 2.0 always carries them.
            VERSION_2 => self.send_native_histograms = true,
            other => return Err(format!("protobuf_message {other:?} is neither {VERSION_1} nor {VERSION_2}").into()),
        }
        self.http.reason().map_or(Ok(()), |reason| Err(reason.into()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(entries: &str) -> RemoteWrites {
        RemoteWrites::read(&format!("global: {{}}\nremote_write:\n{entries}"), Path::new("/etc/p"), NameScheme::Utf8)
    }

    #[test]
    fn a_wrong_entry_is_named_and_the_others_stay() {
        for (entry, reason) in [
            ("{url: mimir}", "url must be a URL"),
            ("{name: a, url: 'http://b'}", "multiple remote write configs"),
            ("{url: 'http://b', google_iam: {}}", "google_iam is not supported"),
            ("{url: 'http://b', headers: {Authorization: x}}", "reserved header"),
            ("{url: 'http://b', queue_config: {max_shards: 0}}", "max_shards must be"),
            ("{url: 'http://b', write_relabel_configs: [{action: hashmod}]}", "non-zero modulus"),
            ("{url: 'http://b', write_relabel_configs: [{action: dorp}]}", "did you mean \"drop\""),
            ("{url: 'http://b', queue_config: {max_shards: '5'}}", "without quotes"),
            ("{url: 'http://b', key_of_tomorrow: true}", "unknown field"),
            ("http://b", "entry 2"),
        ] {
            let RemoteWrites { entries, problems } = read(&format!("- {{name: a, url: 'http://a'}}\n- {entry}"));
            assert_eq!((entries.len(), problems.len()), (1, 1), "{entry}: {problems:?}");
            assert!(problems[0].contains("line 4") && problems[0].contains(reason), "{problems:?}");
        }
    }

    #[test]
    fn entries_behind_a_wrong_one_keep_its_anchors_and_at_most_16_count() {
        let wrong = "- {url: 'http://a', queue_config: &queue {max_shards: 7}, typo: 1}\n";
        let right = "- {url: 'http://b', queue_config: *queue, failed_request_logging: true}\n";
        let RemoteWrites { entries, problems } = read(&format!("{wrong}{}", right.repeat(16)));
        assert!(entries.len() == 15 && entries.iter().all(|entry| entry.queue_config.max_shards == 7), "{problems:?}");
        assert!(problems.len() == 2 && problems[0].contains("from entry 17 on"), "{problems:?}");
        assert!(read("  url: http://a").problems[0].contains("expected a list"));
    }

    #[test]
    fn a_misspelt_filter_sends_nothing_instead_of_everything() {
        let RemoteWrites { entries, problems } = read("- url: http://a\n  write_relabel_config: []");
        assert!(entries.is_empty() && problems[0].contains("write_relabel_configs"), "{problems:?}");
    }

    #[test]
    fn secrets_are_not_shown_and_paths_are_relative_to_the_file() {
        let section = read("- {url: 'http://u:hush@a/w?key=hush', headers: {X-Key: hush}, tls_config: {ca_file: ca}}");
        let shown = format!("{section:?} {}", section.entries[0].shown_url());
        assert!(!shown.contains("hush") && shown.contains("/etc/p/ca") && shown.ends_with("@a/w"), "{shown}");
    }
}
