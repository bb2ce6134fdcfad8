//! Settings of service discovery.
use crate::config::discovery::{
    ConsulSdConfig, DnsRecordType, DnsSdConfig, DockerSdConfig, FileSdConfig, HttpSdConfig, KubernetesRole,
    KubernetesSdConfig, StaticConfig,
};
use crate::config::http::BasicAuth;
use crate::config::{Duration, HttpClientConfig};
use crate::names::NameScheme;
use crate::section::Invalid;

pub(super) fn check_static(group: &StaticConfig, has_rules: bool, names: NameScheme) -> Result<(), Invalid> {
    // Rules may turn a URL into an address.
    if let Some(target) = group.targets.iter().find(|target| target.contains('/')).filter(|_| !has_rules) {
        return Err(format!("{:?} is not a valid hostname", crate::secret::hide_password(target)).into());
    }
    match group.labels.keys().find(|name| !names.is_label(name)) {
        Some(name) => Err(format!("{name:?} is not a valid label name").into()),
        None => Ok(()),
    }
}

pub(super) fn settle_file(source: &mut FileSdConfig) -> Result<(), Invalid> {
    settle_interval(&mut source.refresh_interval, FileSdConfig::default().refresh_interval);
    if source.files.is_empty() {
        return Err("file service discovery config must contain at least one path name".into());
    }
    let is_valid = |path: &str| {
        let has_ending = path.rsplit_once('.').is_some_and(|(_, ending)| {
            ["json", "yml", "yaml"].iter().any(|known| ending == *known || ending == known.to_uppercase())
        });
        has_ending && super::is_pattern(path)
    };
    match source.files.iter().find(|path| !is_valid(path)) {
        Some(path) => Err(format!("path name {path:?} is not valid for file discovery").into()),
        None => Ok(()),
    }
}

pub(super) fn settle_http(source: &mut HttpSdConfig) -> Result<(), Invalid> {
    settle_interval(&mut source.refresh_interval, HttpSdConfig::default().refresh_interval);
    if source.url.is_empty() {
        return Err("URL is missing".into());
    }
    let (scheme, rest) = source.url.split_once("://").unwrap_or_default();
    if !scheme.eq_ignore_ascii_case("http") && !scheme.eq_ignore_ascii_case("https") {
        return Err("URL scheme must be 'http' or 'https'".into());
    }
    if rest.is_empty() || rest.starts_with(['/', '?', '#']) {
        return Err("host is missing in URL".into());
    }
    source.http.settle()
}

pub(super) fn settle_dns(source: &mut DnsSdConfig) -> Result<(), Invalid> {
    settle_interval(&mut source.refresh_interval, DnsSdConfig::default().refresh_interval);
    if source.names.is_empty() {
        return Err("DNS-SD config must contain at least one SRV record name".into());
    }
    if source.r#type != DnsRecordType::Srv && source.port == 0 {
        return Err("a port is required in DNS-SD configs for all record types except SRV".into());
    }
    if source.port > u64::from(u16::MAX) {
        return Err(format!("invalid port {}", source.port).into());
    }
    Ok(())
}

pub(super) fn settle_kubernetes(source: &mut KubernetesSdConfig) -> Result<(), Invalid> {
    let Some(role) = source.role else {
        return Err("role missing (one of: pod, service, endpoints, endpointslice, node, ingress)".into());
    };
    let has_client = source.http != HttpClientConfig::default();
    source.http.settle()?;
    let (has_server, has_file) = (!source.api_server.is_empty(), !source.kubeconfig_file.is_empty());
    let is_own = source.namespaces.as_ref().is_some_and(|namespaces| namespaces.own_namespace);
    let why = if has_server && has_file {
        "cannot use 'kubeconfig_file' and 'api_server' simultaneously"
    } else if has_file && has_client {
        "cannot use a custom HTTP client configuration together with 'kubeconfig_file'"
    } else if !has_server && has_client {
        "to use custom HTTP client configuration please provide the 'api_server' URL explicitly"
    } else if has_server && is_own {
        "cannot use 'api_server' and 'namespaces.own_namespace' simultaneously"
    } else if has_file && is_own {
        "cannot use 'kubeconfig_file' and 'namespaces.own_namespace' simultaneously"
    } else {
        return check_selectors(source, role);
    };
    Err(why.into())
}

fn check_selectors(source: &KubernetesSdConfig, role: KubernetesRole) -> Result<(), Invalid> {
    use KubernetesRole::{EndpointSlice, Endpoints, Ingress, Node, Pod, Service};
    let allowed: &[KubernetesRole] = match role {
        Pod => &[Pod, Node],
        Service => &[Service],
        EndpointSlice => &[Pod, Service, EndpointSlice],
        Endpoints => &[Pod, Service, Endpoints],
        Node => &[Node],
        Ingress => &[Ingress],
    };
    for (position, selector) in source.selectors.iter().enumerate() {
        if source.selectors[..position].iter().any(|before| before.role == selector.role) {
            return Err(format!("duplicated selector role: {}", selector.role.map_or("", KubernetesRole::name)).into());
        }
        if selector.role.is_none_or(|role| !allowed.contains(&role)) {
            let names: Vec<&str> = allowed.iter().map(|role| role.name()).collect();
            return Err(format!("{} role supports only {} selectors", role.name(), names.join(", ")).into());
        }
    }
    Ok(())
}

pub(super) fn settle_docker(source: &mut DockerSdConfig) -> Result<(), Invalid> {
    settle_interval(&mut source.refresh_interval, DockerSdConfig::default().refresh_interval);
    if source.host.is_empty() {
        return Err("host missing".into());
    }
    source.http.settle()
}

pub(super) fn settle_consul(source: &mut ConsulSdConfig) -> Result<(), Invalid> {
    settle_interval(&mut source.refresh_interval, ConsulSdConfig::default().refresh_interval);
    let ConsulSdConfig { server, username, password, token, http, .. } = source;
    if server.trim().is_empty() {
        return Err("consul SD configuration requires a server address".into());
    }
    if !username.is_empty() || !password.is_empty() {
        if http.basic_auth.is_some() {
            let names = "consul SD configuration username and password and basic auth";
            return Err(format!("at most one of {names} can be configured").into());
        }
        let (username, password) = (std::mem::take(username), std::mem::take(password));
        http.basic_auth = Some(BasicAuth { username, password, ..BasicAuth::default() });
    }
    if !token.is_empty() && (http.authorization.is_some() || http.oauth2.is_some()) {
        return Err("at most one of consul SD token, authorization, or oauth2 can be configured".into());
    }
    http.settle()
}

fn settle_interval(interval: &mut Duration, default: Duration) {
    if interval.0 == 0 {
        *interval = default;
    }
}
