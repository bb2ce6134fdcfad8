//! The jobs of an agent without a file.
use trine_query::go::yaml;

use super::file::File;
use super::job::{Finder, Job};
use crate::stage::StageConfig;
use crate::targets::{DEFAULT_POD_JOB, DOCKER_JOB};

const JOURNAL: &str = "
job_name: journal
journal:
  labels: {job: systemd-journal}
relabel_configs:
  - {source_labels: [__journal__systemd_unit], target_label: unit}
  - {source_labels: [__journal__hostname], target_label: host}
";

/// The pods of this node, or else the journal and Docker's containers.
pub(super) fn file(has_kubernetes: bool) -> Result<File, Vec<yaml::Error>> {
    let containers = |name: &str, finder, stage| Job {
        name: name.to_owned(),
        finder: Some(finder),
        stages: vec![stage],
        ..Job::default()
    };
    Ok(File::with_jobs(if has_kubernetes {
        vec![containers(DEFAULT_POD_JOB, Finder::Pods, StageConfig::cri_or_docker())]
    } else {
        let journal = yaml::read(JOURNAL).map_err(|error| vec![error])?;
        vec![journal, containers(DOCKER_JOB, Finder::Docker, StageConfig::docker())]
    }))
}
