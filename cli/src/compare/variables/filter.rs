//! The filter of a variable: a regular expression of JavaScript, whose group selects a part of each option.
use regex::Regex;
use trine_query::go::regex::portable;

use super::lookaround::{self, Pattern};
use crate::compare::question::Skip;

pub(super) struct Filter<'a> {
    written: &'a str,
    engine: Engine,
}

enum Engine {
    Linear(Regex),
    Backtracking(Pattern),
}

impl<'a> Filter<'a> {
    /// Reads `/pattern/flags`. A pattern without slashes must match the whole option.
    pub(super) fn new(written: &'a str) -> Result<Self, Skip> {
        let pattern = match written.strip_prefix('/').and_then(|rest| rest.rsplit_once('/')) {
            Some((pattern, flags)) if flags.contains('i') => format!("(?i){pattern}"),
            Some((pattern, _)) => pattern.to_owned(),
            None if written.is_empty() => String::new(),
            None => format!("^{written}$"),
        };
        let pattern = portable(&pattern);
        let engine = match Regex::new(&pattern) {
            Ok(regex) => Engine::Linear(regex),
            Err(_) => Engine::Backtracking(Pattern::new(&pattern).map_err(|error| unfit(written, error))?),
        };
        Ok(Self { written, engine })
    }

    /// The value that the menu has for an option, if any.
    pub(super) fn part<'o>(&self, option: &'o str) -> Result<Option<&'o str>, Skip> {
        match &self.engine {
            Engine::Linear(regex) => Ok(regex.captures(option).map(|first| {
                let named = regex.captures_iter(option).find_map(|found| found.name("value"));
                named.or(first.get(1)).map_or(option, |part| part.as_str())
            })),
            Engine::Backtracking(pattern) => pattern.part(option).map_err(|error| unfit(self.written, error)),
        }
    }
}

fn unfit(written: &str, error: lookaround::Error) -> Skip {
    Skip::Unfit(format!("the filter {written} {error}"))
}
