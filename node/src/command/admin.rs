//! The parts of `trine admin` that need the cluster's own code: the reference of settings, files of limits, and metadata.
#[cfg(test)]
mod document;

use std::fmt::Display;
use std::path::Path;

use trine_actors::meta::{LimitsSource, Setting, SettingsChange, import_limits};
use trine_actors::reconciler::recover::{Plan, read_plan, recover_metadata};
use trine_cli::admin::{LimitsSystem, Offline, RecoverMetadataFlags, SettingReference};
use trine_cli::{Error, out};
use trine_protocol::admin::SettingsRequest;
use trine_protocol::tenant::check_name;
use trine_query::go::yaml;

use crate::config::Config;
use crate::error::chain;

pub(crate) struct Files;

impl Offline for Files {
    fn settings(&self) -> Vec<SettingReference> {
        // A new cluster takes its retention from the files of its nodes.
        let retention_ms = Config::default().storage.retention_s * 1000;
        let reference = |setting: Setting| SettingReference {
            name: setting.name(),
            meaning: setting.meaning(),
            effect: setting.effect(),
            form: setting.form(),
            default: setting.text(if Setting::AGES.contains(&setting) { retention_ms } else { setting.first_value() }),
            per_tenant: setting.is_per_tenant(),
            is_limit: Setting::limits().any(|limit| limit == setting),
        };
        Setting::every().map(reference).collect()
    }

    fn read_limits(&self, file: &Path, from: Option<LimitsSystem>) -> Result<SettingsRequest, Error> {
        let place = |reason: &dyn Display| Error::Admin(format!("{}: {reason}", file.display()));
        let bytes = std::fs::read(file).map_err(|source| Error::Io { what: "read the limits".into(), source })?;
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
        for key in &found.unused {
            out::line(format_args!("not used, Trine has no such limit: {key}"))?;
        }
        for key in &found.templates {
            out::line(format_args!("not read, `{key}` is a template: import the output of `helm template` for it"))?;
        }
        Ok(SettingsRequest { tenant: None, settings: found.cluster, tenants: found.tenants })
    }

    fn describe_export(&self, export: &[u8]) -> Result<impl Display, impl Display> {
        Plan::of_export(export)
    }

    async fn recover_metadata(&self, flags: &RecoverMetadataFlags) -> Result<(), Error> {
        let admin = |e: trine_actors::Error| Error::Admin(chain(&e));
        let plan = read_plan(&flags.data_dir, flags.from.as_deref()).await.map_err(admin)?;
        out::line(&plan)?;
        if let Some(gap) = plan.gap() {
            out::line(format_args!(
                "warning: later changes of rules, tokens, settings and views would be lost, because {gap}"
            ))?;
        }
        let own = match &flags.from {
            Some(_) => read_plan(&flags.data_dir, None).await.ok(),
            None => None,
        };
        if let Some(warning) = own.as_ref().and_then(|own| plan.is_older_than(own)) {
            if !flags.take_older {
                return Err(Error::Admin(format!(
                    "{warning}; no changes made. Omit --from to use the node's own copy, or add --take-older to use this export"
                )));
            }
            out::line(format_args!("warning: {warning}"))?;
        }
        let Some(confirmed) = &flags.confirm_cluster else {
            return out::line(format_args!(
                "no changes made. If a majority of the metadata's replicas is lost or damaged, and all nodes of the cluster are \
                 stopped, run the command again with --confirm-cluster {}",
                plan.cluster()
            ));
        };
        recover_metadata(&flags.data_dir, plan, confirmed).await.map_err(admin)?;
        out::line(format_args!(
            "done: {} now has the only copy of the metadata. Start this node first. Start the other survivors once it is the \
             metadata leader (see `trine admin status`). If disks were lost, run `trine admin recover-shard all` last. The node's previous \
             metadata is in its quarantine",
            flags.data_dir.display()
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wrong_value_refuses_the_whole_file() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("overrides.yaml");
        let read = |text: &str| {
            std::fs::write(&file, text).unwrap();
            Files.read_limits(&file, None).map_err(|error| error.to_string())
        };
        let error = read("overrides:\n  a:\n    ingestion_rate: 10\n  b:\n    ingestion_rate: lots\n").unwrap_err();
        assert!(error.contains("overrides.yaml: tenant \"b\": metrics.ingestion_rate: \"lots\""), "{error}");
        let found = read("overrides:\n  a:\n    ingestion_rate: 10\n").unwrap();
        assert_eq!(found.tenants["a"]["metrics.ingestion_rate"], "10");
        let found = read("limits_config:\n  ingestion_rate_mb: 4\n  retention_period: 168h\n").unwrap();
        assert_eq!(Vec::from_iter(found.settings.keys()), ["logs.ingestion_rate_mb", "retention.logs"]);
        assert!(read("overrides:\n  a|b:\n    ingestion_rate: 10\n").unwrap_err().contains("tenant \"a|b\""));
    }
}
