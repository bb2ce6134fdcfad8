//! Selects values for a dashboard's variables, as Grafana does when it opens the dashboard on the old system.
use std::collections::BTreeSet;

use regex::Regex;

use super::answer::{self, Answer, Series};
use super::interval::{self, Timing};
use super::question::{Language, Question, Skip};
use super::sheet::{Datasource, Options, Variable};
use super::side::{Side, Sides};
use super::template::{self, Value, Values};
use crate::client::Failure;
use crate::transfer::Range;

/// Grafana's value for the selection "All".
const ALL: &str = "$__all";

/// `given` has the values of `--var`, which outrank all others.
pub(super) async fn resolve(
    variables: &[Variable],
    given: &[(String, String)],
    sides: &Sides,
    timing: Timing,
) -> Values {
    let mut values = Values::default();
    for (name, _) in given {
        let selected: Vec<_> = given.iter().filter(|pair| pair.0 == *name).map(|pair| pair.1.clone()).collect();
        let variable = variables.iter().find(|variable| variable.name == *name);
        let value = variable.map(unselected).unwrap_or_default();
        values.set(name, Ok(Value { is_multi: value.is_multi || selected.len() > 1, selected, ..value }));
    }
    let mut pending: Vec<_> =
        variables.iter().filter(|variable| given.iter().all(|pair| pair.0 != variable.name)).collect();
    let mut open: BTreeSet<_> = pending.iter().map(|variable| variable.name.as_str()).collect();
    while !pending.is_empty() {
        // A variable may use one that the dashboard lists after it.
        let ready = pending.iter().position(|variable| needs(variable).all(|name| !open.contains(name)));
        let variable = pending.remove(ready.unwrap_or(0));
        open.remove(variable.name.as_str());
        let advice = |reason| format!("{reason}, so ${0} has no value; use --var {0}=VALUE", variable.name);
        let value = match options(variable, &values, sides, timing).await {
            Ok(options) => Ok(select(variable, options)),
            Err(Skip::Unfit(reason)) => saved(variable).ok_or_else(|| Skip::Unfit(advice(reason))),
            Err(failed) => Err(failed),
        };
        values.set(&variable.name, value);
    }
    values
}

fn needs(variable: &Variable) -> impl Iterator<Item = &str> {
    let texts = match &variable.options {
        Options::Query(query) => std::slice::from_ref(query),
        Options::Listed(options) => options,
        Options::Saved | Options::Auto { .. } => &[],
    };
    texts.iter().chain([&variable.regex]).flat_map(|text| template::names(text))
}

fn unselected(variable: &Variable) -> Value {
    let is_data = matches!(variable.options, Options::Query(_));
    Value { is_multi: variable.is_multi || variable.has_all, is_data, ..Value::default() }
}

/// Keeps the saved selection if it is still offered. Otherwise it takes the first option, which may be "All".
fn select(variable: &Variable, options: Vec<String>) -> Value {
    let saved: BTreeSet<_> = variable.saved.iter().collect();
    let kept: Vec<_> = options.iter().filter(|option| saved.contains(option)).cloned().collect();
    match kept.is_empty() {
        true if variable.has_all => Value { selected: options, all: variable.all.clone(), ..unselected(variable) },
        true => Value { selected: options.into_iter().take(1).collect(), ..unselected(variable) },
        false => Value { selected: kept, ..unselected(variable) },
    }
}

/// The selection that the file itself has, for a variable whose options cannot be asked for.
fn saved(variable: &Variable) -> Option<Value> {
    let options = variable.saved.iter().filter(|value| !["", ALL].contains(&value.as_str())).cloned().collect();
    Some(select(variable, options)).filter(|value| value.all.is_some() || !value.selected.is_empty())
}

async fn options(variable: &Variable, values: &Values, sides: &Sides, timing: Timing) -> Result<Vec<String>, Skip> {
    let query = match &variable.options {
        Options::Saved => return Ok(variable.saved.clone()),
        Options::Listed(options) => return Ok(options.iter().map(|option| values.fill_plain(option)).collect()),
        Options::Auto { count, min_ms } => return Ok(vec![interval::text(timing.interval_ms(*count).max(*min_ms))]),
        Options::Query(query) => query,
    };
    let languages = match &variable.datasource {
        Datasource::Known(language) => vec![*language],
        Datasource::Unknown => vec![Language::Metrics, Language::Logs],
        Datasource::Unfit(reason) => return Err(Skip::Unfit(reason.clone())),
    };
    // Without a type of data source, the first system that has values is the right one.
    let mut found = sides.old(languages[0]).map(|_| Vec::new());
    let mut has_answer = false;
    for (language, side) in sides.old.iter().filter(|(language, _)| languages.contains(language)) {
        let query = values.fill(query, *language, &timing.intervals())?;
        match look_up(side, *language, query.trim(), timing.range).await {
            Ok(options) if options.is_empty() => has_answer = true,
            Ok(options) => return filtered(options, &values.fill_regex(&variable.regex)?, variable.is_descending),
            Err(failure) if failure.is_about_query() => found = Err(Skip::Unfit(failure.to_string())),
            Err(failure) => return Err(Skip::Failed(failure.to_string())),
        }
    }
    if has_answer { Ok(Vec::new()) } else { found }
}

/// Runs one of Grafana's functions for variables. Any other text is a selector of series.
async fn look_up(side: &Side, language: Language, query: &str, range: Range) -> Result<Vec<String>, Failure> {
    let call = query.strip_suffix(')').and_then(|call| call.split_once('(')).unwrap_or_default();
    match (call.0.trim(), call.1.trim()) {
        ("label_names", selector) => side.labels(language, None, selector, range).await,
        ("label_values", arguments) => {
            let (selector, label) = arguments.rsplit_once(',').unwrap_or(("", arguments));
            side.labels(language, Some(label.trim().trim_matches('"')), selector.trim(), range).await
        }
        ("metrics", pattern) => {
            let selector = format!("{{__name__!=\"\", __name__=~{:?}}}", format!(".*(?:{pattern}).*"));
            side.labels(language, Some("__name__"), &selector, range).await
        }
        (function, inner) => {
            let has_values = function == "query_result";
            let question = Question::new(language, if has_values { inner } else { query }.to_owned(), range, None);
            let reply = side.ask(&question).await?;
            let Answer { series, .. } =
                answer::read(&reply.body, &question, &[]).map_err(|flaw| side.failure(&flaw))?;
            let option = |series: &Series| match series.points.first().filter(|_| has_values) {
                Some((time_ms, value)) => format!("{} {value} {time_ms}", series.name(",")),
                None => series.name(","),
            };
            Ok(series.iter().map(option).collect())
        }
    }
}

/// Sorts the options that match `/pattern/flags`. A group of the pattern selects a part of the option.
fn filtered(options: Vec<String>, written: &str, is_descending: bool) -> Result<Vec<String>, Skip> {
    let pattern = match written.strip_prefix('/').and_then(|rest| rest.rsplit_once('/')) {
        Some((pattern, flags)) if flags.contains('i') => format!("(?i){pattern}"),
        Some((pattern, _)) => pattern.to_owned(),
        None if written.is_empty() => String::new(),
        None => format!("^{written}$"),
    };
    let regex = Regex::new(&trine_query::go::regex::portable(&pattern))
        .map_err(|_| Skip::Unfit(format!("the filter {written} is not in RE2's syntax")))?;
    let part = |option: &String| {
        let found = regex.captures_iter(option).find_map(|found| found.name("value"));
        let first = regex.captures(option)?.get(1);
        Some(found.or(first).map_or(option.as_str(), |part| part.as_str()).to_owned())
    };
    let sorted = options.iter().filter_map(part).collect::<BTreeSet<_>>().into_iter();
    Ok(if is_descending { sorted.rev().collect() } else { sorted.collect() })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn list(words: &str) -> Vec<String> {
        words.split_whitespace().map(str::to_owned).collect()
    }

    #[test]
    fn a_filter_keeps_options_or_parts_of_them() {
        for (regex, kept) in [
            ("", "a:1 a:2 ba:3"),
            ("a.*", "a:1 a:2"),
            ("/B/i", "ba:3"),
            ("/(.+):/", "a ba"),
            (r"/(?<text>[ab]+)|(?<value>\d)/g", "1 2 3"),
        ] {
            assert_eq!(filtered(list("ba:3 a:2 a:1"), regex, false), Ok(list(kept)), "{regex}");
        }
        assert_eq!(filtered(list("a b"), "", true), Ok(list("b a")));
        assert!(filtered(list("a"), "/^(?!a)/", false).is_err());
    }

    #[test]
    fn a_saved_value_stays_while_it_is_offered() {
        for (saved, has_all, selected) in
            [("b x", true, "b"), ("x", false, "a"), ("x", true, "a b"), (ALL, true, "a b")]
        {
            let variable = Variable { saved: list(saved), has_all, ..Variable::default() };
            assert_eq!(select(&variable, list("a b")).selected, list(selected), "{saved}");
        }
    }
}
