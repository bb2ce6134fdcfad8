//! Selectors cover all that a query reads, and have none of the texts that it looks for.
use super::{Selector, selectors};
use crate::fragment::Language::{LogQl, PromQl, TraceQl};

#[test]
fn only_conditions_on_series_streams_levels_and_operations_are_kept() {
    for (language, query, expected) in [
        (PromQl, "topk(scalar(b), rate(a[1m]))", "metrics __name__=a; metrics __name__=b"),
        (PromQl, "info(a)", "metrics __name__=target_info; metrics __name__=a"),
        (PromQl, r#"a{__logql__=`on(pod) {app="x"} |= "secret"`}"#, "metrics __name__=a; logs app=x"),
        (PromQl, r#"a{__ignore_usage__=""} or {__name__=~".+"} or {job="x"}"#, "metrics job=x"),
        (PromQl, "{job=~`.+`, a=~`.*`} or {gpu=~`.+`}", "metrics gpu=~.+"),
        (PromQl, "a{", ""),
        (LogQl, "{a=`x`} |= `secret` | json | b=`secret`, detected_level=`warn`", "logs a=x detected_level=warn"),
        (LogQl, "{a=`x`} | detected_level=`warn` or detected_level=`info`", "logs a=x detected_level=~info|warn"),
        (LogQl, "{a=`x`} | detected_level=`warn` or b=`secret`", "logs a=x"),
        (LogQl, "{a=`x`} | detected_level=~``", "logs a=x"),
        (LogQl, "{a=`x`} | label_format detected_level=b | detected_level=`secret`", "logs a=x"),
        (LogQl, r#"{a="x"} | __traceql__=`{ .b = "secret" }`"#, "logs a=x; traces"),
        (
            TraceQl,
            "{ .service.name = `x` && .b = `secret` } >> { name != `y` }",
            "traces service_name=x; traces name!=y",
        ),
        (TraceQl, "{ name = `x` || .b = `secret` } | rate()", "traces"),
        (TraceQl, "{ !(name = `x`) }", "traces"),
        (TraceQl, r#"{ name = "x" && .__ignore_usage__ = "" }"#, ""),
    ] {
        let text = |selector: &Selector| {
            let matchers: Vec<_> = selector.matchers.iter().map(|one| format!(" {one}").replace('"', "")).collect();
            format!("{}{}", selector.signal.as_str(), matchers.concat())
        };
        let found: Vec<_> = selectors(language, query).iter().filter(|one| one.is_counted).map(text).collect();
        assert_eq!(found.join("; "), expected, "{query}");
    }
}

#[test]
fn selectors_overlap_unless_one_label_parts_them() {
    for (a, b, expected) in [
        ("a", "b", false),
        ("a", "{job=`x`}", true),
        ("a{job!=`x`}", "a{job=~`x|y`}", true),
        ("a{job!=`x`}", "a{job=`x`}", false),
        ("a{job!~`x.*`}", "a{job=~`x.*`}", false),
        ("{__name__=~`go_.*`}", "{__name__=~`go_gc_.*`}", true),
        ("{__name__=~`go_.*`}", "{__name__=~`.*_total`}", true),
        ("{__name__=~`go_.*`}", "{__name__=~`node_.*`}", false),
    ] {
        let [a, b] = [a, b].map(|text| selectors(PromQl, text).remove(0));
        assert_eq!([a.may_overlap(&b.matchers), b.may_overlap(&a.matchers)], [expected; 2], "{a:?} {b:?}");
    }
}
