//! Boot and stop of one node. Stop is the mirror of boot: hand over leaders and wait for load balancers, while every request is
//! answered; let open requests finish; close the shards, raft, and the log.
use std::sync::Arc;
use std::time::Duration;

use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tracing::{info, warn};
use trine_actors::Cluster;
use trine_api::receivers::{Packets, receive};
use trine_api::savings::usage::Recorder;
use trine_api::{Api, Backend};
use trine_api::{server, syslog};
use trine_cli::Stop;
use trine_collect::net::{listen_tcp, listen_udp};

use crate::backend::ClusterBackend;
use crate::config::{Config, address};
use crate::error::{Error, io};
use crate::{audit, backend, data_lock, descriptors, memory, telemetry, tls};

/// Longest wait for the last records of the audit trail.
const AUDIT_PATIENCE: Duration = Duration::from_secs(5);

/// Loads Prometheus' configuration again at each SIGHUP, as Prometheus does. Never returns.
async fn reload_when_asked(cluster: &Cluster, hangups: &mut Signal) {
    while hangups.recv().await.is_some() {
        // An error is logged, and shown among the notifications.
        drop(cluster.prometheus().reload().await);
    }
    std::future::pending().await
}

/// Runs a node until it is asked to stop.
pub(crate) async fn run(config: Config, own: telemetry::Captured, mut stop: Stop) -> Result<(), Error> {
    // Before the listeners, because a second start of the same node would otherwise be told to use other ports.
    let _data_lock = data_lock::take(&config.node.data_dir)?;
    trine_query::panics::start_counting();
    let connections = server::Connections::new(descriptors::raise());
    memory::warn_if_small(config.node.memory_bytes);
    let expiry = tls::Ends::default();
    let tls = tls::load(&config.tls, &expiry)?;
    // Before the cluster starts, because a mistake in these files must not leave a founded cluster behind.
    let own_tokens = config.own_tokens()?;
    let issuers = backend::issuers::load(&config.access)?;
    let audit_file = audit::AuditFile::open(&config.access.audit_file)?;
    let families = config.families().await;
    let (mut listeners, mut sockets) = (Vec::new(), Vec::new());
    let (mut syslog_tcp, mut syslog_udp) = (None, None);
    for (key, value) in config.listeners() {
        if value.is_empty() {
            continue;
        }
        let at = families.apply(address(key, value)?);
        let taken = |cause| Error::listen(at, key, cause);
        match key {
            // The cluster opens these two itself; here they only fail in words that name the key.
            "listen.gossip" => drop(listen_udp(at).map_err(taken)?),
            "listen.rpc" => drop(listen_tcp(at).map_err(taken)?),
            "listen.jaeger_compact" => sockets.push((Packets::Compact, listen_udp(at).map_err(taken)?)),
            "listen.jaeger_binary" => sockets.push((Packets::Binary, listen_udp(at).map_err(taken)?)),
            "listen.syslog_tcp" => syslog_tcp = Some(listen_tcp(at).map_err(taken)?),
            "listen.syslog_udp" => syslog_udp = Some(listen_udp(at).map_err(taken)?),
            _ => listeners.push((key, listen_tcp(at).map_err(taken)?)),
        }
    }
    // Taken over first, because a SIGHUP would end the process.
    let mut hangups = signal(SignalKind::hangup()).map_err(io("wait for SIGHUP"))?;
    let mut cluster_config = config.cluster_config()?;
    cluster_config.rpc_listen = families.apply(cluster_config.rpc_listen);
    cluster_config.gossip_listen = families.apply(cluster_config.gossip_listen);
    let cluster = Cluster::start(cluster_config).await?;
    let external_labels = config.metrics.external_labels.clone();
    let admin = Arc::new(ClusterBackend::new(cluster.clone(), external_labels, expiry.clone()));
    let backend = Backend::new(admin.clone());
    let metrics = Arc::new(telemetry::metrics::NodeMetrics::new(cluster.clone(), expiry.clone()));
    let api = Api::new(backend.clone(), config.api_config(), vec![metrics.clone()]);
    let _sampling = memory::sampler::start(cluster.budget().clone(), api.clone()).map_err(io("watch the memory"))?;
    admin.share_pools(api.clone());
    admin.share_queries(api.clone());
    let usage = Recorder::start(&api, &config.node.data_dir);
    cluster.share_notes(Arc::new(backend::usage::Notes(api.clone())));
    // Before any listener serves: nobody is let in by accident.
    api.set_access(backend::access::at_start(&cluster, &own_tokens));
    api.set_issuers(issuers);
    let of_issuers = api.clone();
    let refreshing = tokio::spawn(async move { of_issuers.issuers().refresh().await });
    cluster.share_event_sink(Arc::new(backend::kubernetes_events::Sink(api.clone())));
    let (end_trail, ends) = watch::channel(false);
    let mut auditing = tokio::spawn(audit::keep(backend.clone(), &api, config.node.name.clone(), audit_file, &ends));
    let following = tokio::spawn(backend::access::follow(
        cluster.clone(),
        api.clone(),
        own_tokens,
        config.weak_points(),
        expiry.clone(),
    ));
    let between_nodes =
        tokio::spawn(tls::follow_between_nodes(config.cluster.clone(), cluster.clone(), expiry.clone()));
    let certificates = tls.clone().map(|tls| tokio::spawn(tls::follow(config.tls.clone(), tls, expiry)));
    let connections = connections.ending(cluster.leaving());
    let (close, closing) = watch::channel(false);
    let mut serving = JoinSet::new();
    for (key, listener) in listeners {
        let router = match key {
            "listen.otlp_grpc" => server::otlp_grpc_router(&api),
            "listen.otlp_http" => server::otlp_http_router(&api),
            "listen.loki" => server::loki_router(&api, admin.clone()),
            "listen.mimir" => server::mimir_router(&api, admin.clone()),
            "listen.jaeger_grpc" => server::jaeger_grpc_router(&api, &config.receiver_tenants.jaeger_grpc),
            "listen.jaeger_http" => server::jaeger_http_router(&api, &config.receiver_tenants.jaeger_http),
            "listen.zipkin" => server::zipkin_router(&api, &config.receiver_tenants.zipkin),
            _ => server::main_router(&api, admin.clone()),
        };
        if let Ok(at) = listener.local_addr() {
            info!(%at, key, "listening");
        }
        let (mut closing, connections, tls) = (closing.clone(), connections.clone(), tls.clone());
        serving.spawn(async move {
            let stopped = async move {
                // An error means that this function has returned, which is a stop too.
                drop(closing.wait_for(|closes| *closes).await);
            };
            if let Err(error) = server::serve_with(listener, router, connections, tls, stopped).await {
                warn!(%error, key, "listener failed");
            }
        });
    }
    let (mut receiving, tenants) = (JoinSet::new(), &config.receiver_tenants);
    if let Some(listener) = syslog_tcp {
        receiving.spawn(syslog::receive_tcp(api.clone(), listener, (connections, tls), tenants.syslog_tcp.clone()));
    }
    if let Some(socket) = syslog_udp {
        receiving.spawn(syslog::receive_udp(api.clone(), socket, tenants.syslog_udp.clone()));
    }
    for (packets, socket) in sockets {
        let tenant = match packets {
            Packets::Compact => &tenants.jaeger_compact,
            Packets::Binary => &tenants.jaeger_binary,
        };
        receiving.spawn(receive(api.clone(), socket, packets, tenant.clone()));
    }
    let ingest = config
        .telemetry
        .ingest_own
        .then(|| tokio::spawn(telemetry::ingest(backend, admin, api.clone(), config.clone(), own)));
    let failed = tokio::select! {
        () = stop.asked() => None,
        error = cluster.failed() => Some(error),
        () = reload_when_asked(&cluster, &mut hangups) => None,
    };
    info!("stopping");
    if failed.is_none() {
        tokio::select! {
            () = cluster.leave() => {}
            () = stop.asked() => info!("asked again, closing at once"),
        }
    }
    receiving.abort_all();
    following.abort();
    refreshing.abort();
    between_nodes.abort();
    if let Some(task) = certificates {
        task.abort();
    }
    if let Some(task) = ingest {
        task.abort();
    }
    close.send_replace(true);
    while let Some(ended) = serving.join_next().await {
        if let Err(error) = ended {
            warn!(%error, "listener task failed");
        }
    }
    end_trail.send_replace(true);
    usage.stop().await;
    if tokio::time::timeout(AUDIT_PATIENCE, &mut auditing).await.is_err() {
        warn!("the last records of the audit trail are lost, because no shard takes them");
        auditing.abort();
    }
    telemetry::expect_stop();
    cluster.stop().await;
    info!("stopped");
    failed.map_or(Ok(()), |error| Err(Error::Start(error)))
}
