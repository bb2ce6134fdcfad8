//! Snappy's block format, in which remote write, remote read and Loki's push send their messages.

/// The body of a request with this message. Panics as [`block`] does.
pub fn body(message: &impl prost::Message) -> Vec<u8> {
    block(&message.encode_to_vec())
}

/// Compresses bytes. Panics if the block could exceed 4 GiB.
pub fn block(bytes: &[u8]) -> Vec<u8> {
    snap::raw::Encoder::new().compress_vec(bytes).expect("a request is shorter than snappy's 4 GiB")
}

/// The message of a body. `None` if it is damaged, or has more than `bytes_max` bytes.
pub fn message<M: prost::Message + Default>(body: &[u8], bytes_max: usize) -> Option<M> {
    snap::raw::decompress_len(body).ok().filter(|bytes| *bytes <= bytes_max)?;
    M::decode(snap::raw::Decoder::new().decompress_vec(body).ok()?.as_slice()).ok()
}
