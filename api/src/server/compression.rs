//! Compresses large answers off the threads of the runtime. A compressed body does its work while it is polled.
use axum::body::{Body, HttpBody};
use axum::response::Response;
use futures::{StreamExt, stream};
use http::header::{CONTENT_ENCODING, CONTENT_LENGTH};
use trine_query::aside;

/// Answers up to this size are compressed in place, within a few ms.
const INLINE_BYTES_MAX: u64 = 256 << 10;
/// Compressed pieces, of 4 KiB each, for one change of threads.
const PIECES_AT_ONCE: usize = 32;

#[derive(Clone)]
struct Large;

/// Notes the size of an answer before the compression hides it.
pub(super) fn mark(mut response: Response) -> Response {
    let announced = || response.headers().get(CONTENT_LENGTH)?.to_str().ok()?.parse::<u64>().ok();
    let is_large = response.body().size_hint().exact().or_else(announced).is_none_or(|bytes| bytes > INLINE_BYTES_MAX);
    if is_large && !response.headers().contains_key(CONTENT_ENCODING) {
        response.extensions_mut().insert(Large);
    }
    response
}

/// Lets other threads poll the body of a marked answer that is compressed.
pub(super) fn move_aside(response: Response) -> Response {
    if response.extensions().get::<Large>().is_none() || !response.headers().contains_key(CONTENT_ENCODING) {
        return response;
    }
    response.map(|body| {
        let batches = stream::unfold(body.into_data_stream().ready_chunks(PIECES_AT_ONCE), |mut batches| {
            aside::run(Box::pin(async move {
                aside::weigh_without_turn(u64::MAX).await;
                let batch = batches.next().await?;
                Some((stream::iter(batch), batches))
            }))
        });
        Body::from_stream(batches.flatten().fuse())
    })
}
