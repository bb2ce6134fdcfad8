//! Searches at random, over the part of TraceQL that both servers answer.
use rand::RngExt;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use serde::{Deserialize, Serialize};

use super::rules::Feature;
use super::spans::{EVENTS, LENGTH_S, NAMES, SCOPES, SERVICES, WORDS};

/// A request to both servers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Question {
    pub(crate) path: String,
    pub(crate) parameters: Vec<(String, String)>,
    /// Parts of the query that a rule may speak of.
    pub(crate) features: Vec<Feature>,
}

impl Question {
    /// Whether the question is a search, and not for one trace.
    pub(crate) fn is_search(&self) -> bool {
        self.path == "/api/search"
    }

    /// Whether the question asks for series.
    pub(crate) fn is_metrics(&self) -> bool {
        self.path.starts_with("/api/metrics")
    }
}

/// Makes questions about data that begins at `start_s`.
pub(crate) struct Generator<'r> {
    pub(crate) rng: &'r mut StdRng,
    pub(crate) start_s: i64,
    features: Vec<Feature>,
    /// Whether the question tests for `nil` already: rule `absence`.
    has_nil: bool,
}

/// Without unions: rule `unions`.
const RELATIONS: [&str; 10] = [">", ">>", "<", "<<", "~", "!>", "!>>", "!<", "!<<", "!~"];
const NUMBERS: [&str; 6] = ["=", "!=", "<", "<=", ">", ">="];
const TEXTS: [&str; 4] = ["=", "!=", "=~", "!~"];
const SELECTED: [&str; 15] = [
    "span.a",
    ".b",
    "resource.zone",
    "span.list",
    "span.numbers",
    "status",
    "kind",
    "name",
    "statusMessage",
    "span:childCount",
    "nestedSetParent",
    "nestedSetLeft",
    "nestedSetRight",
    "span:parentID",
    "instrumentation:name",
];

impl<'r> Generator<'r> {
    pub(crate) fn new(start_s: i64, rng: &'r mut StdRng) -> Self {
        Self { rng, start_s, features: Vec::new(), has_nil: false }
    }

    /// So many searches, then each trace as a whole and filtered.
    pub(crate) fn questions(&mut self, searches: usize, trace_ids: &[String]) -> Vec<Question> {
        let mut out: Vec<Question> = (0..searches).map(|_| self.search()).collect();
        for id in trace_ids {
            let path = format!("/api/v2/traces/{id}");
            self.begin();
            out.push(self.question(&path, &[]));
            out.push(self.filtered(&path));
        }
        out
    }

    /// Forgets the last question.
    pub(crate) fn begin(&mut self) {
        self.features.clear();
        self.has_nil = false;
    }

    pub(crate) fn question(&self, path: &str, parameters: &[(&str, String)]) -> Question {
        let parameters = parameters.iter().map(|(name, value)| ((*name).to_owned(), value.clone())).collect();
        Question { path: path.to_owned(), parameters, features: self.features.clone() }
    }

    pub(crate) fn has_features(&self) -> bool {
        !self.features.is_empty()
    }

    pub(crate) fn whole_range_s(&self) -> (i64, i64) {
        (self.start_s - 5, self.start_s + LENGTH_S + 60)
    }

    /// The range of all data, or a part of it.
    pub(crate) fn range_s(&mut self) -> (i64, i64) {
        if self.rng.random_bool(0.6) {
            return self.whole_range_s();
        }
        let start_s = self.start_s + self.rng.random_range(0..LENGTH_S / 2);
        (start_s, start_s + self.rng.random_range(1..LENGTH_S / 2))
    }

    fn filtered(&mut self, path: &str) -> Question {
        self.begin();
        let mut parameters = vec![("q", format!("{{ {} }}", self.span_condition()))];
        if self.rng.random_bool(0.4) {
            parameters.push(("match_depth", self.rng.random_range(-1..3).to_string()));
        }
        if self.rng.random_bool(0.4) {
            parameters.push(("keep_hierarchy", "true".to_owned()));
            parameters.push(("ancestor_depth", self.rng.random_range(-1..3).to_string()));
        }
        self.question(path, &parameters)
    }

    /// A condition on one span, without its trace.
    fn span_condition(&mut self) -> String {
        let number = self.number("span.a", 5);
        let text = self.text("name", &NAMES);
        let status = format!("status = {}", self.one(&["ok", "error", "unset"]));
        let event = self.text("event.code", &WORDS);
        self.one(&[number.as_str(), text.as_str(), status.as_str(), event.as_str()]).to_owned()
    }

    fn search(&mut self) -> Question {
        self.begin();
        let query = self.pipeline();
        let (start_s, end_s) = self.range_s();
        let parameters = [
            ("q", query),
            ("start", start_s.to_string()),
            ("end", end_s.to_string()),
            ("limit", "1000".to_owned()),
            ("spss", "100".to_owned()),
        ];
        self.question("/api/search", &parameters)
    }

    pub(crate) fn one<'t>(&mut self, all: &[&'t str]) -> &'t str {
        all.choose(self.rng).expect("not empty")
    }

    pub(crate) fn note(&mut self, feature: Feature) {
        if !self.features.contains(&feature) {
            self.features.push(feature);
        }
    }

    fn pipeline(&mut self) -> String {
        // Rule `alternatives`.
        let of_events = self.rng.random_bool(0.2);
        let mut out = if of_events { self.event_filter() } else { self.spanset(2) };
        if !of_events && self.rng.random_bool(0.15) {
            let by = self.one(&["resource.service.name", "name", "kind", "status", "span.b", ".a"]);
            out = format!("{out} | by({by})");
        }
        if !of_events && self.rng.random_bool(0.2) {
            let scalar = match self.rng.random_range(0..6) {
                0..=2 => format!("count() {} {}", self.one(&NUMBERS), self.rng.random_range(1..5)),
                3 => format!("avg(duration) {} {}ms", self.one(&[">", "<"]), self.rng.random_range(1..2000)),
                4 => format!("max(span.a) {} {}", self.one(&NUMBERS), self.rng.random_range(1..6)),
                _ => format!("sum(duration) > {}ms", self.rng.random_range(1..5000)),
            };
            out = format!("{out} | {scalar}");
        }
        if self.rng.random_bool(0.3) {
            let fields: Vec<&str> = (0..self.rng.random_range(1..4)).map(|_| self.one(&SELECTED)).collect();
            if fields.contains(&"span:childCount") {
                self.note(Feature::Structure);
            }
            out = format!("{out} | select({})", fields.join(", "));
        }
        out
    }

    pub(crate) fn spanset(&mut self, depth: u32) -> String {
        if depth > 0 && self.rng.random_bool(0.3) {
            let op = if self.rng.random_bool(0.3) { self.one(&["&&", "||"]) } else { self.one(&RELATIONS) };
            if !matches!(op, "&&" | "||") {
                self.note(Feature::Structure);
            }
            return format!("({} {op} {})", self.spanset(depth - 1), self.spanset(depth - 1));
        }
        if self.rng.random_bool(0.03) { "{}".to_owned() } else { format!("{{ {} }}", self.condition(2)) }
    }

    fn condition(&mut self, depth: u32) -> String {
        if depth > 0 && self.rng.random_bool(0.4) {
            let op = self.one(&["&&", "&&", "||"]);
            return format!("({} {op} {})", self.condition(depth - 1), self.condition(depth - 1));
        }
        self.comparison()
    }

    /// A filter with conditions on events and links, and at most one on the span.
    fn event_filter(&mut self) -> String {
        let mut all: Vec<String> = (0..self.rng.random_range(1..4)).map(|_| self.event_comparison()).collect();
        if self.rng.random_bool(0.3) {
            all.push(self.number("span.f", 3) + ".0");
        }
        format!("{{ {} }}", all.join(" && "))
    }

    fn number(&mut self, field: &str, most: i64) -> String {
        format!("{field} {} {}", self.one(&NUMBERS), self.rng.random_range(1..=most))
    }

    fn text(&mut self, field: &str, values: &[&str]) -> String {
        let op = self.one(&TEXTS);
        let value = self.one(values);
        let value = if op.contains('~') { format!("{}.*", &value[..1]) } else { value.to_owned() };
        format!("{field} {op} \"{value}\"")
    }

    fn comparison(&mut self) -> String {
        match self.rng.random_range(0..25) {
            0..=2 => self.number("span.a", 5),
            3 => self.number(".a", 5),
            4 => format!("span.f {} {}.5", self.one(&["=", "<", ">"]), self.rng.random_range(0..3)),
            5 | 6 => self.text("span.b", &WORDS),
            7 => self.text(".b", &WORDS),
            8 => self.text(".both", &["span", "resource"]),
            9 => self.text("resource.service.name", &SERVICES),
            10 => format!("span.ok = {}", self.rng.random_bool(0.5)),
            11 => {
                let op = self.one(&["=", "=~"]);
                format!("span.list {op} \"{}\"", self.one(&WORDS))
            }
            12 => format!("span.numbers {} {}", self.one(&["=", "<", ">"]), self.rng.random_range(0..3)),
            13 => self.text("name", &NAMES),
            14 => format!("status {} {}", self.one(&["=", "!="]), self.one(&["ok", "error", "unset"])),
            15 => format!("kind {} {}", self.one(&["=", "!="]), self.one(&["server", "client", "internal"])),
            16 => format!("duration {} {}ms", self.one(&NUMBERS), self.one(&["0", "3", "50", "60", "700", "5000"])),
            17 => self.text("statusMessage", &["it broke"]),
            18 => self.nil(&["span.some"]),
            19 => self.text("rootName", &NAMES),
            20 => self.text("rootServiceName", &SERVICES),
            21 => format!("traceDuration {} {}ms", self.one(&["<", ">"]), self.rng.random_range(1..20_000)),
            22 => self.text("instrumentation:name", &SCOPES),
            23 => {
                self.note(Feature::Structure);
                self.number("span:childCount", 3)
            }
            _ => "nestedSetParent < 0".to_owned(),
        }
    }

    /// Tests one of these fields for `nil`, once a question.
    fn nil(&mut self, fields: &[&str]) -> String {
        if std::mem::replace(&mut self.has_nil, true) {
            return "duration >= 0ms".to_owned();
        }
        format!("{} {} nil", self.one(fields), self.one(&["=", "!="]))
    }

    fn event_comparison(&mut self) -> String {
        self.note(Feature::Event);
        match self.rng.random_range(0..7) {
            0 => self.number("event.a", 3),
            1 => self.text("event.code", &WORDS),
            2 => self.text("event:name", &EVENTS),
            3 => format!("event:timeSinceStart > {}ms", self.rng.random_range(0..30)),
            4 => self.nil(&["event.some", "link.some"]),
            5 => self.number("link.a", 3),
            _ => self.text("link.code", &WORDS),
        }
    }
}
