//! Union of the configuration from a file and the one from Kubernetes objects.
use trine_store::model::signal::key_hash;

use super::Loaded;

impl Loaded {
    /// Adds the configuration of the objects to that of a file.
    ///
    /// Jobs and rule groups keep the intervals of their own source. The file wins where both have a job or an external
    /// label with the same name.
    pub(crate) fn merge(mut self, objects: Self) -> Self {
        let Self { mut config, rule_files, notices, unsupported, digest, .. } = objects;
        // The section `global` of the objects stays, so the groups of the file take along what they need of theirs.
        let own = &mut self.config;
        for group in self.rule_files.iter_mut().flat_map(|file| &mut file.groups) {
            group.interval_ms.get_or_insert(own.global.evaluation_interval.0);
            if own.global.rule_query_offset != config.global.rule_query_offset {
                group.query_offset_ms.get_or_insert(own.global.rule_query_offset.0);
            }
        }
        config.global.external_labels.append(&mut own.global.external_labels);
        own.global = config.global;
        own.alerting.alert_relabel_configs.append(&mut config.alerting.alert_relabel_configs);
        own.alerting.alertmanagers.append(&mut config.alerting.alertmanagers);
        let own_count = own.scrape_configs.len();
        for job in config.scrape_configs {
            if own.scrape_configs[..own_count].iter().any(|known| known.job_name == job.job_name) {
                self.unsupported.push((job.job_name, "the file has a job with the same name".to_owned()));
            } else {
                own.scrape_configs.push(job);
            }
        }
        self.rule_files.extend(rule_files);
        self.notices.extend(notices);
        self.unsupported.extend(unsupported);
        self.digest = key_hash(&self.digest.to_string(), &digest.to_le_bytes());
        self
    }
}
