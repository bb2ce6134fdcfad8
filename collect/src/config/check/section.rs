//! Checks for a single section that comes from no file. Each one returns the first error.
use std::collections::BTreeMap;

use super::{Checker, settle_global};
use crate::config::{AlertmanagerConfig, GlobalConfig, Invalid, ScrapeConfig};

impl GlobalConfig {
    /// Gives every setting its value.
    pub(crate) fn settle(&mut self) -> Result<(), Invalid> {
        settle_global(self)
    }
}

impl ScrapeConfig {
    /// Gives every setting its value. A job that Trine cannot run is an error, too.
    pub(crate) fn settle(&mut self, global: &GlobalConfig) -> Result<(), Invalid> {
        let mut checker = Checker::new(&[]);
        checker.settle_jobs(std::slice::from_mut(self), global, "", &mut BTreeMap::new());
        first_error(checker, self.reason())
    }
}

impl AlertmanagerConfig {
    /// Gives every setting its value. Alertmanagers that Trine cannot send to are an error, too.
    pub(crate) fn settle(&mut self, global: &GlobalConfig) -> Result<(), Invalid> {
        let mut checker = Checker::new(&[]);
        checker.alertmanager(self, global.metric_name_validation_scheme);
        first_error(checker, self.reason())
    }
}

fn first_error(checker: Checker<'_>, reason: Option<String>) -> Result<(), Invalid> {
    let error = checker.into_errors().into_iter().next().map(|error| error.message);
    error.or(reason).map_or(Ok(()), |why| Err(why.into()))
}
