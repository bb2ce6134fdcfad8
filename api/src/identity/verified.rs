//! The holders of JWTs that were verified, so that an agent's signature is checked once and not for each request.
use std::collections::HashMap;
use std::sync::{Mutex, PoisonError};

use crate::credentials::{Holder, Right};

const BYTES_MAX: usize = 8 << 20;
/// Memory of an entry besides its texts and rights.
const ENTRY_BYTES: usize = 512;

#[derive(Default)]
pub(super) struct Verified(Mutex<Entries>);

#[derive(Default)]
struct Entries {
    /// The version of the grants from which the rights follow.
    changes: u64,
    holders: HashMap<[u8; 32], Holder>,
    bytes: usize,
}

impl Verified {
    pub(super) fn get(&self, hash: &[u8; 32], changes: u64) -> Option<Holder> {
        let entries = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        entries.holders.get(hash).filter(|_| entries.changes == changes).cloned()
    }

    pub(super) fn put(&self, hash: [u8; 32], holder: &Holder, changes: u64, now_ms: i64) {
        let entries = &mut *self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if entries.changes != changes {
            *entries = Entries { changes, ..Entries::default() };
        }
        if entries.bytes + bytes_of(holder) > BYTES_MAX {
            // Frees half at least, so that this pass is rare.
            let mut bytes = 0;
            entries.holders.retain(|_, known| {
                let stays = now_ms < known.ends_ms && bytes + bytes_of(known) <= BYTES_MAX / 2;
                bytes += if stays { bytes_of(known) } else { 0 };
                stays
            });
            entries.bytes = bytes;
        }
        if entries.holders.insert(hash, holder.clone()).is_none() {
            entries.bytes += bytes_of(holder);
        }
    }
}

fn bytes_of(holder: &Holder) -> usize {
    let claims = holder.identity.iter().flat_map(|identity| &identity.claims);
    let claims: usize = claims.map(|claim| size_of_val(claim) + claim.0.len() + claim.1.len()).sum();
    let subject = holder.identity.as_ref().map_or(0, |identity| identity.subject.len());
    ENTRY_BYTES + 2 * holder.name.len() + subject + claims + holder.rights.len() * size_of::<Right>()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn holders_stay_within_the_bound_and_end_with_their_grants() {
        let (verified, holder) = (Verified::default(), Holder::new("a", Right::default(), 10));
        let hash = |number: u32| crate::credentials::hash_of(&number.to_string());
        for number in 0..50_000 {
            verified.put(hash(number), &holder, 1, 0);
        }
        assert!((BYTES_MAX / 4..BYTES_MAX).contains(&(verified.0.lock().unwrap().holders.len() * ENTRY_BYTES)));
        assert_eq!([1, 2].map(|changes| verified.get(&hash(49_999), changes).is_some()), [true, false]);
    }
}
