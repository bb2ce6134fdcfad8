//! Reading request bodies under limits: bytes are charged to the budget as they arrive, and sizes are checked before they are
//! allocated.
use std::io::Read;
use std::time::Duration;

use axum::body::Body;
use bytes::{Bytes, BytesMut};
use http::HeaderMap;
use http::header::CONTENT_LENGTH;
use http_body_util::{BodyExt, LengthLimitError, Limited};
use tokio::time::Instant;

use crate::decode::budget::{Budget, Held};
use crate::error::ApiError;

/// Step in which arriving bytes are taken from the budget.
const ARRIVE_BYTES: usize = 64 << 10;
/// Longest pause of a client within its body, because the body holds budget that other requests need.
const FRAME_TIMEOUT: Duration = Duration::from_secs(30);
/// Time that every body has, however slow its client is.
const BODY_TIMEOUT: Duration = Duration::from_secs(60);
/// Least rate of a body after that time.
pub(crate) const BYTES_PER_SECOND_MIN: u64 = 16 << 10;
/// Largest window of zstd: 8 MiB.
const ZSTD_WINDOW_LOG_MAX: u32 = 23;
/// Step in which decompressed bytes are taken from the budget.
const GROW_BYTES: usize = 256 << 10;
/// Max room that is reserved in advance for each byte of gzip.
const GZIP_RATIO_MAX: usize = 32;

fn too_large() -> ApiError {
    ApiError::TooLarge("http: request body too large".to_owned())
}

/// The body, at most `bytes_max` long, and the budget it holds.
pub(crate) async fn read(
    headers: &HeaderMap,
    body: Body,
    bytes_max: usize,
    budget: &Budget,
) -> Result<(Bytes, Held), ApiError> {
    let length = headers.get(CONTENT_LENGTH).and_then(|v| v.to_str().ok()).and_then(|v| v.parse::<usize>().ok());
    if length.is_some_and(|n| n > bytes_max) {
        return Err(too_large());
    }
    if let Some(length) = length {
        budget.check(length)?;
    }
    let started = Instant::now();
    let mut reserved = 0;
    let mut held = budget.take(0)?;
    let mut body = Limited::new(body, bytes_max);
    // The system gives memory to pages that are written to, so a length that is only announced costs nothing.
    let mut bytes = BytesMut::with_capacity(length.unwrap_or_default());
    loop {
        let next = tokio::select! {
            biased;
            next = tokio::time::timeout(FRAME_TIMEOUT, body.frame()) => next,
            refusal = held.yielded() => return Err(refusal),
        };
        let Some(frame) = next.map_err(|_| stalled(bytes.len()))? else { break };
        let Ok(data) = frame.map_err(|e| read_error(&*e))?.into_data() else { continue };
        let missing = (bytes.len() + data.len()).saturating_sub(reserved);
        if missing > 0 {
            let to_come = length.map_or(ARRIVE_BYTES, |length| length.saturating_sub(reserved));
            let step = missing.max(to_come.min(ARRIVE_BYTES));
            held.arrive(step).await?;
            reserved += step;
        }
        bytes.extend_from_slice(&data);
        if started.elapsed() > BODY_TIMEOUT + Duration::from_secs(bytes.len() as u64 / BYTES_PER_SECOND_MIN) {
            return Err(too_slow(bytes.len(), started.elapsed()));
        }
    }
    Ok((bytes.freeze(), held))
}

fn stalled(read: usize) -> ApiError {
    ApiError::Stalled(format!(
        "request body stalled: the client sent {read} bytes, then nothing for {} s",
        FRAME_TIMEOUT.as_secs()
    ))
}

fn too_slow(read: usize, elapsed: Duration) -> ApiError {
    ApiError::Stalled(format!("request body is too slow: the client sent {read} bytes in {} s", elapsed.as_secs()))
}

fn read_error(error: &(dyn std::error::Error + 'static)) -> ApiError {
    if error.is::<LengthLimitError>() { too_large() } else { ApiError::BadRequest(format!("read the body: {error}")) }
}

/// Reads all of `decoder`, at most `bytes_max`, growing `held` as it goes.
pub(crate) fn decode_all(mut decoder: impl Read, bytes_max: usize, held: &mut Held) -> Result<Bytes, ApiError> {
    decode_into(Vec::new(), &mut decoder, bytes_max, held)
}

/// Reserves the size that the last four bytes of gzip announce, so that the result is not copied while it grows.
fn gunzip(body: &[u8], bytes_max: usize, held: &mut Held) -> Result<Bytes, ApiError> {
    // The budget counts only the bytes that are filled.
    const RESERVED_BYTES_MAX: usize = 4 << 20;
    let announced = body.last_chunk().map_or(0, |size| u32::from_le_bytes(*size) as usize).min(RESERVED_BYTES_MAX);
    let out = Vec::with_capacity(announced.min(body.len().saturating_mul(GZIP_RATIO_MAX)).min(bytes_max) + 1);
    decode_into(out, &mut flate2::read::MultiGzDecoder::new(body), bytes_max, held)
}

fn decode_into(mut out: Vec<u8>, decoder: &mut dyn Read, bytes_max: usize, held: &mut Held) -> Result<Bytes, ApiError> {
    let mut decoder = Read::take(decoder, bytes_max as u64 + 1);
    loop {
        held.grow(GROW_BYTES)?;
        let from = out.len();
        let read = decoder
            .by_ref()
            .take(GROW_BYTES as u64)
            .read_to_end(&mut out)
            .map_err(|e| ApiError::BadRequest(format!("decompress the body: {e}")))?;
        if out.len() > bytes_max {
            return Err(too_large());
        }
        if read < GROW_BYTES || out.len() == from {
            return Ok(out.into());
        }
    }
}

/// Advice for a body whose headers do not say what it is, as with `curl -d`.
pub(crate) fn missing_header(headers: &HeaderMap, body: &[u8]) -> Option<&'static str> {
    let header = |name: &str| headers.get(name).and_then(|v| v.to_str().ok()).unwrap_or_default().to_ascii_lowercase();
    let mut json = body.strip_prefix(b"\xef\xbb\xbf").unwrap_or(body).iter().filter(|byte| !byte.is_ascii_whitespace());
    if header("content-encoding").is_empty() && body.starts_with(&[0x1f, 0x8b]) {
        Some("The body is compressed with gzip: send the header `Content-Encoding: gzip`")
    } else if !header("content-type").contains("json") && json.next() == Some(&b'{') && json.next() == Some(&b'"') {
        Some("The body looks like JSON: send the header `Content-Type: application/json`")
    } else {
        None
    }
}

/// The window is memory that no budget counts, so it is as small as clients may expect (RFC 9659).
fn zstd_decoder(body: &[u8]) -> std::io::Result<zstd::stream::read::Decoder<'static, &[u8]>> {
    let mut decoder = zstd::stream::read::Decoder::with_buffer(body)?;
    decoder.window_log_max(ZSTD_WINDOW_LOG_MAX)?;
    Ok(decoder)
}

/// Undoes one HTTP content encoding of OpenTelemetry exporters: none, gzip, zstd, zlib/deflate, snappy (block or framed),
/// lz4. `None` for an encoding that is not known.
pub(crate) fn decode_content(
    encoding: &str,
    body: Bytes,
    bytes_max: usize,
    held: &mut Held,
) -> Option<Result<Bytes, ApiError>> {
    Some(match encoding {
        "" | "identity" => Ok(body),
        "gzip" => gunzip(&body, bytes_max, held),
        "zlib" | "deflate" => decode_all(flate2::read::ZlibDecoder::new(&*body), bytes_max, held),
        "zstd" => match zstd_decoder(&body) {
            Ok(decoder) => decode_all(decoder, bytes_max, held),
            Err(e) => Err(ApiError::BadRequest(format!("decompress the body: {e}"))),
        },
        "lz4" => decode_all(super::lz4::Frames::new(&body), bytes_max, held),
        "x-snappy-framed" => decode_all(snap::read::FrameDecoder::new(&*body), bytes_max, held),
        "snappy" if body.starts_with(b"\xff\x06\x00\x00sNaPpY") => {
            decode_all(snap::read::FrameDecoder::new(&*body), bytes_max, held)
        }
        "snappy" => crate::decode::snappy::decode_block(&body, bytes_max, held),
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use futures::StreamExt;

    use super::*;

    fn gzip(data: &[u8]) -> Bytes {
        let mut e = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
        e.write_all(data).unwrap();
        e.finish().unwrap().into()
    }

    #[tokio::test(start_paused = true)]
    async fn a_body_that_stalls_gives_its_budget_back() {
        let budget = Budget::new(1 << 20);
        let first = futures::stream::iter([Ok::<_, std::io::Error>(Bytes::from_static(b"abc"))]);
        let body = Body::from_stream(first.chain(futures::stream::pending()));
        let headers = HeaderMap::from_iter([(CONTENT_LENGTH, http::HeaderValue::from(4096))]);
        let error = read(&headers, body, 1 << 20, &budget).await.unwrap_err();
        assert_eq!(error.to_string(), "request body stalled: the client sent 3 bytes, then nothing for 30 s");
        assert_eq!(budget.used_bytes(), 0);
    }

    #[tokio::test(start_paused = true)]
    async fn an_announced_length_takes_nothing_from_others() {
        let budget = Budget::new(1 << 20);
        let headers = HeaderMap::from_iter([(CONTENT_LENGTH, http::HeaderValue::from(1 << 20))]);
        let slow = tokio::spawn({
            let (headers, budget) = (headers.clone(), budget.clone());
            async move { read(&headers, Body::from_stream(drops(1)), 1 << 20, &budget).await }
        });
        tokio::time::sleep(Duration::from_secs(20)).await;
        assert!(budget.used_bytes() <= ARRIVE_BYTES);
        let error = slow.await.unwrap().unwrap_err();
        assert!(matches!(&error, ApiError::Stalled(text) if text.contains("too slow")), "{error}");
        let headers = HeaderMap::from_iter([(CONTENT_LENGTH, http::HeaderValue::from(2 << 20))]);
        let error = read(&headers, Body::empty(), 4 << 20, &budget).await.unwrap_err();
        assert!(matches!(error, ApiError::TooLarge(_)), "{error}");
    }

    #[tokio::test(start_paused = true)]
    async fn a_stalled_upload_yields_to_a_small_tenant() {
        let (budget, headers) = (Budget::new(1 << 20), HeaderMap::new());
        let [busy, quiet] = ["busy", "quiet"].map(|tenant| budget.for_tenant(&tenant.into()));
        let first = futures::stream::iter([Ok::<_, std::io::Error>(vec![0u8; 1 << 20])]);
        let large = read(&headers, Body::from_stream(first.chain(futures::stream::pending())), 1 << 20, &busy);
        let (large, small) = futures::future::join(large, read(&headers, Body::from("abc"), 1 << 20, &quiet)).await;
        assert!(matches!(large, Err(ApiError::Busy { .. })) && small.is_ok(), "{large:?} {small:?}");
        assert_eq!(budget.used_bytes(), ARRIVE_BYTES);
    }

    /// One byte after each pause, for ever.
    fn drops(pause_s: u64) -> impl futures::Stream<Item = Result<Bytes, std::io::Error>> {
        futures::stream::repeat(()).then(move |()| async move {
            tokio::time::sleep(Duration::from_secs(pause_s)).await;
            Ok(Bytes::from_static(b"x"))
        })
    }

    #[test]
    fn a_missing_header_is_named() {
        let said = |content_type: &str, encoding: &str, body: &[u8]| {
            let pairs = [("content-type", content_type), ("content-encoding", encoding)].into_iter();
            let headers =
                pairs.map(|(n, v)| (http::HeaderName::from_static(n), http::HeaderValue::from_str(v).unwrap()));
            missing_header(&headers.collect(), body)
        };
        let form = "application/x-www-form-urlencoded";
        assert!(
            said(form, "", b"\xef\xbb\xbf {\n\"streams\": []}").unwrap().contains("Content-Type: application/json")
        );
        assert!(said("application/json", "", &gzip(b"{}")).unwrap().contains("Content-Encoding: gzip"));
        assert_eq!(said("application/json", "gzip", &gzip(b"{}")), None);
        assert_eq!(said("application/json; charset=utf-8", "", b"{\"a\"}"), None);
        assert_eq!(said("application/x-protobuf", "snappy", b"{\x10abc"), None);
    }

    #[test]
    fn a_bomb_stops_at_the_limit() {
        let budget = Budget::new(64 << 20);
        let bomb = gzip(&vec![0; 4 << 20]);
        let mut held = budget.take(bomb.len()).unwrap();
        let error = decode_content("gzip", bomb.clone(), 1 << 20, &mut held).unwrap().unwrap_err();
        assert!(matches!(error, ApiError::TooLarge(_)));
        let small = Budget::new(1 << 20);
        let _others = small.take(300 << 10).unwrap();
        let mut held = small.take(0).unwrap();
        let error = decode_content("gzip", bomb, 64 << 20, &mut held).unwrap().unwrap_err();
        assert!(matches!(error, ApiError::Busy { .. }));
    }

    #[test]
    fn known_encodings_come_back() {
        let budget = Budget::new(64 << 20);
        let mut held = budget.take(0).unwrap();
        let data = b"hello hello hello".to_vec();
        let block: Bytes = snap::raw::Encoder::new().compress_vec(&data).unwrap().into();
        let mut framed = snap::write::FrameEncoder::new(Vec::new());
        framed.write_all(&data).unwrap();
        let framed: Bytes = framed.into_inner().unwrap().into();
        let zst: Bytes = zstd::encode_all(&*data, 1).unwrap().into();
        for (encoding, body) in [("gzip", gzip(&data)), ("snappy", block), ("snappy", framed), ("zstd", zst)] {
            assert_eq!(decode_content(encoding, body, 1 << 20, &mut held).unwrap().unwrap(), data, "{encoding}");
        }
        assert!(decode_content("br", Bytes::new(), 1, &mut held).is_none());
        for (window_log, is_taken) in [(23, true), (24, false)] {
            let mut encoder = zstd::stream::write::Encoder::new(Vec::new(), 1).unwrap();
            encoder.window_log(window_log).unwrap();
            encoder.write_all(&data).unwrap();
            let body = encoder.finish().unwrap().into();
            assert_eq!(decode_content("zstd", body, 1 << 20, &mut held).unwrap().is_ok(), is_taken, "{window_log}");
        }
        assert!(decode_content("gzip", Bytes::from_static(b"x"), 10, &mut held).unwrap().is_err());
    }
}
