//! Limits per tenant: names as in Mimir, Loki and Tempo behind the signal, and the values that each one takes.
use trine_query::promql::{format_duration_ms, parse_duration_ms};

use super::Setting;

const KIB: u64 = 1 << 10;
const MIB: u64 = 1 << 20;
/// Largest number of samples, series or bytes a second: far beyond what a cluster takes, so a larger one is a mistake.
const COUNT_MAX: u64 = 1_000_000_000_000;
/// Longest name and value of a label.
const TEXT_BYTES_MAX: u64 = 64 << 10;
/// Longest log line: with its labels and metadata it must fit into a part.
const LINE_BYTES_MAX: u64 = 900 << 10;
/// Most structured metadata of a line: bytes and pairs.
const METADATA_BYTES_MAX: u64 = 512 << 10;
const METADATA_ENTRIES_MAX: u64 = 1024;
/// Longest time by which a line may lie in the future. No stream of any tenant begins to spread before the newest line.
const GRACE_MS_MAX: u64 = 86_400_000;
const RANGE_MS_MAX: u64 = 100 * 365 * 86_400_000;
const OFF: &str = "off";
/// Similarity from which on a name is offered in place of another one.
const NEAR: f64 = 0.85;

/// Values that a limit takes. 0 stands for off.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum LimitForm {
    /// A number up to this one.
    Count(u64),
    /// Bytes up to this number. Units count in steps of 1,024, as in Loki's and Mimir's files.
    Bytes(u64),
    /// Megabytes of 2^20 bytes, as in Loki's files. The value has bytes.
    Megabytes,
    /// A duration. The value has ms.
    Range,
    /// A duration up to this number of ms.
    Time(u64),
}

impl LimitForm {
    pub(super) fn expected(self) -> String {
        match self {
            Self::Count(most) => format!("a number from 1 to {most}, nor `{OFF}`"),
            Self::Bytes(most) => format!("a number of bytes from 1 to {most}, such as 256KB, nor `{OFF}`"),
            Self::Megabytes => format!("a number of megabytes, such as 4 or 0.5, nor `{OFF}`"),
            Self::Range => format!("a duration, such as 30d, nor `{OFF}`"),
            Self::Time(most) => format!("a duration of up to {}, nor `{OFF}`", format_duration_ms(most)),
        }
    }

    pub(super) fn parse(self, text: &str) -> Option<u64> {
        if [OFF, "0", "0s"].contains(&text) {
            return Some(0);
        }
        let bytes_max = COUNT_MAX * MIB;
        let (value, most) = match self {
            Self::Count(most) => (whole(text)?, most),
            Self::Bytes(most) => (bytes(text)?, most),
            Self::Megabytes => {
                (text.parse().ok().and_then(|mb: f64| rounded(mb * MIB as f64)).or_else(|| bytes(text))?, bytes_max)
            }
            Self::Range => (parse_duration_ms(text).ok()?, RANGE_MS_MAX),
            Self::Time(most) => (parse_duration_ms(text).ok()?, most),
        };
        (1..=most).contains(&value).then_some(value)
    }

    /// Inverse of reading a value.
    pub(super) fn text(self, value: u64) -> String {
        match self {
            _ if value == 0 => OFF.to_owned(),
            Self::Count(_) => value.to_string(),
            Self::Bytes(_) if value.is_multiple_of(MIB) => format!("{}MB", value / MIB),
            Self::Bytes(_) if value.is_multiple_of(KIB) => format!("{}KB", value / KIB),
            Self::Bytes(_) => value.to_string(),
            Self::Megabytes => {
                let mb = value as f64 / MIB as f64;
                // The shortest text that gives the same bytes.
                let texts = (0..=9usize).map(|digits| format!("{mb:.digits$}"));
                texts.into_iter().find(|text| self.parse(text) == Some(value)).unwrap_or_else(|| mb.to_string())
            }
            Self::Range | Self::Time(_) => format_duration_ms(value),
        }
    }
}

/// A number as YAML files have them, `1e+06` included.
fn whole(text: &str) -> Option<u64> {
    text.parse().ok().or_else(|| rounded(text.parse().ok()?))
}

fn rounded(number: f64) -> Option<u64> {
    (number.is_finite() && number > 0.0 && number < u64::MAX as f64).then(|| (number.round() as u64).max(1))
}

fn bytes(text: &str) -> Option<u64> {
    let at = text.find(|c: char| c.is_ascii_alphabetic()).filter(|at| *at > 0);
    let Some(at) = at else { return whole(text) };
    let scale = match text[at..].to_ascii_lowercase().as_str() {
        "b" => 1,
        "k" | "kb" | "kib" => KIB,
        "m" | "mb" | "mib" => MIB,
        "g" | "gb" | "gib" => KIB * MIB,
        // Such as 1e+06.
        _ => return whole(text),
    };
    rounded(text[..at].trim_end().parse::<f64>().ok()? * scale as f64)
}

/// Ends a sentence, with the setting whose name is nearest to a wrong one.
pub(super) fn nearest_hint(name: &str) -> String {
    let all = Setting::every().map(Setting::name);
    let near = all.map(|known| (strsim::jaro_winkler(known, name), known)).filter(|(near, _)| *near >= NEAR);
    // The originals' names have no signal in front.
    let same_key =
        Setting::limits().map(Setting::name).find(|known| known.split_once('.').is_some_and(|(_, key)| key == name));
    let nearest = near.max_by(|a, b| a.0.total_cmp(&b.0)).map(|(_, known)| known);
    same_key.or(nearest).map_or_else(|| ".".to_owned(), |known| format!("; did you mean {known:?}?"))
}

impl Setting {
    /// Limits per tenant. All are off in a new cluster, and a new cluster's table does not name them.
    pub const LIMITS: [Self; 34] = [
        Self::MetricsRate,
        Self::MetricsBurst,
        Self::MetricsSeries,
        Self::MetricsSeriesOfMetric,
        Self::MetricsLabels,
        Self::MetricsLabelNameBytes,
        Self::MetricsLabelValueBytes,
        Self::MetricsQueryRange,
        Self::MetricsQuerySeries,
        Self::MetricsQuerySamples,
        Self::MetricsQueryBytes,
        Self::LogsRate,
        Self::LogsBurst,
        Self::LogsStreams,
        Self::LogsLabels,
        Self::LogsLabelNameBytes,
        Self::LogsLabelValueBytes,
        Self::LogsLineBytes,
        Self::LogsMetadataBytes,
        Self::LogsMetadataEntries,
        Self::LogsAge,
        Self::LogsGrace,
        Self::LogsQueryRange,
        Self::LogsQueryLookback,
        Self::LogsQueryInterval,
        Self::LogsQueryTimeout,
        Self::LogsQuerySeries,
        Self::LogsQueryBytes,
        Self::LogsQueryEntries,
        Self::TracesRate,
        Self::TracesBurst,
        Self::TracesSearchRange,
        Self::TracesMetricsRange,
        Self::QueryStrict,
    ];

    /// Name and form of a limit.
    pub(super) fn limit_row(self) -> (&'static str, LimitForm) {
        let count = LimitForm::Count(COUNT_MAX);
        let text_bytes = LimitForm::Count(TEXT_BYTES_MAX);
        match self {
            Self::MetricsRate => ("metrics.ingestion_rate", count),
            Self::MetricsBurst => ("metrics.ingestion_burst_size", count),
            Self::MetricsSeries => ("metrics.max_global_series_per_user", count),
            Self::MetricsSeriesOfMetric => ("metrics.max_global_series_per_metric", count),
            Self::MetricsLabels => ("metrics.max_label_names_per_series", count),
            Self::MetricsLabelNameBytes => ("metrics.max_label_name_length", text_bytes),
            Self::MetricsLabelValueBytes => ("metrics.max_label_value_length", text_bytes),
            Self::MetricsQueryRange => ("metrics.max_total_query_length", LimitForm::Range),
            Self::MetricsQuerySeries => ("metrics.max_fetched_series_per_query", count),
            Self::MetricsQuerySamples => ("metrics.max_samples_per_query", count),
            Self::MetricsQueryBytes => {
                ("metrics.max_estimated_memory_consumption_per_query", LimitForm::Bytes(COUNT_MAX))
            }
            Self::LogsRate => ("logs.ingestion_rate_mb", LimitForm::Megabytes),
            Self::LogsBurst => ("logs.ingestion_burst_size_mb", LimitForm::Megabytes),
            Self::LogsStreams => ("logs.max_global_streams_per_user", count),
            Self::LogsLabels => ("logs.max_label_names_per_series", count),
            Self::LogsLabelNameBytes => ("logs.max_label_name_length", text_bytes),
            Self::LogsLabelValueBytes => ("logs.max_label_value_length", text_bytes),
            Self::LogsLineBytes => ("logs.max_line_size", LimitForm::Bytes(LINE_BYTES_MAX)),
            Self::LogsQueryRange => ("logs.max_query_length", LimitForm::Range),
            Self::LogsMetadataBytes => ("logs.max_structured_metadata_size", LimitForm::Bytes(METADATA_BYTES_MAX)),
            Self::LogsMetadataEntries => {
                ("logs.max_structured_metadata_entries_count", LimitForm::Count(METADATA_ENTRIES_MAX))
            }
            Self::LogsAge => ("logs.reject_old_samples_max_age", LimitForm::Range),
            Self::LogsGrace => ("logs.creation_grace_period", LimitForm::Time(GRACE_MS_MAX)),
            Self::LogsQueryLookback => ("logs.max_query_lookback", LimitForm::Range),
            Self::LogsQueryInterval => ("logs.max_query_range", LimitForm::Range),
            Self::LogsQueryTimeout => ("logs.query_timeout", LimitForm::Range),
            Self::LogsQuerySeries => ("logs.max_query_series", count),
            Self::LogsQueryBytes => ("logs.max_query_bytes_read", LimitForm::Bytes(COUNT_MAX * MIB)),
            Self::LogsQueryEntries => ("logs.max_entries_limit_per_query", count),
            Self::TracesRate => ("traces.ingestion_rate_limit_bytes", LimitForm::Bytes(COUNT_MAX)),
            Self::TracesBurst => ("traces.ingestion_burst_size_bytes", LimitForm::Bytes(COUNT_MAX)),
            Self::TracesSearchRange => ("traces.max_search_duration", LimitForm::Range),
            Self::TracesMetricsRange => ("traces.max_metrics_duration", LimitForm::Range),
            // `Setting::row` has the others.
            _ => ("", count),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_come_back_as_operators_write_them() {
        use Setting as S;
        for (limit, text, value, again) in [
            (S::MetricsRate, "10000", 10_000, "10000"),
            (S::MetricsRate, "1e+06", 1_000_000, "1000000"),
            (S::MetricsRate, "0", 0, "off"),
            (S::LogsRate, "4", 4 << 20, "4"),
            (S::LogsRate, "0.3", 314_573, "0.3"),
            (S::LogsRate, "512KB", 512 << 10, "0.5"),
            (S::LogsLineBytes, "256KB", 256 << 10, "256KB"),
            (S::LogsLineBytes, "262145", 262_145, "262145"),
            (S::TracesRate, "15000000", 15_000_000, "15000000"),
            (S::MetricsQueryRange, "30d", 30 * 86_400_000, "30d"),
            (S::LogsQueryBytes, "1.5GB", 3 << 29, "1536MB"),
        ] {
            assert_eq!(limit.parse(text, true), Ok(Some(value)), "{text}");
            assert_eq!(limit.text(value), again);
            assert_eq!(limit.parse(again, true), Ok(Some(value)));
            assert_eq!(S::from_name(limit.name()), Ok(limit));
        }
        assert_eq!(S::MetricsRate.parse("default", true), Ok(None));
        assert_eq!(S::MetricsRate.parse("default", false), Ok(Some(0)));
        assert!(S::LIMITS.iter().all(|limit| !limit.name().is_empty()));
    }

    #[test]
    fn absurd_values_and_wrong_names_are_refused() {
        use Setting as S;
        for (limit, text) in [
            (S::MetricsRate, "-1"),
            (S::MetricsRate, "1e300"),
            (S::MetricsRate, "NaN"),
            (S::MetricsRate, "10000000000000"),
            (S::MetricsLabelNameBytes, "1000000"),
            (S::LogsRate, "-4"),
            (S::LogsRate, "4 apples"),
            (S::LogsLineBytes, "1GB"),
            (S::LogsQueryRange, "30"),
            (S::TracesRate, ""),
        ] {
            let refusal = limit.parse(text, true).unwrap_err().to_string();
            assert!(refusal.contains(limit.name()) && refusal.contains("nor `off`"), "{refusal}");
        }
        let wrong = S::from_name("metrics.ingestion_rat").unwrap_err().to_string();
        assert!(wrong.contains("did you mean \"metrics.ingestion_rate\"?"), "{wrong}");
        assert!(!S::from_name("zebra").unwrap_err().to_string().contains("did you mean"));
    }
}
