//! Settings for the lines and queries of a tenant's logs, under the names of Loki's overrides. Those that are upper bounds
//! are among [`Setting::LIMITS`].
use trine_protocol::log_policy::LogPolicy;

use super::document::{DocumentForm, read_attribute_rules, read_blocked_queries, read_otlp_rules};
use super::limit::LimitForm;
use super::list::{ListForm, NONE, items};
use super::setting::{DAY_MS, Form, SWITCH};
use super::{Row, Setting, SettingValue};

const SERVICE_LABELS: &str = "service,app,application,app_name,name,app_kubernetes_io_name,container,container_name,\
    k8s_container_name,component,workload,job,k8s_job_name";
const LEVEL_FIELDS: &str = "level,LEVEL,Level,log.level,severity,SEVERITY,Severity,SeverityText,lvl,LVL,Lvl,\
    severity_text,Severity_Text,SEVERITY_TEXT";

impl Setting {
    /// Switches, lists and rules for logs. A new cluster's table does not name them.
    pub const LOGS: [Self; 15] = [
        Self::LogsTruncate,
        Self::LogsTruncateMark,
        Self::LogsMetadata,
        Self::LogsRejectOld,
        Self::LogsServiceLabels,
        Self::LogsLevels,
        Self::LogsLevelFields,
        Self::LogsEnforcedLabels,
        Self::LogsRequiredLabels,
        Self::LogsMatchers,
        Self::LogsBlockedQueries,
        Self::LogsOtlpRules,
        Self::LogsSyslogRules,
        Self::LogsStreamRetention,
        Self::LogsCancelPeriod,
    ];

    /// Name, form and default of one of them.
    pub(super) fn logs_row(self) -> Option<(&'static str, Form, u64)> {
        let labels = |default| Form::List(ListForm::Labels, default);
        Some(match self {
            Self::LogsTruncate => ("logs.max_line_size_truncate", SWITCH, 0),
            Self::LogsTruncateMark => ("logs.max_line_size_truncate_identifier", Form::List(ListForm::Mark, NONE), 0),
            Self::LogsMetadata => ("logs.allow_structured_metadata", SWITCH, 1),
            Self::LogsRejectOld => ("logs.reject_old_samples", SWITCH, 1),
            Self::LogsServiceLabels => ("logs.discover_service_name", labels(SERVICE_LABELS), 0),
            Self::LogsLevels => ("logs.discover_log_levels", SWITCH, 1),
            Self::LogsLevelFields => ("logs.log_level_fields", Form::List(ListForm::Attributes, LEVEL_FIELDS), 0),
            Self::LogsEnforcedLabels => ("logs.enforced_labels", labels(NONE), 0),
            Self::LogsRequiredLabels => ("logs.required_labels", labels(NONE), 0),
            Self::LogsMatchers => ("logs.minimum_labels_number", Form::Limit(LimitForm::Count(64)), 0),
            Self::LogsBlockedQueries => ("logs.blocked_queries", Form::Document(DocumentForm::BlockedQueries), 0),
            Self::LogsOtlpRules => ("logs.otlp_config", Form::Document(DocumentForm::Otlp), 0),
            Self::LogsSyslogRules => ("logs.syslog_config", Form::Document(DocumentForm::Syslog), 0),
            Self::LogsStreamRetention => ("logs.retention_stream", Form::Document(DocumentForm::StreamRetention), 0),
            Self::LogsCancelPeriod => ("logs.delete_request_cancel_period", Form::Time(0, 30 * DAY_MS), DAY_MS),
            _ => return None,
        })
    }
}

/// Compiles the values of [`Setting::LOGS`] for one tenant. A setting that the row lacks has its default.
pub(crate) fn log_policy(row: &Row) -> LogPolicy {
    let number = |setting: Setting| row.get(&setting).and_then(SettingValue::number).unwrap_or(setting.first_value());
    let text = |setting: Setting| row.get(&setting).map_or_else(|| setting.text(0), |value| setting.show(value));
    let names = |setting| items(&text(setting)).map(str::to_owned).collect::<Vec<_>>();
    let mark = Some(text(Setting::LogsTruncateMark)).filter(|mark| mark != NONE).unwrap_or_default();
    // Loki takes an empty list of fields for the usual ones.
    let level_fields = Some(names(Setting::LogsLevelFields)).filter(|fields| !fields.is_empty());
    // The table has only documents that were read without an error before.
    LogPolicy {
        truncation_mark: (number(Setting::LogsTruncate) == 1).then_some(mark),
        allows_metadata: number(Setting::LogsMetadata) == 1,
        rejects_old: number(Setting::LogsRejectOld) == 1,
        service_labels: names(Setting::LogsServiceLabels),
        discovers_levels: number(Setting::LogsLevels) == 1,
        level_fields: level_fields.unwrap_or_else(|| items(LEVEL_FIELDS).map(str::to_owned).collect()),
        enforced_labels: names(Setting::LogsEnforcedLabels),
        required_labels: names(Setting::LogsRequiredLabels),
        matchers_min: number(Setting::LogsMatchers),
        blocked_queries: read_blocked_queries(&text(Setting::LogsBlockedQueries)).unwrap_or_default(),
        otlp: read_otlp_rules(&text(Setting::LogsOtlpRules)).unwrap_or_default(),
        stream_retention: Some(text(Setting::LogsStreamRetention))
            .filter(|json| json != NONE)
            .map(|json| (json, number(Setting::RetentionLogs))),
        syslog: read_attribute_rules(&text(Setting::LogsSyslogRules)).unwrap_or_default(),
    }
}

#[cfg(test)]
mod tests {
    use trine_protocol::log_policy::{AttributeRule, Place};

    use super::*;
    use crate::meta::{LimitsSource, SettingsChange, SettingsRows, import_limits};

    const OVERRIDES: &str = r#"
overrides:
  a:
    max_line_size_truncate: true
    max_line_size_truncate_identifier: " [cut]"
    allow_structured_metadata: false
    max_structured_metadata_size: 128KB
    max_structured_metadata_entries_count: 256
    reject_old_samples: false
    reject_old_samples_max_age: 1w
    creation_grace_period: 1h
    discover_service_name: []
    discover_log_levels: false
    log_level_fields: [loglevel]
    enforced_labels: [team]
    required_labels: [app, env]
    minimum_labels_number: 3
    max_query_lookback: 168h
    max_query_range: 1d
    query_timeout: 30s
    blocked_queries:
      - pattern: 'rate\('
        regex: true
        types: filter,metric
      - {hash: 2943214005, types: [limited], query_tags: {source: grafana}}
    otlp_config:
      severity_text_as_label: true
      resource_attributes:
        ignore_defaults: true
        attributes_config:
          - {action: index_label, attributes: [host.name]}
      log_attributes:
        - {action: drop, regex: 'user\..*'}
  b:
    blocked_queries:
    otlp_config: {}
"#;

    #[test]
    fn the_table_and_the_surfaces_have_the_same_defaults() {
        assert_eq!(log_policy(&Row::new()), LogPolicy::default());
    }

    #[test]
    fn lokis_overrides_are_imported_whole() {
        let found = import_limits(OVERRIDES, None).unwrap();
        assert_eq!(found.unused, Vec::<String>::new());
        let rows = SettingsRows::default().with(&SettingsChange::parse_all(None, [], &found.tenants).unwrap());
        let logs = log_policy(&rows.tenants["a"]);
        assert_eq!(logs.truncation_mark.as_deref(), Some(" [cut]"));
        assert!(!logs.allows_metadata && !logs.rejects_old && !logs.discovers_levels);
        assert_eq!((logs.service_labels.len(), logs.matchers_min), (0, 3));
        assert_eq!(
            [logs.level_fields, logs.enforced_labels, logs.required_labels].concat(),
            ["loglevel", "team", "app", "env"]
        );
        let [by_text, by_hash] = &logs.blocked_queries[..] else { panic!("{:?}", logs.blocked_queries) };
        assert!(by_text.text.as_ref().is_some_and(|text| text.matches("sum(\n rate({a=\"b\"}[1m])\n)")));
        assert_eq!((by_text.types.len(), by_hash.hash, by_hash.tags.len()), (2, 2_943_214_005, 1));
        assert!(
            logs.otlp.ignores_defaults
                && logs.otlp.severity_is_label
                && logs.otlp.resource[0].names.matches("host.name")
        );
        let AttributeRule { place: Place::Nowhere, names } = &logs.otlp.record[0] else { panic!("no drop") };
        assert_eq!(["user.id", "the.user.id"].map(|name| names.matches(name)), [true, false]);
        assert_eq!(rows.get(Some("a"), Setting::LogsMetadataBytes), 128 << 10);
        assert_eq!(rows.text(Some("b"), Setting::LogsBlockedQueries), NONE);
    }

    #[test]
    fn each_value_that_is_shown_can_be_set_again() {
        let found = import_limits(OVERRIDES, None).unwrap();
        let rows = SettingsRows::default().with(&SettingsChange::parse_all(None, [], &found.tenants).unwrap());
        for (setting, tenant) in Setting::limits().flat_map(|setting| [(setting, "a"), (setting, "other")]) {
            let text = rows.text(Some(tenant), setting);
            let change = SettingsChange::parse(Some("new"), [(setting.name(), text.as_str())]).unwrap();
            assert_eq!(rows.with(&change).text(Some("new"), setting), text, "{}", setting.name());
        }
    }

    #[test]
    fn keys_that_mimir_has_too_do_not_make_a_file_lokis() {
        let file = "overrides: {a: {ingestion_rate: 1, creation_grace_period: 1m, max_query_lookback: 1d}}";
        for source in [None, Some(LimitsSource::Mimir)] {
            let found = import_limits(file, source).unwrap();
            assert_eq!((found.tenants["a"].len(), found.unused.len()), (1, 2));
        }
    }

    #[test]
    fn wrong_values_are_refused_with_their_place() {
        use Setting as S;
        for (setting, text, part) in [
            (S::LogsTruncate, "yes", "false, true"),
            (S::LogsTruncateMark, &"x".repeat(65), "up to 64 bytes"),
            (S::LogsGrace, "2d", "up to 1d"),
            (S::LogsMetadataBytes, "1MB", "from 1 to 524288"),
            (S::LogsRequiredLabels, "service.name", "label names"),
            (S::LogsBlockedQueries, "[{patern: x}]", "patern"),
            (
                S::LogsBlockedQueries,
                "[{}, {pattern: 'a)(b', regex: true}]",
                "blocked_queries: rule 2: error parsing regexp",
            ),
            (S::LogsBlockedQueries, "[{types: metrics}]", "rule 1: unknown type \"metrics\""),
            (S::LogsBlockedQueries, "[{", "line 1"),
            (S::LogsBlockedQueries, &format!("[{{pattern: {}}}]", "x".repeat(5000)), "4096 bytes"),
            (S::LogsOtlpRules, "{log_attributes: [{action: drop}]}", "log_attributes: rule 1: name either"),
            (S::LogsOtlpRules, "{scope_attributes: [{regex: a, attributes: [b]}]}", "scope_attributes: rule 1"),
            (S::LogsSyslogRules, "[{action: label, regex: a}]", "index_label"),
            (S::LogsSyslogRules, "{action: drop}", "sequence"),
        ] {
            let refusal = SettingsChange::parse(Some("a"), [(setting.name(), text)]).unwrap_err().to_string();
            assert!(refusal.starts_with(setting.name()) && refusal.contains(part), "{refusal}");
        }
    }
}
