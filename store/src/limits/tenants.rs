//! Closed tenants. A shard closes a tenant to delete it: it takes no writes of it, and compactions drop all that it has.
//!
//! The mark is a reserved cut-off, so manifests, snapshots, splits and noted compactions carry it along (ADR 0066).
use super::{Cutoffs, tenant};
use crate::codec::{Error, Reader, put_bytes, put_uvarint};

/// The cut-off of a closed tenant. A wrong clock gives `i64::MAX` or whole ms, so it closes none.
pub(super) const CLOSED: i64 = i64::MAX - 1;

/// One step in the deletion of a tenant and its companions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TenantStep {
    /// Whether the step closes the tenant. The other step opens it again, and ends the deletion.
    pub closes: bool,
    /// Names the deletion in both steps.
    pub id: u64,
    pub tenant: Box<str>,
}

impl TenantStep {
    /// `step(u8) id tenant`.
    pub(crate) fn encode(&self, out: &mut Vec<u8>) {
        out.push(if self.closes { 1 } else { 2 });
        put_uvarint(out, self.id);
        put_bytes(out, self.tenant.as_bytes());
    }

    pub(crate) fn decode(r: &mut Reader<'_>) -> Result<Self, Error> {
        let at = r.position();
        let closes = match r.u8("tenant step")? {
            1 => true,
            2 => false,
            other => return Err(Error::Unknown { what: "tenant step", value: u64::from(other), at }),
        };
        let id = r.uvarint("delete request")?;
        let name = tenant(r)?;
        // The names of its companions must fit into a manifest, too.
        if name.len() > crate::model::TENANT_BYTES_MAX {
            return Err(Error::Invalid { what: "tenant", at });
        }
        Ok(Self { closes, id, tenant: name.into() })
    }
}

impl Cutoffs {
    /// Whether a tenant or companion is being deleted.
    pub fn is_closed(&self, name: &str) -> bool {
        self.tenants.get(name) == Some(&CLOSED)
    }

    pub(crate) fn has_closed(&self) -> bool {
        self.tenants.values().any(|cutoff| *cutoff == CLOSED)
    }

    pub(crate) fn close(&mut self, name: &str) {
        self.tenants.insert(name.into(), CLOSED);
    }

    /// The name then has the cut-off of a new tenant.
    pub(crate) fn open(&mut self, name: &str) {
        if self.is_closed(name) {
            self.tenants.remove(name);
        }
    }
}
