//! The rule and the pool, with small numbers.
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Wake, Waker};

use super::*;

fn holding(pool: &Pool, tenant: &str, amount: u64) -> Claim {
    let claim = pool.claim(&tenant.into());
    claim.take(amount).unwrap();
    claim
}

/// Takes all that the pool gives, and returns the amount.
fn flood(claim: &Claim) -> usize {
    std::iter::from_fn(|| claim.take(1).ok()).count()
}

#[test]
fn a_tenant_that_is_alone_has_the_capacity_and_not_the_reserve() {
    let claim = Pool::new(Limit { capacity: 100, reserve: 50 }).claim(&"a".into());
    assert_eq!(flood(&claim), 100);
    assert_eq!(claim.take(1), Err(Full { share: 100, tenants: 1, is_over_share: true }));
    assert!(!claim.must_yield());
}

#[test]
fn only_the_largest_holder_of_the_largest_tenant_yields() {
    struct Woken(AtomicBool);
    impl Wake for Woken {
        fn wake(self: Arc<Self>) {
            self.0.store(true, Ordering::Relaxed);
        }
    }
    let pool = Pool::new(Limit { capacity: 100, reserve: 50 });
    let held = [("a", 25), ("a", 35), ("b", 40)].map(|(tenant, amount)| holding(&pool, tenant, amount));
    let woken = Arc::new(Woken(AtomicBool::new(false)));
    assert!(held[1].poll_yield(&mut Context::from_waker(&Waker::from(woken.clone()))).is_pending());
    let _small = holding(&pool, "c", 20);
    assert_eq!(held.each_ref().map(Claim::must_yield), [false, true, false]);
    assert!(woken.0.load(Ordering::Relaxed));
    held[1].give(30);
    assert!(held[1].take(1).is_err());
    held[1].resume();
    assert_eq!(flood(&held[1]), 10);
}

#[test]
fn floods_that_never_yield_leave_room_for_a_small_tenant() {
    let pool = Pool::new(Limit { capacity: 4096, reserve: 1024 });
    let floods = ["a", "b", "c", "d", "e", "f"].map(|tenant| pool.claim(&tenant.into()));
    assert_eq!(floods.each_ref().map(flood), [4096, 512, 256, 128, 64, 32]);
    assert_eq!(flood(&pool.claim(&"small".into())), 16);
}

#[test]
fn a_request_beyond_the_reserve_passes_after_the_yield() {
    let pool = Pool::new(Limit { capacity: 100, reserve: 10 });
    let (large, small) = (holding(&pool, "a", 100), pool.claim(&"b".into()));
    assert_eq!(small.take(40), Err(Full { share: 50, tenants: 2, is_over_share: false }));
    assert!(large.must_yield());
    drop(large);
    assert_eq!((small.take(40), pool.total()), (Ok(()), 40));
}

#[test]
fn the_report_keeps_the_most_refused_tenants() {
    let pool = Pool::new(Limit { capacity: 10, reserve: 0 });
    pool.count_refusals("loud", 9);
    (0..4200).for_each(|n| pool.count_refusals(&format!("t{n}"), 1));
    let _held = holding(&pool, "loud", 3);
    drop(holding(&pool, "gone", 3));
    let report = pool.report();
    assert_eq!(report.tenants.len(), 4096);
    assert_eq!(report.tenants["loud"], Use { used: 3, refusals: 9, ..Use::default() });
}

#[test]
fn a_stalled_holder_yields_to_its_own_tenant_once_the_pool_is_full() {
    let pool = Pool::new(Limit { capacity: 100, reserve: 50 });
    let held = [30, 30, 30].map(|amount| holding(&pool, "a", amount));
    held.iter().for_each(|claim| claim.set_stalled(true));
    held[0].set_stalled(false);
    let next = holding(&pool, "a", 10);
    assert_eq!(held.each_ref().map(Claim::must_yield), [false; 3]);
    assert_eq!(flood(&next), 25);
    assert_eq!(held.each_ref().map(Claim::must_yield), [false, true, false]);
}

#[test]
fn companions_and_lists_get_no_share_of_their_own() {
    let pool = Pool::new(Limit { capacity: 100, reserve: 50 });
    let _held = ["a", "a~kept", "a|b"].map(|name| holding(&pool, name, 10));
    assert_eq!((pool.report().tenants.len(), pool.report().tenants["a"].used), (1, 30));
}
