//! `trine rules check`: every error of rule files, with its line.
use std::path::PathBuf;

use trine_query::rules::group::{Kind, Language, ReadOptions};

use crate::error::Error;
use crate::out;
use crate::rules::RulesLanguage;

pub(super) fn run(files: &[PathBuf], language: RulesLanguage, options: ReadOptions) -> Result<(), Error> {
    let mut bad_files = 0;
    for path in files {
        let name = path.display();
        let parts = super::read_each(path, language, options)?;
        bad_files += usize::from(parts.iter().any(|(_, read)| read.is_err()));
        if parts.iter().filter(|(place, _)| place.is_empty()).count() > 1 {
            out::line(format_args!("{name}: as an entry of rule_files, only the first document is loaded"))?;
        }
        for (place, read) in parts {
            let place = if place.is_empty() { place } else { format!(" {place}:") };
            match read {
                Ok((language, groups)) => {
                    let rules = groups.iter().flat_map(|group| &group.rules);
                    let (alerts, records): (Vec<_>, Vec<_>) =
                        rules.partition(|rule| matches!(rule.kind, Kind::Alert(_)));
                    let language = if language == Language::PromQl { "PromQL" } else { "LogQL" };
                    let (groups, records, alerts) = (groups.len(), records.len(), alerts.len());
                    out::line(format_args!(
                        "{name}:{place} {groups} groups, {records} recording and {alerts} alerting rules ({language})"
                    ))?;
                }
                Err(errors) => {
                    for error in errors {
                        out::line(format_args!("{name}:{}:{}: {}", error.line, error.column, error.message))?;
                    }
                }
            }
        }
    }
    match bad_files {
        0 => Ok(()),
        count => Err(Error::Rules(format!("{count} of {} files cannot be used", files.len()))),
    }
}
