//! Each stage in the ways that Promtail's documentation describes.
use super::*;

const ORDER: &str = r#"{"at":"2026-01-02T16:04:06+01:00","level":"WARN","msg":"card refused","customer":"acme","trace":"7f","extra":"{\"till\":4}","grpc.code":"5"}"#;

#[test]
fn json_feeds_labels_metadata_tenant_time_and_line() {
    let mut bench = Bench::new(
        r#"
        - json:
            expressions: {at: , level: , text: msg, customer: , trace: , extra: , code: '"grpc.code"'}
        - json: {expressions: {till: }, source: extra}
        - labels: {severity: level, till: , code: }
        - structured_metadata: {trace_id: trace}
        - tenant: {source: customer}
        - timestamp: {source: at, format: RFC3339Nano}
        - output: {source: text}
        "#,
    );
    let expected = Out {
        labels: "code=5,job=shop,severity=WARN,till=4".to_owned(),
        metadata: "trace_id=7f".to_owned(),
        tenant: Some("acme".to_owned()),
        time_ns: TIME_NS + SECOND_NS,
        text: b"card refused".to_vec(),
    };
    assert_eq!(bench.feed([ORDER]).out, [expected]);
}

#[test]
fn json_keeps_the_digits_of_long_integers_and_can_drop_other_lines() {
    let mut bench =
        Bench::new("[json: {expressions: {id: , f: , o: }, drop_malformed: true}, labels: {id: , f: , o: }]");
    bench.feed([r#"{"id":1767366245123456789,"f":2.50,"o":{"b": [1.0], "a": null}}"#, r#"{"id":1"#, "[]"]);
    assert_eq!(bench.streams(), [r#"f=2.5,id=1767366245123456789,job=shop,o={"b":[1],"a":null}"#]);
    assert_eq!(bench.samples(), ["logentry_dropped_lines_total{reason=json_malformed} 2"]);
}

#[test]
fn regex_and_logfmt_read_the_line_or_a_value() {
    let mut bench = Bench::new(
        r"
        - regex: {expression: '^(?P<day>\d{4})-\S+ (?P<rest>.*)'}
        - logfmt: {mapping: {user: , shelf: loc}, source: rest}
        - regex: {expression: '^(?P<aisle>[A-Z])', source: shelf}
        - labels: {day: , user: , aisle: }
        ",
    );
    bench.feed([r#"2026-01-02 user="Ann B" loc=C12"#, "user=nobody"]);
    assert_eq!(bench.streams(), ["aisle=C,day=2026,job=shop,user=Ann B", "job=shop"]);
}

#[test]
fn replace_hides_groups_in_the_line_or_in_a_value() {
    for (stages, expected) in [
        (r"[replace: {expression: 'pin (\d+)', replace: '****'}]", "ann pin **** and pin **** ok"),
        (r"[replace: {expression: '( pin \d+)'}]", "ann and ok"),
        (r"[replace: {expression: '^(?P<who>\w+)', replace: '{{ ToUpper .Value }}'}, output: {source: who}]", "ANN"),
        (r"[replace: {expression: '(o)', source: job, replace: '0'}, output: {source: job}]", "sh0p"),
        (
            r#"[replace: {expression: '(12)', replace: '{{ if eq .Value "12" }}<{{ .job }}>{{ end }}'}]"#,
            "ann pin <shop> and pin 345 ok",
        ),
    ] {
        assert_eq!(Bench::new(stages).feed(["ann pin 12 and pin 345 ok"]).texts(), [expected], "{stages}");
    }
}

#[test]
fn templates_have_the_functions_of_go_promtail_and_sprig() {
    for (template, expected) in [
        ("fixed", "fixed"),
        ("{{ .Value }}_{{ .Entry }}_{{ .gone }}", "shop_a/b.log 7_<no value>"),
        (r#"{{ Replace .Value "o" "i" 1 | ToUpper }} {{ TrimPrefix .Value "sh" }}"#, "SHIP op"),
        (r#"{{ regexReplaceAll "(s)h" .Value "${1}t" }} {{ regexFind "[0-9]" .Entry | add1 }}"#, "stop 8"),
        (r#"{{ Sha2Hash "a" "bc" | trunc 8 }} {{ Hash "a" "bc" | trunc 8 }}"#, "ba7816bf 3a985da7"),
        (r#"{{ sha256sum "abc" | trunc 8 }} {{ sha512sum "abc" | trunc 8 }}"#, "ba7816bf ddaf35a1"),
        (
            r#"{{ $p := splitList " " .Entry }}{{ first $p | base }} {{ first $p | dir }} {{ first $p | ext }}"#,
            "b.log a .log",
        ),
        (r#"{{ (split "/" .Entry)._0 }} {{ (splitn "o" 2 "solo")._1 }} {{ splitList "" "ab" | last }}"#, "a lo b"),
        (r#"{{ list "b" "" "a" | compact | sortAlpha | reverse | join "+" }} {{ has 2 (list 1 2) }}"#, "b+a true"),
        (r#"{{ list 1 2 3 | rest | initial }} {{ regexSplit "[/ ]" .Entry 2 }}"#, "[2] [a b.log 7]"),
        (r#"{{ regexFindAll "[a-z]+" .Entry -1 }} {{ regexMatch "^a" .Entry | ternary "y" "n" }}"#, "[a b log] y"),
        (r#"{{ dict "k" "<" "n" 1.0 | toJson }} {{ toRawJson (list "<") }}"#, r#"{"k":"\u003c","n":1} ["<"]"#),
        (r#"{{ get . "job" }} {{ hasKey . "gone" }} {{ keys . }}"#, "shop false [Entry Value job]"),
        (r#"{{ coalesce .gone "" .job | quote }} {{ squote 1 }} {{ empty .gone }}"#, r#""shop" '1' true"#),
        (r#"{{ cat "a" 1 | nospace }} {{ abbrev 5 .Entry }} {{ atoi "4" | mul 2 | toString }}"#, "a1 a/... 8"),
        (r#"{{ now | date "2006-01" }} {{ dateInZone "15:04" now "Asia/Tokyo" }}"#, "2026-01 00:04"),
        (r#"{{ sha1sum "abc" }} {{ eq uuidv4 uuidv4 }}"#, "a9993e364706816aba3e25717850c26c9cd0d89d false"),
        (r#"{{ env "PATH" | empty }} <{{ env "" }}{{ env "a=b" }}{{ env "a\x00" }}>"#, "false <>"),
    ] {
        let mut bench =
            Bench::new(&format!("[template: {{source: job, template: '{template}'}}, output: {{source: job}}]"));
        assert_eq!(bench.feed(["a/b.log 7"]).texts(), [expected], "{:?}", bench.board.status().problems);
    }
}

#[test]
fn groups_may_share_a_name() {
    let streams = |stage: &str| Bench::new(&format!("[{stage}, labels: {{x: }}]")).feed(["a", "b"]).streams().join(" ");
    assert_eq!(streams("regex: {expression: '(?P<x>^)(?P<x>.)'}"), "job=shop,x=a job=shop,x=b");
    assert_eq!(
        streams("replace: {expression: '(?P<x>a)|(?P<x>b)', replace: '{{ .Value }}!'}"),
        "job=shop,x=a! job=shop,x=b!"
    );
    assert_eq!(Bench::new("[drop: {expression: '(?P<x>a)|(?P<x>b)'}]").feed(["a", "b", "c"]).texts(), ["c"]);
}

#[test]
fn a_template_leaves_a_field_alone_that_json_did_not_find() {
    let stages = "[json: {expressions: {a: }}, template: {source: a, template: '{{ .Value }}!'}, labels: {a: }]";
    assert_eq!(Bench::new(stages).feed([r#"{"a":"x"}"#, "{}"]).streams(), ["a=x!,job=shop", "job=shop"]);
}

#[test]
fn timestamps_are_read_by_name_layout_zone_and_fallback() {
    const DAY_NS: i64 = 86_400 * SECOND_NS;
    for (settings, text, expected_ns) in [
        ("format: RFC3339", "2026-01-02T14:04:05.0000000129-01:00", 12),
        ("format: RFC822", "02 Jan 26 15:05 UTC", 55 * SECOND_NS),
        ("format: RFC1123Z", "Fri, 02 Jan 2026 16:04:06 +0100", SECOND_NS),
        ("format: Unix", "1767366245.25", SECOND_NS / 4),
        ("format: UnixMs", "1767366245001", 1_000_000),
        ("format: '02.01.2006 15:04:05', location: Europe/Berlin", "02.01.2026 16:04:07", 2 * SECOND_NS),
        ("format: '2006-01-02 15:04:05 MST', location: Europe/Berlin", "2026-01-02 16:04:07 CET", 2 * SECOND_NS),
        ("format: RFC3339, fallback_formats: [UnixNs]", "1767366245000000007", 7),
        ("format: 'Jan 2 15:04:05'", "Jan  3 15:04:05", DAY_NS),
        // A line of December that is read in January belongs to the year before.
        ("format: 'Jan _2 15:04:05'", "Dec 31 15:04:05", -2 * DAY_NS),
        ("format: '2006-01-02 15:04:05'", "2026-01-03  0:04:05,25", 9 * 3600 * SECOND_NS + SECOND_NS / 4),
        ("format: Unix", "99999999999999", 0),
    ] {
        let mut bench =
            Bench::new(&format!("[regex: {{expression: '(?P<t>.*)'}}, timestamp: {{source: t, {settings}}}]"));
        assert_eq!(bench.feed([text]).times(), [expected_ns], "{settings}");
    }
}

#[test]
fn a_line_without_a_time_follows_the_line_before_it_or_keeps_the_time_of_its_reading() {
    for (action, expected) in [("fudge", [0, -SECOND_NS, 1 - SECOND_NS]), ("skip", [0, -SECOND_NS, 0])] {
        let timestamp = format!("timestamp: {{source: t, format: Unix, action_on_failure: {action}}}");
        let mut bench = Bench::new(&format!("[logfmt: {{mapping: {{t: }}}}, {timestamp}]"));
        assert_eq!(bench.feed(["start", "t=1767366244", "t=soon"]).times(), expected);
    }
}

#[test]
fn labels_are_added_allowed_dropped_and_moved() {
    for (stage, expected) in [
        ("labelallow: [team, gone]", "team=red"),
        ("labeldrop: [team, gone]", "job=shop,zone=eu"),
        ("static_labels: {job: till, __hidden: x}", "job=till,team=red,zone=eu"),
        ("structured_metadata: {area: zone}", "job=shop,team=red"),
    ] {
        let mut bench = Bench::new(&format!("[static_labels: {{zone: eu, team: red}}, {stage}]"));
        assert_eq!(bench.feed(["x"]).streams(), [expected]);
    }
}

#[test]
fn a_message_brings_its_own_labels_tenant_and_metadata() {
    let mut bench = Bench::new("[structured_metadata: {unit: }]");
    let own = labels(&[("__tenant_id__", "blue"), ("__syslog_x", "1"), ("host", "h"), ("unit", "cron")]);
    bench.session.feed_with(&own, &[("span".to_owned(), "9".to_owned())], b"x", 5, TIME_NS, &mut bench.out);
    let line = &bench.feed(["y"]).out[0];
    assert_eq!((&*line.labels, &*line.metadata, line.tenant.as_deref()), ("host=h", "span=9,unit=cron", Some("blue")));
    assert_eq!((&*bench.out[1].labels, &*bench.out[1].metadata, &bench.out[1].tenant), ("job=shop", "", &None));
}

#[test]
fn the_tenant_comes_from_a_value_or_a_label() {
    for (settings, expected) in [("value: main", Some("main")), ("label: job", Some("shop")), ("label: gone", None)] {
        assert_eq!(Bench::new(&format!("[tenant: {{{settings}}}]")).feed(["x"]).out[0].tenant.as_deref(), expected);
    }
}

#[test]
fn pack_moves_labels_into_the_line() {
    let mut bench = Bench::new("[cri: , pack: {labels: [stream, job]}]");
    bench.feed(["2020-01-01T00:00:00Z stderr F say \"a\""]);
    assert_eq!(bench.texts(), [r#"{"job":"shop","stream":"stderr","_entry":"say \"a\""}"#]);
    assert_eq!((bench.streams(), bench.times()), (vec![""], vec![0]));
}

#[test]
fn decolorize_keeps_all_other_bytes() {
    assert_eq!(Bench::new("[decolorize: ]").feed([b"\x1b[0;32mok\x1b[0m \xff"]).out[0].text, b"ok \xff");
}

#[test]
fn eventlogmessage_names_its_values_after_the_keys() {
    let line = r#"{"message":"Door opened\r\njob: guard\r\nDoor No: 3: west\r\n"}"#;
    for (settings, expected) in [
        ("", "Door_No=3: west,job=shop,job_extracted=guard"),
        ("overwrite_existing: true, drop_invalid_labels: true", "job=guard"),
    ] {
        let stages = format!(
            "[json: {{expressions: {{message: }}}}, eventlogmessage: {{{settings}}}, labels: {{job: , job_extracted: , Door_No: }}]"
        );
        assert_eq!(Bench::new(&stages).feed([line]).streams(), [expected]);
    }
}

#[test]
fn match_runs_its_stages_or_drops_for_the_lines_that_it_selects() {
    let mut bench = Bench::new(
        r#"
        - logfmt: {mapping: {app: , msg: }}
        - labels: {app: }
        - match:
            selector: '{app=~"till|web"} != "quiet"'
            pipeline_name: front
            stages:
              - match: {selector: '{app="web"} |~ "GET /(ready|live)"', action: drop, drop_counter_reason: probe}
              - output: {source: msg}
        - static_labels: {seen: "yes"}
        "#,
    );
    bench.feed(["app=till msg=paid", "app=till msg=quiet", "app=web GET /ready", "app=db msg=slow"]);
    assert_eq!(bench.texts(), ["paid", "app=till msg=quiet", "app=db msg=slow"]);
    assert!(bench.streams().iter().all(|labels| labels.ends_with("seen=yes")));
    assert_eq!(bench.samples(), ["logentry_dropped_lines_total{reason=probe} 1"]);
}

#[test]
fn drop_needs_all_its_conditions() {
    let long = format!(r#"{{"level":"info","msg":"{}"}}"#, "x".repeat(1024));
    let lines = [r#"{"level":"debug","msg":"hi","t":1767366245}"#, r#"{"msg":"old","t":1767266245}"#, &long];
    for (settings, dropped) in [
        ("expression: 'deb.g'", &[0][..]),
        ("source: level", &[0, 2]),
        ("source: level, value: info", &[2]),
        ("source: level, expression: '^(debug|info)$', longer_than: 1KB", &[2]),
        ("source: [level, msg], separator: '#', expression: 'g#h'", &[0]),
        ("older_than: 24h", &[1]),
        ("older_than: 24h, expression: new", &[]),
    ] {
        let stages =
            "json: {expressions: {level: , msg: , t: }}, timestamp: {source: t, format: Unix, action_on_failure: skip}";
        let kept: Vec<&str> = (0..3).filter(|index| !dropped.contains(index)).map(|index| lines[index]).collect();
        assert_eq!(Bench::new(&format!("[{stages}, drop: {{{settings}}}]")).feed(lines).texts(), kept, "{settings}");
    }
}

#[test]
fn metrics_count_lines_bytes_and_values() {
    let mut bench = Bench::new(
        "
        - logfmt: {mapping: {took: , state: }}
        - metrics:
            lines_total: {type: Counter, prefix: shop_, config: {match_all: true, action: inc}}
            bytes_total: {type: Counter, prefix: shop_, config: {match_all: true, count_entry_bytes: true, action: add}}
            paid_total: {type: Counter, source: state, config: {value: paid, action: inc}}
            spent: {type: Counter, source: took, config: {action: add}}
            took: {type: Gauge, config: {action: set}}
            seconds: {type: Histogram, source: took, config: {buckets: [0.5]}}
        ",
    );
    // The board leaves out series that are idle by the clock of the host.
    bench.now_ns = i64::MAX / 2;
    bench.feed(["took=2 state=paid", "took=-1", "took=500ms"]);
    let expected = [
        "promtail_custom_paid_total{job=shop} 1",
        "promtail_custom_seconds_bucket{job=shop,le=+Inf} 3",
        "promtail_custom_seconds_bucket{job=shop,le=0.5} 2",
        "promtail_custom_seconds_count{job=shop} 3",
        "promtail_custom_seconds_sum{job=shop} 1.5",
        "promtail_custom_spent{job=shop} 2.5",
        "promtail_custom_took{job=shop} 0.5",
        "shop_bytes_total{job=shop} 34",
        "shop_lines_total{job=shop} 3",
    ];
    assert_eq!(bench.samples(), expected);
}

#[test]
fn series_of_a_metric_are_bounded_and_go_when_they_are_idle() {
    let metric = "seen: {type: Counter, max_idle_duration: 1m, config: {match_all: true, action: inc}}";
    let mut bench = Bench::new(&format!("[logfmt: {{mapping: {{id: }}}}, labels: {{id: }}, metrics: {{{metric}}}]"));
    bench.now_ns = i64::MAX / 2;
    bench.feed((0..300).map(|id| format!("id={id:010000}")));
    assert_eq!(bench.out.len(), 300);
    assert!((50..250).contains(&bench.samples().len()));
    assert!(bench.board.status().problems[0].contains("beyond the series"));
    bench.wait(61 * SECOND_NS).feed(["id=late"]);
    assert_eq!(bench.samples()[0], "promtail_custom_seen{id=late,job=shop} 1");
    assert_eq!(bench.samples().len(), 2);
}

#[test]
fn an_inspection_shows_the_changes_of_each_stage() {
    let mut bench = Bench::new(
        "- logfmt: {mapping: {t: , who: }}\n- labels: {who: }\n- labeldrop: [job]\n- timestamp: {source: t, format: Unix}\n\
         - match: {selector: '{who=\"bob\"}', stages: [decolorize: ]}\n- output: {source: who}\n- tenant: {label: gone}\n\
         - multiline: {firstline: a}\n- drop: {expression: a}",
    );
    bench.session.inspect();
    let expected = r#"logfmt (line 1):
  extracted t: "0"
  extracted who: "ann"
labels (line 2):
  label who: "ann"
labeldrop (line 3):
  label job: removed
timestamp (line 4):
  time: 2026-01-02T15:04:05Z -> 1970-01-01T00:00:00Z
match (line 5): does not match
output (line 6):
  line: "t=0 who=ann" -> "ann"
tenant (line 7): no change
multiline (line 8): held until the rest comes
multiline (line 8): releases "ann"
drop (line 9): dropped
"#;
    assert_eq!(bench.feed(["t=0 who=ann"]).finish().session.take_inspection(), expected);
    assert_eq!(bench.session.take_inspection(), "");
}
