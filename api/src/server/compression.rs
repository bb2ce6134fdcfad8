//! Compresses large answers off the threads of the runtime. A compressed body does its work while it is polled.
use axum::body::{Body, HttpBody};
use axum::response::Response;
use futures::{StreamExt, stream};
use http::header::{ACCEPT_ENCODING, CONTENT_ENCODING, CONTENT_LENGTH};
use http::{HeaderMap, HeaderValue};
use trine_query::aside;

/// Answers up to this size are compressed in place, within a few ms.
const INLINE_BYTES_MAX: u64 = 256 << 10;
/// Compressed pieces, of 4 KiB each, for one change of threads.
const PIECES_AT_ONCE: usize = 32;

#[derive(Clone)]
struct Large;

/// Removes `*` and `identity;q=0` from the accepted encodings, so a client that names none of ours gets a plain answer.
/// The compression would set the status 406, even for a write that is stored.
pub(super) fn allow_plain(headers: &mut HeaderMap) {
    let is_ignored = |entry: &str| {
        let (name, weight) = entry.split_once(';').unwrap_or((entry, ""));
        let is_zero = weight.split_once('=').is_some_and(|(_, q)| q.trim().parse() == Ok(0.0));
        name.trim() == "*" || (is_zero && name.trim().eq_ignore_ascii_case("identity"))
    };
    let lists = || headers.get_all(ACCEPT_ENCODING).into_iter().filter_map(|list| list.to_str().ok());
    let entries = || lists().flat_map(|list| list.split(','));
    if entries().any(is_ignored) {
        let kept: Vec<&str> = entries().filter(|entry| !is_ignored(entry)).collect();
        let kept = HeaderValue::from_str(&kept.join(",")).expect("the parts of a header are valid in a header");
        headers.insert(ACCEPT_ENCODING, kept);
    }
}

/// Notes the size of an answer before the compression hides it.
pub(super) fn mark(mut response: Response) -> Response {
    // An answer without a readable length counts as large.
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

#[cfg(test)]
mod tests {
    use std::thread::current;

    use super::*;

    #[tokio::test]
    async fn only_a_large_answer_is_compressed_on_other_threads() {
        let runtime = current().id();
        for (bytes, is_moved) in [(1000, false), (1 << 20, true)] {
            let piece = move |_| Ok::<_, std::io::Error>(vec![u8::from(current().id() != runtime)]);
            let marked = mark(Response::new(Body::from(vec![0_u8; bytes])));
            let mut compressed = marked.map(|_| Body::from_stream(stream::iter(0..100).map(piece)));
            compressed.headers_mut().insert(CONTENT_ENCODING, HeaderValue::from_static("gzip"));
            let body = axum::body::to_bytes(move_aside(compressed).into_body(), usize::MAX).await.unwrap();
            assert_eq!(body, vec![u8::from(is_moved); 100], "{bytes} bytes");
        }
    }
}
