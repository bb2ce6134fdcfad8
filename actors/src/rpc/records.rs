//! Records of this crate as nodes exchange them.
use trine_raft::Address;

use super::proto::{HealingRecord, NodeRecord};
use crate::host::healing;
use crate::host::level::speaks_tls;
use crate::meta;

impl From<healing::Record> for HealingRecord {
    fn from(r: healing::Record) -> Self {
        Self {
            id: r.id,
            time_ms: r.time_ms,
            changed_ms: r.changed_ms,
            kind: r.kind.as_str().to_owned(),
            state: r.state.as_str().to_owned(),
            shard: r.shard,
            what: r.what,
            reason: r.reason.words(),
            detail: r.detail,
            kept: r.kept,
        }
    }
}

impl meta::NodeRecord {
    /// Address for calls to this node, as the metadata has it.
    pub(crate) fn address(&self) -> Address {
        Address::new(&self.rpc, None).with_tls(speaks_tls(&self.version))
    }
}

impl From<meta::NodeRecord> for NodeRecord {
    fn from(n: meta::NodeRecord) -> Self {
        Self { id: n.id, name: n.name, rpc: n.rpc, http: n.http, zone: n.zone, version: n.version }
    }
}

impl From<NodeRecord> for meta::NodeRecord {
    fn from(n: NodeRecord) -> Self {
        Self { id: n.id, name: n.name, rpc: n.rpc, http: n.http, zone: n.zone, version: n.version }
    }
}
