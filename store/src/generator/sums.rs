//! From level 3 on, each shard ships what it has counted, and one shard keeps the sums (ADR 0036).
//!
//! A shipment stays in its shard's state until it is known to be added. The sums remember the last piece from each
//! shard, so a piece that is sent again changes nothing.
use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;

use super::numbers::{numbers, put_numbers, put_times, times};
use super::series::{Cost, Family, Row, SeriesTable};
use super::settings::Settings;
use super::{SettingsByTenant, settings_for, sharing};
use crate::codec::{Error, Reader, put_bytes, put_uvarint};
use crate::fair::{Limit, Report, Use};
use crate::model::signal::key_hash;
use crate::model::{Labels, TENANT_BYTES_MAX};

/// A piece ends at this size. With one more row it still fits into an entry.
const PIECE_BYTES: usize = 48 << 10;
/// Max memory of the sums without their reserves. Their encoding then fits into a snapshot.
const SUMS_BYTES_MAX: u64 = 32 << 20;
/// Memory of a tenant's table without rows.
const TENANT_BYTES: u64 = 512;

/// The pool of the sums from level 4 on.
pub(super) fn pool(bytes_max: u64) -> Limit {
    let capacity = (bytes_max.min(SUMS_BYTES_MAX) / 8 * 9).min(SUMS_BYTES_MAX);
    Limit { capacity, reserve: capacity / 4 }
}

/// The counts of one shard since its last shipment.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Shipment {
    /// Rises with each shipment of a shard.
    pub id: u64,
    pub pieces: Vec<Bytes>,
}

impl Shipment {
    /// Adds the counts of one set of labels.
    pub(super) fn push(
        pieces: &mut Vec<Vec<u8>>,
        (tenant, settings): (&str, &Settings),
        series: (Family, &[u8]),
        row: &Row,
    ) {
        if pieces.last().is_none_or(|piece| piece.len() >= PIECE_BYTES) {
            pieces.push(Vec::new());
        }
        let out = pieces.last_mut().expect("there is a piece");
        put_bytes(out, tenant.as_bytes());
        out.push(series.0 as u8);
        out.extend_from_slice(&series.0.layout(settings).to_le_bytes());
        put_bytes(out, series.1);
        row.encode(out);
    }
}

/// One piece of a shipment on its way into the sums. Its rows are known to decode.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Piece {
    shard: u32,
    /// Id of the shipment, and number of the piece in it.
    place: (u64, u64),
    rows: Bytes,
}

/// The counts of one set of labels in a piece.
struct Counted<'a> {
    tenant: &'a str,
    family: Family,
    layout: u64,
    labels: Labels,
    row: Row,
}

impl Piece {
    /// Checks the rows of a piece.
    pub fn new(shard: u32, (shipment, number): (u64, u64), rows: Bytes) -> Result<Self, Error> {
        let piece = Self { shard, place: (shipment, number), rows };
        piece.rows().try_for_each(|counted| counted.map(drop))?;
        Ok(piece)
    }

    fn rows(&self) -> impl Iterator<Item = Result<Counted<'_>, Error>> {
        let mut r = Reader::new(&self.rows);
        std::iter::from_fn(move || (!r.is_empty()).then(|| Counted::decode(&mut r)))
    }

    pub(super) fn encode(&self, out: &mut Vec<u8>) {
        put_numbers(out, [u64::from(self.shard), self.place.0, self.place.1]);
        put_bytes(out, &self.rows);
    }

    pub(super) fn decode(r: &mut Reader<'_>) -> Result<Self, Error> {
        let (shard, [shipment, number]) = (r.uvarint_u32("shard")?, numbers(r)?);
        Self::new(shard, (shipment, number), Bytes::copy_from_slice(r.bytes("shipped rows")?))
    }
}

impl<'a> Counted<'a> {
    fn decode(r: &mut Reader<'a>) -> Result<Self, Error> {
        let (at, tenant) = (r.position(), r.str("tenant")?);
        let family = Family::ALL.get(usize::from(r.u8("family")?));
        let family = *family
            .filter(|_| (1..=TENANT_BYTES_MAX).contains(&tenant.len()))
            .ok_or(Error::Invalid { what: "tenant or family of shipped counts", at })?;
        let (layout, labels) = (r.u64("layout")?, Labels::decode(r.bytes("series labels")?)?);
        Ok(Self { tenant, family, layout, labels, row: Row::decode(r)? })
    }
}

/// A shard's part in adding up: its last shipment, and the sums if it keeps them.
#[derive(Clone, Debug, Default)]
pub(super) struct Sums {
    /// Time of the last command to ship, Unix ms.
    pub(super) shipped_ms: i64,
    /// The last shipment. It has no pieces once it is known to be added.
    pub(super) shipment: Arc<Shipment>,
    /// Whether the shard has level 4, where the largest tenant yields.
    pub(super) is_fair: bool,
    /// The place of the last piece that was added, by its shard.
    added: BTreeMap<u32, (u64, u64)>,
    pub(super) tenants: BTreeMap<Arc<str>, (Arc<Settings>, SeriesTable)>,
}

impl Sums {
    /// Empty sums of the same level.
    pub(super) fn emptied(&self) -> Self {
        Self { is_fair: self.is_fair, ..Self::default() }
    }

    /// Stored series and memory.
    pub(super) fn cost(&self) -> Cost {
        let tables = self.tenants.values().map(|(_, table)| table.cost);
        tables.fold(Cost { series_count: 0, bytes: self.tenants.len() as u64 * TENANT_BYTES }, Cost::plus)
    }

    /// Adds a piece, unless that was done before. `collected_ms` is the time of the latest collection.
    pub(super) fn add(&mut self, piece: &Piece, all: &SettingsByTenant, bytes_max: u64, collected_ms: i64) {
        if self.added.get(&piece.shard).is_some_and(|last| *last >= piece.place) {
            return;
        }
        self.added.insert(piece.shard, piece.place);
        let (bytes_max, mut bytes) = (bytes_max.min(SUMS_BYTES_MAX), self.cost().bytes);
        let limit = pool(bytes_max);
        for Counted { tenant, family, layout, labels, mut row } in piece.rows().map_while(Result::ok) {
            let Some(settings) = settings_for(all, tenant).filter(|of| family.metrics(of).next().is_some()) else {
                continue;
            };
            let has_room = |tenants: usize| {
                if self.is_fair {
                    sharing::has_room_for_tenant(
                        limit,
                        bytes,
                        tenants,
                        TENANT_BYTES + SeriesTable::totals_bytes(settings),
                    )
                } else {
                    bytes + TENANT_BYTES <= bytes_max
                }
            };
            if !self.tenants.contains_key(tenant) && has_room(self.tenants.len()) {
                self.tenants.insert(tenant.into(), (settings.clone(), SeriesTable::default()));
                bytes += TENANT_BYTES;
            }
            let tenants_count = self.tenants.len() as u64;
            let Some((_, table)) = self.tenants.get_mut(tenant) else { continue };
            // The shards get new buckets at different times.
            if layout != family.layout(settings) {
                row.histograms.clear();
            }
            let others = bytes - table.cost.bytes;
            let room = if self.is_fair {
                let room = sharing::room(limit, tenants_count, others - TENANT_BYTES, TENANT_BYTES + table.cost.bytes);
                room.saturating_sub(TENANT_BYTES).min(bytes_max / 4 * 3)
            } else {
                bytes_max.saturating_sub(others) / 4 * 3
            };
            let most = Cost { series_count: settings.series_bound(), bytes: room };
            table.update(settings, most, (family, labels.as_bytes()), |sum| sum.add(&row, collected_ms));
            bytes = others + table.cost.bytes;
        }
    }

    /// Folds rows of the largest tenants if the sums are well over their capacity, from level 4 on.
    pub(super) fn reclaim(&mut self, bytes_max: u64, collected_ms: i64, stored_ms: i64) {
        let limit = pool(bytes_max);
        let uses = self.tenants.values().map(|(_, table)| TENANT_BYTES + table.staying_bytes());
        if !self.is_fair || !sharing::is_pressed(limit, uses.clone().sum()) {
            return;
        }
        let ceiling = sharing::ceiling(limit, uses).saturating_sub(TENANT_BYTES);
        for (settings, table) in self.tenants.values_mut() {
            table.fold(settings, ceiling, collected_ms, stored_ms);
        }
    }

    /// Folds the rows with these ids, if they began after `stored_ms`.
    pub(super) fn fold_refused(&mut self, mut ids: Vec<u64>, collected_ms: i64, stored_ms: i64) {
        ids.sort_unstable();
        for (name, (settings, table)) in &mut self.tenants {
            table.fold_new(settings, collected_ms, stored_ms, |key| ids.binary_search(&key_hash(name, key)).is_ok());
        }
    }

    pub(super) fn report(&self, bytes_max: u64) -> Report {
        let tenants = self.tenants.iter().map(|(name, (_, table))| {
            (
                name.clone(),
                Use { used: TENANT_BYTES + table.cost.bytes, refusals: table.overflow_count(), ..Use::default() },
            )
        });
        Report { capacity: pool(bytes_max).capacity, tenants: tenants.collect() }
    }

    /// Drops the sums and shipped counts of some tenants. An emptied piece stays, because the sums know pieces by number.
    pub(super) fn forget(&mut self, is_gone: impl Fn(&str) -> bool) {
        self.tenants.retain(|name, _| !is_gone(name));
        for piece in &mut Arc::make_mut(&mut self.shipment).pieces {
            let mut r = Reader::new(&piece[..]);
            let mut kept: Vec<u8> = Vec::new();
            let mut start = 0;
            while let Ok(counted) = Counted::decode(&mut r) {
                if !is_gone(counted.tenant) {
                    kept.extend_from_slice(&piece[start..r.position()]);
                }
                start = r.position();
            }
            *piece = kept.into();
        }
    }

    /// Follows new settings.
    pub(super) fn configure(&mut self, all: &SettingsByTenant) {
        let mut bytes = 0;
        // Rows in the reserves must outlast a change of settings.
        let bytes_max = if self.is_fair { 2 * SUMS_BYTES_MAX } else { SUMS_BYTES_MAX };
        self.tenants.retain(|name, (settings, table)| {
            let Some(new) = settings_for(all, name) else { return false };
            if settings != new {
                table.configure(settings, new);
                *settings = new.clone();
            }
            // New settings can make existing series larger than a snapshot allows.
            table.shrink(settings, bytes_max.saturating_sub(bytes));
            bytes += table.cost.bytes;
            true
        });
    }

    /// Has no bytes before the first shipment or piece.
    pub(super) fn encode(&self) -> Vec<u8> {
        let mut out = Vec::new();
        if self.shipped_ms == 0 && self.added.is_empty() {
            return out;
        }
        put_times(&mut out, [self.shipped_ms]);
        put_numbers(&mut out, [self.shipment.id, self.shipment.pieces.len() as u64]);
        self.shipment.pieces.iter().for_each(|piece| put_bytes(&mut out, piece));
        put_uvarint(&mut out, self.added.len() as u64);
        for (shard, (shipment, number)) in &self.added {
            put_numbers(&mut out, [u64::from(*shard), *shipment, *number]);
        }
        put_uvarint(&mut out, self.tenants.len() as u64);
        for (name, (_, table)) in &self.tenants {
            put_bytes(&mut out, name.as_bytes());
            table.encode(&mut out);
        }
        if self.tenants.values().any(|(_, table)| table.ending_bytes > 0) {
            self.tenants.values().for_each(|(_, table)| table.encode_ending(&mut out));
        }
        out
    }

    pub(super) fn decode(bytes: &[u8], all: &SettingsByTenant) -> Result<Self, Error> {
        let (r, mut sums) = (&mut Reader::new(bytes), Self::default());
        if r.is_empty() {
            return Ok(sums);
        }
        [sums.shipped_ms] = times(r)?;
        let id = r.uvarint("shipment")?;
        let pieces = (0..r.count(1, "pieces count")?).map(|_| r.bytes("piece").map(Bytes::copy_from_slice));
        sums.shipment = Arc::new(Shipment { id, pieces: pieces.collect::<Result<_, _>>()? });
        for _ in 0..r.count(3, "shards count")? {
            let (shard, [shipment, number]) = (r.uvarint_u32("shard")?, numbers(r)?);
            sums.added.insert(shard, (shipment, number));
        }
        for _ in 0..r.count(5, "tenants count")? {
            let (at, name) = (r.position(), r.str("tenant")?);
            let settings = settings_for(all, name).ok_or(Error::Invalid { what: "tenant without settings", at })?;
            sums.tenants.insert(name.into(), (settings.clone(), SeriesTable::decode(r, settings)?));
        }
        if !r.is_empty() {
            for (settings, table) in sums.tenants.values_mut() {
                table.decode_ending(r, settings)?;
            }
        }
        Ok(sums)
    }
}
