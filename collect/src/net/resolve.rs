//! Addresses of a host: its own text, the lines of `/etc/hosts`, or the answer of DNS. Nothing is cached.
use std::fs::File;
use std::io::{self, BufRead, BufReader};
use std::net::{IpAddr, Ipv6Addr, SocketAddr, SocketAddrV6};

use super::{dns, without_brackets};

/// Returns at least one address of a host: in the order of `/etc/hosts`, or from DNS with those of IPv4 first.
///
/// An IPv6 address may have brackets and a zone. Errors name the host.
pub async fn resolve(host: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
    let host = without_brackets(host);
    if let Ok(ip) = host.parse::<IpAddr>() {
        return Ok(vec![SocketAddr::new(ip, port)]);
    }
    let name = host.to_owned();
    let mut found = tokio::task::spawn_blocking(move || from_files(&name)).await?;
    if found.is_empty() {
        let failed = |error| io::Error::other(format!("look up {host}: {error}"));
        found = dns::addresses(host).await.map_err(failed)?.into_iter().map(|ip| SocketAddr::new(ip, 0)).collect();
    }
    found.iter_mut().for_each(|address| address.set_port(port));
    Ok(found)
}

/// Works like [`resolve`] for a `host:port`.
pub async fn resolve_address(address: &str) -> io::Result<Vec<SocketAddr>> {
    let parts = address.rsplit_once(':').and_then(|(host, port)| Some((host, port.parse().ok()?)));
    let invalid = || io::Error::new(io::ErrorKind::InvalidInput, format!("{address:?} is not host:port"));
    let (host, port) = parts.ok_or_else(invalid)?;
    resolve(host, port).await
}

/// Returns addresses with the port 0. The hosts file comes before all search domains, so a pod starts while DNS is down.
fn from_files(host: &str) -> Vec<SocketAddr> {
    match numeric(host) {
        Some(address) => vec![address],
        None => File::open("/etc/hosts").map(|file| listed(BufReader::new(file), host)).unwrap_or_default(),
    }
}

fn listed(hosts: impl BufRead, host: &str) -> Vec<SocketAddr> {
    let is_host = |name: &str| name.trim_end_matches('.').eq_ignore_ascii_case(host.trim_end_matches('.'));
    let mut found = Vec::new();
    for line in hosts.split(b'\n').map_while(Result::ok) {
        let line = String::from_utf8_lossy(&line);
        let mut words = line.split('#').next().unwrap_or_default().split_whitespace();
        if let Some(first) = words.next()
            && words.any(is_host)
            && let Some(address) = numeric(first)
            && !found.contains(&address)
        {
            found.push(address);
        }
    }
    found
}

/// Reads an IP address. One of IPv6 may end in the name or number of an interface, as in `fe80::1%eth0`.
fn numeric(text: &str) -> Option<SocketAddr> {
    let Some((ip, zone)) = text.split_once('%') else { return Some(SocketAddr::new(text.parse().ok()?, 0)) };
    let ip: Ipv6Addr = ip.parse().ok()?;
    let index = zone.parse().ok().or_else(|| interface_index(&std::fs::read_to_string(INTERFACES).ok()?, zone))?;
    Some(SocketAddrV6::new(ip, 0, 0, index).into())
}

/// IPv6 addresses of this network namespace. The second column is the number of the interface, and the last its name.
const INTERFACES: &str = "/proc/net/if_inet6";

fn interface_index(table: &str, name: &str) -> Option<u32> {
    let line = table.lines().find(|line| line.split_whitespace().next_back() == Some(name))?;
    u32::from_str_radix(line.split_whitespace().nth(1)?, 16).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn texts(addresses: Vec<SocketAddr>) -> Vec<String> {
        addresses.iter().map(ToString::to_string).collect()
    }

    #[test]
    fn a_hosts_file_gives_all_addresses_of_a_name_in_its_order() {
        let hosts = b"# \xff a\nfd00::2\tnode.test A # b\r\n10.0.0.2 a\nwrong a\n10.0.0.3 aa\n10.0.0.2 a\nfe80::1%3 c";
        let found = |host| texts(listed(&hosts[..], host));
        assert_eq!(found("a"), ["[fd00::2]:0", "10.0.0.2:0"]);
        assert_eq!(found("Node.Test."), ["[fd00::2]:0"]);
        assert_eq!(found("c"), ["[fe80::1%3]:0"]);
        assert!(found("b").is_empty() && found("10.0.0.2").is_empty());
    }

    #[tokio::test]
    async fn an_address_stands_for_itself() {
        for address in ["10.0.0.1:7", "[::1]:7", "[fe80::1%3]:7"] {
            assert_eq!(texts(resolve_address(address).await.unwrap()), [address]);
        }
        assert_eq!(resolve_address("node").await.unwrap_err().to_string(), "\"node\" is not host:port");
        let table =
            "00000000000000000000000000000001 01 80 10 80   lo\nfe800000000000000000000000000002 1a 40 20 80 eth0\n";
        assert_eq!(["eth0", "eth"].map(|name| interface_index(table, name)), [Some(26), None]);
    }
}
