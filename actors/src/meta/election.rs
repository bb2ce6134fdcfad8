//! Election of the replica whose samples are stored, for each pair of agents that send the same.
//!
//! A claim carries the time at which its request was received, so that applying it needs no clock.
use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::rewind::Rewind;
use crate::error::wire_text::Refusal;
use crate::host::level::Level;

/// Pairs of a tenant that are remembered.
const PAIRS_MAX: usize = 100;
/// Max memory of the pairs of all tenants, from level 3 on. That is about 15,000 pairs.
const BYTES_MAX: usize = 4 << 20;
/// Memory of a pair without its names.
const PAIR_BYTES: usize = 200;
/// Longest name of a pair or replica, bytes.
const NAME_BYTES_MAX: usize = 1024;
/// A pair that is silent for this long is forgotten when there are too many, ms.
const FORGOTTEN_MS: i64 = 30 * 60 * 1000;

/// A request of one replica of a pair.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Claim {
    pub tenant: String,
    /// Names the pair.
    pub cluster: String,
    pub replica: String,
    /// Unix time in ms at which the request was received.
    pub received_ms: i64,
    /// Another replica is elected once the elected one has been silent this long, ms.
    pub failover_ms: i64,
}

/// The replica of a pair that counts.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Elected {
    pub replica: String,
    pub since_ms: i64,
    /// Unix time in ms of its last claim. The election holds until that is too long ago.
    pub received_ms: i64,
}

/// By tenant and pair.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Elections(BTreeMap<String, BTreeMap<String, Elected>>);

impl Elections {
    /// The elected replica of a pair.
    pub fn of(&self, tenant: &str, cluster: &str) -> Option<&Elected> {
        self.0.get(tenant)?.get(cluster)
    }

    pub(super) fn forget_tenant(&mut self, tenant: &str) {
        self.0.remove(tenant);
    }

    /// Takes a claim: renews the lease of the elected replica, or elects this one where there is none or its lease has
    /// run out. Who is elected then.
    pub(super) fn claim(&mut self, claim: Claim, level: Level) -> Result<&Elected, Refusal> {
        let Claim { tenant, cluster, replica, received_ms, failover_ms } = claim;
        if cluster.len().max(replica.len()).max(tenant.len()) > NAME_BYTES_MAX {
            return Err(Refusal::PairNameTooLong { bytes_max: NAME_BYTES_MAX });
        }
        if level >= Level::THIRD && self.of(&tenant, &cluster).is_none() && !self.make_room(received_ms) {
            return Err(Refusal::TooManyPairs { pairs_max: self.0.get(&tenant).map_or(0, BTreeMap::len) });
        }
        let pairs = self.0.entry(tenant).or_default();
        if pairs.len() >= PAIRS_MAX && !pairs.contains_key(&cluster) {
            forget_silent(pairs, received_ms);
            if pairs.len() >= PAIRS_MAX {
                return Err(Refusal::TooManyPairs { pairs_max: PAIRS_MAX });
            }
        }
        let fresh = || Elected { replica: replica.clone(), since_ms: received_ms, received_ms };
        let elected = pairs.entry(cluster).or_insert_with(fresh);
        if elected.replica == replica {
            // Nodes' clocks differ a little: a lease never becomes shorter.
            elected.received_ms = elected.received_ms.max(received_ms);
        } else if received_ms.saturating_sub(elected.received_ms) >= failover_ms {
            *elected = fresh();
        }
        Ok(elected)
    }

    /// A lease in the future would prevent every failover.
    pub(super) fn rewind(&mut self, rewind: &mut Rewind) {
        for elected in self.0.values_mut().flat_map(BTreeMap::values_mut) {
            rewind.bound(&mut elected.since_ms);
            rewind.bound(&mut elected.received_ms);
        }
    }

    /// Forgets the silent pairs of all tenants if the memory is full. Returns whether another pair fits.
    fn make_room(&mut self, now_ms: i64) -> bool {
        if self.bytes() < BYTES_MAX {
            return true;
        }
        self.0.values_mut().for_each(|pairs| forget_silent(pairs, now_ms));
        self.0.retain(|_, pairs| !pairs.is_empty());
        self.bytes() < BYTES_MAX
    }

    fn bytes(&self) -> usize {
        let pairs = self.0.iter().flat_map(|(tenant, pairs)| pairs.iter().map(move |pair| (tenant, pair)));
        pairs.map(|(tenant, (name, elected))| PAIR_BYTES + tenant.len() + name.len() + elected.replica.len()).sum()
    }
}

fn forget_silent(pairs: &mut BTreeMap<String, Elected>, now_ms: i64) {
    pairs.retain(|_, elected| now_ms.saturating_sub(elected.received_ms) < FORGOTTEN_MS);
}

#[cfg(test)]
mod tests {
    use super::*;

    fn claim(cluster: &str, replica: &str, received_ms: i64) -> Claim {
        let text = str::to_owned;
        Claim { tenant: text("t"), cluster: text(cluster), replica: text(replica), received_ms, failover_ms: 30_000 }
    }

    #[test]
    fn a_replica_is_elected_until_it_is_silent() {
        let mut elections = Elections::default();
        for (replica, received_ms, elected, until) in [
            ("a", 1_000, "a", 1_000),
            ("b", 2_000, "a", 1_000),
            ("a", 20_000, "a", 20_000),
            ("a", 19_000, "a", 20_000),
            ("b", 49_999, "a", 20_000),
            ("b", 50_000, "b", 50_000),
            ("a", 50_001, "b", 50_000),
        ] {
            let now = elections.claim(claim("c", replica, received_ms), Level::THIRD).unwrap();
            assert_eq!((now.replica.as_str(), now.received_ms), (elected, until), "{replica} {received_ms}");
        }
        assert_eq!(elections.of("t", "c").unwrap().since_ms, 50_000);
        assert_eq!(elections.of("u", "c"), None);
    }

    #[test]
    fn the_pairs_of_all_tenants_are_bounded_from_level_3_on() {
        let (mut elections, name) = (Elections::default(), "x".repeat(NAME_BYTES_MAX));
        let of_tenant = |number: usize, ms| Claim { tenant: number.to_string(), ..claim(&name, &name, ms) };
        let taken = (0..3000).take_while(|&number| elections.claim(of_tenant(number, 0), Level::THIRD).is_ok()).count();
        assert!((1800..2000).contains(&taken), "{taken}");
        assert!(elections.claim(of_tenant(0, 1), Level::THIRD).is_ok(), "a known pair stays");
        assert!(elections.claim(of_tenant(taken, 0), Level::SECOND).is_ok(), "0.2.0 takes it, too");
        assert!(elections.claim(of_tenant(taken + 1, FORGOTTEN_MS), Level::THIRD).is_ok());
        assert_eq!(elections.0.len(), 2);
    }

    #[test]
    fn pairs_are_bounded_and_silent_ones_forgotten() {
        let mut elections = Elections::default();
        for n in 0..PAIRS_MAX {
            elections.claim(claim(&n.to_string(), "a", 0), Level::THIRD).unwrap();
        }
        assert_eq!(
            elections.claim(claim("more", "a", 1), Level::THIRD),
            Err(Refusal::TooManyPairs { pairs_max: PAIRS_MAX })
        );
        assert!(elections.claim(claim("7", "a", FORGOTTEN_MS - 1), Level::THIRD).is_ok());
        assert!(elections.claim(claim("more", "a", FORGOTTEN_MS), Level::THIRD).is_ok());
        let too_long = elections.claim(claim(&"x".repeat(2000), "a", 1), Level::THIRD);
        assert_eq!(too_long, Err(Refusal::PairNameTooLong { bytes_max: NAME_BYTES_MAX }));
        assert!(elections.of("t", "7").is_some() && elections.of("t", "8").is_none());
    }
}
