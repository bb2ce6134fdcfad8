//! `trine check config`: finds out whether Trine can use a configuration of Prometheus. Needs no node.
use std::fmt::Write;
use std::path::Path;

use trine_actors::collect::config::{self, Loaded};

use super::out;
use crate::cli::{CheckFlags, CheckWhat};
use crate::error::Error;

pub(crate) fn run(flags: &CheckFlags) -> Result<(), Error> {
    let CheckWhat::Config { file, syntax_only } = &flags.what;
    let loaded = config::load(file).map_err(|error| {
        let errors: Vec<String> = error.errors.iter().map(ToString::to_string).collect();
        failed(file, &errors)
    })?;
    out::print(summary(file, &loaded))?;
    let mut problems: Vec<String> =
        loaded.unsupported.iter().map(|(job, reason)| format!("{job} does not run: {reason}")).collect();
    if !syntax_only {
        // Files with targets may be written later.
        let missing = loaded.config.missing_files().into_iter().filter(|file| file.setting != "file_sd_configs");
        problems.extend(missing.map(|file| format!("{}: {} does not exist", file.setting, file.path)));
    }
    if problems.is_empty() { Ok(()) } else { Err(failed(file, &problems)) }
}

fn failed(file: &Path, problems: &[String]) -> Error {
    let noun = if problems.len() == 1 { "problem" } else { "problems" };
    let list: String = problems.iter().map(|problem| format!("\n  {problem}")).collect();
    Error::Check(format!("{} {noun} in {}{list}", problems.len(), file.display()))
}

/// Contents of the configuration, and the parts without an effect.
fn summary(file: &Path, loaded: &Loaded) -> String {
    let Loaded { config, rule_files, notices, .. } = loaded;
    let mut text = format!("{}\n", file.display());
    let rules =
        |groups: &[trine_query::rules::group::Group]| groups.iter().map(|group| group.rules.len()).sum::<usize>();
    let rules_count: usize = rule_files.iter().map(|file| rules(&file.groups)).sum();
    for (noun, count) in [
        ("scrape jobs", config.scrape_configs.len()),
        ("groups of Alertmanagers", config.alerting.alertmanagers.len()),
        ("rule files", rule_files.len()),
        ("rules", rules_count),
    ] {
        line(&mut text, format_args!("  {count:>5} {noun}"));
    }
    for file in rule_files {
        let (path, groups) = (file.path.display(), file.groups.len());
        line(&mut text, format_args!("{path}: {} rules in {groups} groups", rules(&file.groups)));
    }
    notices.iter().for_each(|notice| line(&mut text, format_args!("notice: {notice}")));
    text
}

fn line(text: &mut String, line: std::fmt::Arguments<'_>) {
    writeln!(text, "{line}").expect("writing to a String cannot fail");
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(text: &str, syntax_only: bool) -> Result<(), String> {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("prometheus.yml");
        std::fs::write(&file, text).unwrap();
        let result = run(&CheckFlags { what: CheckWhat::Config { file, syntax_only } });
        result.map_err(|error| error.to_string().replace(&format!("{}/", directory.path().display()), ""))
    }

    #[test]
    fn errors_unsupported_jobs_and_missing_files_fail() {
        assert_eq!(check("scrape_configs: [{job_name: a, static_configs: [{targets: [a]}]}]", false), Ok(()));
        let why = check("scrape_config: []\nglobal: {scrape_interval: 5}\n", false).unwrap_err();
        let expected = "2 problems in prometheus.yml
  prometheus.yml: line 1, column 1: unknown field \"scrape_config\", did you mean \"scrape_configs\"?
  prometheus.yml: line 2, column 27: not a valid duration string: \"5\", did you mean \"5s\"?";
        assert_eq!(why, expected);
        let why = check("scrape_configs: [{job_name: a, ec2_sd_configs: [{}]}]", false).unwrap_err();
        assert!(
            why.starts_with("1 problem in prometheus.yml\n  a does not run: service discovery of kind ec2"),
            "{why}"
        );
        let why = check("rule_files: [a.yml]", false).unwrap_err();
        assert!(why.ends_with("rule_files: a.yml does not exist"), "{why}");
        assert_eq!(check("rule_files: [a.yml]", true), Ok(()));
    }
}
