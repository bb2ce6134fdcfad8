//! Requests to delete log lines or traces. A shard hides them first. Compactions remove them once nobody can cancel the request.
use std::sync::Arc;

use super::tenant;
use super::traces::DeleteTraces;
use crate::codec::{Error, Reader, put_bytes, put_uvarint};
use crate::level::Level;
use crate::model::Signal;
use crate::model::tenant::Companion;

/// The lines of one tenant that a log query finds within a time range, or some of its traces, and their kept copies.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeleteLines {
    /// Names the request in all its steps.
    pub id: u64,
    pub tenant: Box<str>,
    /// LogQL, which only the crates above read, or [`DeleteTraces::text`].
    pub query: Box<str>,
    /// Both inclusive.
    pub min_ns: i64,
    pub max_ns: i64,
}

impl DeleteLines {
    pub fn signal(&self) -> Signal {
        if DeleteTraces::is_text(&self.query) { Signal::Traces } else { Signal::Logs }
    }

    /// Whether rows of this tenant or companion may be deleted.
    pub(crate) fn concerns(&self, tenant: &str) -> bool {
        *self.tenant == *tenant || Companion::split(tenant) == Some((&*self.tenant, Companion::Kept))
    }

    /// Whether a row of this time may be deleted. For traces the range only chooses blocks.
    pub(crate) fn covers(&self, time_ns: i64) -> bool {
        self.overlaps((time_ns, time_ns)) || self.signal() == Signal::Traces
    }

    /// Whether lines between these times, both inclusive, may be among the deleted ones.
    pub fn overlaps(&self, (first_ns, last_ns): (i64, i64)) -> bool {
        self.min_ns <= last_ns && self.max_ns >= first_ns
    }

    /// `id tenant query min(i64) max(i64)`.
    fn encode(&self, out: &mut Vec<u8>) {
        put_uvarint(out, self.id);
        put_bytes(out, self.tenant.as_bytes());
        put_bytes(out, self.query.as_bytes());
        out.extend_from_slice(&self.min_ns.to_le_bytes());
        out.extend_from_slice(&self.max_ns.to_le_bytes());
    }

    fn decode(r: &mut Reader<'_>) -> Result<Self, Error> {
        let (id, tenant) = (r.uvarint("delete request")?, tenant(r)?.into());
        let (at, query) = (r.position(), Box::<str>::from(r.str("delete query")?));
        if DeleteTraces::is_text(&query) && DeleteTraces::parse(&query).is_none() {
            return Err(Error::Invalid { what: "traces to delete", at });
        }
        Ok(Self { id, tenant, query, min_ns: r.u64("least time")? as i64, max_ns: r.u64("greatest time")? as i64 })
    }
}

/// The next thing that a shard does for a request. On disk: never reuse a number.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub enum DeleteStep {
    /// Readers do not see the lines any more.
    Hide = 1,
    /// Compactions leave them out.
    Remove = 2,
    /// Readers see the lines again that are still there.
    Cancel = 3,
}

/// One step of one request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LinesStep {
    pub step: DeleteStep,
    pub delete: DeleteLines,
}

impl LinesStep {
    /// The level that a shard needs for it. A cancellation reads only the id.
    pub fn level(&self) -> Level {
        if self.delete.signal() == Signal::Traces && self.step != DeleteStep::Cancel {
            Level::THIRD
        } else {
            Level::SECOND
        }
    }

    /// `step(u8) delete`.
    pub fn encode(&self, out: &mut Vec<u8>) {
        out.push(self.step as u8);
        self.delete.encode(out);
    }

    pub fn decode(r: &mut Reader<'_>) -> Result<Self, Error> {
        let (at, number) = (r.position(), r.u8("delete step")?);
        let step = [DeleteStep::Hide, DeleteStep::Remove, DeleteStep::Cancel].into_iter().find(|s| *s as u8 == number);
        let step = step.ok_or(Error::Unknown { what: "delete step", value: u64::from(number), at })?;
        Ok(Self { step, delete: DeleteLines::decode(r)? })
    }
}

/// A request that a shard has applied and not finished. It hides all its lines, whenever they came.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LineTombstone {
    pub delete: DeleteLines,
    /// Log index of [`DeleteStep::Remove`]. Compactions remove the lines that came before it.
    pub removes_at: Option<u64>,
}

/// The tombstones of a shard. Cheap to clone.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LineTombstones(Arc<Vec<Arc<LineTombstone>>>);

impl LineTombstones {
    pub fn iter(&self) -> impl Iterator<Item = &LineTombstone> {
        self.0.iter().map(|tombstone| &**tombstone)
    }

    pub fn get(&self, id: u64) -> Option<&LineTombstone> {
        self.iter().find(|tombstone| tombstone.delete.id == id)
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Adds a tombstone in the place of one of the same request.
    pub fn put(&mut self, tombstone: LineTombstone) {
        self.retain(|known| known.delete.id != tombstone.delete.id);
        Arc::make_mut(&mut self.0).push(Arc::new(tombstone));
    }

    pub(crate) fn retain(&mut self, keeps: impl Fn(&LineTombstone) -> bool) {
        if !self.iter().all(&keeps) {
            Arc::make_mut(&mut self.0).retain(|tombstone| keeps(tombstone));
        }
    }

    /// `count (removes_at delete)*`, with 0 for a request that only hides.
    pub(crate) fn encode(&self, out: &mut Vec<u8>) {
        put_uvarint(out, self.0.len() as u64);
        for tombstone in self.iter() {
            put_uvarint(out, tombstone.removes_at.unwrap_or(0));
            tombstone.delete.encode(out);
        }
    }

    pub(crate) fn decode(r: &mut Reader<'_>) -> Result<Self, Error> {
        let count = r.count(21, "line tombstones count")?;
        let one = |_| {
            let removes_at = Some(r.uvarint("tombstone index")?).filter(|index| *index > 0);
            Ok(Arc::new(LineTombstone { removes_at, delete: DeleteLines::decode(r)? }))
        };
        Ok(Self(Arc::new((0..count).map(one).collect::<Result<_, Error>>()?)))
    }
}
