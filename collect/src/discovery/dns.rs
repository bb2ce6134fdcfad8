//! Targets from DNS records.
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use futures::future::join_all;
use hickory_resolver::TokioResolver;
use hickory_resolver::net::NetError;
use hickory_resolver::proto::rr::{Name, RData, RecordType};
use trine_store::error_chain;

use super::counters::{DNS_FAILURES, refresh_failures};
use super::{ADDRESS, Labels, Publisher, TargetGroup, interval};
use crate::config::discovery::{DnsRecordType, DnsSdConfig};

/// Time limit for one name, with all tries of the resolver.
const PATIENCE: Duration = Duration::from_secs(20);

pub(super) async fn run(config: DnsSdConfig, publisher: Publisher) {
    let (mut groups, mut doubted) = (BTreeMap::new(), BTreeSet::new());
    let failures = refresh_failures("dns", &publisher.job);
    loop {
        // Made anew each time: name servers may have changed, and an answer from a cache may be of the past.
        let resolver = TokioResolver::builder_tokio().and_then(|mut builder| {
            builder.options_mut().cache_size = 0;
            builder.build()
        });
        let error = match resolver {
            Ok(resolver) => look(&resolver, &config, &mut groups, &mut doubted).await,
            Err(error) => Some(format!("find the name servers of this machine: {}", error_chain(&error))),
        };
        failures.fetch_add(error.is_some().into(), Relaxed);
        publisher.report(error);
        if !groups.is_empty() {
            publisher.publish(groups.values().cloned().collect::<Vec<TargetGroup>>());
        }
        tokio::time::sleep(interval(config.refresh_interval)).await;
    }
}

/// Asks for all names. A name without an answer keeps its last one. Returns the error of the first such name.
async fn look(
    resolver: &TokioResolver,
    config: &DnsSdConfig,
    groups: &mut BTreeMap<String, TargetGroup>,
    doubted: &mut BTreeSet<String>,
) -> Option<String> {
    let mut first_error = None;
    let ask = async |name: &String| {
        let asked = tokio::time::timeout(PATIENCE, ask(resolver, name, config)).await;
        (name.clone(), asked.unwrap_or(Err(NetError::Timeout)))
    };
    for (name, answer) in join_all(config.names.iter().map(ask)).await {
        match answer {
            Ok(group) => {
                // After the failure of a search domain, the resolver tells the answer of the next one. So a name has lost its
                // records only if it has none twice.
                let had_targets = groups.get(&name).is_some_and(|known| !known.targets.is_empty());
                if group.targets.is_empty() && had_targets && doubted.insert(name.clone()) {
                    continue;
                }
                doubted.remove(&name);
                groups.insert(name, group);
            }
            Err(error) => {
                DNS_FAILURES.fetch_add(1, Relaxed);
                first_error.get_or_insert_with(|| format!("look up {name}: {}", error_chain(&error)));
            }
        }
    }
    first_error
}

async fn ask(resolver: &TokioResolver, name: &str, config: &DnsSdConfig) -> Result<TargetGroup, NetError> {
    let record = match config.r#type {
        DnsRecordType::Srv => RecordType::SRV,
        DnsRecordType::A => RecordType::A,
        DnsRecordType::Aaaa => RecordType::AAAA,
        DnsRecordType::Mx => RecordType::MX,
        DnsRecordType::Ns => RecordType::NS,
    };
    let targets = match resolver.lookup(name, record).await {
        Ok(found) => found.answers().iter().filter_map(|record| target(&record.data, config.port)).collect(),
        // The name exists without such a record, or it does not exist: it has no targets now.
        Err(error) if error.is_no_records_found() => Vec::new(),
        Err(error) => return Err(error),
    };
    let labels = Labels::from([("__meta_dns_name".to_owned(), name.to_owned())]);
    Ok(TargetGroup { source: name.to_owned(), targets, labels })
}

/// Labels of the target that a record names. `None` for other records, such as the aliases that lead to an address.
fn target(record: &RData, port: u64) -> Option<Labels> {
    let host = |name: &Name, port: u64| format!("{}:{port}", name.to_utf8().trim_end_matches('.'));
    let mut labels = Labels::new();
    let mut meta = |name: &str, value: String| drop(labels.insert(format!("__meta_dns_{name}"), value));
    let address = match record {
        RData::A(ip) => format!("{ip}:{port}"),
        RData::AAAA(ip) => format!("[{ip}]:{port}"),
        RData::SRV(srv) => {
            meta("srv_record_target", srv.target.to_utf8());
            meta("srv_record_port", srv.port.to_string());
            host(&srv.target, srv.port.into())
        }
        RData::MX(mx) => {
            meta("mx_record_target", mx.exchange.to_utf8());
            host(&mx.exchange, port)
        }
        RData::NS(ns) => {
            meta("ns_record_target", ns.to_utf8());
            host(ns, port)
        }
        _ => return None,
    };
    labels.insert(ADDRESS.to_owned(), address);
    Some(labels)
}

#[cfg(test)]
mod tests {
    use hickory_resolver::config::{ConnectionConfig, NameServerConfig, ResolverConfig};
    use hickory_resolver::net::runtime::TokioRuntimeProvider;
    use hickory_resolver::proto::op::{Message, ResponseCode};
    use hickory_resolver::proto::rr::Record;
    use hickory_resolver::proto::rr::rdata::{A, AAAA, MX, SRV};
    use tokio::net::UdpSocket;

    use super::*;

    /// Records of the type that is asked for. Names that begin with `no` or `broken` have none.
    fn records(name: &Name, kind: RecordType) -> Result<Vec<RData>, ResponseCode> {
        let host = |text: &str| Name::from_ascii(text).unwrap();
        match name.to_utf8() {
            name if name.starts_with("no") => return Err(ResponseCode::NXDomain),
            name if name.starts_with("broken") => return Err(ResponseCode::ServFail),
            _ => {}
        }
        Ok(match kind {
            RecordType::A => (1..=60).map(|i| RData::A(A::new(10, 0, 0, i))).collect(),
            RecordType::AAAA => vec![RData::AAAA(AAAA::new(0xfd00, 0, 0, 0, 0, 0, 0, 1))],
            RecordType::SRV => vec![RData::SRV(SRV::new(0, 1, 9094, host("am-0.example.")))],
            RecordType::MX => vec![RData::MX(MX::new(10, host("mail.example.")))],
            _ => Vec::new(),
        })
    }

    async fn serve(socket: UdpSocket) {
        let mut buffer = [0; 2048];
        while let Ok((len, from)) = socket.recv_from(&mut buffer).await {
            let question = Message::from_vec(&buffer[..len]).unwrap();
            let query = question.queries[0].clone();
            let mut answer = question.into_response();
            match records(query.name(), query.query_type()) {
                Ok(records) => {
                    answer
                        .add_answers(records.into_iter().map(|data| Record::from_rdata(query.name().clone(), 5, data)));
                }
                Err(code) => answer.metadata.response_code = code,
            }
            socket.send_to(&answer.to_vec().unwrap(), from).await.unwrap();
        }
    }

    #[tokio::test]
    async fn every_record_is_a_target_and_a_failure_keeps_the_last_ones() {
        let socket = UdpSocket::bind("127.0.0.1:0").await.unwrap();
        let at = socket.local_addr().unwrap();
        let server = tokio::spawn(serve(socket));
        let mut connection = ConnectionConfig::udp();
        connection.port = at.port();
        let servers = vec![NameServerConfig::new(at.ip(), true, vec![connection])];
        let config = ResolverConfig::from_name_servers(servers);
        let resolver = TokioResolver::builder_with_config(config, TokioRuntimeProvider::default()).build().unwrap();

        let config = |r#type, names: &[&str]| DnsSdConfig {
            names: names.iter().map(|name| name.to_string()).collect(),
            r#type,
            port: 9093,
            ..DnsSdConfig::default()
        };
        let text = |(name, value): (&str, &str)| (name.to_owned(), value.to_owned());
        let cases = [
            (DnsRecordType::Aaaa, [("__address__", "[fd00::1]:9093")].map(text).into()),
            (
                DnsRecordType::Srv,
                Labels::from(
                    [
                        ("__address__", "am-0.example:9094"),
                        ("__meta_dns_srv_record_target", "am-0.example."),
                        ("__meta_dns_srv_record_port", "9094"),
                    ]
                    .map(text),
                ),
            ),
            (
                DnsRecordType::Mx,
                [("__address__", "mail.example:9093"), ("__meta_dns_mx_record_target", "mail.example.")]
                    .map(text)
                    .into(),
            ),
        ];
        for (kind, target) in cases {
            let mut groups = BTreeMap::new();
            look(&resolver, &config(kind, &["a.example.", "no.example."]), &mut groups, &mut BTreeSet::new()).await;
            assert_eq!(groups["a.example."].targets, [target]);
            assert_eq!(groups["a.example."].labels, [text(("__meta_dns_name", "a.example."))].into());
            assert_eq!(groups["no.example."].targets, []);
        }
        let known = TargetGroup { source: "known".to_owned(), ..TargetGroup::default() };
        let mut groups = BTreeMap::from([("broken.example.".to_owned(), known.clone())]);
        let (names, mut doubted) = (config(DnsRecordType::A, &["a.example.", "broken.example."]), BTreeSet::new());
        look(&resolver, &names, &mut groups, &mut doubted).await;
        assert_eq!(groups["a.example."].targets.len(), 60, "all addresses count");
        assert_eq!(groups["broken.example."], known);

        let names = config(DnsRecordType::A, &["no.example."]);
        let gone = groups.remove("a.example.").unwrap();
        groups.insert("no.example.".to_owned(), gone);
        let mut counts = Vec::new();
        for _ in 0..2 {
            look(&resolver, &names, &mut groups, &mut doubted).await;
            counts.push(groups["no.example."].targets.len());
        }
        assert_eq!(counts, [60, 0], "the second answer without records counts");
        server.abort();
    }
}
