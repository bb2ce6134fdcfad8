//! The settings by name, with the values that each one takes.
use serde::{Deserialize, Serialize};
use trine_query::logql::parse_bytes;
use trine_query::promql::{format_duration_ms, parse_duration_ms};

use super::document::{DocumentError, DocumentForm};
use super::limit::{LimitForm, nearest_hint};
use super::list::{ListForm, NONE};
use super::value::SettingValue;
use crate::host::level::Level;

const HOUR_MS: u64 = 3_600_000;
pub(super) const DAY_MS: u64 = 24 * HOUR_MS;
/// Longest retention: 100 years. In ns it fits 63 bits.
const AGE_MS_MAX: u64 = 100 * 365 * DAY_MS;
const AGE_MS_MIN: u64 = 1000;

/// A setting. Variants are added at the end only: their number is on disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Setting {
    /// Retention of samples, in ms; 0 keeps them for ever.
    RetentionMetrics,
    /// Retention of log lines, likewise.
    RetentionLogs,
    /// Retention of spans, likewise.
    RetentionTraces,
    /// Replicas of a shard once the cluster has as many nodes.
    ReplicationFactor,
    /// Time in ms between a change that deletes data and its beginning.
    RetentionDelay,
    /// Moves that begin by themselves: 0 none, 1 those that restore safety, 2 all.
    BalanceMode,
    /// Hours of the day in which balancing begins moves by itself: see [`hours_of`].
    BalanceHours,
    /// Bytes a second that a node copies for moves; 0: as its file says.
    BalanceRate,
    /// Balancing begins when a node differs from its share by as much, in percent.
    BalanceBegin,
    /// Balancing ends when no node exceeds its share by more, in percent.
    BalanceEnd,
    /// A disk that is fuller gives replicas away, in percent.
    BalanceDisk,
    /// A shard that was moved for balance stays for as long, in ms.
    BalanceRest,
    /// Time for which a node must have run before it gets replicas of others, in ms.
    BalanceSettle,
    /// Time after which a dead node's replicas are made elsewhere, in ms.
    BalanceDead,
    /// Requests without credentials: 0 accepted, 1 accepted and listed, 2 refused.
    AccessMode,
    /// Samples a second of a tenant. This and what follows are [`Setting::LIMITS`].
    MetricsRate,
    /// Samples that may come at once.
    MetricsBurst,
    /// Active series of a tenant.
    MetricsSeries,
    /// Active series of each metric.
    MetricsSeriesOfMetric,
    /// Labels of a series.
    MetricsLabels,
    MetricsLabelNameBytes,
    MetricsLabelValueBytes,
    /// Time range of a query, in ms.
    MetricsQueryRange,
    MetricsQuerySeries,
    MetricsQuerySamples,
    /// Memory of a query, in bytes.
    MetricsQueryBytes,
    /// Bytes a second of a tenant's log lines.
    LogsRate,
    LogsBurst,
    /// Active log streams of a tenant.
    LogsStreams,
    LogsLabels,
    LogsLabelNameBytes,
    LogsLabelValueBytes,
    LogsLineBytes,
    LogsQueryRange,
    LogsQuerySeries,
    /// Bytes of log lines that a query may read.
    LogsQueryBytes,
    /// Lines that a query may ask for.
    LogsQueryEntries,
    /// Bytes a second of a tenant's spans.
    TracesRate,
    TracesBurst,
    /// Time range of a search, in ms.
    TracesSearchRange,
    /// Time range of a metrics query over traces, in ms.
    TracesMetricsRange,
    /// Processors that make metrics from traces. This and what follows are [`Setting::GENERATOR`].
    GeneratorProcessors,
    /// Time between two samples, in ms.
    GeneratorInterval,
    /// Bound for late spans, in ms.
    GeneratorSlack,
    GeneratorSeries,
    /// Histograms: 0 classic, 1 native, 2 both.
    GeneratorHistograms,
    GeneratorTraceLabel,
    SpanDimensions,
    SpanBuckets,
    SpanStatusMessage,
    SpanTargetInfo,
    SpanTargetExcluded,
    SpanMultiplier,
    SpanThreshold,
    GraphDimensions,
    GraphBuckets,
    GraphPeers,
    /// Time for which a span waits for the other end of its edge, in ms.
    GraphWait,
    GraphPrefix,
    GraphMessaging,
    GraphVirtualLabel,
    GraphMultiplier,
    GraphThreshold,
    HostIdentifiers,
    /// Bytes of a line's structured metadata. This and the next six are [`Setting::LIMITS`].
    LogsMetadataBytes,
    LogsMetadataEntries,
    /// Age from which on new lines are refused, in ms.
    LogsAge,
    /// Time by which a line may lie in the future, in ms.
    LogsGrace,
    /// Age of the oldest lines that queries see, in ms.
    LogsQueryLookback,
    /// Range of a range aggregation, in ms.
    LogsQueryInterval,
    /// Running time of a query, in ms.
    LogsQueryTimeout,
    /// Whether long lines are cut. This and the next fourteen are [`Setting::LOGS`].
    LogsTruncate,
    LogsTruncateMark,
    LogsMetadata,
    LogsRejectOld,
    LogsServiceLabels,
    LogsLevels,
    LogsLevelFields,
    /// Labels that each stream must have.
    LogsEnforcedLabels,
    /// Labels that each selector must name.
    LogsRequiredLabels,
    /// Fewest matchers of a selector.
    LogsMatchers,
    LogsBlockedQueries,
    LogsOtlpRules,
    LogsSyslogRules,
    LogsStreamRetention,
    /// Time in which a request to delete lines can be cancelled, in ms.
    LogsCancelPeriod,
    /// Bytes of a shard from which on it is split by itself; 0: never.
    SplitBytes,
    /// The same for the bytes a second that a shard takes.
    SplitLoad,
    /// Age up to which samples stay on the disks, in ms. This and the next six are [`Setting::TIER`]. Level 3 begins here.
    TierLocalMetrics,
    TierLocalLogs,
    TierLocalTraces,
    /// A disk that is fuller evicts younger blocks, in percent.
    TierDisk,
    /// Bytes that a query may read from the bucket on one node; 0: no limit.
    TierQueryBytes,
    /// Time between two sweeps, in ms.
    TierSweepInterval,
    /// Time between the sweep that notes an unused object and the one that deletes it, in ms.
    TierDeleteDelay,
    /// Whether the section `remote_write` of Prometheus' file has an effect. This and the next four are [`Setting::FEATURES`].
    RemoteWriteEnabled,
    /// Time by which forwarding stays behind the present, in ms.
    RemoteWriteDelay,
    /// Whether queries may have filters across signals.
    QueryAcrossSignals,
    /// Whether nodes serve the Model Context Protocol.
    McpEnabled,
    /// Retention of kept traces and their log lines, in ms; 0 keeps them for ever.
    RetentionKept,
    /// Whether queries fail instead of giving a partial answer. It is one of [`Setting::LIMITS`]. Level 4 begins here.
    QueryStrict,
    /// Max time for which a write waits for others, in ms. This and the next are [`Setting::COSTS`].
    WriteMaxWait,
    /// Traffic between zones: 0 plain, 1 compressed, 2 least.
    ZonesTraffic,
}

/// Values that a setting takes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Form {
    Age,
    /// A duration between two, in ms.
    Time(u64, u64),
    Copies,
    /// From the first to the second.
    Percent(u64, u64),
    /// One of some words. The value is its position.
    Word(&'static [&'static str]),
    Hours,
    Rate,
    /// At least this number of bytes, or 0 for `off`.
    Size(u64),
    Limit(LimitForm),
    /// A list with its default.
    List(ListForm, &'static str),
    Document(DocumentForm),
}

pub(super) const SWITCH: Form = Form::Word(&["false", "true"]);

const DAY_MINUTES: u64 = 24 * 60;

/// First and last minute of the day, in UTC, that a value of [`Setting::BalanceHours`] stands for. `None`: all day.
pub fn hours_of(value: u64) -> Option<(u64, u64)> {
    let value = value.checked_sub(1)?;
    Some((value / DAY_MINUTES, value % DAY_MINUTES))
}

fn parse_hours(text: &str) -> Option<u64> {
    let minute = |text: &str| {
        let (hour, minute) = text.split_once(':')?;
        let (hour, minute): (u64, u64) = (hour.parse().ok()?, minute.parse().ok()?);
        (hour < 24 && minute < 60).then_some(hour * 60 + minute)
    };
    let (from, to) = text.split_once('-')?;
    let (from, to) = (minute(from.trim())?, minute(to.trim())?);
    (from != to).then_some(1 + from * DAY_MINUTES + to)
}

/// Refusal of a setting or its value, in words for the operator.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SettingError {
    #[error("there is no setting {name:?}{} The settings are {}, retention.kept, write.max_wait, zones.traffic, those below metrics_generator, remote_write and tier, and the limits that `trine admin limits show` lists", nearest_hint(name), Setting::ALL.map(Setting::name).join(", "))]
    Unknown { name: String },
    #[error("name at least one setting, such as retention.logs=14d")]
    Nothing,
    #[error("tenant {tenant:?}: {source}")]
    OfTenant { tenant: String, source: Box<SettingError> },
    #[error("{} has one value for the whole cluster; leave the tenant out", setting.name())]
    NotOfTenants { setting: Setting },
    #[error("{}: {text:?} is not {}", setting.name(), setting.expected())]
    Value { setting: Setting, text: String },
    #[error("{}: {mistake}", setting.name())]
    Document { setting: Setting, mistake: DocumentError },
    #[error("{}: the cluster needs a value; only a tenant's own value can be `default`", setting.name())]
    NoDefault { setting: Setting },
    #[error("the lists of one change may have {bytes_max} bytes together; change fewer tenants at a time")]
    LongLists { bytes_max: usize },
}

impl Setting {
    pub const ALL: [Self; 17] = [
        Self::RetentionMetrics,
        Self::RetentionLogs,
        Self::RetentionTraces,
        Self::ReplicationFactor,
        Self::RetentionDelay,
        Self::BalanceMode,
        Self::BalanceHours,
        Self::BalanceRate,
        Self::BalanceBegin,
        Self::BalanceEnd,
        Self::BalanceDisk,
        Self::BalanceRest,
        Self::BalanceSettle,
        Self::BalanceDead,
        Self::AccessMode,
        Self::SplitBytes,
        Self::SplitLoad,
    ];

    /// Retentions, in the order of [`trine_store::model::Signal::ALL`].
    pub const AGES: [Self; 3] = [Self::RetentionMetrics, Self::RetentionLogs, Self::RetentionTraces];

    /// A table has these only after a change. The first three are in the order of the signals.
    pub const TIER: [Self; 7] = [
        Self::TierLocalMetrics,
        Self::TierLocalLogs,
        Self::TierLocalTraces,
        Self::TierDisk,
        Self::TierQueryBytes,
        Self::TierSweepInterval,
        Self::TierDeleteDelay,
    ];

    /// A table has these only after a change.
    pub const FEATURES: [Self; 5] = [
        Self::RemoteWriteEnabled,
        Self::RemoteWriteDelay,
        Self::QueryAcrossSignals,
        Self::McpEnabled,
        Self::RetentionKept,
    ];

    /// A table has these only after a change.
    pub const COSTS: [Self; 2] = [Self::WriteMaxWait, Self::ZonesTraffic];

    /// The lowest level at which every node can read a change of the setting.
    pub fn level(self) -> Level {
        match self {
            _ if self >= Self::QueryStrict => Level::FOURTH,
            _ if self >= Self::TierLocalMetrics => Level::THIRD,
            _ => Level::SECOND,
        }
    }

    /// Whether the setting is a switch that an upgrade leaves off, although its default is on.
    pub(in crate::meta) fn is_off_after_upgrade(self) -> bool {
        matches!(self, Self::RemoteWriteEnabled | Self::QueryAcrossSignals | Self::McpEnabled)
    }

    /// The settings of all groups.
    pub fn every() -> impl Iterator<Item = Self> {
        let first = Self::ALL.into_iter().chain(Self::limits()).chain(Self::GENERATOR);
        first.chain(Self::TIER).chain(Self::FEATURES).chain(Self::COSTS)
    }

    /// Name, form, and value of a new cluster whose nodes say nothing about the setting.
    fn row(self) -> (&'static str, Form, u64) {
        match self {
            Self::RetentionMetrics => ("retention.metrics", Form::Age, 0),
            Self::RetentionLogs => ("retention.logs", Form::Age, 0),
            Self::RetentionTraces => ("retention.traces", Form::Age, 0),
            Self::RetentionKept => ("retention.kept", Form::Age, 180 * DAY_MS),
            Self::ReplicationFactor => ("replication_factor", Form::Copies, 3),
            Self::RetentionDelay => ("retention.delay", Form::Time(0, 30 * DAY_MS), HOUR_MS),
            Self::BalanceMode => ("balance.mode", Form::Word(&["off", "repair", "full"]), 2),
            Self::BalanceHours => ("balance.hours", Form::Hours, 0),
            Self::BalanceRate => ("balance.rate", Form::Rate, 0),
            Self::BalanceBegin => ("balance.begin", Form::Percent(2, 100), 15),
            Self::BalanceEnd => ("balance.end", Form::Percent(1, 50), 5),
            Self::BalanceDisk => ("balance.disk", Form::Percent(50, 95), 85),
            Self::BalanceRest => ("balance.rest", Form::Time(0, 7 * DAY_MS), HOUR_MS / 2),
            Self::BalanceSettle => ("balance.settle", Form::Time(0, DAY_MS), HOUR_MS / 12),
            Self::BalanceDead => ("balance.dead", Form::Time(1_000, 7 * DAY_MS), HOUR_MS / 2),
            Self::AccessMode => ("access.mode", Form::Word(&["off", "observe", "required"]), 0),
            Self::SplitBytes => ("split.bytes", Form::Size(1), 64 << 30),
            Self::SplitLoad => ("split.load", Form::Size(1), 32 << 20),
            Self::TierLocalMetrics => ("tier.local.metrics", Form::Time(0, AGE_MS_MAX), 30 * DAY_MS),
            Self::TierLocalLogs => ("tier.local.logs", Form::Time(0, AGE_MS_MAX), 3 * DAY_MS),
            Self::TierLocalTraces => ("tier.local.traces", Form::Time(0, AGE_MS_MAX), 3 * DAY_MS),
            Self::TierDisk => ("tier.disk", Form::Percent(20, 100), 80),
            Self::TierQueryBytes => ("tier.max_bytes_per_query", Form::Size(1 << 20), 100 << 30),
            Self::TierSweepInterval => ("tier.sweep_interval", Form::Time(1_000, 12 * HOUR_MS), 6 * HOUR_MS),
            Self::TierDeleteDelay => ("tier.delete_delay", Form::Time(0, 30 * DAY_MS), DAY_MS),
            Self::RemoteWriteEnabled => ("remote_write.enabled", SWITCH, 1),
            Self::RemoteWriteDelay => ("remote_write.delay", Form::Time(1_000, HOUR_MS / 2), 60_000),
            Self::QueryAcrossSignals => ("query.across_signals", SWITCH, 1),
            Self::McpEnabled => ("mcp.enabled", SWITCH, 1),
            Self::QueryStrict => ("query.strict", SWITCH, 0),
            Self::WriteMaxWait => ("write.max_wait", Form::Time(0, 1_000), 80),
            Self::ZonesTraffic => ("zones.traffic", Form::Word(&["plain", "compressed", "least"]), 1),
            other => other.generator_row().or_else(|| other.logs_row()).unwrap_or_else(|| {
                let (name, form) = other.limit_row();
                (name, Form::Limit(form), 0)
            }),
        }
    }

    /// The settings that `trine admin limits` shows and imports.
    pub fn limits() -> impl Iterator<Item = Self> {
        Self::LIMITS.into_iter().chain(Self::LOGS)
    }

    /// Whether the value is a document of YAML or JSON.
    pub(super) fn is_document(self) -> bool {
        matches!(self.row().1, Form::Document(_))
    }

    pub fn name(self) -> &'static str {
        self.row().0
    }

    pub fn from_name(name: &str) -> Result<Self, SettingError> {
        let known = Self::every().find(|setting| setting.name() == name);
        known.ok_or_else(|| SettingError::Unknown { name: name.to_owned() })
    }

    /// Value of a new cluster whose nodes say nothing about the setting.
    pub fn first_value(self) -> u64 {
        self.row().2
    }

    /// Whether a tenant may have a value of its own.
    pub fn is_per_tenant(self) -> bool {
        let is_generator = Self::GENERATOR.contains(&self) && self != Self::GeneratorInterval;
        self.row().1 == Form::Age || is_generator || Self::limits().any(|limit| limit == self)
    }

    pub(super) fn check_tenant(self, is_of_tenant: bool) -> Result<(), SettingError> {
        let is_refused = is_of_tenant && !self.is_per_tenant();
        if is_refused { Err(SettingError::NotOfTenants { setting: self }) } else { Ok(()) }
    }

    /// Warns of a value that has most likely lost its unit. Release 0.2.0 took such values, so they are not refused.
    pub fn warning(self, value: u64) -> Option<String> {
        const SPLITS: &str = "the cluster may split into hundreds of shards, which cannot be merged again";
        let (usual_min, effect) = match self {
            Self::BalanceRate => (16 << 10, "all moves of replicas may take days"),
            Self::SplitBytes => (64 << 20, SPLITS),
            Self::SplitLoad => (1 << 20, SPLITS),
            _ => return None,
        };
        let text = || format!("{} is below {}, so {effect}; check the unit", self.text(value), self.text(usual_min));
        (1..usual_min).contains(&value).then(text)
    }

    /// Values that the setting takes, for a reference.
    pub fn form(self) -> String {
        self.expected().replace(", nor ", ", or ")
    }

    /// Values that the setting takes, for a refusal.
    fn expected(self) -> String {
        match self.row().1 {
            Form::Age => "a duration from 1s to 36500d, such as 14d or 36h, nor `forever`".to_owned(),
            Form::Time(0, ms_max @ ..HOUR_MS) => {
                format!("a duration of up to {}, such as {}", self.text(ms_max), self.text(self.row().2))
            }
            Form::Time(0, ms_max) => format!("a duration of up to {}, such as 1h", self.text(ms_max)),
            Form::Time(ms_min, ms_max) => {
                let [min, max, example] = [ms_min, ms_max, HOUR_MS.clamp(ms_min, ms_max)].map(|ms| self.text(ms));
                format!("a duration from {min} to {max}, such as {example}")
            }
            Form::Copies => "1, 3 or 5".to_owned(),
            Form::Percent(least, most) => format!("a percentage from {least}% to {most}%"),
            Form::Word(words) => words.join(", "),
            Form::Hours => "`always` or two times of the day in UTC, such as 22:00-06:00".to_owned(),
            Form::Rate => "`default` or bytes a second, such as 64MiB".to_owned(),
            Form::Size(min) => format!("`off` or at least {}, such as {}", self.text(min), self.text(self.row().2)),
            Form::Limit(form) => form.expected(),
            Form::List(form, _) => form.expected(),
            Form::Document(_) => format!("a document in YAML or JSON, nor `{NONE}`"),
        }
    }

    /// Reads a number or a list; `None` for the `default` of a tenant or of a list.
    pub(super) fn parse_value(self, text: &str, is_of_tenant: bool) -> Result<Option<SettingValue>, SettingError> {
        match self.row().1 {
            Form::List(..) | Form::Document(_) if text.trim() == "default" => Ok(None),
            Form::Document(form) => match form.parse(text.trim_end()) {
                Ok(json) => Ok(Some(SettingValue::Text(json))),
                Err(mistake) => Err(SettingError::Document { setting: self, mistake }),
            },
            Form::List(form, _) => match form.parse(text) {
                Some(list) => Ok(Some(SettingValue::Text(list))),
                None => Err(SettingError::Value { setting: self, text: text.to_owned() }),
            },
            _ => Ok(self.parse(text, is_of_tenant)?.map(SettingValue::Number)),
        }
    }

    /// A number or a list as people write it.
    pub fn show(self, value: &SettingValue) -> String {
        match value {
            SettingValue::Number(number) => self.text(*number),
            SettingValue::Text(text) => text.clone(),
        }
    }

    /// Reads a number; `None` for a tenant's `default`.
    pub(super) fn parse(self, text: &str, is_of_tenant: bool) -> Result<Option<u64>, SettingError> {
        let text = text.trim();
        let bytes_from = |min: u64| text.parse().ok().or_else(|| parse_bytes(text)).filter(|bytes| *bytes >= min);
        let value = match self.row().1 {
            Form::Rate if text == "default" => Some(0),
            _ if text == "default" && is_of_tenant => return Ok(None),
            _ if text == "default" && self >= Self::BalanceMode => Some(self.row().2),
            _ if text == "default" => return Err(SettingError::NoDefault { setting: self }),
            Form::Age if text == "forever" => Some(0),
            Form::Age => parse_duration_ms(text).ok().filter(|ms| (AGE_MS_MIN..=AGE_MS_MAX).contains(ms)),
            Form::Time(ms_min, ms_max) => parse_duration_ms(text).ok().filter(|ms| (ms_min..=ms_max).contains(ms)),
            Form::Copies => text.parse().ok().filter(|copies| [1, 3, 5].contains(copies)),
            Form::Percent(least, most) => {
                text.strip_suffix('%').unwrap_or(text).parse().ok().filter(|percent| (least..=most).contains(percent))
            }
            Form::Word(words) => words.iter().position(|word| *word == text).map(|at| at as u64),
            Form::Hours if text == "always" => Some(0),
            Form::Hours => parse_hours(text),
            Form::Size(_) if text == "off" => Some(0),
            Form::Rate => bytes_from(1),
            Form::Size(min) => bytes_from(min),
            Form::Limit(form) => form.parse(text),
            Form::List(..) | Form::Document(_) => None,
        };
        value.map(Some).ok_or_else(|| SettingError::Value { setting: self, text: text.to_owned() })
    }

    /// Inverse of reading a number. A list has no number, and gives its default.
    pub fn text(self, value: u64) -> String {
        match self.row().1 {
            Form::Copies => value.to_string(),
            Form::Percent(..) => format!("{value}%"),
            Form::Word(words) => words.get(value as usize).copied().unwrap_or_default().to_owned(),
            Form::Hours => hours_of(value).map_or_else(
                || "always".to_owned(),
                |(from, to)| format!("{:02}:{:02}-{:02}:{:02}", from / 60, from % 60, to / 60, to % 60),
            ),
            Form::Limit(form) => form.text(value),
            Form::List(_, default) => default.to_owned(),
            Form::Document(_) => NONE.to_owned(),
            Form::Rate if value == 0 => "default".to_owned(),
            Form::Size(_) if value == 0 => "off".to_owned(),
            Form::Size(_) if value.is_multiple_of(1 << 30) => format!("{}GiB", value >> 30),
            Form::Rate | Form::Size(_) if value.is_multiple_of(1 << 20) => format!("{}MiB", value >> 20),
            Form::Rate | Form::Size(_) => format!("{value}B"),
            Form::Age if value == 0 => "forever".to_owned(),
            // Days are easier to compare than weeks and years.
            Form::Age | Form::Time(..) if value > 0 && value.is_multiple_of(DAY_MS) => format!("{}d", value / DAY_MS),
            Form::Age | Form::Time(..) => format_duration_ms(value),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_come_back_as_they_were_written() {
        use Setting as S;
        for (setting, text, value, again) in [
            (S::RetentionLogs, "14d", 14 * DAY_MS, "14d"),
            (S::RetentionLogs, "2w", 14 * DAY_MS, "14d"),
            (S::RetentionMetrics, "36h", 36 * HOUR_MS, "1d12h"),
            (S::RetentionTraces, "forever", 0, "forever"),
            (S::RetentionTraces, "36500d", AGE_MS_MAX, "36500d"),
            (S::RetentionDelay, "0s", 0, "0s"),
            (S::ReplicationFactor, "5", 5, "5"),
            (S::BalanceMode, "repair", 1, "repair"),
            (S::AccessMode, "required", 2, "required"),
            (S::BalanceHours, "always", 0, "always"),
            (S::BalanceHours, "22:00 - 06:30", 1 + 22 * 60 * 1440 + 390, "22:00-06:30"),
            (S::BalanceRate, "64MiB", 64 << 20, "64MiB"),
            (S::BalanceRate, "16KiB", 16 << 10, "16384B"),
            (S::SplitBytes, "64MiB", 64 << 20, "64MiB"),
            (S::SplitLoad, "off", 0, "off"),
            (S::BalanceRate, "default", 0, "default"),
            (S::BalanceBegin, "15%", 15, "15%"),
            (S::BalanceRest, "30m", HOUR_MS / 2, "30m"),
        ] {
            assert_eq!(setting.parse(text, false), Ok(Some(value)), "{text}");
            assert_eq!(setting.text(value), again);
            assert_eq!(setting.parse(again, false), Ok(Some(value)));
            assert_eq!(S::from_name(setting.name()), Ok(setting));
        }
        assert_eq!(S::RetentionLogs.parse("default", true), Ok(None));
    }

    #[test]
    fn small_values_are_taken_with_a_warning() {
        for (setting, small, usual) in [
            (Setting::SplitBytes, ["1", "32MiB"], ["64MiB", "off"]),
            (Setting::SplitLoad, ["32", "512KiB"], ["1MiB", "off"]),
            (Setting::BalanceRate, ["1000B", "8KiB"], ["16KiB", "default"]),
        ] {
            let warns = |text| setting.warning(setting.parse(text, false).unwrap().unwrap()).is_some();
            assert_eq!((small.map(warns), usual.map(warns)), ([true; 2], [false; 2]), "{setting:?}");
        }
    }

    #[test]
    fn refusals_name_the_setting_and_what_it_takes() {
        use Setting as S;
        for (setting, text, part) in [
            (S::RetentionLogs, "14", "retention.logs: \"14\" is not a duration"),
            (S::RetentionLogs, "0s", "from 1s to 36500d"),
            (S::RetentionLogs, "101y", "36500d"),
            (S::RetentionLogs, "-1d", "such as 14d"),
            (S::RetentionLogs, "", "\"\""),
            (S::RetentionLogs, "default", "the cluster needs a value"),
            (S::RetentionDelay, "31d", "of up to 30d"),
            (S::RetentionDelay, "forever", "such as 1h"),
            (S::ReplicationFactor, "2", "1, 3 or 5"),
            (S::BalanceMode, "on", "off, repair, full"),
            (S::BalanceHours, "22-6", "such as 22:00-06:00"),
            (S::BalanceHours, "24:00-06:00", "in UTC"),
            (S::BalanceRate, "0", "such as 64MiB"),
            (S::SplitBytes, "0", "such as 64GiB"),
            (S::TierQueryBytes, "32", "at least 1MiB"),
            (S::BalanceBegin, "1%", "from 2% to 100%"),
            (S::BalanceRest, "8d", "of up to 7d"),
            (S::BalanceDead, "0s", "from 1s to 7d"),
        ] {
            let refusal = setting.parse(text, false).unwrap_err().to_string();
            assert!(refusal.contains(part), "{refusal}");
        }
        let unknown = S::from_name("retention.log").unwrap_err().to_string();
        assert!(unknown.contains("\"retention.log\"") && unknown.contains("retention.logs, "), "{unknown}");
    }
}
