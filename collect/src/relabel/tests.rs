//! Every action, with the results of Prometheus.
use super::*;

/// Rules as a configuration has them, checked.
fn rules(text: &str) -> Vec<Rule> {
    let mut rules: Vec<Rule> = trine_query::go::yaml::read(text).unwrap_or_else(|why| panic!("{text}: {why}"));
    rules.iter_mut().for_each(|rule| rule.check(NameScheme::Utf8).unwrap_or_else(|why| panic!("{text}: {why}")));
    rules
}

/// Labels as `a=foo,b=bar`, sorted; `None` if they are dropped.
fn applied(text: &str, labels: &str) -> Option<String> {
    let pairs = labels.split(',').filter(|pair| !pair.is_empty()).filter_map(|pair| pair.split_once('='));
    let mut pairs: LabelPairs<'_> = pairs.collect();
    if !relabel(&rules(text), &mut pairs) {
        return None;
    }
    let mut out: Vec<String> = pairs.iter().map(|(name, value)| format!("{name}={value}")).collect();
    out.sort_unstable();
    Some(out.join(","))
}

#[test]
fn actions_change_labels_as_in_prometheus() {
    let check = |rules: &str, before: &str, after: &str| {
        assert_eq!(applied(rules, before).as_deref(), Some(after), "{rules} on {before}");
    };
    let labels = "a=foo,b=bar,c=baz";
    // Replace: a text without a match stays, an empty result removes the label.
    check(
        "[{source_labels: [a], target_label: d, regex: f(.*), replacement: 'ch${1}-ch${1}'}]",
        "a=foo",
        "a=foo,d=choo-choo",
    );
    check(
        "[{source_labels: [a, b], target_label: a, regex: 'f(.*);(.*)r', replacement: 'b${1}${2}m'}]",
        labels,
        "a=boobam,b=bar,c=baz",
    );
    check("[{source_labels: [a, b], separator: '-', target_label: d}]", labels, "a=foo,b=bar,c=baz,d=foo-bar");
    check("[{source_labels: [a], regex: x, target_label: a, replacement: y}]", labels, labels);
    check("[{source_labels: [a], target_label: b, replacement: ''}]", labels, "a=foo,c=baz");
    check("[{source_labels: [a], target_label: b, replacement: }]", labels, "a=foo,c=baz");
    check("[{target_label: d, replacement: static}]", "a=foo", "a=foo,d=static");
    // A name that several groups have stands for the first of them that matched.
    let twice =
        "[{source_labels: [a], regex: '(?P<x>f).*|(?P<x>b)(?P<2nd>.*)', target_label: d, replacement: '$x-$2nd'}]";
    check(twice, "a=foo", "a=foo,d=f-");
    check(twice, "a=bar", "a=bar,d=b-ar");
    check("[{target_label: d}]", "a=foo", "a=foo");
    check(
        "[{source_labels: [a], regex: 'some-([^-]+)-([^,]+)', target_label: '${1}', replacement: '${2}'}]",
        "a=some-name-value",
        "a=some-name-value,name=value",
    );
    check(
        "[{source_labels: [a], regex: 'f(?P<rest>o+)', target_label: b, replacement: '$rest'}]",
        "a=foo",
        "a=foo,b=oo",
    );
    // `$1x` is a group with the name `1x`, and `$$` a dollar sign.
    check("[{source_labels: [a], target_label: b, replacement: '$1x'}]", "a=foo", "a=foo");
    check("[{source_labels: [a], target_label: b, replacement: '$$1 $'}]", "a=foo", "a=foo,b=$1 $");
    check("[{source_labels: [a], regex: foo, target_label: b, replacement: '<$0$1>'}]", "a=foo", "a=foo,b=<foo>");
    // The others that change values.
    check("[{action: lowercase, source_labels: [a], target_label: b}]", "a=fOÉ", "a=fOÉ,b=foé");
    check("[{action: UPPERCASE, source_labels: [a], target_label: a}]", "a=foß", "a=FOß");
    check("[{action: hashmod, source_labels: [c], target_label: d, modulus: 1000}]", labels, "a=foo,b=bar,c=baz,d=976");
    check("[{action: hashmod, source_labels: [a], target_label: d, modulus: 1000}]", "a=foo\nbar", "a=foo\nbar,d=734");
    // Those that change names.
    check(
        "[{action: labelmap, regex: '(b.*)', replacement: 'bar_${1}'}]",
        "a=foo,b1=bar,b2=baz",
        "a=foo,b1=bar,b2=baz,bar_b1=bar,bar_b2=baz",
    );
    check(
        "[{action: labelmap, regex: '__meta_(my.*)'}]",
        "__meta_my_bar=aaa,__meta_other=c",
        "__meta_my_bar=aaa,__meta_other=c,my_bar=aaa",
    );
    check(
        "[{action: labelmap, regex: '(a|b)', replacement: 'x$1'}, {action: labeldrop, regex: a|b}]",
        labels,
        "c=baz,xa=foo,xb=bar",
    );
    check("[{action: labeldrop, regex: (b.*)}]", "a=foo,b1=bar,b2=baz", "a=foo");
    check("[{action: labelkeep, regex: (b.*)}]", "a=foo,b1=bar,b2=baz", "b1=bar,b2=baz");
}

#[test]
fn actions_drop_labels_as_in_prometheus() {
    let check = |rule: &str, labels: &str, is_kept: bool| {
        assert_eq!(applied(&format!("[{{{rule}}}]"), labels).is_some(), is_kept, "{rule} on {labels}");
    };
    check("action: drop, source_labels: [a], regex: '.*o.*'", "a=foo", false);
    check("action: drop, source_labels: [a], regex: o", "a=foo", true);
    check("action: keep, source_labels: [a], regex: true", "a=true", true);
    check("action: keep, source_labels: [a], regex: true", "a=trues", false);
    check("action: keep, source_labels: [a, b], regex: 'foo;'", "a=foo", true);
    check("action: keep, source_labels: [a], regex: f.*r", "a=foo\nbar", true);
    check("action: keep, source_labels: [none], regex: ''", "a=foo", true);
    check("action: keepequal, source_labels: [a], target_label: b", "a=1,b=1", true);
    check("action: keepequal, source_labels: [a], target_label: b", "a=1,b=2", false);
    check("action: dropequal, source_labels: [a], target_label: b", "a=1,b=1", false);
    check("action: dropequal, source_labels: [a], target_label: b", "a=1,b=2", true);
}

#[test]
fn copies_of_a_map_do_not_see_each_other() {
    let map = "[{action: labelmap, regex: '(a+)', replacement: 'a$1'}]";
    assert_eq!(applied(map, "a=1,aa=2").as_deref(), Some("a=1,aa=1,aaa=2"));
}

#[test]
fn wrong_rules_are_refused_in_the_words_of_prometheus() {
    let check = |rule: &str, names: NameScheme, expected: &str| {
        let rules = trine_query::go::yaml::read::<Vec<Rule>>(&format!("[{{{rule}}}]"));
        let why = rules
            .map_err(|error| error.message)
            .and_then(|mut rules| rules[0].check(names).map_err(|why| why.0))
            .unwrap_err();
        assert!(why.contains(expected), "{rule}: {why}");
    };
    let utf8 = NameScheme::Utf8;
    check("action: replace", utf8, "relabel configuration for replace action requires 'target_label' value");
    check("action: hashmod, target_label: a", utf8, "relabel configuration for hashmod requires non-zero modulus");
    check("target_label: a-b", NameScheme::Legacy, "\"a-b\" is invalid 'target_label' for replace action");
    check("target_label: '1$1'", NameScheme::Legacy, "\"1$1\" is invalid 'target_label' for replace action");
    check(
        "action: lowercase, target_label: a, replacement: b",
        utf8,
        "'replacement' can not be set for lowercase action",
    );
    check(
        "action: labelmap, replacement: 'a-$1'",
        NameScheme::Legacy,
        "\"a-$1\" is invalid 'replacement' for labelmap action",
    );
    check("action: labeldrop, source_labels: [a]", utf8, "labeldrop action requires only 'regex', and no other fields");
    check("action: keepequal, target_label: a, regex: b", utf8, "keepequal action requires only 'source_labels' and");
    check("action: repalce, target_label: a", utf8, "unknown relabel action \"repalce\", did you mean \"replace\"?");
    check("regex: '(', target_label: a", utf8, "error parsing regexp: missing closing )");
}
