//! Jaeger's agent: packets that clients send over UDP without waiting for an answer.
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use tokio::net::UdpSocket;
use tokio::sync::Semaphore;
use tracing::warn;

use super::{jaeger, store, tenant_without_credentials, thrift};
use crate::error::{ApiError, Family};
use crate::request::tenant::TENANT_DEFAULT;
use crate::state::Api;

/// Largest packet of UDP.
const PACKET_BYTES_MAX: usize = 64 << 10;
/// Packets that are stored at a time. Those beyond are dropped.
const PACKETS_MAX: usize = 1_000;
/// Pause after the socket has failed.
const ERROR_PAUSE: Duration = Duration::from_millis(100);

/// Encoding of the packets of a port.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Packets {
    /// Port 6831.
    Compact,
    /// Port 6832.
    Binary,
}

impl Packets {
    fn operation(self) -> &'static str {
        match self {
            Self::Compact => "jaeger_compact",
            Self::Binary => "jaeger_binary",
        }
    }

    fn encoding(self) -> thrift::Encoding {
        match self {
            Self::Compact => thrift::Encoding::Compact,
            Self::Binary => thrift::Encoding::Binary,
        }
    }
}

/// The error of a packet, with its reason for the metric.
struct Dropped {
    reason: &'static str,
    error: ApiError,
}

impl From<ApiError> for Dropped {
    fn from(error: ApiError) -> Self {
        let reason = match error.status(Family::Tempo).as_u16() {
            401 | 403 => "no_tenant",
            429 => "over_limit",
            400..500 => "invalid",
            _ => "unavailable",
        };
        Self { reason, error }
    }
}

/// Stores the packets of a socket for a tenant. An empty name is the default tenant, as long as requests need no credentials.
/// Never returns.
pub async fn receive(api: Api, socket: UdpSocket, packets: Packets, tenant: String) {
    let places = Arc::new(Semaphore::new(PACKETS_MAX));
    let tenant: Option<Arc<str>> = Some(tenant.as_str()).filter(|name| !name.is_empty()).map(Arc::from);
    let mut buffer = vec![0; PACKET_BYTES_MAX];
    loop {
        let packet = match socket.recv_from(&mut buffer).await {
            Ok((length, _)) => Bytes::copy_from_slice(&buffer[..length]),
            Err(error) => {
                warn!(%error, "no packets come from a UDP port");
                tokio::time::sleep(ERROR_PAUSE).await;
                continue;
            }
        };
        let started = Instant::now();
        let Ok(place) = Arc::clone(&places).try_acquire_owned() else {
            let busy = ApiError::Busy { pool: "the queue of UDP packets".to_owned(), retry_after_s: 1 };
            tell(&api, packets, started, Err(busy.into()));
            continue;
        };
        let (api, tenant) = (api.clone(), tenant.clone());
        tokio::spawn(async move {
            let outcome = take(&api, tenant, packet, packets).await;
            tell(&api, packets, started, outcome);
            drop(place);
        });
    }
}

/// Counts a packet, and reports one that is refused.
fn tell(api: &Api, packets: Packets, started: Instant, outcome: Result<(), Dropped>) {
    let status = outcome.as_ref().map_or_else(|dropped| dropped.error.status(Family::Tempo).as_u16(), |()| 202);
    if let Err(Dropped { reason, error }) = outcome {
        api.registry().count_dropped_packet(packets.operation(), reason);
        api.tell_refused(TENANT_DEFAULT, packets.operation(), &error);
    }
    api.registry().count_request(packets.operation(), status, started.elapsed());
}

async fn take(api: &Api, tenant: Option<Arc<str>>, packet: Bytes, packets: Packets) -> Result<(), Dropped> {
    api.check_ready()?;
    let tenant = tenant_without_credentials(api, tenant)?;
    let mut held = api.budget().take(packet.len())?;
    let mut reader = thrift::Reader::new(&packet, packets.encoding());
    reader.call().map_err(|error| Dropped { reason: "not_thrift", error })?;
    let weight = reader.weigh(thrift::Kind::Struct);
    held.decode(weight.map_err(|error| Dropped { reason: reader.flaw, error })?).await?;
    let encoding = packets.encoding();
    Ok(store(api, tenant, packet, held, move |packet| jaeger::from_packet(packet, encoding)).await?)
}
