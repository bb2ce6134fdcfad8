//! Pipelines over single lines: what passes, with which line and labels.
use std::borrow::Cow;

use trine_store::model::Labels;

use super::{EntryLabels, Pipeline, Wanted};
use crate::logql::parser::parse_log;

/// Runs `stages` over a line of stream `{app="x", level="info"}` with metadata `trace_id="t1"`; prints what is left.
fn run(stages: &str, line: &str) -> String {
    let log = parse_log(&format!("{{app=\"x\"}} {stages}")).unwrap();
    let pipeline = match Pipeline::compile(&log.stages, Wanted::All) {
        Ok(pipeline) => pipeline,
        Err(e) => return e.to_string(),
    };
    let mut labels = EntryLabels::new(&crate::memory::Account::unbounded());
    labels.begin_stream(&Labels::from_pairs([("app", "x"), ("level", "info")]).unwrap());
    labels.begin_entry();
    labels.push_metadata("trace_id", "t1");
    let mut line = Cow::Borrowed(line);
    if !pipeline.process(&mut line, &mut labels, 1_700_000_000_000_000_000).unwrap() {
        return "dropped".to_owned();
    }
    let entry = labels.to_entry(0, &line);
    let pairs = |pairs: &[(String, String)]| {
        pairs
            .iter()
            .filter(|(n, _)| n != "__error_details__")
            .map(|(n, v)| format!("{n}={v}"))
            .collect::<Vec<_>>()
            .join(",")
    };
    let stream = labels.changed_stream().map_or_else(String::new, |l| format!(" stream{l}"));
    let metadata = match pairs(&entry.structured_metadata).as_str() {
        "trace_id=t1" => String::new(),
        other => format!(" metadata[{other}]"),
    };
    format!("{} [{}]{metadata}{stream}", entry.line, pairs(&entry.parsed))
}

#[test]
fn stages() {
    let json =
        r#"{"msg":"hi \"x\"","http":{"status":200,"path":"/a"},"level":"warn","n":null,"ok":true,"tags":["a"],"9x":1}"#;
    let apache = r#"[Sun Dec 04 04:47:44 2005] [error] mod_jk child workerEnv in error state 6"#;
    let sshd = "Dec 10 06:55:46 LabSZ sshd[24200]: Failed password for root from 173.234.31.186 port 38926 ssh2";
    for (stages, line, expected) in [
        ("|= \"hi\"", "oh hi", "oh hi []"),
        ("|= \"hi\" != \"oh\"", "oh hi", "dropped"),
        ("|= \"a\" or \"hi\"", "oh hi", "oh hi []"),
        ("!= \"a\" or \"hi\"", "oh hi", "dropped"),
        ("|~ \"o.\"", "oh", "oh []"),
        ("!~ \"(?i)O.\"", "oh", "dropped"),
        ("|> \"<_>error<_>\"", apache, &format!("{apache} []")),
        ("|> \"error<_>\"", apache, "dropped"),
        ("|= ip(\"173.234.0.0/16\")", sshd, &format!("{sshd} []")),
        ("|= ip(\"10.0.0.0/8\")", sshd, "dropped"),
        (
            "| json",
            json,
            &format!("{json} [_9x=1,http_path=/a,http_status=200,level_extracted=warn,msg=hi \"x\",ok=true]"),
        ),
        ("| json s=\"http.status\", t=\"tags[0]\", level", json, &format!("{json} [level_extracted=warn,s=200,t=a]")),
        ("| json", "no json", "no json [__error__=JSONParserErr]"),
        ("| json | __error__=\"\"", "no json", "dropped"),
        ("| json | drop __error__, __error_details__", "no json", "no json []"),
        // Filters on errors look at the errors of the filters behind them, too.
        ("| logfmt | __error__=\"\" | took > 1s", "took=fast", "dropped"),
        ("| logfmt | __error__=\"\" | line_format \"x\" | took > 1s", "took=fast", "dropped"),
        ("| logfmt took | __error__=\"\" | took > 1s", "took=fast", "took=fast [__error__=LabelFilterErr,took=fast]"),
        ("| logfmt | __error__!=\"\" | took > 1s", "took=fast", "took=fast [__error__=LabelFilterErr,took=fast]"),
        (
            "| logfmt | missing > 1 and took > 1s or a=\"1\"",
            "took=fast a=1",
            "took=fast a=1 [__error__=LabelFilterErr,a=1,took=fast]",
        ),
        ("| json | http_status > 300", json, "dropped"),
        ("| json | http_status > 300", "Listening on :80", "dropped"),
        ("| json | missing=~\"\"", "no json", "no json [__error__=JSONParserErr]"),
        ("| json | level=~\"\"", json, &run("| json", json)),
        ("| json | level!~\"\"", json, "dropped"),
        (
            "| json",
            "{\"Response Time \":5,\" a\":{\" b \":1}}",
            "{\"Response Time \":5,\" a\":{\" b \":1}} [Response_Time=5,a_b=1]",
        ),
        ("| json | status >= 500", "{\"status\":null}", "dropped"),
        ("| json status", "{\"status\":500,\"msg\":\"cut o", "{\"status\":500,\"msg\":\"cut o [status=500]"),
        ("| json gone", "{}", "{} [gone=]"),
        (
            "| json | http_status >= 200 and ok=\"true\" | keep msg",
            json,
            &format!("{json} [msg=hi \"x\"] metadata[] stream{{}}"),
        ),
        (
            "| json | line_format \"{{.http_path}} {{ .msg | upper | trunc 2 }}\" | keep app",
            json,
            "/a HI [] metadata[] stream{app=\"x\"}",
        ),
        (
            "| json | msg > 5 | keep app",
            json,
            &format!("{json} [__error__=LabelFilterErr] metadata[] stream{{app=\"x\"}}"),
        ),
        ("| logfmt", "a=1 b=\"x y\" c= d e=f=g", "a=1 b=\"x y\" c= d e=f=g [a=1,b=x y]"),
        ("| logfmt --strict", "a=1 =2", "a=1 =2 [__error__=LogfmtParserErr,a=1]"),
        ("| logfmt x=\"b\"", "a=1 b=2", "a=1 b=2 [x=2]"),
        ("| logfmt a, b", "a=1 a=2", "a=1 a=2 [a=2,b=]"),
        ("| logfmt", "a=1 a=2", "a=1 a=2 [a=1]"),
        ("| logfmt --keep-empty", "user= id=7", "user= id=7 [id=7,user=]"),
        ("| logfmt | took > 5ms", "took=1.5s", "took=1.5s [took=1.5s]"),
        ("| logfmt | took == 1d", "took=1d", "took=1d [__error__=LabelFilterErr,took=1d]"),
        ("| logfmt | took == 1d", "took=24h", "took=24h [took=24h]"),
        ("| logfmt | size <= 1KB", "size=2KiB", "dropped"),
        ("| logfmt | missing > 1", "a=1", "dropped"),
        ("| logfmt | a=\"2\" or b=\"2\"", "a=1 b=2", "a=1 b=2 [a=1,b=2]"),
        ("| logfmt | from=ip(\"10.0.0.1-10.0.0.9\")", "from=10.0.0.5", "from=10.0.0.5 [from=10.0.0.5]"),
        (
            "| pattern \"[<_>] [<level>] <msg>\"",
            apache,
            &format!("{apache} [level_extracted=error,msg=mod_jk child workerEnv in error state 6]"),
        ),
        (
            "| regexp \"from (?P<addr>\\\\S+) port (?P<port>\\\\d+)\"",
            sshd,
            &format!("{sshd} [addr=173.234.31.186,port=38926]"),
        ),
        ("| logfmt | from!=ip(\"10.0.0.0/8\")", "from=10.0.0.5", "dropped"),
        ("| logfmt | from!=ip(\"10.0.0.0/8\")", "to=10.0.0.5", "dropped"),
        ("| logfmt | from!=ip(\"10.0.0.0/8\")", "from=::1", "from=::1 [from=::1]"),
        ("| unpack", r#"{"_entry":"inner","pod":"p","n":1}"#, "inner [pod=p]"),
        ("| unpack", r#"{"pod":"p"}"#, r#"{"pod":"p"} []"#),
        ("| logfmt | from=ip(\"10.0.0.0/8\")", "from=10.0.0.7:54321", "from=10.0.0.7:54321 [from=10.0.0.7:54321]"),
        ("| json | from=ip(\"10.0.0.0/8\")", "no json", "no json [__error__=JSONParserErr]"),
        ("|~ ip(\"10.0.0.0/8\")", "l", "parse error : stage '|~ ip(\"10.0.0.0/8\")' : ip: invalid operation"),
        (
            "| pattern `<a> <a>`",
            "l",
            "parse error : invalid pattern parser: duplicate capture name (a): invalid expression",
        ),
        ("| label_format lvl=level, y=\"<{{.app}}>\"", "l", "l [lvl=info,y=<x>] stream{app=\"x\"}"),
        ("| label_format a=\"{{.app}}\", b=\"<{{.a}}>\"", "l", "l [a=x,b=<>]"),
        ("| label_format app=\"{{.app}}!\", b=\"{{.app}}\"", "l", "l [app=x!,b=x] stream{level=\"info\"}"),
        ("| drop app, trace_id", "l", "l [] metadata[] stream{level=\"info\"}"),
        ("| drop level=\"warn\"", "l", "l []"),
        ("| trace_id=\"t1\"", "l", "l []"),
        ("| trace_id=\"t2\"", "l", "dropped"),
        ("| decolorize", "\u{1b}[31mred\u{1b}[0m", "red []"),
        ("| decolorize", "\u{1b}[?25hx\u{1b}[1;38;5;9my", "xy []"),
        ("| line_format \"{{__timestamp__}}\"", "l", "2023-11-14 22:13:20 +0000 UTC []"),
        ("| line_format \"{{if .app}}x{{end}}{{if .none}}y{{else}}z{{end}}\"", "l", "xz []"),
        ("| line_format `{{if .none}}a{{else if eq .level \"info\"}}b{{else}}c{{end}}!`", "l", "b! []"),
        ("| line_format `{{ if .app | hasPrefix \"y\" }}a{{- end }} {{ contains \"x\" .app }}`", "l", " true []"),
        ("| line_format `<{{- /* c */ -}} {{ __line__ | replace \"l\" \"L\" }} {{- \"!\" }}>`", "l", "<L!> []"),
        (
            "| line_format `{{if .app}}x`",
            "l",
            "parse error : stage '| line_format \"{{if .app}}x\"' : invalid line template: template: line:1: unexpected EOF",
        ),
        (
            "| line_format `x{{end}}`",
            "l",
            "parse error : stage '| line_format \"x{{end}}\"' : invalid line template: template: line:1: unexpected {{end}}",
        ),
        ("| line_format `{{range .app}}x{{end}}`", "l", "l [__error__=TemplateFormatErr]"),
        ("| line_format `{{ regexReplaceAllLiteral \"[\" .a \"\" }}`", "l", "l [__error__=TemplateFormatErr]"),
        ("| label_format a=`{{ count \"(\" .app }}`", "l", "l [__error__=TemplateFormatErr]"),
        ("| logfmt | took > 1s | __error__ > 0", "took=oops", "dropped"),
        ("| logfmt | took > 1s | __error__ != 1s", "took=oops", "dropped"),
        ("| logfmt | took > 1s | __error_details__ < 1KB", "took=oops", "dropped"),
        ("| regexp `(?P<1st>.)`", "l", "l [_1st=l]"),
        ("|~ `(?P<x>a)|(?P<x>l)` | app=~`(?P<x>y)|(?P<x>x)`", "l", "l []"),
        ("|~ \"(\"", "l", "parse error : stage '|~ \"(\"' : error parsing regexp: missing closing ): `(`"),
    ] {
        assert_eq!(run(stages, line), expected, "{stages}  over  {line}");
    }
}

#[test]
fn a_regexp_parser_names_each_label_once() {
    let error = parse_log(r#"{a="b"} | regexp "(?P<x>a)|(?P<x>b)""#).unwrap_err();
    assert_eq!(error.to_string(), "parse error : invalid regexp parser: duplicate extracted label name 'x'");
}

/// The labels of a line `zone=ap lvl=a` whose stream has `zone="eu"` and whose metadata has `zone="us"` and `lvl="m"`.
#[test]
fn names_that_clash_get_a_suffix() {
    for (stages, expected) in [
        ("", "lvl=m zone=eu zone_extracted=us"),
        ("| logfmt", "lvl=m lvl_extracted=a zone=eu zone_extracted=ap"),
        ("| logfmt zone", "lvl=m zone=eu zone_extracted=ap"),
        ("| logfmt zone=\"gone\", x=\"gone\"", "lvl=m x= zone=eu zone_extracted=us"),
        ("| drop zone | logfmt zone", "lvl=m zone_extracted=ap"),
        ("| zone=\"eu\" | zone_extracted=\"us\"", "lvl=m zone=eu zone_extracted=us"),
        ("| logfmt | zone_extracted=\"us\"", "dropped"),
        ("| label_format x=\"z\", y=\"{{.x}}\"", "lvl=m x=z y= zone=eu zone_extracted=us"),
        ("| label_format zone_extracted=\"q\" | logfmt", "lvl=m lvl_extracted=a zone=eu zone_extracted=q"),
        ("| logfmt | drop lvl_extracted | logfmt", "lvl=m zone=eu zone_extracted=ap"),
        ("| logfmt | drop lvl_extracted | logfmt lvl", "lvl=m lvl_extracted=a zone=eu zone_extracted=ap"),
    ] {
        let log = parse_log(&format!("{{zone=\"eu\"}} {stages}")).unwrap();
        let pipeline = Pipeline::compile(&log.stages, Wanted::All).unwrap();
        let mut labels = EntryLabels::new(&crate::memory::Account::unbounded());
        labels.begin_stream(&Labels::from_pairs([("zone", "eu")]).unwrap());
        labels.begin_entry();
        labels.push_metadata("zone", "us");
        labels.push_metadata("lvl", "m");
        let mut pairs = Vec::new();
        if pipeline.process(&mut Cow::Borrowed("zone=ap lvl=a"), &mut labels, 0).unwrap() {
            labels.for_each(&mut |name, value| pairs.push(format!("{name}={value}")));
        } else {
            pairs.push("dropped".to_owned());
        }
        pairs.sort();
        assert_eq!(pairs.join(" "), expected, "{stages}");
    }
}

/// The reasons of `__error_details__`, in Loki's words.
#[test]
fn errors_name_the_value_and_the_reason() {
    const OPEN_OBJECT: &str = "Value looks like object, but can't find closing '}' symbol";
    for (stages, line, expected) in [
        ("| json", "no json", OPEN_OBJECT),
        ("| json", "{\"a\":1,\"b\":\"cut", "Value is string, but can't find closing '\"' symbol"),
        ("| json", "{\"a\":1", "Value is array, but can't find closing ']' symbol"),
        ("| json", "{\"a\":tru}", "Unknown value type"),
        ("| json", "{\"a\"", "Malformed JSON error"),
        ("| json", "{a:1}", OPEN_OBJECT),
        ("| logfmt --strict", "a=1 b=2=3", "logfmt syntax error at pos 8 : unexpected '='"),
        ("| logfmt --strict", "a=\"1", "logfmt syntax error at pos 5 : unterminated quoted value"),
        ("| logfmt | a > 5", "a=x", "strconv.ParseFloat: parsing \"x\": invalid syntax"),
        ("| logfmt | a > 5s", "a=1d", "time: unknown unit \"d\" in duration \"1d\""),
        ("| logfmt | a > 5KB", "a=1XB", "unhandled size name: xb"),
        // Filters leave an earlier error alone, and parsers do not.
        ("| json | logfmt | a > 5", "a=x", OPEN_OBJECT),
        ("| logfmt --strict | json", "a=1=2", OPEN_OBJECT),
        ("| unpack", "a=1", "expecting json object(6), but it is not"),
    ] {
        let log = parse_log(&format!("{{app=\"x\"}} {stages}")).unwrap();
        let pipeline = Pipeline::compile(&log.stages, Wanted::All).unwrap();
        let mut labels = EntryLabels::new(&crate::memory::Account::unbounded());
        assert!(pipeline.process(&mut Cow::Borrowed(line), &mut labels, 0).unwrap());
        assert_eq!(labels.get("__error_details__"), Some(expected), "{stages}  over  {line}");
    }
}

#[test]
fn only_wanted_labels_are_made() {
    let log = parse_log("{a=\"b\"} | json | x=\"1\"").unwrap();
    let wanted = Wanted::Names { names: ["level_extracted".to_owned()].into(), line: false };
    let pipeline = Pipeline::compile(&log.stages, wanted).unwrap();
    let mut labels = EntryLabels::new(&crate::memory::Account::unbounded());
    labels.begin_stream(&Labels::from_pairs([("level", "info")]).unwrap());
    labels.begin_entry();
    let mut line = Cow::Borrowed(r#"{"x":"1","y":"2","level":"warn"}"#);
    assert!(pipeline.process(&mut line, &mut labels, 0).unwrap());
    assert_eq!(labels.get("level_extracted"), Some("warn"));
    assert_eq!(labels.get("y"), None);
}

proptest::proptest! {
    #[test]
    fn no_template_panics(text in "(\\{\\{|\\}\\}|if |else |end|\\.a|[ \"`|a-\u{e9}-]){0,30}") {
        run(&format!("| line_format {}", trine_store::go_string::quote(&text)), "line");
    }

    #[test]
    fn no_line_panics(line in "[{}\\[\\]\":,a-c0-9\\\\u =.<>\u{1b}\u{e9}\n-]{0,60}") {
        for stages in [
            "| json", "| json a=\"b[0].c\"", "| logfmt", "| logfmt --strict --keep-empty", "| unpack", "| decolorize",
            "| pattern \"<a> <b>\"", "|> \"<_>a<_>\"", "| regexp \"(?P<x>a*)\"", "|= ip(\"1.1.1.1\")",
        ] {
            run(stages, &line);
        }
    }
}

#[test]
fn stages_read_lines_of_ten_thousand_keys() {
    let members: Vec<String> = (0..10_000).map(|n| format!(r#""k{n}":"{n}""#)).collect();
    let json = format!(r#"{{{},"k7":"again","level":"warn","_entry":"inner"}}"#, members.join(","));
    let pairs: Vec<String> = (0..10_000).map(|n| format!("k{n}={n}")).collect();
    let logfmt = pairs.join(" ") + " k7=again level=warn";
    for (parser, line) in [("json", &json), ("logfmt", &logfmt), ("unpack", &json)] {
        // The second parser must not bring back a label that was dropped.
        let stages = format!(
            "| {parser} | drop k8 | label_format last=k9999 | keep app, level, trace_id, k7, k8, last, level_extracted \
             | {parser} | drop __error__ | line_format `x`"
        );
        assert_eq!(run(&stages, line), "x [k7=7,last=9999,level_extracted=warn]", "{parser}");
    }
}
