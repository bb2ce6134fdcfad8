//! Metrics queries at random: every function, grouping, second stage, arithmetic and hint.
use rand::RngExt;

use super::questions::{Generator, Question};
use super::rules::Feature;
use super::spans::LENGTH_S;

const GROUPS: [&str; 14] = [
    "resource.service.name",
    "resource.zone",
    "name",
    "kind",
    "status",
    "statusMessage",
    "rootServiceName",
    "instrumentation:name",
    "span.a",
    "span.b",
    "span.f",
    "span.ok",
    "span.absent",
    ".b",
];
const MEASURED: [&str; 4] = ["duration", "duration", "span.a", "span.f"];
const QUANTILES: [&str; 6] = ["0", "0.1", "0.5", "0.9", "0.99", "1"];
const SELECTIONS: [&str; 5] = ["status = error", "duration > 50ms", "span.a > 2", "resource.zone = \"s\"", "true"];
const STEPS_S: [i64; 6] = [7, 30, 60, 100, 300, 1000];
/// Rule `rounded`.
const WINDOW_S: i64 = 300;

/// Whether a filter reads a field, with or without its scope.
pub(crate) fn reads(filters: &str, field: &str) -> bool {
    fn key(name: &str) -> &str {
        ["span.", "resource.", "."].iter().find_map(|scope| name.strip_prefix(scope)).unwrap_or(name)
    }
    filters.split([' ', '(', ')']).any(|word| key(word) == key(field))
}

impl Generator<'_> {
    /// A range query or an instant query.
    pub(crate) fn metrics(&mut self) -> Question {
        self.begin();
        let filters = [self.spans(), self.spans()];
        let mut query = match self.rng.random_range(0..20) {
            0..=1 => self.comparison_of_spans(&filters[0]),
            2..=5 => self.arithmetic(&filters),
            _ => {
                let grouping = self.grouping(&filters[0]);
                self.first_stage(&filters[0], &grouping) + &self.second_stage()
            }
        };
        if self.rng.random_bool(0.1) {
            query += " with(extrapolate=true)";
        }
        // Rule `outside`.
        let (start_s, end_s) = if self.has_features() { self.whole_range_s() } else { self.range_s() };
        let mut parameters = vec![("q", query), ("start", start_s.to_string()), ("end", end_s.to_string())];
        if self.rng.random_bool(0.25) {
            return self.question("/api/metrics/query", &parameters);
        }
        let step_s = STEPS_S[self.rng.random_range(0..STEPS_S.len())];
        parameters.push(("step", step_s.to_string()));
        self.question("/api/metrics/query_range", &parameters)
    }

    fn spans(&mut self) -> String {
        if self.rng.random_bool(0.3) { "{}".to_owned() } else { self.spanset(1) }
    }

    /// One of some fields that the filters do not read (rule `twice`).
    fn unread(&mut self, fields: &[&'static str], filters: &str) -> Option<&'static str> {
        let unread: Vec<&str> = fields.iter().copied().filter(|field| !reads(filters, field)).collect();
        (!unread.is_empty()).then(|| self.one(&unread))
    }

    fn grouping(&mut self, filters: &str) -> String {
        let mut fields: Vec<&str> =
            (0..self.rng.random_range(0..3)).filter_map(|_| self.unread(&GROUPS, filters)).collect();
        fields.dedup();
        if fields.is_empty() { String::new() } else { format!(" by ({})", fields.join(", ")) }
    }

    fn first_stage(&mut self, filters: &str, grouping: &str) -> String {
        let function = match (self.rng.random_range(0..9), self.unread(&MEASURED, filters)) {
            (0, _) => "count_over_time()".to_owned(),
            (1 | 2, _) | (_, None) => "rate()".to_owned(),
            (3, Some("duration")) => "sum_over_time(duration)".to_owned(),
            // Rule `sums`.
            (3, Some(measured)) => format!("{{ {measured} != nil }} | sum_over_time({measured})"),
            (4..=6, Some(measured)) => format!("{}_over_time({measured})", self.one(&["min", "max", "avg"])),
            (7, Some(measured)) => format!("histogram_over_time({measured})"),
            (_, Some(measured)) => {
                let first = self.rng.random_range(0..QUANTILES.len());
                let quantiles = &QUANTILES[first..QUANTILES.len().min(first + self.rng.random_range(1..3))];
                format!("quantile_over_time({measured}, {})", quantiles.join(", "))
            }
        };
        format!("{filters} | {function}{grouping}")
    }

    fn second_stage(&mut self) -> String {
        match self.rng.random_range(0..10) {
            0 | 1 => {
                self.note(Feature::Rank);
                format!(" | {}({})", self.one(&["topk", "bottomk"]), self.rng.random_range(1..4))
            }
            2 | 3 => {
                let op = self.one(&["=", "!=", "<", "<=", ">", ">="]);
                format!(" {op} {}", self.one(&["0", "1", "2", "0.055", "710ms"]))
            }
            _ => String::new(),
        }
    }

    fn arithmetic(&mut self, [first, second]: &[String; 2]) -> String {
        self.note(Feature::Arithmetic);
        let grouping = self.grouping(&format!("{first} {second}"));
        let left = format!("({})", self.first_stage(first, &grouping));
        let right = match self.rng.random_range(0..4) {
            0 => self.one(&["60", "2.5", "0", "(7 / 2)"]).to_owned(),
            1 => format!("({})", self.first_stage(second, "")),
            _ => format!("({})", self.first_stage(second, &grouping)),
        };
        let op = self.one(&["+", "-", "*", "/"]);
        let sum =
            if self.rng.random_bool(0.7) { format!("{left} {op} {right}") } else { format!("{right} {op} {left}") };
        sum + &self.second_stage()
    }

    fn comparison_of_spans(&mut self, filters: &str) -> String {
        self.note(Feature::Compare);
        // Rule `twice`.
        let is_unread = |selection: &&str| selection.split_once(' ').is_none_or(|(field, _)| !reads(filters, field));
        let selections: Vec<&str> = SELECTIONS.into_iter().filter(is_unread).collect();
        let mut arguments = format!("{{ {} }}", self.one(&selections));
        if self.rng.random_bool(0.6) {
            arguments += &format!(", {}", self.one(&["1", "3", "100"]));
            if self.rng.random_bool(0.4) {
                let start_s = (self.start_s + self.rng.random_range(0..LENGTH_S / 2)) / WINDOW_S * WINDOW_S;
                arguments += &format!(", {start_s}000000000, {}000000000", start_s + WINDOW_S);
            }
        }
        format!("{filters} | compare({arguments})")
    }
}
