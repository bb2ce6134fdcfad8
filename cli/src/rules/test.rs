//! `trine rules test`: unit tests of rules over series in memory.
use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use regex::Regex;
use trine_protocol::text::plural::counted;
use trine_query::memory::Account;
use trine_query::rules::evaluate::PlannedGroup;
use trine_query::rules::group::ReadOptions;
use trine_query::rules::unit_test::{TestFile, ordered};
use trine_query::scatter::{QueryContext, Restrictions};

use crate::error::{Error, io};
use crate::out;
use crate::rules::RulesLanguage;

/// Time that the tests of one group may take.
const GROUP_PATIENCE: Duration = Duration::from_secs(3600);

pub(super) fn run(files: &[PathBuf], names: &[String], ignore_unknown_fields: bool) -> Result<(), Error> {
    let pattern = |name: &String| {
        Regex::new(name).map_err(|error| Error::Usage(format!("--run {name:?} is no pattern: {error}")))
    };
    let names: Vec<Regex> = names.iter().map(pattern).collect::<Result<_, _>>()?;
    let runtime = tokio::runtime::Runtime::new().map_err(io("start the runtime"))?;
    let mut failed = 0;
    for path in files {
        let outcome =
            match runtime.block_on(test(path, &names, ReadOptions { ignore_unknown_fields, ignore_filters: false })) {
                Ok(outcome) => outcome,
                Err(Error::ReaderGone) => return Err(Error::ReaderGone),
                Err(error) => Outcome::Failed(vec![format!("  {error}")]),
            };
        failed += usize::from(matches!(outcome, Outcome::Failed(_)));
        out::line(format_args!("{}: {outcome}", path.display()))?;
    }
    match failed {
        0 => Ok(()),
        count => Err(Error::Rules(format!("the tests of {count} of {} failed", counted(files.len(), "file[s]")))),
    }
}

/// Outcome of one file. Only a failure changes the exit status, as in promtool.
#[derive(Debug, PartialEq)]
enum Outcome {
    Passed,
    /// A text for each failure.
    Failed(Vec<String>),
    NoTests,
    NoMatch,
}

impl fmt::Display for Outcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Passed => f.write_str("passed"),
            Self::Failed(failures) => write!(f, "failed\n{}", failures.join("\n")),
            Self::NoTests => f.write_str("no test ran, because the file has none"),
            Self::NoMatch => f.write_str("no test ran, because --run matches the name of none"),
        }
    }
}

/// Runs the tests of one file.
async fn test(path: &Path, names: &[Regex], options: ReadOptions) -> Result<Outcome, Error> {
    let name = path.display();
    let file = super::text(path)?
        .and_then(|text| TestFile::read(&text, options.ignore_unknown_fields))
        .map_err(|error| Error::Rules(format!("{name}:{}:{}: {}", error.line, error.column, error.message)))?;
    let groups = ordered(groups(path, &file, options)?, &file.group_eval_order);
    let mut failures = Vec::new();
    let mut outcome = if file.tests.is_empty() { Outcome::NoTests } else { Outcome::NoMatch };
    for (position, test) in file.tests.iter().enumerate() {
        if !names.is_empty() && !names.iter().any(|pattern| pattern.is_match(&test.name)) {
            continue;
        }
        outcome = Outcome::Passed;
        let deadline = Instant::now() + GROUP_PATIENCE;
        let ctx = QueryContext {
            tenant: Arc::from("test"),
            restrictions: Restrictions::NONE,
            deadline,
            strict: true,
            no_cache: true,
            count_steps: false,
            slots: Default::default(),
            memory: Account::unbounded(),
        };
        let found = test.run(&file, &groups, &ctx).await;
        if !found.is_empty() {
            let name = if test.name.is_empty() { format!("test {}", position + 1) } else { test.name.clone() };
            failures.push(format!("  {name}:"));
            failures.extend(found);
        }
    }
    Ok(if failures.is_empty() { outcome } else { Outcome::Failed(failures) })
}

/// The groups of all rule files that a test file names.
fn groups(path: &Path, file: &TestFile, options: ReadOptions) -> Result<Vec<PlannedGroup>, Error> {
    let dir = path.parent().unwrap_or(Path::new(""));
    let mut out = Vec::new();
    for pattern in &file.rule_files {
        let bad = |error: &dyn fmt::Display| Error::Rules(format!("rule_files: {pattern:?}: {error}"));
        // The directory is a path, not a pattern.
        let full = match Path::new(pattern).is_absolute() {
            true => pattern.clone(),
            false => format!("{}", Path::new(&glob::Pattern::escape(&dir.to_string_lossy())).join(pattern).display()),
        };
        for rules in glob::glob(&full).map_err(|error| bad(&error))? {
            let rules = rules.map_err(|error| bad(&error))?;
            match super::read(&rules, RulesLanguage::Promql, options)? {
                Ok((language, groups)) => out.extend(groups.into_iter().map(|g| PlannedGroup::new(g, language))),
                Err(errors) => {
                    let text: Vec<String> =
                        errors.iter().map(|error| format!("{}: {error}", rules.display())).collect();
                    return Err(Error::Rules(text.join("\n  ")));
                }
            }
        }
    }
    Ok(out)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_file_passes_only_if_a_test_has_run() {
        let disk = "tests: [{name: disk, promql_expr_test: [{expr: '1', eval_time: 0s, exp_samples: [{value: 1}]}]}]";
        for (text, pattern, expected) in
            [(disk, "dis", Outcome::Passed), (disk, "nosuch", Outcome::NoMatch), ("tests: []", "", Outcome::NoTests)]
        {
            let file = tempfile::NamedTempFile::new().unwrap();
            std::fs::write(&file, text).unwrap();
            let outcome = test(file.path(), &[Regex::new(pattern).unwrap()], ReadOptions::default()).await.unwrap();
            assert_eq!(outcome, expected, "{text} {pattern}");
        }
    }
}
