//! Log streams and entries of a request on their way into parts: checks, discovery of service and level, limits.
pub(crate) mod level;
pub(crate) mod selector;
pub(crate) mod streams;

use std::borrow::Cow;
use std::fmt::Display;
use std::sync::Arc;

use trine_query::drop_rules::{Dropped, Dropper, IncomingLine, StreamRules, TenantDrops};
use trine_store::model::signal::key_hash;
use trine_store::model::{Labels, LabelsBuilder, Scope, Signal, Spreads};
use trine_store::part::Stamps;

use crate::backend::{LogPolicy, ShardPart};
use crate::config::ApiConfig;
use crate::credentials::AUDIT_SOURCE;
use crate::decode::budget::Held;
use crate::decode::parts::{RowsSplit, ShardOf, StreamKey};
use crate::decode::time::rfc3339_text;
use crate::error::ApiError;
use crate::ingest::limits::{self, Piece};
use crate::ingest::refusals::{INVALID, Refusals, Stored, shorten};
use crate::ingest::write_limits::expired_before_ms;
use crate::metrics::TenantCount;
use crate::request::tenant::TENANT_OWN;
use crate::state::Api;
use crate::text::units::{self, Unit};

/// Label that names the service. A stream without it gets it from [`LogPolicy::service_labels`].
pub(crate) const SERVICE_NAME: &str = "service_name";
/// Most bytes of a line with its metadata: with the labels and the lines before it, it must fit into a part.
const ENTRY_BYTES_MAX: usize = 964 << 10;
/// Reasons in the ledger; the others are spelled where they are found.
const INVALID_STREAM: &str = "invalid_stream";
const METADATA_TOO_LARGE: &str = "metadata_too_large";
/// Longest text of a stream's labels before the reason why they are refused.
const STREAM_BYTES_MAX: usize = 256;

/// Bounds on streams and entries; bytes and counts as in [`ApiConfig`].
#[derive(Clone, Debug)]
pub(crate) struct EntryLimits {
    spreads: Spreads,
    now_ns: i64,
    newest_ns: i64,
    oldest_ns: i64,
    line_bytes: usize,
    labels: usize,
    name_bytes: usize,
    value_bytes: usize,
    metadata_entries: usize,
    metadata_bytes: usize,
    pub(crate) policy: Arc<LogPolicy>,
    drops: Option<Arc<TenantDrops>>,
}

impl EntryLimits {
    /// For what is received of a tenant now.
    pub(crate) fn of_tenant(api: &Api, tenant: &str) -> Self {
        let expired = expired_before_ms(api.retention_ms(tenant, Signal::Logs), api.expiry_now_ms());
        let own = api.limits_of(tenant);
        let too_old = expired_before_ms(i64::try_from(own.line_age_ms).unwrap_or(i64::MAX), api.expiry_now_ms());
        let oldest_ms = expired.max(too_old).max(api.ingest().kept_from_ms(tenant, Signal::Logs));
        let limits = Self::new(&api.config_of(tenant), api.now_ns(), api.ingest().spreads());
        let newest_ns = match own.line_future_ms {
            0 => limits.newest_ns,
            ms => limits.now_ns.saturating_add_unsigned(ms.saturating_mul(1_000_000)),
        };
        Self {
            oldest_ns: oldest_ms.saturating_mul(1_000_000),
            newest_ns,
            policy: api.log_policy(tenant),
            drops: api.ingest().drops(tenant),
            ..limits
        }
    }

    /// Those of most tenants. `spreads` says which slots entries go to.
    pub(crate) fn new(config: &ApiConfig, now_ns: i64, spreads: Spreads) -> Self {
        let ns = |ms: i64| ms.saturating_mul(1_000_000);
        Self {
            spreads,
            now_ns,
            newest_ns: now_ns.saturating_add(ns(config.future_ms_max)),
            oldest_ns: if config.retention_ms > 0 { now_ns.saturating_sub(ns(config.retention_ms)) } else { i64::MIN },
            line_bytes: config.line_bytes_max,
            labels: config.stream_labels_max,
            name_bytes: config.label_name_bytes_max,
            value_bytes: config.label_value_bytes_max,
            metadata_entries: config.structured_metadata_entries_max,
            metadata_bytes: config.structured_metadata_bytes_max,
            policy: LogPolicy::usual(),
            drops: None,
        }
    }

    /// The newest of these entry times that is accepted and has no settled slot yet.
    pub(crate) fn unsettled(&self, times_ns: impl Iterator<Item = i64>) -> Option<i64> {
        let from = self.spreads.final_before_ns();
        times_ns.filter(|t| (from..=self.newest_ns).contains(t) && *t != 0).max()
    }

    /// Whether an entry of this time is neither too old nor too new.
    pub(crate) fn accepts_time(&self, time_ns: i64) -> bool {
        (self.oldest_ns.max(1)..=self.newest_ns).contains(&time_ns)
    }

    /// Whether an entry with this metadata is refused.
    pub(crate) fn metadata_is_over(&self, metadata: &[(&str, &str)]) -> bool {
        metadata.len() > self.metadata_entries || bytes_of(metadata) > self.metadata_bytes
    }

    /// The line, cut to its limit if the tenant wants that. The cut splits no character.
    fn truncated<'l>(&self, line: &'l str) -> Cow<'l, str> {
        match &self.policy.truncation_mark {
            Some(mark) if line.len() > self.line_bytes && mark.len() < self.line_bytes => {
                Cow::Owned([&line[..line.floor_char_boundary(self.line_bytes - mark.len())], mark].concat())
            }
            _ => Cow::Borrowed(line),
        }
    }
}

/// A decoded request.
#[derive(Debug, Default)]
pub(crate) struct Entries {
    pub(crate) parts: Vec<ShardPart>,
    /// Lines and their bytes, good or bad, as Loki counts them.
    pub(crate) received: TenantCount,
    /// Streams that the request named, good or bad.
    pub(crate) streams: u64,
    pub(crate) entries: u64,
    pub(crate) dropped: Dropped,
    /// In Loki's words.
    pub(crate) refused: Refusals,
    /// The newest entry whose slot is not settled as far as this node knows: there are no parts then, and the request is to be
    /// decoded again once it is.
    pub(crate) unsettled_ns: Option<i64>,
}

impl Entries {
    /// Keeps equal entries without a time apart, also from those of the request's earlier pieces.
    pub(crate) fn stamp(&mut self, stamps: &mut Stamps) {
        for ShardPart { part, .. } in &mut self.parts {
            if let Some(stamped) = stamps.stamp(part) {
                *part = stamped.into();
            }
        }
    }
}

/// Takes streams and their entries one after the other.
pub(crate) struct Collector<'a> {
    tenant: &'a str,
    limits: &'a EntryLimits,
    level_fields: level::FieldNames<'a>,
    split: RowsSplit<'a>,
    dropper: Option<Dropper<'a>>,
    builder: LabelsBuilder,
    out: Entries,
    /// Positions of the pairs that are kept of an entry's metadata.
    kept: Vec<usize>,
}

/// A stream that was accepted.
#[derive(Debug)]
pub(crate) struct Stream {
    number: u32,
    pub(crate) hash: u64,
    labels: Labels,
    /// From the stream's own labels.
    level: Option<String>,
    drop_rules: Option<StreamRules>,
}

impl<'a> Collector<'a> {
    pub(crate) fn new(tenant: &'a str, limits: &'a EntryLimits, shard_of: ShardOf<'a>, held: &'a mut Held) -> Self {
        Self {
            tenant,
            limits,
            level_fields: level::FieldNames::new(&limits.policy.level_fields),
            split: RowsSplit::new(Signal::Logs, tenant, shard_of, limits.now_ns, held),
            dropper: limits.drops.as_deref().and_then(|drops| drops.dropper(Signal::Logs)),
            builder: LabelsBuilder::default(),
            out: Entries::default(),
            kept: Vec::new(),
        }
    }

    /// Counts entries that could not be read.
    pub(crate) fn without(mut self, unread: Refusals) -> Self {
        self.out.entries += unread.facts;
        self.out.refused = unread;
        self
    }

    /// Counts lines, and the bytes of lines and of structured metadata, before they are checked. Metadata that many lines
    /// share is counted once.
    pub(crate) fn received(&mut self, lines: u64, bytes: usize) {
        self.out.received.lines += lines;
        self.out.received.line_bytes += bytes as u64;
    }

    /// Counts a stream without entries.
    pub(crate) fn empty_stream(&mut self) {
        self.out.streams += 1;
    }

    /// Refuses a stream whose labels cannot be read, with its `entries` entries; the other streams are taken.
    pub(crate) fn unreadable_stream(&mut self, entries: u64, why: &str) {
        self.out.streams += 1;
        self.refuse_stream(entries, || format!("couldn't parse labels: {why}"));
    }

    fn refuse_stream(&mut self, entries: u64, text: impl FnOnce() -> String) {
        self.out.entries += entries;
        self.out.refused.add(INVALID_STREAM, entries, text);
    }

    /// Refuses an item that should have been a stream.
    pub(crate) fn no_stream(&mut self, why: &str) {
        self.out.streams += 1;
        self.out.refused.add(INVALID_STREAM, 0, || why.to_owned());
    }

    /// Refuses an entry that cannot be read. The other entries of its stream are taken.
    pub(crate) fn unreadable_entry(&mut self, stream: &Stream, why: &dyn Display) {
        self.out.entries += 1;
        self.out.refused.add(INVALID, 1, || format!("{why} in an entry for stream '{}'", stream.labels));
    }

    /// Checks a stream with `entries` entries; `None` when it is refused with all of them. One without labels belongs to an
    /// unknown service, if the tenant's streams get a service.
    pub(crate) fn stream(&mut self, mut pairs: Vec<(String, String)>, entries: u64) -> Option<Stream> {
        let number = u32::try_from(self.out.streams).unwrap_or(u32::MAX);
        self.out.streams += 1;
        let given = pairs.iter().filter(|(n, _)| n != SERVICE_NAME).count();
        add_service_name(&mut pairs, &self.limits.policy);
        self.builder.clear();
        for (name, value) in &pairs {
            self.builder.push(name, value);
        }
        let labels = match self.builder.build() {
            Ok(labels) => labels,
            Err(duplicate) => {
                let name = duplicate.name;
                self.refuse_stream(entries, || format!("stream '{}' has duplicate label name: '{name}'", show(&pairs)));
                return None;
            }
        };
        if let Some(text) = self.bad_labels(&labels, given) {
            self.refuse_stream(entries, || text);
            return None;
        }
        let hash = key_hash(self.tenant, labels.as_bytes());
        let level =
            level::of_pairs(&self.limits.policy.level_fields, pairs.iter().map(|(n, v)| (n.as_str(), v.as_str())))
                .map(str::to_owned);
        let drop_rules = self.dropper.as_mut().and_then(|dropper| dropper.stream(&labels));
        Some(Stream { number, hash, labels, level, drop_rules })
    }

    fn bad_labels(&self, labels: &Labels, given: usize) -> Option<String> {
        let l = self.limits;
        if self.tenant == TENANT_OWN && labels.get("source") == Some(AUDIT_SOURCE) {
            return Some(format!("stream '{labels}' belongs to the audit trail, which only Trine writes"));
        }
        if labels.is_empty() {
            return Some("error at least one label pair is required per stream".to_owned());
        }
        let enforced = l.policy.enforced_labels.iter().map(String::as_str);
        let missing = enforced.filter(|name| labels.get(name).is_none()).collect::<Vec<_>>().join(",");
        if !missing.is_empty() {
            return Some(format!(
                "missing required labels '{missing}' for user '{}' for stream '{labels}'",
                self.tenant
            ));
        }
        if given > l.labels {
            return Some(format!("entry for stream '{labels}' has {given} label names; limit {}", l.labels));
        }
        let (what, text) = labels.iter().find_map(|(name, value)| {
            if name.len() > l.name_bytes {
                Some(("name", name))
            } else if value.len() > l.value_bytes {
                Some(("value", value))
            } else {
                None
            }
        })?;
        // The labels have the long text, too, and would hide the reason behind it.
        let labels = shorten(labels.to_string(), STREAM_BYTES_MAX);
        Some(format!("stream '{labels}' has label {what} too long: '{text}'"))
    }

    /// Adds an entry of `stream`. `time_ns` 0 means now.
    pub(crate) fn entry<T: AsRef<str>>(&mut self, stream: &Stream, time_ns: i64, line: &str, metadata: &[(T, T)]) {
        self.out.entries += 1;
        let line = &*self.limits.truncated(line);
        if let Some((reason, text)) = self.bad_entry(stream, time_ns, line, metadata) {
            self.out.refused.add(reason, 1, || text);
            return;
        }
        let slot = match self.limits.spreads.place(stream.hash, time_ns) {
            Ok(slot) => slot,
            Err(_) => {
                self.out.unsettled_ns = self.out.unsettled_ns.max(Some(time_ns));
                return;
            }
        };
        self.kept.clear();
        let policy = &*self.limits.policy;
        let pair = |at: usize| (metadata[at].0.as_ref(), metadata[at].1.as_ref());
        let mut explicit = None;
        for at in 0..metadata.len() {
            let (name, value) = pair(at);
            if value.is_empty() {
                continue;
            } else if name == level::DETECTED_LEVEL && policy.adds_levels() {
                explicit = Some(level::normalize(value));
            } else if let Some(earlier) = self.kept.iter_mut().find(|earlier| pair(**earlier).0 == name) {
                *earlier = at;
            } else {
                self.kept.push(at);
            }
        }
        let level =
            explicit.or_else(|| policy.adds_levels().then(|| detect(self.level_fields, stream, line, metadata)));
        let key = StreamKey { number: stream.number, key: stream.labels.as_bytes(), hash: stream.hash };
        let pairs = self.kept.iter().map(|at| pair(*at)).chain(level.map(|level| (level::DETECTED_LEVEL, level)));
        if let (Some(rules), Some(dropper)) = (&stream.drop_rules, &mut self.dropper) {
            // A retry gives a line without a time another one, but the same place in its request.
            let (time_ns, mark) =
                if time_ns == 0 { (self.limits.now_ns, self.out.entries) } else { (time_ns, time_ns as u64) };
            let line = IncomingLine { stream: &stream.labels, text: line, time_ns, seed: stream.hash ^ mark };
            if dropper.drops_line(rules, line, pairs.clone()) {
                return;
            }
        }
        let attrs = pairs.map(|(name, value)| (Scope::Record, name, value));
        self.split.row(slot, key, time_ns, line.as_bytes(), attrs);
    }

    /// The reason for the ledger, and the text for the client.
    fn bad_entry<T: AsRef<str>>(
        &self,
        stream: &Stream,
        time_ns: i64,
        line: &str,
        metadata: &[(T, T)],
    ) -> Option<(&'static str, String)> {
        let (l, labels) = (self.limits, &stream.labels);
        let metadata_bytes = bytes_of(metadata);
        let metadata_bytes_max = l.metadata_bytes.min(ENTRY_BYTES_MAX.saturating_sub(line.len()));
        let (reason, text) = if line.len() > l.line_bytes {
            (
                "line_too_long",
                format!(
                    "max entry size '{}' bytes exceeded for stream '{labels}' while adding an entry with length '{}' bytes",
                    l.line_bytes,
                    line.len()
                ),
            )
        } else if time_ns != 0 && time_ns < l.oldest_ns {
            (
                "too_old",
                format!(
                    "entry for stream '{labels}' has timestamp too old: {}, oldest acceptable timestamp is: {}{}",
                    rfc3339_text(time_ns),
                    rfc3339_text(l.oldest_ns),
                    units::hint(time_ns, Unit::Nanoseconds)
                ),
            )
        } else if time_ns > l.newest_ns {
            let text = format!("entry for stream '{labels}' has timestamp too new: {}", rfc3339_text(time_ns));
            ("too_far_in_future", text)
        } else if !metadata.is_empty() && !l.policy.allows_metadata {
            let text = format!(
                "stream '{labels}' includes structured metadata, but this feature is disallowed; the limit `logs.allow_structured_metadata` allows it"
            );
            (METADATA_TOO_LARGE, text)
        } else if metadata_bytes > metadata_bytes_max {
            (
                METADATA_TOO_LARGE,
                format!(
                    "stream '{labels}' has structured metadata too large: '{metadata_bytes}' bytes, limit: '{metadata_bytes_max}' bytes. Please see `limits_config.max_structured_metadata_size` or contact your Loki administrator to increase it."
                ),
            )
        } else if metadata.len() > l.metadata_entries {
            (
                METADATA_TOO_LARGE,
                format!(
                    "stream '{labels}' has too many structured metadata labels: '{}', limit: '{}'. Please see `limits_config.max_structured_metadata_entries_count` or contact your Loki administrator to increase it.",
                    metadata.len(),
                    l.metadata_entries
                ),
            )
        } else {
            return None;
        };
        Some((reason, text))
    }

    pub(crate) fn finish(mut self) -> Result<Entries, ApiError> {
        self.out.dropped = self.dropper.map(Dropper::finish).unwrap_or_default();
        self.out.parts = self.split.finish()?;
        if self.out.unsettled_ns.is_some() {
            self.out.parts.clear();
        }
        Ok(self.out)
    }
}

/// Writes what is good.
pub(crate) async fn write(api: &Api, tenant: &str, piece: Piece, entries: Entries) -> Result<Stored, ApiError> {
    api.registry().count_tenant(tenant, entries.received);
    entries.refused.count(api, tenant, Signal::Logs);
    let Entries { parts, mut refused, entries, received, dropped, .. } = entries;
    let bytes = api.count_dropped(tenant, Signal::Logs, &dropped, received.line_bytes);
    let lines = received.lines.saturating_sub(dropped.by_rule.iter().map(|(_, facts)| facts).sum());
    limits::admit(api, tenant, (Signal::Logs, piece), (lines, bytes)).await?;
    let outcomes = api.write(parts.clone()).await?;
    refused.append(limits::left_out(api, tenant, Signal::Logs, &parts, &outcomes).await);
    Ok(Stored { kept: entries.saturating_sub(refused.facts), refused })
}

/// Error for entries that still have no settled slot after [`Api::settle`].
pub(crate) fn not_settled(time_ns: i64) -> ApiError {
    let reason = format!("the place of log entries at {time_ns} ns is not settled yet, try again");
    ApiError::Unavailable { reason, retry_after_s: 1 }
}

/// Bytes of names and values.
pub(crate) fn bytes_of<T: AsRef<str>>(metadata: &[(T, T)]) -> usize {
    metadata.iter().map(|(n, v)| n.as_ref().len() + v.as_ref().len()).sum()
}

/// The canonical labels of the stream that a push with these labels goes to; `Err` says what is wrong with them.
pub(crate) fn stream_labels(text: &str, policy: &LogPolicy) -> Result<Labels, String> {
    let mut pairs = selector::parse_labels(text)?;
    if pairs.iter().all(|(_, v)| v.is_empty()) {
        return Err("at least one label pair is required per stream".to_owned());
    }
    add_service_name(&mut pairs, policy);
    Labels::from_pairs(pairs.iter().map(|(n, v)| (n.as_str(), v.as_str()))).map_err(|e| e.to_string())
}

fn add_service_name(pairs: &mut Vec<(String, String)>, policy: &LogPolicy) {
    if policy.service_labels.is_empty() || pairs.iter().any(|(n, v)| n == SERVICE_NAME && !v.is_empty()) {
        return;
    }
    let found =
        policy.service_labels.iter().find_map(|wanted| pairs.iter().find(|(n, v)| n == wanted && !v.is_empty()));
    let name = found.map_or_else(|| "unknown_service".to_owned(), |(_, v)| v.clone());
    pairs.retain(|(n, _)| n != SERVICE_NAME);
    pairs.push((SERVICE_NAME.to_owned(), name));
}

fn detect<'a, T: AsRef<str>>(
    fields: level::FieldNames<'_>,
    stream: &'a Stream,
    line: &str,
    metadata: &'a [(T, T)],
) -> &'a str {
    let pairs = metadata.iter().map(|(name, value)| (name.as_ref(), value.as_ref()));
    let named = stream.level.as_deref().or_else(|| level::of_pairs(fields.all, pairs.clone()));
    named.unwrap_or_else(|| level::detect(fields, pairs, line))
}

fn show(pairs: &[(String, String)]) -> String {
    let inner: Vec<String> = pairs.iter().map(|(n, v)| format!("{n}={v:?}")).collect();
    format!("{{{}}}", inner.join(", "))
}
