//! The sections `sigv4` and `azuread` of a receiver, and their checks. The crate `bucket` signs the requests.
use std::collections::BTreeMap;

use super::RemoteWriteConfig;
use crate::secret::Secret;
use crate::section::{Ignored, Invalid, empty};

/// Name, identity service and domain of Azure Monitor. The first cloud is the default.
const CLOUDS: [(&str, &str, &str); 3] = [
    ("AzurePublic", "https://login.microsoftonline.com", "monitor.azure.com"),
    ("AzureGovernment", "https://login.microsoftonline.us", "monitor.azure.us"),
    ("AzureChina", "https://login.chinacloudapi.cn", "monitor.azure.cn"),
];

section! {
    /// Amazon's signature. The environment fills the empty values.
    #[derive(Default)]
    pub struct Sigv4 {
        pub region: String,
        pub access_key: Secret,
        pub secret_key: Secret,
        pub profile: String,
        /// A role that the credentials assume.
        pub role_arn: String,
        pub external_id: Secret,
        pub session_name: String,
        #[serde(skip_serializing_if = "empty")]
        pub tags: BTreeMap<String, String>,
        pub use_fips_sts_endpoint: bool,
        /// Empty: `aps`.
        pub service_name: String,
    }
}

section! {
    /// Tokens of Microsoft Entra ID, from exactly one source.
    #[derive(Default)]
    pub struct AzureAd {
        pub cloud: String,
        /// Empty: that of Azure Monitor in the cloud.
        pub scope: String,
        pub managed_identity: Option<ManagedIdentity>,
        pub workload_identity: Option<WorkloadIdentity>,
        pub oauth: Option<ClientSecret>,
        pub sdk: Option<Sdk>,
        #[serde(skip)]
        pub certificate: Ignored,
    }
}

section! {
    /// The identity of the machine.
    #[derive(Default)]
    pub struct ManagedIdentity {
        /// Empty: the identity that the system has assigned.
        pub client_id: String,
    }
}

section! {
    /// The identity of the pod's service account.
    #[derive(Default)]
    pub struct WorkloadIdentity {
        pub client_id: String,
        pub tenant_id: String,
        pub token_file_path: String,
    }
}

section! {
    /// An application with its secret.
    #[derive(Default)]
    pub struct ClientSecret {
        pub client_id: String,
        pub client_secret: Secret,
        pub tenant_id: String,
    }
}

section! {
    /// The source that the environment names.
    #[derive(Default)]
    pub struct Sdk {
        pub tenant_id: String,
    }
}

impl RemoteWriteConfig {
    /// Reads no file and no variable, because the check may run on another machine than the node.
    pub(super) fn check_identity(&self) -> Result<(), Invalid> {
        require(!self.google_iam.0, "google_iam is not supported; send through a proxy that signs the requests")?;
        let kinds = [self.http.has_credentials(), self.sigv4.is_some(), self.azuread.is_some()];
        require(count(&kinds) <= 1, "keep only one of basic_auth, authorization, oauth2, sigv4 and azuread")?;
        self.sigv4.iter().try_for_each(Sigv4::check)?;
        self.azuread.iter().try_for_each(AzureAd::check)
    }
}

impl Sigv4 {
    fn check(&self) -> Result<(), Invalid> {
        require(is_name(&self.region), "sigv4.region must be a name such as eu-central-1")?;
        require(is_name(&self.service_name), "sigv4.service_name must be a name such as aps")?;
        require(
            self.access_key.is_empty() == self.secret_key.is_empty(),
            "sigv4 needs both access_key and secret_key, or neither",
        )?;
        require(
            self.profile.is_empty() || !self.access_key.is_empty(),
            "sigv4.profile is not supported; give its keys as access_key and secret_key, and its role as role_arn",
        )?;
        let describes_session = !self.external_id.is_empty() || !self.session_name.is_empty() || !self.tags.is_empty();
        require(
            !describes_session || !self.role_arn.is_empty(),
            "sigv4 needs role_arn for external_id, session_name and tags",
        )
    }
}

impl AzureAd {
    /// The URL of the cloud's identity service.
    pub fn authority(&self) -> &'static str {
        self.known_cloud().unwrap_or(CLOUDS[0]).1
    }

    /// The scope of the tokens. Azure Monitor's has two slashes, because the name of its resource ends with one.
    pub fn token_scope(&self) -> String {
        let (.., monitor) = self.known_cloud().unwrap_or(CLOUDS[0]);
        if self.scope.is_empty() { format!("https://{monitor}//.default") } else { self.scope.clone() }
    }

    fn known_cloud(&self) -> Option<(&'static str, &'static str, &'static str)> {
        CLOUDS.into_iter().find(|(name, ..)| self.cloud.is_empty() || *name == self.cloud)
    }

    fn check(&self) -> Result<(), Invalid> {
        let Self { managed_identity, workload_identity, oauth, sdk, certificate, .. } = self;
        require(self.known_cloud().is_some(), "azuread.cloud must be AzurePublic, AzureGovernment or AzureChina")?;
        require(
            !certificate.0,
            "azuread.certificate is not supported; use oauth or an identity of the pod or machine",
        )?;
        let sources = [managed_identity.is_some(), workload_identity.is_some(), oauth.is_some(), sdk.is_some()];
        require(
            count(&sources) == 1,
            "azuread needs exactly one of managed_identity, workload_identity, oauth and sdk",
        )?;
        if let Some(WorkloadIdentity { client_id, tenant_id, .. }) = workload_identity {
            let is_whole = !client_id.is_empty() && !tenant_id.is_empty();
            require(is_whole, "azuread.workload_identity needs client_id and tenant_id")?;
        }
        if let Some(ClientSecret { client_id, client_secret, tenant_id, .. }) = oauth {
            let is_whole = !client_id.is_empty() && !client_secret.is_empty() && !tenant_id.is_empty();
            require(is_whole, "azuread.oauth needs client_id, client_secret and tenant_id")?;
        }
        let tenants = [
            workload_identity.as_ref().map(|source| &source.tenant_id),
            oauth.as_ref().map(|source| &source.tenant_id),
            sdk.as_ref().map(|source| &source.tenant_id),
        ];
        let are_names = tenants.into_iter().flatten().all(|tenant| is_name(tenant));
        require(are_names, "the tenant_id of azuread takes only letters, digits, `-` and `.`")
    }
}

/// Whether a text can stand in a URL without changing the rest of it.
fn is_name(text: &str) -> bool {
    text.chars().all(|c| c.is_ascii_alphanumeric() || "-.".contains(c))
}

fn count(conditions: &[bool]) -> usize {
    conditions.iter().filter(|is_met| **is_met).count()
}

fn require(is_met: bool, reason: &str) -> Result<(), Invalid> {
    if is_met { Ok(()) } else { Err(reason.into()) }
}
