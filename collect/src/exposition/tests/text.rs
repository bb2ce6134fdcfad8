//! The two text formats.
use super::*;

pub(super) const TEXT: &str = "# a comment\n\n#\tHELP a one\\ntwo \\\\ \\\" \n# TYPE a counter\n\
    a 1\n  a { b = \"x\\\"\\n\\\\\\t\" , c=\"\" d=\"}\",}\t-1.5e3 17 \n\
    # HELP \"é.x\"\n{\"l.1\"=\"ü\",\"é.x\"}NaN\n\
    # TYPE s summary\ns{quantile=\"1\",le=\"1\"} +Inf\n\
    # TYPE h histogram\nh_bucket{le=\"1e0\"} 1\nh_bucket{le=\"x\"} 2";

pub(super) const OPEN_METRICS: &str = r#"# TYPE c_seconds counter
# UNIT c_seconds seconds
# HELP c_seconds \"a\"
c_seconds_total{a="1",b="2"} 1 1.5 # {z="1",id="x"} 0.5 2.25
c_seconds_total{a="2"} 2 # {} 3
c_seconds_created{b="2",a="1"} 10.5
# TYPE h histogram
h_bucket{a="1",le="1"} 1 # {id="y"} 0.5 7
h_bucket{a="1",le="+Inf"} 3 # {id="z"} 9
h_sum{a="1"} 4
h_count{a="1"} 3
h_created{a="1"} 20
# TYPE i info
i_info 1
# EOF
"#;

#[test]
fn text_is_read() {
    let expected = [
        "# a|1|one\ntwo \\ \\\" |",
        "a 1",
        "a,b=x\"\n\\\\t,d=} -1500 @17",
        "# é.x|0||",
        "é.x,l.1=ü NaN",
        "# s|5||",
        "s,le=1,quantile=1.0 inf",
        "# h|3||",
        "h_bucket,le=1.0 1",
        "h_bucket,le=x 2",
    ];
    assert_eq!(read(Format::Text, PLAIN, TEXT), expected);
}

#[test]
fn open_metrics_is_read() {
    let expected = [
        r#"# c_seconds|1|"a"|seconds"#,
        r#"c_seconds_total,a=1,b=2 1 @1500 from 10500 # [("id", "x"), ("z", "1")] 0.5 Some(2250)"#,
        "c_seconds_total,a=2 2 # [] 3 None",
        "c_seconds_created,a=1,b=2 10.5",
        "# h|3||",
        r#"h_bucket,a=1,le=1.0 1 from 20000 # [("id", "y")] 0.5 Some(7000)"#,
        r#"h_bucket,a=1,le=+Inf 3 from 20000 # [("id", "z")] 9 None"#,
        "h_sum,a=1 4 from 20000",
        "h_count,a=1 3 from 20000",
        "h_created,a=1 20",
        "# i|6||",
        "i_info 1",
    ];
    assert_eq!(read(Format::OpenMetrics, PLAIN, OPEN_METRICS), expected);
}

#[test]
fn a_change_of_type_changes_only_texts_whose_labels_change() {
    let texts = |kind| {
        record(Format::Text, PLAIN, format!("# TYPE h {kind}\nh{{le=\"1\"}} 1\nh_sum{{a=\"1\"}} 1")).unwrap().texts
    };
    let (histogram, gauge) = (texts("histogram"), texts("gauge"));
    assert_ne!(histogram[0], gauge[0]);
    assert_eq!(histogram[1], gauge[1]);
}

#[test]
fn errors_of_text_are_those_of_prometheus() {
    let check = |page: &[u8], error: &str| assert_eq!(read(Format::Text, PLAIN, page), [error]);
    check(b"a", r#"expected value after metric, got "\n" ("INVALID") while parsing: "a\n""#);
    check(b"<html>", r#"expected a valid start token, got "<" ("INVALID") while parsing: "<""#);
    check(b"a 1\nb{c=\"d", r#"expected label value, got "\"d\n" ("INVALID") while parsing: "b{c=\"d\n""#);
    check(b"a{\xff=\"b\"} 1", r#"expected label name, got "\xff" ("INVALID") while parsing: "a{\xff""#);
    check(b"a{=\"\"} 1", r#"expected label name, got "=\"" ("EQUAL") while parsing: "a{=\"""#);
    check(b"{a}1", r#"expected equal, got "}1" ("BCLOSE") while parsing: "{a}1""#);
    check(b"a{b=\"\xff\"} 1", r#"invalid UTF-8 label value: "\"\xff\"""#);
    check(b"{\"\xff\"} 1", r#"invalid metric name or label names: "{\"\xff\"}""#);
    check(b"a{b=\"1\",b=\"2\"} 1", r#"label name "b" is not unique: invalid sample"#);
    check(b"a{__name__=\"b\"} 1", r#"label name "__name__" is not unique: invalid sample"#);
    check(b"{a=\"b\"} 1", r#"metric name not set while parsing: "{a=\"b\"} 1""#);
    check(b"a{\"b\"} 1", r#"metric name already set while parsing: "a{\"b\"}""#);
    check(b"a 1\r\n", r#"strconv.ParseFloat: parsing "1\r": invalid syntax while parsing: "a 1\r""#);
    check(b"a -nan", r#"strconv.ParseFloat: parsing "-nan": invalid syntax while parsing: "a -nan""#);
    check(b"a 1e999", r#"strconv.ParseFloat: parsing "1e999": value out of range while parsing: "a 1e999""#);
    check(b"a 1_0", r#"unsupported character in float while parsing: "a 1_0""#);
    check(b"a 1 -1", r#"expected timestamp or new record, got "-" ("INVALID") while parsing: "a 1 -""#);
    check(b"a 1 1.5", r#"expected next entry after timestamp, got "." ("INVALID") while parsing: "a 1 1.""#);
    check(b"# TYPE a info", r#"invalid metric type "info""#);
    check(b"# TYPE 1", r##"expected metric name after TYPE, got "1" ("INVALID") while parsing: "# TYPE 1""##);
    check(b"# HELP a \xff", r#"help text "\xff" is not a valid utf8 string"#);
}

#[test]
fn errors_of_open_metrics_are_those_of_prometheus() {
    let check = |page: &str, error: &str| assert_eq!(read(Format::OpenMetrics, PLAIN, page), [error]);
    check("a 1\n", "data does not end with # EOF");
    check("a 1", "data does not end with # EOF");
    check("a 1 # {} 1", "data does not end with # EOF");
    check("# EOF\n\n", "unexpected data after # EOF");
    check("abc", r#"expected value after metric, got "abc" ("EOF") while parsing: "abc""#);
    check("\n", r#"expected a valid start token, got "\n" ("INVALID") while parsing: "\n""#);
    check("# Hi", r##"expected a valid start token, got "# Hi" ("INVALID") while parsing: "# Hi""##);
    check("# HELP a\n", "expected text in HELP");
    check("# TYPE a untyped\n", r#"invalid metric type "untyped""#);
    check("# UNIT ab b\n", r#"unit "b" not a suffix of metric "ab""#);
    check("a 1 2 3\n", r#"expected next entry after timestamp, got " 3\n" ("TIMESTAMP") while parsing: "a 1 2 3\n""#);
    check("a 1 Inf\n", "invalid timestamp +Inf");
    check("a 1 # {} 1 NaN\n", "invalid exemplar timestamp NaN");
    check("a 1 # {}\n", r#"expected value after exemplar labels, got "\n" ("INVALID") while parsing: "a 1 # {}\n""#);
    check("a{b=\"\"c=", r#"expected comma or brace close, got "c=" ("LNAME") while parsing: "a{b=\"\"c=""#);
}

#[test]
fn classic_histograms_become_native() {
    let converted = r#"h,a=1 int s-53 n3 sum4 [1.0] 0:1,1:2 from 20000 # [("id", "y")] 0.5 Some(7000)"#;
    assert_eq!(read(Format::OpenMetrics, CONVERT, OPEN_METRICS)[4..7], ["# h|3||", converted, "h_created,a=1 20"]);
    let both = read(Format::OpenMetrics, options(false, true, true), OPEN_METRICS);
    assert_eq!(both[8..10], ["h_count,a=1 3 from 20000", converted]);

    let check = |lines: &str, expected: &[&str]| {
        assert_eq!(read(Format::Text, CONVERT, format!("# TYPE h histogram\n{lines}"))[1..], *expected);
    };
    check("h_bucket{le=\"2\"} 2.5 9\nh_bucket{le=\"1\"} 1 9", &["h float s-53 n2.5 sum0 [1.0, 2.0] 0:1,1:1.5 @9"]);
    check("h_count{a=\"1\"} 1\nh_count 0", &["h,a=1 int s-53 n1 sum0 [] 0:1", "h int s-53 n0 sum0 [] "]);
    check("h_bucket{le=\"-Inf\"} 1\nh_count 2", &["h int s-53 n2 sum0 [] 0:2"]);
    check("h_bucket{le=\"+Inf\"} 1\nh_count 2\nother 1", &["other 1"]);
    check("h_bucket{le=\"1\"} 3\nh_count 2", &[]);
    check("h_bucket 1", &["h_bucket 1"]);
}

#[test]
fn an_oversized_exemplar_is_dropped_and_its_sample_kept() {
    let page = format!("a 1 # {{id=\"{}\"}} 1\n# EOF", "x".repeat(127));
    assert_eq!(read(Format::OpenMetrics, PLAIN, page), ["a 1"]);
}

/// Quadratic work would not end within the time of a test run.
#[test]
fn huge_series_and_families_are_read() {
    let labels: String = (0..200_000).map(|n| format!("l{n}=\"v\",")).collect();
    assert_eq!(read(Format::Text, PLAIN, format!("a{{{labels}}} 1"))[0].matches('=').count(), 200_000);
    assert!(read(Format::Text, PLAIN, format!("a{{{labels}"))[0].len() < 2000);

    let lines = |name: &str| (1..=30_000).map(|n| format!("{name}{{n=\"{n}\"}} {n}\n")).collect::<String>();
    let page = format!("# TYPE c counter\n{}{}# EOF", lines("c_total"), lines("c_created"));
    assert_eq!(read(Format::OpenMetrics, PLAIN, page)[30_000], "c_total,n=30000 30000 from 30000000");
}

#[test]
fn recorded_pages_are_read() {
    let Some(data) = trine_samples::outside("data", "left out the recorded scrapes") else { return };
    for file in ["node_exporter.prom", "prometheus.prom"] {
        let page = std::fs::read_to_string(data.join(file)).unwrap();
        let recorder = record(Format::Text, PLAIN, &page).unwrap();
        let samples_count = page.lines().filter(|line| !line.is_empty() && !line.starts_with('#')).count();
        assert_eq!(recorder.texts.len(), samples_count);
        assert_eq!(recorder.lines.len() - samples_count, page.matches("# TYPE ").count());
        assert!(recorder.lines.iter().any(|line| line.starts_with("go_gc_duration_seconds,quantile=1.0 ")));
        assert_eq!(record(Format::Text, CONVERT, &page).unwrap().histograms.len(), page.matches("le=\"+Inf\"").count());
    }
}
