//! `trine admin limits`.
use std::collections::BTreeMap;
use std::path::Path;

use trine_actors::meta::{ImportedLimits, LimitsSource, SettingsChange, import_limits};
use trine_protocol::admin::{AdminLimit, AdminLimits, SettingsRequest};
use trine_protocol::tenant::check_name;
use trine_query::go::yaml;

use super::super::columns::aligned;
use super::super::out;
use super::{Client, settings};
use crate::cli::{LimitsCommand, LimitsSystem, SettingsCommand};
use crate::error::{Error, io};

/// Most characters of a value in a table. Lists and rules may be much longer.
const VALUE_CHARS_MAX: usize = 40;
const OFF_NOTE: &str = "Labels, lines and queries have the node's own bounds while their limits are off.";

pub(super) async fn run(client: &Client, command: LimitsCommand) -> Result<(), Error> {
    match command {
        LimitsCommand::Show { tenant, json } => {
            let params = tenant.as_deref().map(|tenant| ("tenant", tenant));
            let limits: AdminLimits = client.get_with("/admin/v1/limits", params).await?;
            match json {
                true => out::line(format_args!("{:#}", serde_json::json!(limits))),
                false => out::print(table(&limits, tenant.as_deref())),
            }
        }
        LimitsCommand::Set { values, tenant } => {
            if let Some(name) = tenant.as_ref().filter(|name| name.contains('*')) {
                out::line(format_args!("{name} is the name of one tenant here, because limits know no patterns"))?;
            }
            settings::run(client, Some(SettingsCommand::Set { values, tenant }), false).await
        }
        LimitsCommand::Import { file, from, dry_run } => {
            let found = read(&file, from)?;
            for key in &found.unused {
                out::line(format_args!("not used, Trine has no such limit: {key}"))?;
            }
            for key in &found.templates {
                out::line(format_args!(
                    "not read, `{key}` is a template: import the output of `helm template` for it"
                ))?;
            }
            if dry_run {
                return out::print(planned(&found));
            }
            let requests = requests(found);
            if requests.is_empty() {
                return out::line("the file has no limit that Trine uses");
            }
            for request in &requests {
                settings::change(client, request).await?;
            }
            Ok(())
        }
    }
}

/// Changes that a file asks for. Those of the retention are apart, because they may have to wait.
fn requests(found: ImportedLimits) -> Vec<SettingsRequest> {
    let part = |is_wanted: fn(&str) -> bool| {
        let wanted = |texts: &BTreeMap<String, String>| -> BTreeMap<String, String> {
            texts.iter().filter(|(name, _)| is_wanted(name)).map(|(name, text)| (name.clone(), text.clone())).collect()
        };
        let tenants = found.tenants.iter().map(|(tenant, texts)| (tenant.clone(), wanted(texts)));
        let tenants = tenants.filter(|(_, texts)| !texts.is_empty()).collect();
        SettingsRequest { tenant: None, settings: wanted(&found.cluster), tenants }
    };
    let parts = [part(|name| !name.starts_with("retention.")), part(|name| name.starts_with("retention."))];
    parts.into_iter().filter(|request| !request.settings.is_empty() || !request.tenants.is_empty()).collect()
}

/// Reads a file, and refuses it as a whole if one value is wrong.
fn read(file: &Path, from: Option<LimitsSystem>) -> Result<ImportedLimits, Error> {
    let place = |reason: &dyn std::fmt::Display| Error::Admin(format!("{}: {reason}", file.display()));
    let bytes = std::fs::read(file).map_err(io("read the limits"))?;
    let text = yaml::decode(bytes).map_err(|error| place(&error))?;
    let source = from.map(|system| match system {
        LimitsSystem::Mimir => LimitsSource::Mimir,
        LimitsSystem::Loki => LimitsSource::Loki,
        LimitsSystem::Tempo => LimitsSource::Tempo,
    });
    let found = import_limits(&text, source).map_err(|error| place(&error))?;
    for tenant in found.tenants.keys() {
        check_name(tenant).map_err(|error| place(&format!("tenant {tenant:?}: {error}")))?;
    }
    let of_cluster = found.cluster.iter().map(|(name, text)| (name.as_str(), text.as_str()));
    SettingsChange::parse_all(None, of_cluster, &found.tenants).map_err(|error| place(&error))?;
    Ok(found)
}

/// Limits of one tenant with their use, or those that are set for any.
fn table(limits: &AdminLimits, tenant: Option<&str>) -> String {
    let mut rows = vec![["TENANT", "LIMIT", "VALUE", "USED"].map(str::to_owned).to_vec()];
    let row = |AdminLimit { tenant: of, name, value, used }: &AdminLimit| {
        let used = used.map_or_else(String::new, |used| used.to_string());
        vec![of.clone().unwrap_or_else(|| "(all)".to_owned()), name.clone(), short(value), used]
    };
    rows.extend(limits.limits.iter().map(row));
    let text = aligned(&rows);
    match tenant {
        Some(tenant) => {
            format!("{text}\n{OFF_NOTE}\nChange one: trine admin limits set NAME=VALUE --tenant {tenant}\n")
        }
        None => text,
    }
}

fn short(value: &str) -> String {
    value.char_indices().nth(VALUE_CHARS_MAX).map_or_else(|| value.to_owned(), |(end, _)| format!("{}…", &value[..end]))
}

fn planned(found: &ImportedLimits) -> String {
    let mut rows = vec![["TENANT", "SETTING", "VALUE"].map(str::to_owned).to_vec()];
    let mut add = |tenant: &str, texts: &BTreeMap<String, String>| {
        rows.extend(texts.iter().map(|(name, value)| vec![tenant.to_owned(), name.clone(), short(value)]));
    };
    add("(all)", &found.cluster);
    found.tenants.iter().for_each(|(tenant, texts)| add(tenant, texts));
    aligned(&rows)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wrong_value_refuses_the_whole_file() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("overrides.yaml");
        std::fs::write(&file, "overrides:\n  a:\n    ingestion_rate: 10\n  b:\n    ingestion_rate: lots\n").unwrap();
        let error = read(&file, None).unwrap_err().to_string();
        assert!(error.contains("overrides.yaml: tenant \"b\": metrics.ingestion_rate: \"lots\""), "{error}");
        std::fs::write(&file, "overrides:\n  a:\n    ingestion_rate: 10\n").unwrap();
        let found = read(&file, None).unwrap();
        let text = planned(&found);
        assert!(text.lines().nth(1).is_some_and(|row| row.starts_with("a ") && row.ends_with("10")), "{text}");
        let with_retention = "limits_config:\n  ingestion_rate_mb: 4\n  retention_period: 168h\n";
        std::fs::write(&file, with_retention).unwrap();
        let parts = requests(read(&file, None).unwrap());
        let names: Vec<Vec<&str>> =
            parts.iter().map(|part| part.settings.keys().map(String::as_str).collect()).collect();
        assert_eq!(names, [["logs.ingestion_rate_mb"], ["retention.logs"]]);
        std::fs::write(&file, "overrides:\n  a|b:\n    ingestion_rate: 10\n").unwrap();
        assert!(read(&file, None).unwrap_err().to_string().contains("tenant \"a|b\""));
    }
}
