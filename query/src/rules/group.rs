//! Rule groups, as rule files and the rulers' APIs have them.
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use serde::de::{self, Deserializer, Unexpected, Visitor};
use serde::{Deserialize, Serialize, Serializer};
use serde_saphyr::Spanned;

use crate::go::{template, yaml};
use crate::promql::{format_duration_ms, parse_duration_ms};
use crate::{across, fragment, logql, promql};

/// Language of a group's expressions.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Deserialize, Serialize)]
pub enum Language {
    PromQl,
    LogQl,
}

/// One group: its rules are evaluated together, each one after those before it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Group {
    pub name: String,
    /// `None`: the configuration's evaluation interval.
    pub interval_ms: Option<u64>,
    pub query_offset_ms: Option<u64>,
    /// Whether the offset was given as Mimir's `evaluation_delay`. Terraform plans a change unless it reads that name back.
    pub is_evaluation_delay: bool,
    /// Most alerts or series of a rule; 0 is no limit.
    pub limit: usize,
    /// Labels of all results, unless a rule has its own.
    pub labels: BTreeMap<String, String>,
    pub rules: Vec<Rule>,
}

/// One rule.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rule {
    pub kind: Kind,
    pub expr: String,
    /// Labels of the results. Those of an alert are templates.
    pub labels: BTreeMap<String, String>,
    /// Line of the rule in its file, from 1; 0 for a rule from elsewhere.
    pub line: u64,
}

/// Purpose of a rule.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Kind {
    /// Stores the results as series of this name.
    Record(String),
    Alert(Alert),
}

/// An alerting rule besides what every rule has.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Alert {
    pub name: String,
    /// Time for which the expression must hold before the alert fires.
    pub for_ms: u64,
    /// Time for which the alert goes on firing after the expression held last.
    pub keep_firing_for_ms: u64,
    /// Templates.
    pub annotations: BTreeMap<String, String>,
}

impl Rule {
    /// Name of the series or alert.
    pub fn name(&self) -> &str {
        match &self.kind {
            Kind::Record(name) => name,
            Kind::Alert(alert) => &alert.name,
        }
    }

    /// Time in ms for which earlier results decide whether its alerts fire.
    pub fn history_ms(&self) -> u64 {
        match &self.kind {
            Kind::Record(_) => 0,
            Kind::Alert(alert) => alert.for_ms.saturating_add(alert.keep_firing_for_ms),
        }
    }
}

/// Departures from the format that are allowed in a file.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ReadOptions {
    pub ignore_unknown_fields: bool,
    /// Leaves filters across signals to the cluster, in which their names may be plain labels.
    pub ignore_filters: bool,
}

/// Reads the groups of a rule file. All errors are returned, in the order of the file; none if the file is right.
pub fn read_file(text: &str, language: Language, options: ReadOptions) -> Result<Vec<Group>, Vec<yaml::Error>> {
    let file: RawFile = if options.ignore_unknown_fields {
        yaml::read_lenient(text).map_err(|error| vec![error])?
    } else {
        match yaml::read_all(text) {
            (Some(file), errors) if errors.is_empty() => file,
            (_, errors) => return Err(errors),
        }
    };
    let mut errors = Vec::new();
    let check = if options.ignore_filters { check_expression } else { check_with_filters };
    let mut names = BTreeSet::new();
    let mut groups = Vec::with_capacity(file.groups.len());
    for raw in file.groups {
        let place = place_of(&raw);
        if !names.insert(raw.value.name.clone()) {
            let message = format!("groupname: {:?} is repeated in the same file", raw.value.name);
            errors.push(yaml::Error::new(place, message));
        }
        groups.push(group_of(raw.value, place, language, check, &mut errors));
    }
    if errors.is_empty() { Ok(groups) } else { Err(errors) }
}

/// Reads one group, as the rulers' APIs take it. Errors as [`read_file`].
pub fn read_group(text: &str, language: Language) -> Result<Group, ReadGroupError> {
    read_checked(text, language, check_with_filters)
}

/// Reads a group that a cluster has stored. A wrong filter across signals fails only its own rule, at each evaluation,
/// because 0.2.0 took the names of filters for ordinary labels.
pub fn read_stored_group(text: &str, language: Language) -> Result<Group, ReadGroupError> {
    read_checked(text, language, check_expression)
}

/// Says why an expression is refused.
type Check = fn(&str, Language) -> Result<(), String>;

fn read_checked(text: &str, language: Language, check: Check) -> Result<Group, ReadGroupError> {
    let raw: Spanned<RawGroup> = yaml::read(text).map_err(ReadGroupError::Yaml)?;
    let mut errors = Vec::new();
    let place = place_of(&raw);
    let group = group_of(raw.value, place, language, check, &mut errors);
    if errors.is_empty() { Ok(group) } else { Err(ReadGroupError::Rules(errors)) }
}

/// Reason for refusing a group that a client sent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ReadGroupError {
    /// The text is no YAML of a group.
    Yaml(yaml::Error),
    /// The group has rules that cannot be evaluated.
    Rules(Vec<yaml::Error>),
}

impl Group {
    /// Writes the group as YAML, as [`read_group`] reads it.
    pub fn to_yaml(&self) -> Result<String, yaml::Error> {
        yaml::write(self)
    }
}

impl Serialize for Group {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let Self { name, interval_ms, query_offset_ms, is_evaluation_delay, limit, labels, rules } = self;
        let rule = |rule: &Rule| {
            let Rule { kind, expr, labels, line: _ } = rule;
            let mut raw = RawRule { expr: Some(expr.clone()), labels: labels.clone(), ..RawRule::default() };
            match kind {
                Kind::Record(name) => raw.record = Some(name.clone()),
                Kind::Alert(alert) => {
                    raw.alert = Some(alert.name.clone());
                    raw.for_ = some(alert.for_ms);
                    raw.keep_firing_for = some(alert.keep_firing_for_ms);
                    raw.annotations = alert.annotations.clone();
                }
            }
            raw
        };
        RawGroupOut {
            name,
            interval: interval_ms.map(Duration),
            query_offset: query_offset_ms.filter(|_| !is_evaluation_delay).map(Duration),
            evaluation_delay: query_offset_ms.filter(|_| *is_evaluation_delay).map(Duration),
            limit: *limit,
            labels,
            rules: rules.iter().map(rule).collect(),
        }
        .serialize(serializer)
    }
}

fn some(ms: u64) -> Option<Duration> {
    (ms > 0).then_some(Duration(ms))
}

/// A duration in Prometheus' spelling, in ms.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Duration(pub u64);

impl<'de> Deserialize<'de> for Duration {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Text;
        impl Visitor<'_> for Text {
            type Value = Duration;
            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("a duration such as 5m")
            }
            fn visit_str<E: de::Error>(self, text: &str) -> Result<Duration, E> {
                if text == "0" {
                    return Ok(Duration(0));
                }
                parse_duration_ms(text).map(Duration).map_err(|error| match likely_duration(text) {
                    Some(likely) => E::custom(format!("{error}, did you mean {likely:?}?")),
                    None => E::custom(error),
                })
            }
        }
        deserializer.deserialize_str(Text)
    }
}

/// The duration that a number without a unit, or with a unit in words, probably stands for.
fn likely_duration(text: &str) -> Option<String> {
    let (number, word) = text.split_at(text.bytes().take_while(u8::is_ascii_digit).count());
    let unit = match word.trim().to_lowercase().trim_end_matches('s') {
        "" | "sec" | "second" => 's',
        "min" | "minute" => 'm',
        "hr" | "hour" => 'h',
        "day" => 'd',
        _ => return None,
    };
    Some(format!("{number}{unit}")).filter(|likely| parse_duration_ms(likely).is_ok())
}

impl Serialize for Duration {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&format_duration_ms(self.0))
    }
}

/// Reads a field that clients may set to null, as Go's programs do.
fn nullable<'de, D: Deserializer<'de>, T: Default + Deserialize<'de>>(deserializer: D) -> Result<T, D::Error> {
    Option::deserialize(deserializer).map(Option::unwrap_or_default)
}

/// Reads a list without its empty items, as Go's programs do.
fn items<'de, D: Deserializer<'de>, T: Deserialize<'de>>(deserializer: D) -> Result<Vec<T>, D::Error> {
    let items: Vec<Option<T>> = nullable(deserializer)?;
    Ok(items.into_iter().flatten().collect())
}

/// Reads a group's limit. A negative one is no limit, and Helm writes a large one as `1e+06`.
fn limit<'de, D: Deserializer<'de>>(deserializer: D) -> Result<usize, D::Error> {
    struct Number;
    impl Visitor<'_> for Number {
        type Value = usize;
        fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            f.write_str("a number of alerts or series, or 0 for no limit")
        }
        fn visit_unit<E: de::Error>(self) -> Result<usize, E> {
            Ok(0)
        }
        fn visit_u64<E: de::Error>(self, number: u64) -> Result<usize, E> {
            Ok(usize::try_from(number).unwrap_or(usize::MAX))
        }
        fn visit_i64<E: de::Error>(self, number: i64) -> Result<usize, E> {
            self.visit_u64(u64::try_from(number).unwrap_or(0))
        }
        fn visit_f64<E: de::Error>(self, number: f64) -> Result<usize, E> {
            if number.is_finite() {
                Ok(number as usize)
            } else {
                Err(E::invalid_value(Unexpected::Float(number), &self))
            }
        }
        fn visit_str<E: de::Error>(self, text: &str) -> Result<usize, E> {
            let number = text.parse().map_err(|_| E::invalid_value(Unexpected::Str(text), &self))?;
            self.visit_i64(number)
        }
    }
    deserializer.deserialize_any(Number)
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct RawFile {
    #[serde(deserialize_with = "items")]
    groups: Vec<Spanned<RawGroup>>,
    /// Files of `mimirtool` and `lokitool` name the namespace that their groups belong to.
    #[serde(rename = "namespace")]
    _namespace: String,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct RawGroup {
    name: String,
    interval: Option<Duration>,
    query_offset: Option<Duration>,
    #[serde(deserialize_with = "limit")]
    limit: usize,
    #[serde(deserialize_with = "nullable")]
    labels: BTreeMap<String, String>,
    #[serde(deserialize_with = "items")]
    rules: Vec<Spanned<RawRule>>,
    /// Older name of `query_offset` in Mimir.
    evaluation_delay: Option<Duration>,
    /// Mimir only. Trine's evaluation times depend on the group alone.
    #[serde(rename = "align_evaluation_time_on_interval")]
    _align: bool,
    /// Mimir only: tenants that the group reads.
    source_tenants: Vec<String>,
}

#[derive(Serialize)]
struct RawGroupOut<'g> {
    name: &'g str,
    #[serde(skip_serializing_if = "Option::is_none")]
    interval: Option<Duration>,
    #[serde(skip_serializing_if = "Option::is_none")]
    query_offset: Option<Duration>,
    #[serde(skip_serializing_if = "Option::is_none")]
    evaluation_delay: Option<Duration>,
    #[serde(skip_serializing_if = "is_zero")]
    limit: usize,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    labels: &'g BTreeMap<String, String>,
    rules: Vec<RawRule>,
}

#[derive(Debug, Default, Deserialize, Serialize)]
#[serde(default, deny_unknown_fields)]
struct RawRule {
    #[serde(skip_serializing_if = "Option::is_none")]
    record: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    alert: Option<String>,
    expr: Option<String>,
    #[serde(rename = "for", skip_serializing_if = "Option::is_none")]
    for_: Option<Duration>,
    #[serde(skip_serializing_if = "Option::is_none")]
    keep_firing_for: Option<Duration>,
    #[serde(deserialize_with = "nullable", skip_serializing_if = "BTreeMap::is_empty")]
    labels: BTreeMap<String, String>,
    #[serde(deserialize_with = "nullable", skip_serializing_if = "BTreeMap::is_empty")]
    annotations: BTreeMap<String, String>,
}

#[expect(clippy::trivially_copy_pass_by_ref, reason = "serde passes a reference")]
fn is_zero(value: &usize) -> bool {
    *value == 0
}

fn place_of<T>(raw: &Spanned<T>) -> (u64, u64) {
    (raw.referenced.line(), raw.referenced.column())
}

fn group_of(
    raw: RawGroup,
    place: (u64, u64),
    language: Language,
    check: Check,
    errors: &mut Vec<yaml::Error>,
) -> Group {
    let RawGroup { name, interval, query_offset, limit, labels, rules, evaluation_delay, _align, source_tenants } = raw;
    if !source_tenants.is_empty() {
        errors.push(yaml::Error::new(place, format!("group {name:?}: source_tenants is not supported")));
    }
    if name.is_empty() {
        errors.push(yaml::Error::new(place, "Groupname must not be empty"));
    }
    if let Some(label) = labels.keys().find(|label| !is_label(label)) {
        errors.push(yaml::Error::new(place, format!("group {name:?}: invalid label name: {label}")));
    }
    let mut out = Vec::with_capacity(rules.len());
    for (position, raw) in rules.into_iter().enumerate() {
        let place = place_of(&raw);
        match rule_of(raw.value, place.0, language, check) {
            Ok(rule) => out.push(rule),
            Err((rule, whys)) => {
                errors.extend(whys.into_iter().map(|why| {
                    yaml::Error::new(place, format!("group {name:?}, rule {}, {rule:?}: {why}", position + 1))
                }))
            }
        }
    }
    Group {
        name,
        interval_ms: interval.map(|d| d.0).filter(|ms| *ms > 0),
        is_evaluation_delay: query_offset.is_none() && evaluation_delay.is_some(),
        query_offset_ms: query_offset.or(evaluation_delay).map(|d| d.0),
        limit,
        labels,
        rules: out,
    }
}

/// The rule, or its name and all that is wrong with it.
fn rule_of(raw: RawRule, line: u64, language: Language, check: Check) -> Result<Rule, (String, Vec<String>)> {
    let RawRule { record, alert, expr, for_, keep_firing_for, labels, annotations } = raw;
    let (record, alert) = (record.filter(|name| !name.is_empty()), alert.filter(|name| !name.is_empty()));
    let name = record.clone().or_else(|| alert.clone()).unwrap_or_default();
    let mut whys = Vec::new();
    match (&record, &alert) {
        (Some(_), Some(_)) => whys.push("only one of 'record' and 'alert' must be set".to_owned()),
        (None, None) => whys.push("one of 'record' or 'alert' must be set".to_owned()),
        _ => {}
    }
    let expr = expr.unwrap_or_default();
    if expr.trim().is_empty() {
        whys.push("field 'expr' must be set in rule".to_owned());
    } else if let Err(why) = check(&expr, language) {
        whys.push(format!("could not parse expression: {why}"));
    }
    if let Some(record) = &record {
        for (field, is_set) in [
            ("annotations", !annotations.is_empty()),
            ("for", for_.is_some_and(|d| d.0 > 0)),
            ("keep_firing_for", keep_firing_for.is_some_and(|d| d.0 > 0)),
        ] {
            if is_set {
                whys.push(format!("invalid field '{field}' in recording rule"));
            }
        }
        let is_known = language == Language::PromQl || is_plain_name(record, true);
        if record.contains(['{', '}', '"', '\n']) || !is_known {
            whys.push(format!("invalid recording rule name: {record}"));
        }
    }
    let is_right = |label: &str| is_label(label) && (language == Language::PromQl || is_plain_name(label, false));
    whys.extend(labels.keys().filter(|l| !is_right(l)).map(|l| format!("invalid label name: {l}")));
    whys.extend(annotations.keys().filter(|a| a.is_empty()).map(|_| "invalid annotation name: ".to_owned()));
    if let Some(alert) = &alert {
        for (kind, texts) in [("label", &labels), ("annotation", &annotations)] {
            for (name, text) in texts {
                if let Err(why) = template::check_alert(alert, text) {
                    whys.push(format!("{kind} {name:?}: {why}"));
                }
            }
        }
    }
    if !whys.is_empty() {
        return Err((name, whys));
    }
    let kind = match alert {
        Some(name) => Kind::Alert(Alert {
            name,
            for_ms: for_.unwrap_or_default().0,
            keep_firing_for_ms: keep_firing_for.unwrap_or_default().0,
            annotations,
        }),
        None => Kind::Record(name),
    };
    Ok(Rule { kind, expr, labels, line })
}

/// Says why an expression has no instant vector or scalar as its result.
fn check_expression(expr: &str, language: Language) -> Result<(), String> {
    match language {
        Language::PromQl => promql::format(expr).map(drop).map_err(|error| error.to_string()),
        Language::LogQl => match logql::parse(expr).map_err(|error| error.to_string())? {
            logql::ast::Expr::Metric(_) => Ok(()),
            logql::ast::Expr::Log(_) => Err("a log query is not a metric query".to_owned()),
        },
    }
}

fn check_with_filters(expr: &str, language: Language) -> Result<(), String> {
    check_expression(expr, language)?;
    let language = match language {
        Language::PromQl => fragment::Language::PromQl,
        Language::LogQl => fragment::Language::LogQl,
    };
    across::check(language, expr).map_err(|error| error.to_string())
}

/// Whether a rule may set a label of this name.
fn is_label(name: &str) -> bool {
    !name.is_empty() && name != "__name__"
}

/// Whether a name has only the characters that Loki's ruler allows.
fn is_plain_name(name: &str, has_colons: bool) -> bool {
    let is_part = |c: char| c.is_ascii_alphanumeric() || c == '_' || has_colons && c == ':';
    !name.starts_with(|c: char| c.is_ascii_digit()) && !name.is_empty() && name.chars().all(is_part)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stored_group_loads_despite_a_wrong_filter() {
        let text = "name: g\nrules: [{record: a, expr: 'up{__logql__=~`a`}'}]";
        assert!(read_group(text, Language::PromQl).is_err());
        assert_eq!(read_stored_group(text, Language::PromQl).unwrap().rules.len(), 1);
    }

    #[test]
    fn nulls_are_empty_and_log_rules_have_plain_names() {
        let text =
            "name: g\nlimit: null\nlabels: ~\nrules:\n- {record: a, expr: up, labels: null, annotations: null}\n";
        let group = read_group(text, Language::PromQl).unwrap();
        assert_eq!((group.rules.len(), group.limit), (1, 0));
        assert!(read_group("name: g\nrules: null\n", Language::PromQl).is_ok());
        let logs = |name: &str, label: &str| {
            let expr = "sum(rate({a=\"b\"}[1m]))";
            let text = format!("name: g\nrules: [{{record: '{name}', expr: '{expr}', labels: {{'{label}': x}}}}]");
            (
                read_group(&text, Language::LogQl).is_ok(),
                read_group(&text.replace(expr, "up"), Language::PromQl).is_ok(),
            )
        };
        assert_eq!(
            (logs("a:b", "c"), logs("a b", "c"), logs("a:b", "a-b")),
            ((true, true), (false, true), (false, true))
        );
    }

    #[test]
    fn limits_are_numbers_as_go_reads_them() {
        let limit = |text: &str| read_group(&format!("name: g\nlimit: {text}\n"), Language::PromQl).map(|g| g.limit);
        for (text, expected) in [("-1", 0), ("", 0), ("7", 7), ("0x10", 16), ("1e+06", 1_000_000), ("10.0", 10)] {
            assert_eq!(limit(text), Ok(expected), "{text}");
        }
        let Err(ReadGroupError::Yaml(error)) = limit("many") else { panic!("a word is no limit") };
        assert!(error.message.contains("or 0 for no limit") && error.line > 0, "{error}");
    }

    #[test]
    fn empty_items_are_skipped() {
        let text = "groups:\n-\n- name: g\n  rules:\n  -\n  - {record: a, expr: up}\n  - # alert: b\n  - null\n  -\n";
        let groups = read_file(text, Language::PromQl, ReadOptions::default()).unwrap();
        let rules: Vec<Vec<_>> = groups.iter().map(|g| g.rules.iter().map(|r| (r.name(), r.line)).collect()).collect();
        assert_eq!(rules, [[("a", 6)]]);
        assert!(read_group("name: g\nrules: [{}]\n", Language::PromQl).is_err(), "a rule without fields is an error");
    }

    const FILE: &str = r#"
groups:
  - name: api
    interval: 30s
    limit: 10
    labels: {team: web}
    rules:
      - record: job:errors:rate5m
        expr: sum by (job) (rate(errors_total[5m]))
        labels: {version: 3.20}
      - alert: Errors
        expr: job:errors:rate5m > 1
        for: 10m
        keep_firing_for: 5m
        labels: {severity: page}
        annotations:
          summary: '{{ $labels.job }} has errors'
"#;

    #[test]
    fn a_file_is_read_and_written_again() {
        let groups = read_file(FILE, Language::PromQl, ReadOptions::default()).unwrap();
        let [group] = groups.as_slice() else { panic!("{groups:?}") };
        assert_eq!((group.interval_ms, group.limit, group.rules.len()), (Some(30_000), 10, 2));
        assert_eq!(group.rules[0].labels["version"], "3.20");
        assert_eq!((group.rules[0].line, group.rules[1].line), (8, 11));
        let Kind::Alert(alert) = &group.rules[1].kind else { panic!("no alert") };
        assert_eq!((alert.for_ms, alert.keep_firing_for_ms), (600_000, 300_000));

        let text = group.to_yaml().unwrap();
        let mut again = read_group(&text, Language::PromQl).unwrap();
        again.rules.iter_mut().zip(&group.rules).for_each(|(rule, before)| rule.line = before.line);
        assert_eq!(again, *group, "{text}");
    }

    #[test]
    fn errors_name_the_group_the_rule_and_the_line() {
        let check = |rule: &str, expected: &str| {
            let text = format!("groups:\n- name: g\n  rules:\n  - {rule}\n");
            let errors = read_file(&text, Language::PromQl, ReadOptions::default()).unwrap_err();
            assert!(errors[0].message.contains(expected), "{rule}: {errors:?}");
            assert_eq!(errors[0].line, 4, "{rule}: {errors:?}");
        };
        check("{expr: up}", "group \"g\", rule 1, \"\": one of 'record' or 'alert' must be set");
        check("{record: a, alert: b, expr: up}", "only one of 'record' and 'alert' must be set");
        check("{record: a}", "field 'expr' must be set in rule");
        check("{record: a, expr: 'sum(up'}", "\"a\": could not parse expression: ");
        check("{record: a, expr: up, for: 5m}", "invalid field 'for' in recording rule");
        check("{record: a, expr: up, labels: {__name__: b}}", "invalid label name: __name__");
        check("{alert: a, exp: up}", "unknown field \"exp\", did you mean \"expr\"?");
        check("{alert: a, expr: up, for: soon}", "unknown unit \"soon\" in duration \"soon\"");
        check("{alert: a, expr: up, labels: {b: '{{ nothing }}'}}", "label \"b\": ");
        let twice = "groups:\n- name: g\n  rules: []\n- name: g\n  rules: []\n";
        let errors = read_file(twice, Language::PromQl, ReadOptions::default()).unwrap_err();
        assert_eq!(errors[0].to_string(), "line 4, column 3: groupname: \"g\" is repeated in the same file");
    }

    #[test]
    fn unknown_fields_can_be_ignored() {
        let text =
            "groups:\n- name: g\n  extra:\n  - a: 1\n  rules:\n  - more: |\n      x\n    record: a\n    expr: up\n";
        assert!(read_file(text, Language::PromQl, ReadOptions::default()).is_err());
        let groups =
            read_file(text, Language::PromQl, ReadOptions { ignore_unknown_fields: true, ignore_filters: false })
                .unwrap();
        assert_eq!(groups[0].rules[0].name(), "a");
    }
}
