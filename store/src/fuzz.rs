//! The inner decoders of the store's formats as functions of bytes, for the fuzzer in `chaos-tests/fuzz`: each behind a
//! checksum or a compression that mutations of a whole file seldom get through.
use std::sync::Arc;

use bytes::Bytes;

use crate::limits::Cutoffs;
use crate::{rows, tsdb, wal};

/// Name and function of a decoder.
pub type Decoder = (&'static str, fn(&[u8]));

/// All of this crate.
pub const TARGETS: [Decoder; 6] = [
    ("outline_table", |bytes| drop(crate::cold::decode_table(bytes))),
    ("metrics_columns", tsdb::decode_columns),
    ("metrics_tables", tsdb::decode_tables),
    ("rows_columns", rows::decode_columns),
    ("rows_tables", rows::decode_tables),
    ("wal_records", wal::decode_records),
];

/// Panics unless a follower takes `block` as the seal of `head`, and takes its compactions, too.
pub fn check_as_follower(head: &rows::HeadView, block: &Arc<rows::Block>) {
    block.compare_with_head(head).expect("a follower takes the sealed block");
    let (signal, config, cutoffs) = (block.signal(), rows::HeadConfig::default(), Cutoffs::default());
    // With two inputs, every row is repeated.
    for inputs in [vec![block.clone()], vec![block.clone(); 2]] {
        let mut file = Vec::new();
        let (_, counts) =
            rows::compact(signal, &config, &inputs, &cutoffs, &mut |_| Ok(()), &mut file).expect("rows are compacted");
        let compacted = Arc::new(rows::Block::open(Arc::new(Bytes::from(file))).expect("the compacted block opens"));
        let own = compacted
            .compare_with_inputs(signal, &inputs, (&cutoffs, &mut rows::Removal::default()), &mut |_| Ok(()))
            .expect("a follower takes the compacted block");
        assert_eq!(own, counts, "follower and leader count alike");
    }
}
