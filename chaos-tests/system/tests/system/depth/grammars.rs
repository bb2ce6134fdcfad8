//! The rules of each grammar that can repeat or nest. A text repeats each part between `«` and `»` equally often.

pub(super) const PROMQL: &[&str] = &[
    "m« + m»",
    "m« or m»",
    "m« ^ 1»",
    "1«+1»",
    "m« > bool on(a) group_left(b) m»",
    "«-»m",
    "«(»m«)»",
    "«abs(»m«)»",
    "«sum by(a)(»m«)»",
    "«topk(scalar(»m«),m)»",
    "«(»m«+1+1+1)»",
    "«last_over_time(»m«[1m:1m])»",
    "m«[1m:]»",
    "rate(m[«(»1m«)»])",
    "rate(m[1m«+1»])",
    "rate(m[«max_of(1,»1m«)»])",
    "rate(m[«(»1m«+1+1+1+1+1+1+1+1+1+1+1+1+1+1+1+1+1+1+1+1)»])",
    "m offset «-»1s",
    "m{«a!='a',»}",
    "sum by(a«,a»)(m)",
    "label_join(m,'a',''«,'a'»)",
    "m{a=~'«(»a«)*»'}",
    "m{a=~'«(?:a|b»«)?»'}",
    "m{a=~'«a|»'}",
    "label_replace(m,'a','b','a','«(»«)»')",
    "m{__promql__=`on(a) m«+1»`}",
    "m{__logql__=`on(a) vector(1)«+1»`}",
];

pub(super) const LOG_QUERIES: &[&str] = &[
    r#"«(»{a="b"}«)»"#,
    r#"{a="b"«,a="b"»}"#,
    r#"{a="b"}«|="n"»"#,
    r#"{a="b"}|="n"« or "n"»"#,
    r#"{a="b"}«|logfmt»"#,
    r#"{a="b"}|logfmt|«n>1 or »n>0"#,
    r#"{a="b"}|logfmt|«n>0,»n>0"#,
    r#"{a="b"}|«detected_level="a" or »a="b""#,
    r#"{a="b"}|logfmt|«(n>1 or n>0 and »n>0«)»"#,
    r#"{a="b"}|json n="a«.a[0]»""#,
    r#"{a="b"}|drop n«,n»"#,
    r#"{a="b"}|pattern "<n>« <_>»""#,
    r#"{a="b"}|>"«<_> »""#,
    r#"{a="b"}|~"«(?i:a|n»«)+»""#,
    r#"{a="b"}|regexp "(?P<n>«(»n«)»)""#,
    r#"{a="b"}|line_format `«{{if 1}}{{range 1}}»a«{{end}}{{end}}»`"#,
    r#"{a="b"}|label_format n=`{{«(print »1«)»}}`"#,
    r#"{a="b"}|line_format `{{fromJson "«[»«]»"}}`"#,
    r#"{a="b"}|line_format `{{define "a"}}{{regexReplaceAll (print "«(»«)»") "" ""}}{{template "a"}}{{end}}{{template "a"}}`"#,
    r#"{a="b"}|__traceql__=`{.n«+1»>0}`"#,
];

pub(super) const LOG_METRICS: &[&str] = &[
    "vector(1)«+1»",
    "vector(1)«^vector(1)»",
    "«(»vector(1)«*1+1>0)»",
    r#"rate({a="b"}[1m])« or rate({a="b"}[1m])»"#,
    r#"«sum(»rate({a="b"}[1m])«)»"#,
    r#"«label_replace(»vector(1)«,"a","b","a","")»"#,
    r#"rate(«(»{a="b"}«)»[1m])"#,
    r#"rate({a="b"}|logfmt|«n>1 or »n>0[1m])"#,
    r#"rate({a="b"}|logfmt|unwrap n|a="b"« a="b"»[1m])"#,
];

pub(super) const SPAN_QUERIES: &[&str] = &[
    "{true« && true»}",
    "{.n=1« || .n=1»}",
    "{.n« + .n» > 0}",
    "{.n« ^ .n» > 0}",
    "{«! »true}",
    "{«-».n < 2}",
    "{«(»true«)»}",
    "{name =~ `«(»a«)+»`}",
    "«(»{}«)»",
    "{}« || {}»",
    "{}« !>> {}»",
    "{}« | {}»",
    "«(»{}« | by(.n))»",
    "{} | count() > 0« + 0»",
    "{} | max(.n« + 1») > 0",
    "{} | select(.n«, .n»)",
    "{}« with(a=1)»",
    r#"{.__logql__ = `{a="b"}|«n>1 or »n>0`}"#,
];

pub(super) const SPAN_METRICS: &[&str] = &[
    "{} | rate()« | topk(1)»",
    "{} | rate()« > 0»",
    "({} | rate())« + ({} | rate())»",
    "({} | rate())« * 2»",
    "«(»{} | rate()«)»",
    "{}« && {}» | rate()",
    "{} | rate() by(.n«, .n»)",
    "{} | compare({true« && true»})",
];

pub(super) const TEMPLATES: &[&str] = &[
    "«{{with 1}}»a«{{end}}»",
    "{{if 0}}«{{else if 0}}»{{end}}",
    "{{with 0}}«{{else with 0}}»{{end}}",
    "{{«(print »1«)»}}",
    "{{1«|print»}}",
    "{{1«|args»}}",
    "{{$labels«.a»}}",
    "{{$a := 1}}«{{$a = args $a}}»{{$a}}",
    r#"{{define "a"}}{{«(»tmpl "a" 1«)»}}{{end}}{{template "a"}}"#,
    r#"«{{with 1}}»{{query "«abs(»m«+1)»"}}«{{end}}»"#,
];

pub(super) fn repeat(rule: &str, count: usize) -> String {
    rule.split(['«', '»']).enumerate().map(|(at, part)| part.repeat(if at % 2 == 1 { count } else { 1 })).collect()
}

/// The highest count whose text has at most `bytes`.
pub(super) fn count_within(rule: &str, bytes: usize) -> usize {
    let fixed = repeat(rule, 0).len();
    (bytes - fixed) / (repeat(rule, 1).len() - fixed)
}
