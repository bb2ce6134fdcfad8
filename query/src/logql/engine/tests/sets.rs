//! Filters by a few trace ids skip granules, and still find each spelling.
use trine_store::level::Level;
use xxhash_rust::xxh3::xxh3_128;

use super::fields::{Alone, MS};
use super::memory::Layout;
use super::*;
use crate::memory::{FRAGMENT_BYTES, QueryMemory};
use crate::rules::overlay::Overlay;

/// The queries have no room for the block of the other ids, so they pass only if they skip it.
#[test]
fn a_few_trace_ids_skip_the_granules_of_others() {
    let id = xxh3_128(b"wanted") >> 4;
    let others = (0..4u8).map(|n| format!("{n}{}", "f".repeat(400_000)));
    let spellings = [format!("{id:032x}"), format!("{id:032X}"), format!("{id:x}"), format!("{id:X}")];
    let mut source = MemorySource::default();
    for (text, n) in others.chain(spellings).zip(0..) {
        source.push(&[("app", "x")], T0 * S + n, &format!("id={text}"), &[("traceID", &text)]);
    }
    source.push(&[("app", "inner")], T0 * S, "", &[("trace_id", &format!("{id:x}"))]);
    let layout = Layout { part_rows: 1, granule_rows: 1, freeze_parts: 1, seal_parts: 1, level: Level::NEWEST };
    let node: Arc<dyn Scatter> = Arc::new(Overlay::before(Arc::new(Alone(source.stored(layout)))));
    for parser in ["", "| drop traceID | regexp `=(?P<trace_id>.+)`"] {
        let [kept, others] = ["=", "!="].map(|op| {
            let query =
                format!(r#"sum(count_over_time({{app="x"}} {parser} | __logql__ {op} `{{app="inner"}}` [1s]))"#);
            let query = LogInstant { query, time_ns: T0 * S + MS, limit: 1, direction: Direction::Forward };
            let bytes_max = FRAGMENT_BYTES + 380_000;
            let memory = QueryMemory::new(bytes_max, bytes_max).account();
            block_on(instant(&node, &QueryContext { memory, ..ctx() }, &query))
        });
        assert_eq!(show(kept), "{} 4", "{parser}");
        assert!(others.is_err(), "{parser}");
    }
}
