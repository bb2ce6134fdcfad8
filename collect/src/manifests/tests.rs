//! Rules in each form, and the lines of their errors.
use trine_query::rules::group::{Language, ReadOptions, read_file};

use super::*;

const OBJECTS: &str = r#"---
# Source: an empty template
---
kind: PrometheusRule
metadata: {name: a}
spec:
  groups:
  - name: g
    partial_response_strategy: warn
    limit: 3
    rules:
    - alert: One
      expr: |
        up
          == 0
      for: 1m
      labels: {code: 5, 404: "{{ $value }}"}
--- # next
kind: Service
metadata: {name: b}
---
kind: List
items:
- kind: ConfigMap
  metadata: {name: c}
  data:
    notes: "{ no rules"
    r.yml: |
      groups:
      - name: g
        rules:
        - {alert: Two, expr: up, for: 2m}
    quoted: "groups:\n- {name: g, rules: [{alert: Three, expr: up, for: 3m}]}"
---
{"kind": "PrometheusRule", "metadata": {"name": "d"}, "spec": {"groups": [{"name": "g", "rules": [
  {"alert": "Four", "expr": "up", "for": "4m"}]}]}}
---
groups:
- {name: g, rules: [{alert: Five, expr: up, for: 5m}]}
"#;

const VALUES: &str = "
common: &common {expr: up, for: 1m}
defaultRules: {rules: {etcd: true}}
grafana: {alerting: {r.yaml: {apiVersion: 1, groups: [{rules: [{title: t}]}]}}}
additionalPrometheusRulesMap:
  a: {groups: [{name: g, rules: [{alert: One, <<: *common}]}]}
additionalPrometheusRules:
- name: b
  groups: [{name: g, rules: [{alert: Two, expr: up, for: 2m}]}]
serverFiles:
  alerting_rules.yml:
    groups: [{name: g, rules: [{alert: Three, expr: up, for: 3m}]}]
ruler:
  directories:
    fake:
      r.txt: |-
        groups:
        - {name: g, rules: [{alert: Four, expr: up, for: 4m}]}
";

/// Returns the place and the name of each first rule, and the lines of all errors.
fn read(text: &str) -> (Vec<String>, Vec<u64>) {
    let (mut rules, mut lines) = (Vec::new(), Vec::new());
    for found in rule_texts(text).unwrap() {
        match read_file(&found.text, Language::PromQl, ReadOptions::default()) {
            Ok(groups) => rules.extend(groups.iter().map(|group| format!("{} {}", found.name, group.rules[0].name()))),
            Err(errors) => lines.extend(errors.into_iter().map(|error| found.locate(error).line)),
        }
    }
    (rules, lines)
}

#[test]
fn rules_are_found_in_objects_and_in_values() {
    let objects = "PrometheusRule/a.spec One,ConfigMap/c.data.r.yml Two,ConfigMap/c.data.quoted Three,\
                   PrometheusRule/d.spec Four, Five";
    let values = "additionalPrometheusRulesMap.a One,additionalPrometheusRules[0] Two,\
                  serverFiles.alerting_rules.yml Three,ruler.directories.fake.r.txt Four";
    for (text, expected) in [(OBJECTS, objects), (&OBJECTS.replace('\n', "\r\n"), objects), (VALUES, values), ("", "")]
    {
        let (rules, errors) = read(text);
        assert_eq!((rules.join(",").as_str(), errors.len()), (expected, 0), "{errors:?}");
    }
}

#[test]
fn errors_have_their_lines_in_the_file() {
    for text in [OBJECTS, VALUES] {
        let expected: Vec<u64> =
            (1..).zip(text.lines()).filter(|(_, line)| line.contains("for")).map(|(n, _)| n).collect();
        assert_eq!(read(&text.replace("for", "fro")).1, expected);
    }
    assert_eq!(read(&OBJECTS.replace("== 0", "==")).1, [12]);
    assert_eq!(rule_texts("kind: Service\n---\nkind: A\nkind: B\n").unwrap_err().line, 4);
}

#[test]
fn a_file_without_rules_does_not_pass() {
    assert!(rule_texts("kind: Service\n").unwrap_err().message.contains("no object"));
    for text in
        ["kind: PrometheusRule\nspec: {group: []}", "additionalPrometheusRulesMap:\n  a: {rules: []}", "\ngroup: []"]
    {
        assert_eq!(read(text).1, [2], "{text}");
    }
}
