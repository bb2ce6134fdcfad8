//! Tenants take turns at the slots for decoding writes.
//!
//! The slots have one queue. Each tenant has only as many places in it as there are slots, so one tenant can still use them all.
use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock, Mutex, PoisonError, Weak};

use tokio::sync::Semaphore;

use crate::error::ApiError;
use crate::request::call::{DECODE_INLINE_BYTES_MAX, decode_off_thread};

static PLACES_EACH: LazyLock<usize> = LazyLock::new(|| std::thread::available_parallelism().map_or(1, usize::from));
static PLACES: Mutex<BTreeMap<String, Weak<Semaphore>>> = Mutex::new(BTreeMap::new());

/// Runs [`decode_off_thread`] in the tenant's turn.
pub(crate) async fn decode_in_turn<T: Send + 'static>(
    tenant: &str,
    bytes_len: usize,
    decode: impl FnOnce() -> Result<T, ApiError> + Send + 'static,
) -> Result<T, ApiError> {
    if bytes_len <= DECODE_INLINE_BYTES_MAX {
        return decode();
    }
    let place = places_of(tenant).acquire_owned().await.map_err(|e| ApiError::Internal(format!("decode slot: {e}")))?;
    let decode = move || {
        let _place = place;
        decode()
    };
    decode_off_thread(bytes_len, decode).await
}

fn places_of(tenant: &str) -> Arc<Semaphore> {
    let mut all = PLACES.lock().unwrap_or_else(PoisonError::into_inner);
    if let Some(places) = all.get(tenant).and_then(Weak::upgrade) {
        return places;
    }
    all.retain(|_, places| places.strong_count() > 0);
    let places = Arc::new(Semaphore::new(*PLACES_EACH));
    all.insert(tenant.to_owned(), Arc::downgrade(&places));
    places
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_write_does_not_wait_behind_the_backlog_of_another_tenant() {
        let taken = places_of("backlog").acquire_many_owned(*PLACES_EACH as u32).await.unwrap();
        let mut waiting = Box::pin(decode_in_turn("backlog", usize::MAX, || Ok(1)));
        assert!(futures::FutureExt::now_or_never(waiting.as_mut()).is_none());
        assert_eq!(decode_in_turn("quiet", usize::MAX, || Ok(2)).await.unwrap(), 2);
        assert!(futures::FutureExt::now_or_never(waiting.as_mut()).is_none());
        drop(taken);
        assert_eq!(waiting.await.unwrap(), 1);
    }
}
