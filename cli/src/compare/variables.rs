//! Selects values for a dashboard's variables, as Grafana does when it opens the dashboard on the old system.
mod filter;
mod lookaround;
mod lookup;
mod menu;

use std::collections::BTreeSet;

use self::filter::Filter;
use self::lookup::Lookup;
use self::menu::Menu;
use super::interval::{self, Timing};
use super::question::{Language, Skip};
use super::sheet::{Datasource, Options, Variable};
use super::side::Sides;
use super::template::{self, Value, Values};

/// Grafana's value for the selection "All".
const ALL: &str = "$__all";

/// Returns the selections, and the menus that the old system fills. `given` has the values of `--var`, which outrank all others.
pub(super) async fn resolve(
    variables: &[Variable],
    given: &[(String, String)],
    sides: &Sides,
    timing: Timing,
) -> (Values, Vec<Menu>) {
    let given_for =
        |name: &str| given.iter().filter(|pair| pair.0 == name).map(|pair| pair.1.clone()).collect::<Vec<_>>();
    let mut values = Values::default();
    for (name, _) in given {
        let selected = given_for(name);
        let variable = variables.iter().find(|variable| variable.name == *name);
        let value = variable.map(unselected).unwrap_or_default();
        values.set(name, Ok(Value { is_multi: value.is_multi || selected.len() > 1, selected, ..value }));
    }
    let mut menus = Vec::new();
    let mut pending: Vec<_> = variables.iter().collect();
    let mut open: BTreeSet<_> = pending.iter().map(|variable| variable.name.as_str()).collect();
    while !pending.is_empty() {
        // A variable may use one that the dashboard lists after it.
        let ready = pending.iter().position(|variable| needs(variable).all(|name| !open.contains(name)));
        let variable = pending.remove(ready.unwrap_or(0));
        open.remove(variable.name.as_str());
        let mut menu = None;
        let options = options(variable, &values, sides, timing, &mut menu).await;
        let given = given_for(&variable.name);
        if !given.is_empty() {
            // `--var` is also the remedy for a menu that the old system cannot fill.
            menus.extend(menu.filter(|_| options.is_ok()).map(|menu| Menu { given, ..menu }));
            continue;
        }
        menus.extend(menu);
        let advice = |reason| format!("{reason}, so ${0} has no value; use --var {0}=VALUE", variable.name);
        let value = match options {
            Ok(options) => Ok(select(variable, options)),
            Err(Skip::Unfit(reason)) => saved(variable).ok_or_else(|| Skip::Unfit(advice(reason))),
            Err(failed) => Err(failed),
        };
        values.set(&variable.name, value);
    }
    (values, menus)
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

/// Sets `menu` to the request whose answer counts, unless the old systems refuse it.
async fn options(
    variable: &Variable,
    values: &Values,
    sides: &Sides,
    timing: Timing,
    menu: &mut Option<Menu>,
) -> Result<Vec<String>, Skip> {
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
    for (language, side) in sides.old.iter().filter(|(language, _)| languages.contains(language)) {
        let query = values.fill(query, *language, &timing.intervals())?.trim().to_owned();
        let regex = values.fill_regex(&variable.regex)?;
        let answer = Lookup::new(*language, &query, timing.range).ask(side, *language, timing.range).await;
        let asked = Menu { name: variable.name.clone(), language: *language, query, regex, given: Vec::new() };
        match answer {
            Ok(options) if options.is_empty() => *menu = menu.take().or(Some(asked)),
            Ok(options) => return filtered(options, &menu.insert(asked).regex, variable.is_descending),
            Err(failure) if failure.is_about_query() => found = Err(Skip::Unfit(failure.to_string())),
            Err(failure) => {
                *menu = Some(asked);
                return Err(Skip::Failed(failure.to_string()));
            }
        }
    }
    if menu.is_some() { Ok(Vec::new()) } else { found }
}

/// Sorts the values that the filter keeps.
fn filtered(options: Vec<String>, regex: &str, is_descending: bool) -> Result<Vec<String>, Skip> {
    let filter = Filter::new(regex)?;
    let parts: Result<BTreeSet<_>, _> = options.iter().filter_map(|option| filter.part(option).transpose()).collect();
    let sorted = parts?.into_iter().map(str::to_owned);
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
            ("/^(?!a:).*/", "ba:3"),
            ("(?!b)(.+):1", "a"),
            (r"/(?<text>[ab]+)|(?<value>\d)/g", "1 2 3"),
        ] {
            assert_eq!(filtered(list("ba:3 a:2 a:1"), regex, false), Ok(list(kept)), "{regex}");
        }
        assert_eq!(filtered(list("a b"), "", true), Ok(list("b a")));
        assert!(filtered(list("a"), r"/(a)\1/", false).is_err());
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
