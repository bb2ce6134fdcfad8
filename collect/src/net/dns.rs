//! Addresses from the name servers and search domains of `/etc/resolv.conf`.
use std::net::IpAddr;
use std::time::Duration;

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use hickory_resolver::TokioResolver;
use hickory_resolver::config::{LookupIpStrategy, ResolveHosts, ResolverConfig, ResolverOpts};
use hickory_resolver::net::NetError;
use hickory_resolver::net::runtime::TokioRuntimeProvider;
use hickory_resolver::proto::rr::Name;
use hickory_resolver::system_conf::parse_resolv_conf;

/// Time limit for one name, with all its search domains and retries.
const TIMEOUT: Duration = Duration::from_secs(20);
/// Time after which the next name server is asked, too.
const HEAD_START: Duration = Duration::from_secs(1);

/// Reason why a name has no address.
#[derive(Debug, thiserror::Error)]
pub(super) enum Error {
    #[error("no such host")]
    NotFound,
    #[error("this is not a valid host name")]
    Invalid,
    #[error("/etc/resolv.conf is not valid: {0}")]
    Settings(NetError),
    #[error("no name server of /etc/resolv.conf gives an answer: {0}")]
    Unanswered(NetError),
}

/// Returns at least one address, with those of IPv4 first.
pub(super) async fn addresses(host: &str) -> Result<Vec<IpAddr>, Error> {
    let name = Name::from_str_relaxed(host).ok().filter(|name| name.num_labels() > 0).ok_or(Error::Invalid)?;
    // Read each time, because name servers may change.
    let mut text = tokio::fs::read("/etc/resolv.conf").await.unwrap_or_default();
    for (variable, keyword) in [("LOCALDOMAIN", "search"), ("RES_OPTIONS", "options")] {
        if let Ok(value) = std::env::var(variable) {
            text.extend(format!("\n{keyword} {value}").bytes());
        }
    }
    let (config, options) = settings(&text).map_err(Error::Settings)?;
    let asked = tokio::time::timeout(TIMEOUT, ask_in_order(&name, &config, &options)).await;
    asked.unwrap_or(Err(Error::Unanswered(NetError::Timeout)))
}

fn settings(text: &[u8]) -> Result<(ResolverConfig, ResolverOpts), NetError> {
    // A file without a name server means the one of this machine.
    let parse = || parse_resolv_conf(text).or_else(|_| parse_resolv_conf([text, b"\nnameserver 127.0.0.1"].concat()));
    // The parser would warn of an unknown option at each lookup.
    let (config, mut options) = tracing::dispatcher::with_default(&tracing::Dispatch::none(), parse)?;
    // The file counts the first try, and hickory does not.
    options.attempts = options.attempts.saturating_sub(1);
    options.ip_strategy = LookupIpStrategy::Ipv4AndIpv6;
    options.use_hosts_file = ResolveHosts::Never;
    options.cache_size = 0;
    Ok((config, options))
}

/// Each server gets a resolver of its own. One for all would either spend its whole time on a dead first server, or
/// believe a public second server that denies a private name.
async fn ask_in_order(name: &Name, config: &ResolverConfig, options: &ResolverOpts) -> Result<Vec<IpAddr>, Error> {
    let mut answers = FuturesUnordered::new();
    for (position, server) in (0_u32..).zip(config.name_servers()) {
        let own = ResolverConfig::from_parts(config.domain().cloned(), config.search().to_vec(), vec![server.clone()]);
        answers.push(async move {
            if position > 0 {
                tokio::time::sleep(HEAD_START * position).await;
            }
            (position, ask(name.clone(), own, options.clone()).await)
        });
    }
    let mut failure = Error::Unanswered(NetError::NoConnections);
    while let Some((position, answer)) = answers.next().await {
        match answer {
            Ok(found) if !found.is_empty() => return Ok(found),
            Err(error) if !error.is_no_records_found() => {
                if !matches!(failure, Error::NotFound) {
                    failure = Error::Unanswered(error);
                }
            }
            _ if position == 0 => return Err(Error::NotFound),
            _ => failure = Error::NotFound,
        }
    }
    Err(failure)
}

async fn ask(name: Name, config: ResolverConfig, options: ResolverOpts) -> Result<Vec<IpAddr>, NetError> {
    let builder = TokioResolver::builder_with_config(config, TokioRuntimeProvider::default());
    let resolver = builder.with_options(options).build()?;
    Ok(resolver.lookup_ip(name).await?.iter().collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_without_servers_keeps_its_other_lines() {
        let (config, options) = settings(b"search a.test\noptions ndots:5 unknown").unwrap();
        assert_eq!(config.name_servers()[0].ip, IpAddr::from([127, 0, 0, 1]));
        assert_eq!((config.search().len(), options.ndots), (1, 5));
    }
}
