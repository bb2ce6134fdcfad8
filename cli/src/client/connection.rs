//! Flags that name the node to ask, and the tenant.
use clap::Args;

use super::sign_in::{CONNECTION, SignIn};
use super::url::with_scheme;
use super::{Client, Http};
use crate::error::Error;
use crate::out;

#[derive(Debug, Args)]
pub struct NodeAddress {
    /// Base URL of any node.
    #[arg(long, env = "TRINE_URL", default_value = "http://127.0.0.1:9090", global = true)]
    #[arg(value_parser = with_scheme, help_heading = CONNECTION)]
    pub(crate) url: String,
    #[command(flatten)]
    pub(crate) sign_in: SignIn,
}

#[derive(Debug, Args)]
pub(crate) struct Connection {
    #[command(flatten)]
    pub(crate) address: NodeAddress,
    /// Tenant [default: the tenant of requests that name none].
    #[arg(long, env = "TRINE_TENANT", global = true, help_heading = CONNECTION)]
    tenant: Option<String>,
}

impl Connection {
    /// An empty variable names no tenant.
    pub(crate) fn tenant(&self) -> Option<&str> {
        self.tenant.as_deref().filter(|name| !name.is_empty())
    }

    pub(crate) fn client(&self) -> Result<Client, Error> {
        let NodeAddress { url, sign_in } = &self.address;
        Ok(Client::with(url, Http::signed_in(sign_in))?.for_tenant(self.tenant()))
    }
}

/// Names the tenant of a large write if the environment has it, because the command line may not show it.
pub(crate) fn note_tenant_of_environment(tenant: Option<&str>) -> Result<(), Error> {
    if std::env::args_os().any(|word| word.to_string_lossy().split('=').next() == Some("--tenant")) {
        return Ok(());
    }
    let name = std::env::var("TRINE_TENANT").ok().filter(|name| !name.is_empty() && tenant == Some(name));
    name.map_or(Ok(()), |name| out::note(format_args!("using the tenant {name} of TRINE_TENANT")))
}
