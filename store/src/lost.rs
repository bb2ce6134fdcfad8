//! Blocks that cannot be read: their tenants and times, and the count with which a shard gives them up (ADR 0060).
use std::collections::BTreeMap;

use crate::codec::{Error, Reader, put_bytes, put_uvarint};
use crate::facts::CompactedFacts;
use crate::limits::Cutoffs;
use crate::model::STORED_TENANT_BYTES_MAX;

/// One tenant's data in a block.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Holding {
    pub(crate) tenant: Box<str>,
    /// `None` without the block's footer.
    pub(crate) facts: Option<u64>,
    /// Both inclusive: ms for metrics, ns for rows. The first is greater for a tenant that has only metadata.
    pub(crate) times: (i64, i64),
}

/// The tenants that may have data in a block. The default stands for any tenant.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Contents(pub(crate) Option<Vec<Holding>>);

impl Contents {
    /// Whether the tenant may have data between two times, both inclusive.
    pub(crate) fn may_have(&self, tenant: &str, (min, max): (i64, i64)) -> bool {
        let has = |own: &Holding| *own.tenant == *tenant && own.times.0 <= max && own.times.1 >= min;
        self.0.as_ref().is_none_or(|all| all.iter().any(has))
    }

    /// Whether one of some tenants may have facts or metadata.
    pub(crate) fn may_have_any(&self, is_meant: impl Fn(&str) -> bool) -> bool {
        self.0.as_ref().is_none_or(|all| all.iter().any(|own| is_meant(&own.tenant)))
    }

    /// The known tenants, each with its first and last time.
    pub fn times(&self) -> impl Iterator<Item = (&str, i64, i64)> {
        let all = self.0.iter().flatten().map(|own| (&*own.tenant, own.times.0, own.times.1));
        all.filter(|(_, min, max)| min <= max)
    }

    /// Whether the block is known to have facts, and only expired ones.
    pub fn has_expired(&self, cutoffs: &Cutoffs) -> bool {
        self.times().next().is_some() && self.times().all(|(tenant, _, max)| max < cutoffs.of(tenant))
    }

    /// The facts of each tenant, if the footer has told them.
    pub(crate) fn facts(&self) -> Option<Vec<(&str, u64)>> {
        self.0.as_ref()?.iter().map(|own| Some((&*own.tenant, own.facts?))).collect()
    }
}

/// The reason for which lost blocks are given up. On disk: never reuse a number.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub enum LossReason {
    Expired = 1,
    Requested = 2,
}

/// The facts of blocks that are dropped without being read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Loss {
    pub reason: LossReason,
    /// By tenant, as the ledger names it.
    pub facts: BTreeMap<Box<str>, u64>,
}

impl Loss {
    pub(crate) fn compacted(&self) -> Vec<CompactedFacts> {
        let of_tenant = self.facts.iter().map(|(tenant, facts)| {
            let none = CompactedFacts::of(&(**tenant).into());
            match self.reason {
                LossReason::Expired => CompactedFacts { expired: *facts, ..none },
                LossReason::Requested => CompactedFacts { deleted: *facts, ..none },
            }
        });
        of_tenant.collect()
    }

    /// `reason(u8) count (tenant facts)*`, or the byte 0 for none.
    pub(crate) fn encode(loss: Option<&Self>, out: &mut Vec<u8>) {
        let Some(Self { reason, facts }) = loss else { return out.push(0) };
        out.push(*reason as u8);
        put_uvarint(out, facts.len() as u64);
        for (tenant, facts) in facts {
            put_bytes(out, tenant.as_bytes());
            put_uvarint(out, *facts);
        }
    }

    pub(crate) fn decode(r: &mut Reader<'_>) -> Result<Option<Self>, Error> {
        let at = r.position();
        let reason = match r.u8("reason of a loss")? {
            0 => return Ok(None),
            1 => LossReason::Expired,
            2 => LossReason::Requested,
            other => return Err(Error::Unknown { what: "reason of a loss", value: u64::from(other), at }),
        };
        let mut facts = BTreeMap::new();
        for _ in 0..r.count(2, "tenants count")? {
            let at = r.position();
            let tenant = r.str("tenant")?;
            if tenant.len() > STORED_TENANT_BYTES_MAX {
                return Err(Error::Invalid { what: "tenant", at });
            }
            facts.insert(tenant.into(), r.uvarint("lost facts")?);
        }
        Ok(Some(Self { reason, facts }))
    }
}
