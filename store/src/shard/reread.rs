//! The facts of blocks as parts, so that they can be written again. The parts are not divided by slot.

use std::io;

use crate::index::Matcher;
use crate::limits::DeleteLines;
use crate::memory::Account;
use crate::model::key_hash;
use crate::part::{MetricsPartBuilder, PART_BODY_BYTES_TARGET, RowsPartBuilder, SampleKind};
use crate::rows::{CompileLineTest, LineTest, Row, RowScan, RowsView, test_of};
use crate::shard::ShardView;
use crate::tsdb::{MetricsView, Series, TextSet};

/// Float samples of one record.
const SAMPLES_AT_ONCE: usize = 2048;
const ALL_TIMES: (i64, i64) = (i64::MIN, i64::MAX);
const BLOB_KINDS: [SampleKind; 4] =
    [SampleKind::IntHistogram, SampleKind::FloatHistogram, SampleKind::StartTimestamp, SampleKind::Exemplar];

type Sink<'s> = dyn FnMut(Vec<u8>) -> io::Result<()> + 's;

impl ShardView {
    /// Gives `sink` every fact that the view shows, part by part. An error of it ends the work. Rows whose deletion can still
    /// be cancelled count, too.
    pub fn for_each_part(&self, line_tests: CompileLineTest, sink: &mut Sink<'_>) -> io::Result<()> {
        for tenant in self.metrics.tenants().map_err(io::Error::other)? {
            metrics(&self.metrics, &tenant, sink)?;
        }
        for view in [&self.logs, &self.traces] {
            view.tenants().iter().try_for_each(|tenant| rows(view, tenant, line_tests, sink))?;
        }
        Ok(())
    }
}

fn metrics(view: &MetricsView, tenant: &str, sink: &mut Sink<'_>) -> io::Result<()> {
    let mut out = Samples { tenant, builder: MetricsPartBuilder::new(tenant), sink };
    for (family, metadata) in view.metadata(tenant, None).map_err(io::Error::other)? {
        out.builder.metadata(&family, metadata.metric_type, &metadata.help, &metadata.unit);
        out.close_if_full()?;
    }
    // One name at a time, so that the selection of a large tenant is never held whole.
    let memory = Account::unbounded();
    let mut names = TextSet::new(&memory);
    view.label_values(tenant, "__name__", &[], ALL_TIMES, &memory, &mut names).map_err(io::Error::other)?;
    names.see("");
    for name in names.sorted().map_err(io::Error::other)?.0 {
        let selected = view.select(tenant, &[Matcher::equal("__name__", name)], i64::MIN, i64::MAX);
        selected.map_err(io::Error::other)?.try_for_each(|series| out.series(&series))?;
    }
    if out.builder.is_empty() { Ok(()) } else { (out.sink)(out.builder.take()) }
}

struct Samples<'a, 's> {
    tenant: &'a str,
    builder: MetricsPartBuilder,
    sink: &'a mut Sink<'s>,
}

impl Samples<'_, '_> {
    fn series(&mut self, series: &Series) -> io::Result<()> {
        let key = series.labels.as_bytes();
        let hash = key_hash(self.tenant, key);
        let (mut times_ms, mut bits, mut records) = (Vec::new(), Vec::new(), Vec::new());
        series.bits_into(&mut times_ms, &mut bits).map_err(io::Error::other)?;
        // The position of the series in the open part.
        let mut position = None;
        for (times_ms, bits) in times_ms.chunks(SAMPLES_AT_ONCE).zip(bits.chunks(SAMPLES_AT_ONCE)) {
            let at = *position.get_or_insert_with(|| self.builder.series(hash, key));
            self.builder.floats(at, times_ms.iter().copied().zip(bits.iter().copied()));
            position = position.filter(|_| !self.is_full());
            self.close_if_full()?;
        }
        for kind in BLOB_KINDS.into_iter().filter(|kind| series.has(*kind)) {
            series.blobs_into(kind, &mut records).map_err(io::Error::other)?;
            for (time_ms, payload) in &records {
                let at = *position.get_or_insert_with(|| self.builder.series(hash, key));
                self.builder.blob(at, kind, *time_ms, payload);
                position = position.filter(|_| !self.is_full());
                self.close_if_full()?;
            }
        }
        Ok(())
    }

    fn is_full(&self) -> bool {
        self.builder.bytes_len() >= PART_BODY_BYTES_TARGET
    }

    fn close_if_full(&mut self) -> io::Result<()> {
        if self.is_full() { (self.sink)(self.builder.take()) } else { Ok(()) }
    }
}

fn is_deleted(row: Row<'_>, deletions: &mut [(&DeleteLines, Box<dyn LineTest>)]) -> io::Result<bool> {
    for (delete, test) in deletions {
        let is_selected = row.stream().labels().is_none_or(|labels| test.has_stream(labels));
        if is_selected && delete.covers(row.time_ns()) && test.has_line(row)? {
            return Ok(true);
        }
    }
    Ok(false)
}

fn rows(view: &RowsView, tenant: &str, line_tests: CompileLineTest, sink: &mut Sink<'_>) -> io::Result<()> {
    let removing = view.tombstones(tenant).filter(|t| t.removes_at.is_some());
    let mut deletions =
        removing.map(|t| Ok((&t.delete, test_of(&t.delete, line_tests)?))).collect::<io::Result<Vec<_>>>()?;
    let new = || RowsPartBuilder::new(view.signal, tenant);
    let (mut builder, mut streams) = (new(), hashbrown::HashMap::<Vec<u8>, u32>::new());
    let slices = view.slices(&RowScan::new(tenant, i64::MIN, i64::MAX))?;
    let batches = slices.iter().flat_map(|slice| {
        let mut scan = view.scan(&slice.scan).map_err(Some);
        std::iter::from_fn(move || match &mut scan {
            Ok(scan) => scan.next_batch().transpose(),
            Err(error) => error.take().map(Err),
        })
    });
    for batch in batches {
        for row in batch?.rows() {
            if is_deleted(row, &mut deletions)? {
                continue;
            }
            let (stream, attrs, body) = (row.stream(), row.attrs()?, row.body()?);
            // A long line travels alone, as it did the first time.
            if !builder.is_empty() && builder.bytes_len() + body.len() >= PART_BODY_BYTES_TARGET {
                sink(std::mem::replace(&mut builder, new()).finish())?;
                streams.clear();
            }
            let at = *streams.entry_ref(stream.key()).or_insert_with(|| builder.stream(stream.hash(), stream.key()));
            builder.row(at, row.time_ns(), body, attrs.iter().map(|attr| (attr.scope, attr.key.as_str(), &attr.value)));
        }
    }
    if builder.is_empty() { Ok(()) } else { sink(builder.finish()) }
}
