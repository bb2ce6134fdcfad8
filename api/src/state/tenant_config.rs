//! Configurations of tenants with limits of their own.
use std::collections::HashMap;
use std::ops::Deref;
use std::sync::{Arc, PoisonError, RwLock};

use crate::backend::TenantLimits;
use crate::config::ApiConfig;

/// Different limits of tenants for which a configuration is kept.
const LIMITED_CONFIGS_MAX: usize = 1_000;

/// The node's configuration, or that of tenants with limits of their own.
pub(crate) enum ConfigOf<'a> {
    Node(&'a ApiConfig),
    Tenant(Arc<ApiConfig>),
}

impl Deref for ConfigOf<'_> {
    type Target = ApiConfig;

    fn deref(&self) -> &ApiConfig {
        match self {
            Self::Node(config) => config,
            Self::Tenant(config) => config,
        }
    }
}

/// Configurations by the limits that are in them, so that a request makes none.
#[derive(Debug, Default)]
pub(crate) struct LimitedConfigs(RwLock<HashMap<TenantLimits, Arc<ApiConfig>>>);

impl LimitedConfigs {
    pub(crate) fn get(&self, limits: &TenantLimits, make: impl FnOnce() -> ApiConfig) -> Arc<ApiConfig> {
        if let Some(known) = self.0.read().unwrap_or_else(PoisonError::into_inner).get(limits) {
            return known.clone();
        }
        let mut all = self.0.write().unwrap_or_else(PoisonError::into_inner);
        if all.len() >= LIMITED_CONFIGS_MAX {
            all.clear();
        }
        all.entry(*limits).or_insert_with(|| Arc::new(make())).clone()
    }
}
