//! `trine check rules`: every error of rule files, with its line.
use std::path::PathBuf;

use clap::Args;
use trine_protocol::text::plural::counted;
use trine_query::rules::group::{Kind, ReadOptions};

use crate::error::Error;
use crate::rules::RulesLanguage;
use crate::{folders, out};

#[derive(Debug, Args)]
pub struct CheckRulesFlags {
    /// Rule files of Prometheus, Mimir or Loki, PrometheusRules, ConfigMaps, values of Helm charts, or folders with them.
    #[arg(required = true, value_name = "FILE")]
    files: Vec<PathBuf>,
    /// Language of the expressions.
    #[arg(long, value_enum, default_value_t = RulesLanguage::Auto)]
    language: RulesLanguage,
    /// Ignore fields that rule files do not have.
    #[arg(long)]
    ignore_unknown_fields: bool,
}

pub fn run(flags: &CheckRulesFlags) -> Result<(), Error> {
    let CheckRulesFlags { ref files, language, ignore_unknown_fields } = *flags;
    let files = &folders::expanded(files)?;
    let options = ReadOptions { ignore_unknown_fields, ignore_filters: false };
    let mut bad_files = 0;
    for path in files {
        let name = path.display();
        let parts = super::read_each(path, language, options)?;
        bad_files += usize::from(parts.iter().any(|(_, read)| read.is_err()));
        if parts.iter().filter(|(part, _)| part.name.is_empty()).count() > 1 {
            out::line(format_args!("{name}: as an entry of rule_files, only the first document is loaded"))?;
        }
        for (super::Part { name: place, .. }, read) in parts {
            let place = if place.is_empty() { place } else { format!(" {place}:") };
            match read {
                Ok((language, groups)) => {
                    let rules = groups.iter().flat_map(|group| &group.rules);
                    let (alerts, records): (Vec<_>, Vec<_>) =
                        rules.partition(|rule| matches!(rule.kind, Kind::Alert(_)));
                    let language = super::name_of(language);
                    let (groups, records, alerts) = (groups.len(), records.len(), alerts.len());
                    out::line(format_args!(
                        "{name}:{place} {}, {} and {} ({language})",
                        counted(groups, "group[s]"),
                        counted(records, "recording rule[s]"),
                        counted(alerts, "alerting rule[s]")
                    ))?;
                }
                Err(errors) => out::line(super::located(path, &errors))?,
            }
        }
    }
    match bad_files {
        0 => Ok(()),
        count => Err(Error::Rules(format!("{count} of {} cannot be used", counted(files.len(), "file[s]")))),
    }
}
