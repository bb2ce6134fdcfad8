//! Log entries by which a leader steers the generator. Bytes: `docs/formats/generator.md`.
use std::sync::Arc;

use super::numbers::{numbers, put_numbers, put_times, times};
use super::settings::Settings;
use super::sums::Piece;
use crate::codec::{Error, Reader, put_bytes, put_uvarint};

/// The leader's time and bounds, which apply to the spans behind them in the log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Clock {
    /// Unix ms.
    pub now_ms: i64,
    /// Memory for the generator of this shard.
    pub bytes_max: u64,
    /// Shards that divide a tenant's bound of series among them. From level 3 on it is 1.
    pub shards_count: u64,
}

impl Clock {
    pub(super) fn encode(&self, out: &mut Vec<u8>) {
        put_times(out, [self.now_ms]);
        put_numbers(out, [self.bytes_max, self.shards_count]);
    }

    pub(super) fn decode(r: &mut Reader<'_>) -> Result<Self, Error> {
        let [now_ms] = times(r)?;
        let [bytes_max, shards_count] = numbers(r)?;
        Ok(Self { now_ms, bytes_max, shards_count })
    }
}

/// Content of an entry of kind 8. Each command is safe to repeat.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Command {
    /// Sets or removes the settings of tenants. `version` counts the changes of the table that they come from.
    Configure { version: u64, rows: Vec<(Arc<str>, Option<Arc<Settings>>)> },
    /// Sets the time, which ends waits and forgets ids.
    Clock(Clock),
    /// Gives the next samples their time. `stored_ms` is the latest collection that the leader has stored whole, or 0.
    Collect { time_ms: i64, interval_ms: i64, stored_ms: i64 },
    /// Makes the next shipment, unless the last one is not known to be added. `added` is the id of one that is, or 0.
    /// From level 3 on.
    Ship { time_ms: i64, added: u64 },
    /// Adds a piece of a shipment to the sums, which may take `bytes_max`. From level 3 on.
    Add { piece: Piece, bytes_max: u64 },
    /// Moves new rows of the collection at `time_ms` into their overflow rows, because their series were refused.
    /// Each is named by its [`row_id`](super::row_id). From level 4 on.
    Fold { time_ms: i64, rows: Vec<u64> },
}

impl Command {
    pub(crate) fn encode(&self, out: &mut Vec<u8>) {
        match self {
            Self::Configure { version, rows } => {
                out.push(1);
                put_uvarint(out, *version);
                put_uvarint(out, rows.len() as u64);
                for (tenant, settings) in rows {
                    put_bytes(out, tenant.as_bytes());
                    out.push(u8::from(settings.is_some()));
                    settings.iter().for_each(|settings| settings.encode(out));
                }
            }
            Self::Clock(clock) => {
                out.push(2);
                clock.encode(out);
            }
            Self::Collect { time_ms, interval_ms, stored_ms } => {
                out.push(3);
                put_times(out, [*time_ms, *interval_ms, *stored_ms]);
            }
            Self::Ship { time_ms, added } => {
                out.push(4);
                put_times(out, [*time_ms]);
                put_uvarint(out, *added);
            }
            Self::Add { piece, bytes_max } => {
                out.push(5);
                piece.encode(out);
                put_uvarint(out, *bytes_max);
            }
            Self::Fold { time_ms, rows } => {
                out.push(6);
                put_times(out, [*time_ms]);
                put_uvarint(out, rows.len() as u64);
                rows.iter().for_each(|id| out.extend_from_slice(&id.to_le_bytes()));
            }
        }
    }

    pub(crate) fn decode(r: &mut Reader<'_>) -> Result<Self, Error> {
        let at = r.position();
        match r.u8("generator command")? {
            1 => {
                let version = r.uvarint("settings version")?;
                let mut rows = Vec::new();
                for _ in 0..r.count(2, "settings count")? {
                    let tenant = r.str("tenant")?.into();
                    let settings = (r.u8("settings tag")? != 0).then(|| Settings::decode(r)).transpose()?;
                    rows.push((tenant, settings.map(Arc::new)));
                }
                Ok(Self::Configure { version, rows })
            }
            2 => Clock::decode(r).map(Self::Clock),
            3 => times(r).map(|[time_ms, interval_ms, stored_ms]| Self::Collect { time_ms, interval_ms, stored_ms }),
            4 => times(r).and_then(|[time_ms]| Ok(Self::Ship { time_ms, added: r.uvarint("shipment")? })),
            5 => Ok(Self::Add { piece: Piece::decode(r)?, bytes_max: r.uvarint("bytes of the sums")? }),
            6 => {
                let [time_ms] = times(r)?;
                let rows = (0..r.count(8, "rows count")?).map(|_| r.u64("row id"));
                Ok(Self::Fold { time_ms, rows: rows.collect::<Result<_, _>>()? })
            }
            other => Err(Error::Unknown { what: "generator command", value: u64::from(other), at }),
        }
    }
}
