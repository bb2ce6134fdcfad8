//! Templates and what they make of a line.
use trine_store::model::Labels;

use super::super::EntryLabels;
use super::{Failed, Template};
use crate::memory::Account;

/// Renders with the labels `app="Web"`, `n="7"`, `took="1.5s"` and `obj={"a":[1,2]}`; errors begin with `!`.
fn render(template: &str) -> String {
    let template = match Template::parse("line", template) {
        Ok(template) => template,
        Err(refused) => return refused.replace("template: line:", "!"),
    };
    let mut labels = EntryLabels::new(&Account::unbounded());
    let pairs = [("app", "Web"), ("n", "7"), ("took", "1.5s"), ("obj", r#"{"a":[1,2],"b":"x"}"#)];
    labels.begin_stream(&Labels::from_pairs(pairs).unwrap());
    labels.begin_entry();
    match template.render("the line", &labels, 1_700_000_000_500_000_000) {
        Ok(text) => text,
        Err(Failed::Template(reason)) => reason.replace("template: line:", "!"),
        Err(Failed::Memory(exceeded)) => format!("!{exceeded}"),
    }
}

fn check(cases: &[(&str, &str)]) {
    for (template, expected) in cases {
        assert_eq!(render(template), *expected, "{template}");
    }
}

#[test]
fn values_and_pipes() {
    check(&[
        ("{{.app}}-{{ .none }}-{{.app | lower}}", "Web--web"),
        ("{{ __line__ | upper | trunc 3 }}", "THE"),
        ("{{ with (fromJson .app).a.b }}x{{ else }}no JSON{{ end }}", "no JSON"),
        ("{{ __timestamp__ }}", "2023-11-14 22:13:20.5 +0000 UTC"),
        ("{{ unixEpochMillis __timestamp__ }}", "1700000000500"),
        ("{{ printf \"%s has %q\" .app (.n | int | printf \"%03d\") }}", "Web has \"007\""),
        (
            "{{ date \"2006-01-02\" __timestamp__ }} {{ toDate \"2006-01-02\" \"2021-11-02\" | unixEpoch }}",
            "2023-11-14 1635811200",
        ),
        ("{{ index (fromJson .obj) \"b\" }}{{ (fromJson .obj).b }}", "xx"),
        ("{{ regexReplaceAll \"(W)(e)\" .app \"${2}$1\" }} {{ regexReplaceAllLiteral \"W\" .app \"$1\" }}", "eWb $1eb"),
        ("{{ count \"e\" __line__ }} {{ len .app }} {{ .took | duration }} {{ \"2KB\" | bytes }}", "2 3 1.5 2000"),
        ("{{ add .n 1 2 }} {{ div 7 2 }} {{ mulf .n 1.5 }} {{ round 2.34567 2 }} {{ max 3 .n }}", "10 3 10.5 2.35 7"),
        ("{{ alignLeft 5 .app }}|{{ alignRight 2 .app }}|{{ indent 2 \"a\\nb\" }}", "Web  |eb|  a\n  b"),
        ("{{ \"a b/c\" | urlencode }} {{ \"a+b%2Fc\" | urldecode }}", "a+b%2Fc a b/c"),
        (
            "{{ \"any text\" | b64enc }} {{ \"YW55IHRleHQ=\" | b64dec }} {{ \"a\" | b64enc | b64dec }}",
            "YW55IHRleHQ= any text a",
        ),
        ("{{ Replace .app \"e\" \"3\" -1 }} {{ replace \"e\" \"\" .app }} {{ default \"-\" .none }}", "W3b Wb -"),
        (
            "{{ unixToTime \"1700000000\" }} {{ toDateInZone \"15:04\" \"UTC\" \"07:30\" | date \"3:04PM\" }}",
            "2023-11-14 22:13:20 +0000 UTC 7:30AM",
        ),
    ]);
}

#[test]
fn blocks() {
    check(&[
        ("{{if eq .app \"Web\"}}a{{else if .none}}b{{else}}c{{end}}{{if not .none}}d{{end}}", "ad"),
        ("{{if and .app .none}}a{{else}}{{ or .none .n }}{{end}}", "7"),
        ("{{range $i, $x := (fromJson .obj).a}}{{$i}}={{$x}} {{.}};{{end}}", "0=1 1;1=2 2;"),
        ("{{range $k, $v := fromJson .obj}}{{$k}} {{end}}{{range (fromJson \"[]\")}}x{{else}}none{{end}}", "a b none"),
        ("{{range (fromJson .obj).a}}{{if eq . 2.0}}{{break}}{{end}}{{.}}{{end}}", "1"),
        ("{{with $x := .app}}{{$x}}{{.}}{{$.n}}{{end}}{{with .none}}a{{else}}b{{end}}", "WebWeb7b"),
        ("{{$x := 1}}{{if .app}}{{$x = 2}}{{end}}{{$x}}", "2"),
        (" a {{- /* c */ -}} b {{- .n -}} c ", " ab7c "),
        ("{{ range $k, $v := . }}{{ if eq $k \"n\" }}{{ $v }}{{ end }}{{ end }}", "7"),
    ]);
}

#[test]
fn times_have_zones_and_methods() {
    check(&[
        ("{{ __timestamp__.Unix }} {{ __timestamp__.Weekday }}", "1700000000 Tuesday"),
        ("{{ (__timestamp__.In \"Asia/Tokyo\").Format \"15:04 MST\" }}", "07:13 JST"),
        (
            "{{ toDateInZone \"2006-01-02 15:04\" \"Europe/Berlin\" \"2024-07-01 12:00\" }}",
            "2024-07-01 12:00:00 +0200 CEST",
        ),
        ("{{ toDateInZone \"15:04\" \"Europe/Berlin\" \"12:00\" | date \"15:04 MST\" }}", "11:06 UTC"),
        ("{{ toDateInZone \"2006\" \"Nowhere\" \"2024\" | unixEpoch }}", "1704067200"),
    ]);
}

#[test]
fn templates_run_each_other() {
    check(&[
        ("{{ define \"x\" }}<{{ .n }}{{ $.app }}>{{ end }}{{ template \"x\" . }}", "<7Web>"),
        ("{{ block \"x\" .app }}{{ . | lower }}{{ end }}{{ template \"x\" \"B\" }}", "webb"),
        (
            "{{ define \"x\" }}{{ end }}{{ template \"y\" }}",
            "!1:37: executing \"line\" at <{{template \"y\"}}>: template \"y\" not defined",
        ),
    ]);
}

/// The reasons are those of Loki.
#[test]
fn errors() {
    check(&[
        ("{{ nosuch }}", "!1: function \"nosuch\" not defined"),
        ("{{", "!1: unclosed action"),
        ("{{ .a }", "!1: unexpected \"}\" in operand"),
        ("a\n{{ if }}{{ end }}", "!2: missing value for if"),
        ("{{if .app}}x", "!1: unexpected EOF"),
        ("x{{end}}", "!1: unexpected {{end}}"),
        ("{{ .app | .n }}", "!1:10: executing \"line\" at <.n>: n is not a method but has arguments"),
        ("{{ lower }}", "!1:3: executing \"line\" at <lower>: wrong number of args for lower: want 1 got 0"),
        (
            "{{ div 1 0 }}",
            "!1:3: executing \"line\" at <div 1 0>: error calling div: runtime error: integer divide by zero",
        ),
        (
            "{{ substr 4 9 .app }}",
            "!1:3: executing \"line\" at <substr 4 9 .app>: error calling substr: runtime error: slice bounds out of range [4:3]",
        ),
        ("{{ trunc 1 2 }}", "!1:11: executing \"line\" at <2>: expected string; found 2"),
        (
            "{{ repeat 99999999 .app }}",
            "!1:3: executing \"line\" at <repeat 99999999 .app>: error calling repeat: text is too long",
        ),
        (
            "{{range 9999}}{{range 9999}}{{end}}{{end}}",
            "!1:22: executing \"line\" at <9999>: the template takes too many steps",
        ),
    ]);
}

#[test]
fn labels_that_are_read_are_known() {
    for (template, expected) in [
        ("a{{.x}}{{if .y}}{{.z | lower}}{{end}}", Some(vec!["x", "y", "z"])),
        ("{{ printf \"%s\" (upper $.x) }}", Some(vec!["x"])),
        ("{{ . }}", None),
        ("{{ range $k, $v := $ }}{{ end }}", None),
    ] {
        assert_eq!(Template::parse("line", template).unwrap().labels(), expected, "{template}");
    }
}

#[test]
fn floats_are_computed_in_decimals() {
    check(&[
        (r#"{{ mulf "0.199" 100 }} {{ addf 0.1 0.2 }} {{ subf 0.3 0.1 0.1 }} {{ addf }}"#, "19.9 0.3 0.1 0"),
        (
            "{{ divf 2 3 }} {{ divf -2 3 }} {{ divf 0.3 0.1 }} {{ divf 1 3 3 }}",
            "0.6666666666666667 -0.6666666666666667 3 0.1111111111111111",
        ),
        ("{{ divf 1 3e10 }} {{ divf 5 1e17 }} {{ divf -1 1e17 }} {{ mulf -1 0 }}", "3.33333e-11 1e-16 0 0"),
        ("{{ addf 1e308 5e-324 -1e308 }} {{ mulf 1e200 1e200 }} {{ addf .none .app }}", "5e-324 +Inf 0"),
        (r#"{{ maxf 1 "NaN" }} {{ maxf "NaN" "Inf" }} {{ minf 2 "1.5" }}"#, "NaN +Inf 1.5"),
    ]);
    let long = format!("{{{{ divf 1 {} }}}}", "1e-300 ".repeat(50));
    for (template, reason) in [
        ("{{ divf 3 0 }}", "error calling divf: decimal division by 0"),
        ("{{ divf 3 .none }}", "error calling divf: decimal division by 0"),
        (r#"{{ addf 1 "NaN" }}"#, "error calling addf: Cannot create a Decimal from NaN"),
        (r#"{{ mulf "Inf" }}"#, "error calling mulf: Cannot create a Decimal from +Inf"),
        (&long, "a number has more than 2000 digits"),
    ] {
        assert!(render(template).ends_with(reason), "{}", render(template));
    }
}

#[test]
fn texts_become_numbers_as_in_loki() {
    check(&[
        (r#"{{ int "0x1F" }} {{ int "1e3" }} {{ int "010" }} {{ int "08" }} {{ int "1_000" }}"#, "31 0 8 0 1000"),
        (r#"{{ int "-1.9" }} {{ int ".5" }} {{ int "1.5e1" }} {{ int "99999999999999999999" }}"#, "-1 0 0 0"),
        (r#"{{ add "0b11" "1e3" }} {{ max "0x10" 3 }} {{ int 2.9 }} {{ int 1e19 }}"#, "3 16 2 -9223372036854775808"),
        (r#"{{ float64 "0x1p4" }} {{ float64 "0x1F" }} {{ float64 "1e999" }} {{ float64 "1_0" }}"#, "16 0 0 10"),
        ("{{ div -9223372036854775808 -1 }} {{ mod -9223372036854775808 -1 }}", "-9223372036854775808 0"),
    ]);
}

#[test]
fn texts_that_cannot_be_read_are_no_errors() {
    check(&[
        (r#"{{ toDate "2006-01-02" .none | unixEpoch }}"#, "-62135596800"),
        (r#"{{ toDateInZone "2006" "Asia/Tokyo" .app }}"#, "0001-01-01 00:00:00 +0000 UTC"),
        (r#"{{ toDate "2006" "" | unixEpochNanos }} {{ (toDate "2006" "").IsZero }}"#, "-6795364578871345152 true"),
        (r#"{{ date "2006" .app }} {{ date "2006" 0 }} {{ default "-" .none .app }}"#, "2023 1970 -"),
        (r#"{{ b64dec "YQ" }} {{ b64dec "YWI" }} {{ b64dec "YW\r\nI=\r\n" }}"#, "a ab ab"),
    ]);
    for (text, at) in [("0", 0), ("YWJjZ", 4), ("a b", 1), ("=", 0), ("YQ=x", 2), ("YQ==YQ==", 4), ("YWI=YQ", 4)] {
        assert_eq!(render(&format!("{{{{ b64dec {text:?} }}}}")), format!("illegal base64 data at input byte {at}"));
    }
}

#[test]
fn regular_expressions_are_those_of_go() {
    check(&[
        (r#"{{ regexReplaceAll "(?P<x>W)|(?P<x>b)" .app "<$x>" }}"#, "<W>e<b>"),
        (r#"{{ if .none }}{{ count "[" .app }}{{ end }}ok"#, "ok"),
        (r#"{{ regexReplaceAll "(b)$" (repeat 90000 "b") "a long text and ${1}" | len }}"#, "90016"),
        (
            r#"{{ count "[" .app }}"#,
            "!1:3: executing \"line\" at <count \"[\" .app>: error calling count: error parsing regexp: missing closing ]: `[`",
        ),
    ]);
    assert!(render(r#"{{ regexReplaceAll ".+" (repeat 90000 "b") (repeat 99 "$0") }}"#).ends_with("text is too long"));
}

#[test]
fn no_query_or_alert_has_the_functions_that_read_the_machine() {
    for name in super::sprig::host::HostFunction::NAMES {
        let template = format!("{{{{ {name} }}}}");
        let expected = format!("function {name:?} not defined");
        assert!(render(&template).ends_with(&expected), "{name}");
        assert!(crate::go::template::check_alert("a", &template).unwrap_err().ends_with(&expected), "{name}");
    }
}
