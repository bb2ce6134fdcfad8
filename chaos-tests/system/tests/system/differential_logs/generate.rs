//! Random questions over the data of [`super::data`].
//!
//! Stages and functions are taken in turn, so that every run asks for each of them.
use rand::RngExt;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;

use super::data::SPAN_NS;
use super::query::{Log, Metric, Query};

/// A query and the parameters of its request.
#[derive(Clone, Debug)]
pub(crate) struct Question {
    pub(crate) query: Query,
    pub(crate) start_ns: i64,
    pub(crate) end_ns: i64,
    /// Steps of a metric query, ms. `None` asks at `end_ns` only.
    pub(crate) step_ms: Option<i64>,
    pub(crate) limit: usize,
    pub(crate) forward: bool,
    /// Asks for labels by their origin.
    pub(crate) categorized: bool,
}

pub(crate) struct Generator<'a> {
    start_ns: i64,
    rng: &'a mut StdRng,
    turn: usize,
}

pub(crate) const SELECTORS: [&str; 12] = [
    "{app=\"api\"}",
    "{app=\"api\", env=\"prod\"}",
    "{app=\"web\"}",
    "{app=~\"web|worker\"}",
    "{app=\"worker\"}",
    "{app=\"mix\"}",
    "{job=\"pack/er\"}",
    "{env=~\".+\"}",
    "{env!=\"prod\", app=~\".+\"}",
    "{service_name=~\"mixed|api\"}",
    "{app!~\"api|web\", service_name=~\".+\"}",
    "{app=\"none\"}",
];

const PARSERS: [&str; 22] = [
    "| json",
    "| json",
    "| json",
    "| logfmt",
    "| logfmt",
    "| json | logfmt",
    "| logfmt | json",
    "| json status",
    "| json status, took=\"took\", path=\"http.path\"",
    "| json first=\"tags[0]\", method=\"http.method\", gone=\"http.gone\"",
    "| json http",
    "| logfmt took",
    "| logfmt size, ip, missing=\"nothing\"",
    "| logfmt --keep-empty",
    "| logfmt --strict",
    "| logfmt --strict --keep-empty",
    "| logfmt --strict size, took",
    "| regexp \"(?P<ip>\\\\S+) - (?P<user>\\\\S+) \\\"(?P<method>\\\\w+) (?P<path>\\\\S+)\"",
    "| regexp `(?P<status>\\d{3}) (?P<size>\\d+)`",
    "| pattern `<ip> - <user> \"<method> <path> <_>\" <status> <size> <took>`",
    "| pattern `<_>=<level> <rest>`",
    "| unpack",
];

const LINE_FILTERS: [&str; 16] = [
    "|= \"status\"",
    "|= \"error\"",
    "!= \"200\"",
    "|~ \"5\\\\d\\\\d\"",
    "|~ `(?i)ERROR|warn`",
    "!~ `^\\{`",
    "|= \"alice\" or \"bob\"",
    "!= \"alice\" or \"bob\"",
    "|~ \"ali.e\" or `b.b`",
    "|= ip(\"10.0.0.0/8\")",
    "!= ip(\"192.168.1.9\")",
    "|= ip(\"10.0.0.7-10.0.0.8\")",
    "|> `<_> - <_> \"GET <_>`",
    "!> `<_>status<_>`",
    "|= \"\"",
    "|= \"é\"",
];

const LABEL_FILTERS: [&str; 44] = [
    "| status >= 500",
    "| status == 200",
    "| status != 200",
    "| status < 300 or status > 499",
    "| status=\"200\"",
    "| status!=\"200\"",
    "| status=~\"5..\"",
    "| status!~\"5..\"",
    "| level=~\"\"",
    "| level!~\"\"",
    "| level=\"\"",
    "| level!=\"\"",
    "| user=\"\"",
    "| user=~\".+\"",
    "| user=\"alice\" or user=\"bob\"",
    "| took > 10ms",
    "| took <= 1.5s",
    "| took == 0s",
    "| took_ms > 100.5",
    "| size > 1KB",
    "| size <= 3KiB",
    "| size != 512B",
    "| ip = ip(\"10.0.0.0/8\") | __error__=\"\"",
    "| ip != ip(\"10.0.0.7\") | __error__=\"\"",
    "| ip = ip(\"2001:db8::/32\") | __error__=\"\"",
    "| (status >= 400 and took > 1ms) or user=\"root\"",
    "| status >= 400, took > 1ms",
    "| status >= 400 took > 1ms",
    "| __error__=\"\"",
    "| __error__=\"\"",
    "| __error__!=\"\"",
    "| __error__=\"JSONParserErr\"",
    "| detected_level=\"error\"",
    "| detected_level!=\"info\"",
    "| trace_id=\"a1\"",
    "| trace_id!=\"a1\"",
    "| env=\"prod\"",
    "| env_extracted=\"canary\"",
    "| status_extracted=~\".+\"",
    "| pod_name=\"p-1\"",
    "| http_method=\"GET\"",
    "| method=\"GET\"",
    "| empty=\"\"",
    "| missing != 5",
];

const FORMATS: [&str; 44] = [
    r#"| line_format `{{ printf "%-6s|%5.1f|%q" .user (float64 .status) .app }}`"#,
    r#"| line_format `{{ alignLeft 7 .user }}{{ alignRight 3 .app }}{{ substr 1 4 .env }}{{ repeat 2 "ab" }}`"#,
    r#"| line_format `{{ regexReplaceAll "([0-9])[0-9]" __line__ "${1}x" }} {{ count "a" __line__ }}`"#,
    r#"| line_format `{{ .path | urlencode }} {{ b64enc .user | b64dec | title }} {{ trimAll "a" .app }}`"#,
    r#"| line_format `{{ duration .took }} {{ bytes .size }}`"#,
    r#"| line_format `{{ div (int .status) 100 }} {{ mod (int .status) 7 }} {{ round (divf .status 3) 2 }} {{ maxf .took_ms 50 }}`"#,
    r#"| line_format `{{ div 1 (int .missing) }}`"#,
    r#"| line_format `{{ __timestamp__ | unixEpochMillis }} {{ toDateInZone "2006-01-02" "UTC" "2024-02-29" | unixEpoch }}`"#,
    r#"| line_format `{{ range $i, $tag := (fromJson __line__).tags }}{{ $i }}={{ $tag }};{{ else }}none{{ end }}`"#,
    r#"| line_format `{{ with .user }}{{ . | upper }}{{ else }}-{{ end }}{{- " " -}} {{ or .level .app }} {{ and .user .env }}`"#,
    r#"| line_format `{{ if and (eq .env "prod") (ne .user "") }}a{{ else if contains "o" .user }}b{{ else }}c{{ end }}`"#,
    r#"| line_format `{{ $n := len __line__ }}{{ if gt $n 40 }}{{ trunc -2 .app }}{{ else }}{{ indent 2 .app }}{{ end }}`"#,
    r#"| line_format `{{ Replace .app "a" "b" -1 }}{{ TrimSuffix .env "od" }}{{ TrimLeft .user "ab" }}{{ ToLower .level }}`"#,
    r#"| line_format `{{ unixToTime .status }}`"#,
    r#"| label_format class=`{{ if ge (int .status) 500 }}bad{{ else }}good{{ end }}`"#,
    r#"| label_format seconds=`{{ duration_seconds .took }}`"#,
    r#"| label_format n=`{{ ceil .took_ms }}/{{ floor .took_ms }}/{{ mul 2 (sub (int .status) 1) }}`"#,
    r#"| label_format short=`{{ .user | trimPrefix "a" | trimSuffix "b" | default "x" | nindent 1 }}`"#,
    "| line_format \"{{.status}} {{.user}}\"",
    "| line_format \"{{__line__ | ToUpper}}\"",
    "| line_format `{{ if .user }}{{.user}}{{ else }}nobody{{ end }} {{ .missing }}`",
    "| line_format \"{{__timestamp__}}\"",
    "| line_format `{{ .app | upper }}:{{ .status | default \"none\" }}`",
    "| line_format `{{ .path | replace \"/\" \"_\" | trunc 5 }}`",
    "| line_format `{{ add 1 2 }} {{ len .user }} {{ .env | hasPrefix \"p\" }}`",
    "| label_format user=app",
    "| label_format user=app, app=user",
    "| label_format new=\"{{.status}}-{{.new}}\", other=\"{{.new}}\"",
    "| label_format status=\"{{.gone}}\"",
    "| label_format app=\"x\", both=`{{.app}}/{{.env}}`",
    "| label_format gone=missing",
    "| decolorize",
    "| drop user",
    "| drop status, app",
    "| drop env=\"prod\", level=~\"e.*\"",
    "| drop __error__",
    "| drop __error__, __error_details__",
    "| drop detected_level",
    "| keep status",
    "| keep app, user",
    "| keep status=~\"5..\", env",
    "| keep missing",
    "| drop env",
    "| label_format status_code=status | drop status",
];

const UNWRAPS: [&str; 14] = [
    "| unwrap status",
    "| unwrap took_ms",
    "| unwrap duration(took)",
    "| unwrap duration_seconds(took)",
    "| unwrap bytes(size)",
    "| unwrap took_ms | __error__=\"\"",
    "| unwrap status | __error__=\"\"",
    "| unwrap duration(took) | __error__=\"\"",
    "| unwrap bytes(size) | __error__=\"\"",
    "| unwrap size | __error__=\"\"",
    "| unwrap status | status > 200",
    "| unwrap took_ms | env=\"prod\"",
    "| unwrap missing",
    "| unwrap trace_id | __error__=\"\"",
];

const COUNTS: [&str; 5] = ["count_over_time", "rate", "bytes_over_time", "bytes_rate", "absent_over_time"];
const VALUES: [&str; 12] = [
    "sum_over_time",
    "avg_over_time",
    "min_over_time",
    "max_over_time",
    "stdvar_over_time",
    "stddev_over_time",
    "quantile_over_time",
    "first_over_time",
    "last_over_time",
    "rate",
    "absent_over_time",
    "sum_over_time",
];
/// Functions that take `by` and `without` themselves.
const GROUPED: [&str; 9] = [
    "avg_over_time",
    "min_over_time",
    "max_over_time",
    "stdvar_over_time",
    "stddev_over_time",
    "quantile_over_time",
    "first_over_time",
    "last_over_time",
    "avg_over_time",
];
const OPERATORS: [&str; 11] =
    ["sum", "avg", "min", "max", "count", "stddev", "stdvar", "topk", "bottomk", "sort", "sort_desc"];
const GROUPINGS: [&str; 12] = [
    "",
    "",
    " by (app)",
    " by (env)",
    " by (status)",
    " by (detected_level)",
    " by (level, detected_level)",
    " by (app, user)",
    " without (app)",
    " without (trace_id, detected_level, user)",
    " by (missing)",
    " by ()",
];

impl<'a> Generator<'a> {
    /// `start_ns` is where the data begins.
    pub(crate) fn new(start_ns: i64, rng: &'a mut StdRng) -> Self {
        Self { start_ns, rng, turn: 0 }
    }

    pub(crate) fn questions(&mut self, count: usize) -> Vec<Question> {
        std::iter::repeat_with(|| self.question())
            .filter(|question| !moves_errors(&question.query))
            .take(count)
            .collect()
    }

    fn chance(&mut self, part: f64) -> bool {
        self.rng.random_bool(part)
    }

    fn pick<T: Copy>(&mut self, list: &[T]) -> T {
        *list.choose(self.rng).expect("lists have entries")
    }

    /// The next of a list; neighbouring turns get neighbouring entries.
    fn next<T: Copy>(&mut self, list: &[T]) -> T {
        list[self.turn % list.len()]
    }

    fn question(&mut self) -> Question {
        self.turn += 1;
        let is_metric = self.chance(0.5);
        let query = if is_metric { Query::Metric(self.metric()) } else { Query::Log(self.log()) };
        let start_ns = self.start_ns + self.rng.random_range(-60_000_000_000..SPAN_NS / 2);
        let end_ns = self.rng.random_range(start_ns + SPAN_NS / 6..self.start_ns + SPAN_NS + 60_000_000_000);
        // Milliseconds or whole seconds, as Grafana and people ask.
        let unit = self.pick(&[1_000_000, 1_000_000_000, 1]);
        let step_ms = (is_metric && self.chance(0.7)).then(|| self.pick(&[60_000, 300_000, 7_000, 90_000, 13_500]));
        // Loki drops lines that a template has made equal, so a limit would end its answer elsewhere.
        let formats = query.to_string().contains("line_format");
        Question {
            query,
            start_ns: start_ns / unit * unit,
            end_ns: (end_ns / unit * unit).max(start_ns / unit * unit + unit),
            step_ms,
            limit: if formats { 5000 } else { self.pick(&[1, 3, 10, 100, 1000, 5000]) },
            forward: self.chance(0.5),
            categorized: self.chance(0.4),
        }
    }

    fn log(&mut self) -> Log {
        let selector = self.pick(&SELECTORS).to_owned();
        let mut stages = Vec::new();
        if self.chance(0.3) {
            stages.push(self.next(&LINE_FILTERS));
        }
        if self.chance(0.75) {
            stages.push(self.next(&PARSERS));
        }
        for _ in 0..self.pick(&[0, 0, 0, 1, 1, 2]) {
            stages.push(self.pick(&LABEL_FILTERS));
        }
        if self.chance(0.3) {
            stages.push(self.next(&FORMATS));
        }
        if self.chance(0.1) {
            stages.push(self.pick(&LABEL_FILTERS));
        }
        if self.chance(0.1) {
            stages.push(self.pick(&LINE_FILTERS));
        }
        Log { selector, stages: stages.into_iter().map(str::to_owned).collect() }
    }

    fn range(&mut self) -> Metric {
        let mut log = self.log();
        let has_unwrap = self.chance(0.5);
        if has_unwrap && self.chance(0.7) {
            log.stages = vec![self.pick(&["| json", "| logfmt", "| json | logfmt", "| json | logfmt"]).to_owned()];
        }
        // A pipeline error ends a metric query: most queries leave such lines out.
        if self.chance(0.7) {
            log.stages.push("| __error__=\"\"".to_owned());
        }
        let function = if has_unwrap { self.next(&VALUES) } else { self.next(&COUNTS) };
        let quantile = (function == "quantile_over_time").then(|| self.pick(&["0.5", "0.9", "0", "1", "0.25"]));
        let is_grouped = GROUPED.contains(&function) && self.chance(0.4);
        Metric::Range {
            function,
            parameter: quantile,
            log,
            unwrap: has_unwrap.then(|| self.pick(&UNWRAPS).to_owned()),
            range: self.pick(&["1m", "5m", "30s", "1h", "90s"]).to_owned(),
            offset: self.pick(&["", "", "", " offset 2m"]),
            grouping: if is_grouped { self.pick(&GROUPINGS).to_owned() } else { String::new() },
        }
    }

    fn metric(&mut self) -> Metric {
        let mut out = self.range();
        if self.chance(0.65) {
            out = self.aggregate(out);
        }
        if self.chance(0.15) {
            out = self.binary(out);
        }
        if self.chance(0.1) { self.aggregate(out) } else { out }
    }

    fn aggregate(&mut self, inner: Metric) -> Metric {
        let operator = self.next(&OPERATORS);
        let has_count = ["topk", "bottomk"].contains(&operator);
        let grouping = if operator.starts_with("sort") { "" } else { self.pick(&GROUPINGS) };
        Metric::Aggregate {
            operator,
            parameter: has_count.then(|| self.pick(&["1", "3", "100"])),
            grouping: grouping.to_owned(),
            inner: Box::new(inner),
        }
    }

    fn binary(&mut self, left: Metric) -> Metric {
        let operator = self.pick(&["+", "-", "*", "/", "%", "^", ">", "<=", "== bool", "!=", "> bool"]);
        if self.chance(0.6) {
            let number = Metric::Number(self.pick(&["2", "0", "0.5", "100", "-1"]));
            let (left, right) = if self.chance(0.5) { (left, number) } else { (number, left) };
            return Metric::Binary { operator: operator.to_owned(), left: Box::new(left), right: Box::new(right) };
        }
        let operator = self.pick(&["+", "/", "or", "and", "unless", "> bool", "- on (app)", "* ignoring (user)"]);
        let by_app = |inner: Metric| Metric::Aggregate {
            operator: "sum",
            parameter: None,
            grouping: " by (app)".to_owned(),
            inner: Box::new(inner),
        };
        let right = by_app(self.range());
        Metric::Binary { operator: operator.to_owned(), left: Box::new(by_app(left)), right: Box::new(right) }
    }
}

/// Whether a filter on errors stands behind a `drop` of them, or before a template. Loki may test such a filter earlier
/// or later than it is written, so its answer is no reference.
fn moves_errors(query: &Query) -> bool {
    let query = query.to_string();
    let follows = |first: &str, later: &str| query.split_once(first).is_some_and(|(_, rest)| rest.contains(later));
    follows("| drop __error__", "| __error__") || follows("| __error__", "| line_format")
}
