//! Templates of alerts: the texts and errors of Prometheus, and bounds.
use std::collections::BTreeMap;

use super::{AlertScope, Queries, QuerySample, check_alert, expand_alert};

struct Other;

impl Queries for Other {
    fn query(&self, expr: &str) -> Result<Vec<QuerySample>, String> {
        let sample = |instance: &str, value: f64| QuerySample {
            labels: labels(&[("__name__", "other"), ("instance", instance)]),
            value,
        };
        match expr {
            "other" => Ok(vec![sample("z", 1.0), sample("a", 2.0)]),
            "none" => Ok(Vec::new()),
            _ => Err(format!("no series for {expr}")),
        }
    }
}

fn labels(pairs: &[(&str, &str)]) -> BTreeMap<String, String> {
    pairs.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
}

fn expand_value(text: &str, histogram: Option<&str>) -> Result<String, String> {
    let scope = AlertScope {
        labels: &labels(&[("__name__", "up"), ("instance", "b:90"), ("job", "j")]),
        external_labels: &labels(&[("zone", "eu")]),
        external_url: "http://ext/p/x",
        value: 1234.5,
        histogram,
        time_ms: 1_700_000_000_500,
    };
    expand_alert("X", text, &scope, &Other)
}

fn expand(text: &str) -> Result<String, String> {
    expand_value(text, None)
}

/// `cases.txt` holds templates with the texts and errors that `promtool test rules` 2.42 gives for them.
#[test]
fn texts_and_errors_are_those_of_prometheus() {
    let mut wrong = Vec::new();
    for case in include_str!("cases.txt").replace('␤', "\u{1}").split("\n\n") {
        let (template, expected) = case.trim_end_matches('\n').split_once("\n=> ").unwrap();
        let unfold = |text: &str| text.replace('\u{1}', "\n");
        let made = expand(&unfold(template)).unwrap_or_else(|why| {
            why.replace("error executing template __alert_X: template: __alert_X:", "!executing:")
                .replace("error parsing template __alert_X: template: __alert_X:", "!parsing:")
        });
        if made != unfold(expected) {
            wrong.push(format!("{template}\n   {expected}\n   {made}"));
        }
        assert_eq!(check_alert("a", &unfold(template)).is_err(), expected.starts_with("!parsing:"), "{template}");
    }
    assert!(wrong.is_empty(), "{} differ\n{}", wrong.len(), wrong.join("\n"));
}

#[test]
fn newer_functions_and_those_that_promtool_cannot_show() {
    for (template, expected) in [
        ("plain", "plain"),
        ("{{ now }} {{ now | toTime }}", "1.7000000005e+09 2023-11-14 22:13:20.5 +0000 UTC"),
        (
            "{{ toDuration 90 }} {{ (toDuration 5400.5).Hours }} {{ toDuration \"0.25\" }}",
            "1m30s 1.500138888888889 250ms",
        ),
        (
            "{{ toDuration 90 | humanizeDuration }} {{ (toTime 60).Add (toDuration 30) }}",
            "1m 30s 1970-01-01 00:01:30 +0000 UTC",
        ),
        ("{{ externalURL }} {{ pathPrefix }} {{ urlQueryEscape \"a b&c\" }}", "http://ext/p/x /p/x a+b%26c"),
        ("{{ define \"x\" }}<{{ . }}>{{ end }}{{ tmpl \"x\" 5 | toUpper }}", "<5>"),
        ("{{ ((toTime now).In \"America/New_York\").Format \"15:04 MST\" }}", "17:13 EST"),
        ("{{ range 3 }}{{ . }}{{ end }}", "012"),
        ("{{ parseDuration \"-1m30s\" }}", "-90"),
    ] {
        assert_eq!(expand(template).as_deref(), Ok(expected), "{template}");
    }
    assert_eq!(expand_value("{{ $value }} {{ .Value }}", Some("{count:1}")).as_deref(), Ok("{count:1} {count:1}"));
}

#[test]
fn a_refused_template_names_its_line() {
    assert_eq!(check_alert("a", "no template"), Ok(()));
    assert_eq!(check_alert("a", "{{ $value | humanize }}"), Ok(()));
    assert_eq!(
        check_alert("a", "a\n{{ nosuch }}"),
        Err("template: __alert_a:2: function \"nosuch\" not defined".to_owned())
    );
}

#[test]
fn endless_and_huge_templates_end_with_a_reason() {
    let loops = "{{ range 99999 }}{{ range 99999 }}{{ end }}{{ end }}";
    let recursion = "{{ define \"x\" }}{{ template \"x\" . }}{{ end }}{{ template \"x\" . }}";
    let in_functions = "{{ define \"x\" }}{{ tmpl \"x\" . }}{{ end }}{{ tmpl \"x\" . }}";
    let output = "{{ range 99999 }}{{ printf \"%900d\" 1 }}{{ end }}";
    let doubled = "{{ $x := \"ab\" }}{{ range 99 }}{{ $x = print $x $x }}{{ end }}{{ $x }}";
    let shared = "{{ $x := args 1 }}{{ range 99 }}{{ $x = args $x $x }}{{ end }}{{ $x }}";
    let nested = "{{ $x := args 1 }}{{ range 9999 }}{{ $x = args $x }}{{ end }}{{ $x }}";
    let regexes = "{{ range $i := 9999 }}{{ match (print \"a{1000}\" $i) \"b\" }}{{ end }}";
    let queries = "{{ range 9999 }}{{ query \"none\" }}{{ end }}";
    for (template, reason) in [
        (loops, "the template takes too many steps"),
        (recursion, "exceeded maximum template depth (200)"),
        (in_functions, "exceeded maximum template depth (200)"),
        (output, "the template makes more than 1048576 bytes"),
        (doubled, "text is too long"),
        (shared, "a value is too large or nested too deep"),
        (nested, "a value is too large or nested too deep"),
        (regexes, "the template has more than 100 regular expressions"),
        (queries, "the template asks more than 200 queries"),
    ] {
        let why = expand(template).unwrap_err();
        assert!(why.starts_with("error executing template __alert_X: ") && why.ends_with(reason), "{template}: {why}");
    }
}

/// Texts that come close to a template.
const SYNTAX: &str = "(\\{\\{|\\}\\}|if |else |end|range |define |template |with |\\$x|:=|=|\\.a|\\(|\\)|args |\
                      [ \"`|a0-9\u{e9}-]){0,30}";

proptest::proptest! {
    #[test]
    fn no_template_panics(text in SYNTAX) {
        drop(expand(&text));
    }
}
