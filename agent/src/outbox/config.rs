//! One item of `clients` in Promtail's file.
use std::collections::BTreeMap;
use std::sync::LazyLock;
use std::time::Duration;

use serde::de::{self, MapAccess};
use serde::{Deserialize, Deserializer};
use trine_collect::config::{HttpClientConfig, Place, Secret};
use trine_collect::section::{self, Section};

use crate::period::Period;

/// Largest message of a push. Loki passes it on by gRPC, where its default limit is 4 MiB.
const BATCH_BYTES_MAX: usize = 3 << 20;
const BATCH_BYTES_MIN: usize = 1 << 10;
/// Shortest pause, whatever the configuration says.
const PAUSE_MIN: Duration = Duration::from_millis(1);

/// A receiver and the way to it.
#[derive(Clone, PartialEq)]
pub struct ClientConfig {
    /// Empty: see [`Self::name`].
    pub name: String,
    /// Address of Loki's push. A URL without a path stands for a node of Trine.
    pub url: String,
    /// Other nodes of the same cluster. This is no key of the file.
    pub further_urls: Vec<String>,
    pub headers: BTreeMap<String, Secret>,
    /// Longest time for which a small batch waits for others. The outbox waits much less than the default.
    pub batchwait: Duration,
    /// Bytes of a push before compression.
    pub batchsize: usize,
    pub backoff_config: BackoffConfig,
    /// Tenant of lines that have none of their own.
    pub tenant_id: String,
    /// Labels for all lines. A label of the line itself wins.
    pub external_labels: BTreeMap<String, String>,
    /// Time for one request.
    pub timeout: Duration,
    /// Whether a push that gets 429 is set aside instead of repeated.
    pub drop_rate_limited_batches: bool,
    /// Credentials, TLS and proxy. Their keys stand beside the others.
    pub http: HttpClientConfig,
    /// Position of the item in its file.
    pub place: Place,
}

/// Pauses between the tries of a request. They double from the shortest to the longest.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BackoffConfig {
    pub min_period: Duration,
    pub max_period: Duration,
}

impl Default for ClientConfig {
    fn default() -> Self {
        Self {
            name: String::new(),
            url: String::new(),
            further_urls: Vec::new(),
            headers: BTreeMap::new(),
            batchwait: Duration::from_secs(1),
            batchsize: 1 << 20,
            backoff_config: BackoffConfig::default(),
            tenant_id: String::new(),
            external_labels: BTreeMap::new(),
            timeout: Duration::from_secs(10),
            drop_rate_limited_batches: false,
            http: HttpClientConfig::default(),
            place: Place::default(),
        }
    }
}

impl Default for BackoffConfig {
    fn default() -> Self {
        Self { min_period: Duration::from_millis(250), max_period: Duration::from_secs(10) }
    }
}

impl BackoffConfig {
    /// The pause that follows so many others.
    pub(super) fn pause(self, pauses: u32) -> Duration {
        let min_period = self.min_period.max(PAUSE_MIN);
        min_period.saturating_mul(1 << pauses.min(30)).min(self.max_period.max(min_period))
    }
}

impl ClientConfig {
    /// A client with the default settings.
    pub fn new(url: impl Into<String>) -> Self {
        Self { url: url.into(), ..Self::default() }
    }

    /// The `name`, or else host and port of the URL, followed by the tenant if there is one.
    pub fn name(&self) -> String {
        if !self.name.is_empty() {
            return self.name.clone();
        }
        let behind_credentials = self.url.rsplit('@').next().and_then(|rest| rest.split("://").last());
        let host = behind_credentials.and_then(|rest| rest.split(['/', '?']).next()).unwrap_or_default();
        if self.tenant_id.is_empty() { host.to_owned() } else { format!("{host}-{}", self.tenant_id) }
    }

    pub(super) fn batch_bytes(&self) -> usize {
        self.batchsize.clamp(BATCH_BYTES_MIN, BATCH_BYTES_MAX)
    }
}

/// Splits `user:password` off a URL.
pub(super) fn without_credentials(url: &str) -> (String, Option<&str>) {
    let (scheme, rest) = url.split_at(url.find("://").map_or(0, |start| start + 3));
    let authority = rest.split(['/', '?', '#']).next().unwrap_or_default();
    match authority.rsplit_once('@') {
        Some((credentials, _)) => (format!("{scheme}{}", &rest[credentials.len() + 1..]), Some(credentials)),
        None => (url.to_owned(), None),
    }
}

/// Leaves out all that may hold a secret.
impl std::fmt::Debug for ClientConfig {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        out.debug_struct("ClientConfig").field("name", &self.name()).finish_non_exhaustive()
    }
}

impl Section for ClientConfig {
    fn names() -> &'static [&'static str] {
        const OWN: [&str; 11] = [
            "url",
            "name",
            "headers",
            "batchwait",
            "batchsize",
            "backoff_config",
            "tenant_id",
            "external_labels",
            "timeout",
            "drop_rate_limited_batches",
            "stream_lag_labels",
        ];
        static NAMES: LazyLock<Vec<&str>> = LazyLock::new(|| [&OWN[..], HttpClientConfig::names()].concat());
        &NAMES
    }

    fn read_field<'de, A: MapAccess<'de>>(&mut self, name: &str, map: &mut A) -> Result<bool, A::Error> {
        match name {
            "url" => self.url = map.next_value()?,
            "name" => self.name = map.next_value()?,
            "headers" => read(map, &mut self.headers)?,
            "batchwait" => read_duration(map, &mut self.batchwait)?,
            "batchsize" => read(map, &mut self.batchsize)?,
            "backoff_config" => read(map, &mut self.backoff_config)?,
            "tenant_id" => self.tenant_id = map.next_value::<Option<String>>()?.unwrap_or_default(),
            "external_labels" => read(map, &mut self.external_labels)?,
            "timeout" => read_duration(map, &mut self.timeout)?,
            "drop_rate_limited_batches" => read(map, &mut self.drop_rate_limited_batches)?,
            // Promtail accepts this key and ignores it, too.
            "stream_lag_labels" => drop(map.next_value::<de::IgnoredAny>()?),
            _ => return self.http.read_field(name, map),
        }
        Ok(true)
    }

    fn set_place(&mut self, place: Place) {
        self.place = place;
        self.http.set_place(place);
    }
}

impl Section for BackoffConfig {
    fn names() -> &'static [&'static str] {
        &["min_period", "max_period", "max_retries"]
    }

    fn read_field<'de, A: MapAccess<'de>>(&mut self, name: &str, map: &mut A) -> Result<bool, A::Error> {
        match name {
            "min_period" => read_duration(map, &mut self.min_period)?,
            "max_period" => read_duration(map, &mut self.max_period)?,
            // The agent never gives up, so the number has no effect.
            "max_retries" => read(map, &mut 0_i64)?,
            _ => return Ok(false),
        }
        Ok(true)
    }

    fn set_place(&mut self, _: Place) {}
}

impl<'de> Deserialize<'de> for ClientConfig {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        section::read(deserializer)
    }
}

impl<'de> Deserialize<'de> for BackoffConfig {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        section::read(deserializer)
    }
}

/// Reads a value. An empty one leaves the default.
fn read<'de, A: MapAccess<'de>, T: Deserialize<'de>>(map: &mut A, field: &mut T) -> Result<(), A::Error> {
    if let Some(value) = map.next_value()? {
        *field = value;
    }
    Ok(())
}

fn read_duration<'de, A: MapAccess<'de>>(map: &mut A, field: &mut Duration) -> Result<(), A::Error> {
    *field = map.next_value::<Period>()?.0.unwrap_or(*field);
    Ok(())
}
