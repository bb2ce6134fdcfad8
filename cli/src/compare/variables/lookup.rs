//! Runs the query of a variable.
use crate::client::Failure;
use crate::compare::answer::{self, Answer, Series};
use crate::compare::question::{Language, Question};
use crate::compare::side::Side;
use crate::transfer::Range;

/// One of Grafana's functions for variables, with its arguments.
pub(super) enum Lookup {
    /// The values of a label, or else the names of all labels. The selector may be empty.
    Labels {
        label: Option<String>,
        selector: String,
    },
    Series {
        question: Question,
        has_values: bool,
    },
}

impl Lookup {
    /// A text that calls no known function is a selector of series.
    pub(super) fn new(language: Language, query: &str, range: Range) -> Self {
        let labels = |label: Option<&str>, selector: &str| Self::Labels {
            label: label.map(str::to_owned),
            selector: selector.trim().to_owned(),
        };
        let call = query.strip_suffix(')').and_then(|call| call.split_once('(')).unwrap_or_default();
        match (call.0.trim(), call.1.trim()) {
            ("label_names", selector) => labels(None, selector),
            ("label_values", arguments) => {
                let (selector, label) = arguments.rsplit_once(',').unwrap_or(("", arguments));
                labels(Some(label.trim().trim_matches('"')), selector)
            }
            ("metrics", pattern) => {
                labels(Some("__name__"), &format!("{{__name__!=\"\", __name__=~{:?}}}", format!(".*(?:{pattern}).*")))
            }
            (function, inner) => {
                let has_values = function == "query_result";
                let question = Question::new(language, if has_values { inner } else { query }.to_owned(), range, None);
                Self::Series { question, has_values }
            }
        }
    }

    /// The options before the variable's filter.
    pub(super) async fn ask(&self, side: &Side, language: Language, range: Range) -> Result<Vec<String>, Failure> {
        let (question, has_values) = match self {
            Self::Labels { label, selector } => return side.labels(language, label.as_deref(), selector, range).await,
            Self::Series { question, has_values } => (question, *has_values),
        };
        let reply = side.ask(question).await?;
        let Answer { series, .. } = answer::read(&reply.body, question, &[]).map_err(|flaw| side.failure(&flaw))?;
        let option = |series: &Series| match series.points.first().filter(|_| has_values) {
            Some((time_ms, value)) => format!("{} {value} {time_ms}", series.name(",")),
            None => series.name(","),
        };
        Ok(series.iter().map(option).collect())
    }
}
