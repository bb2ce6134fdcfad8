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
