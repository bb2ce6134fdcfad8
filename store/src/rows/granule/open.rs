//! A granule being read: times and streams decoded, columns on demand.
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex, OnceLock, PoisonError};

use super::{ColumnMeta, Granule};
use crate::codec::{self, Reader};
use crate::memory::Charge;
use crate::model::{Scope, ValueType, intrinsic};
use crate::rows::column::{Blobs, Column};
use crate::rows::columns::Mask;
use crate::rows::error::{Error, Result, decoding};
use crate::rows::reading::{Form, Reading};
use crate::rows::region::Region;
use crate::rows::row::{AttrRef, ValueRef};
use crate::rows::templates::Templates;

/// Time and stream of each row.
#[derive(Debug, Default)]
pub(crate) struct RowHeads {
    pub(crate) times: Vec<i64>,
    /// For each row, the position of its stream in `streams`.
    pub(crate) places: Vec<u32>,
    /// References into the stream table.
    pub(crate) streams: Vec<u32>,
}

impl RowHeads {
    pub(crate) fn bytes(rows: usize) -> usize {
        rows * (size_of::<i64>() + size_of::<u32>())
    }
}

/// The attributes that each row has.
#[derive(Debug)]
pub(crate) struct Shapes {
    /// For each attribute of a shape: its column, and the number of the row's values in that column before it.
    pub(crate) shapes: Vec<Vec<(u32, u32)>>,
    /// Shape of each row.
    pub(crate) ids: Vec<u32>,
}

/// A column with the position of each row's first value.
#[derive(Debug)]
struct OpenColumn {
    values: Column,
    starts: Arc<[u32]>,
    /// A bit for each shape that has the column, if that says all about `starts`.
    in_shapes: Option<u64>,
}

/// A column looks at so many earlier ones for the same starts.
const SHARING_REACH: usize = 64;
/// The cache keeps picked lines of a run if they are at most one in so many of their granule.
const LINES_PER_KEPT: usize = 3;
/// A scan of one shard keeps no more lines once it has decompressed this much, so a wide one does not flood the cache.
const KEEPING_BYTES_MAX: u64 = 1 << 20;

/// Decoded rows of a granule. Regions are read at their first use.
#[derive(Debug)]
pub(crate) struct OpenGranule {
    pub(crate) granule: Arc<Granule>,
    reading: Arc<Reading>,
    pub(crate) heads: Arc<RowHeads>,
    shapes: OnceLock<Arc<Shapes>>,
    /// The column of trace ids.
    trace_ids: Option<usize>,
    body: OnceLock<Column>,
    /// The lines that were put together without the others.
    picked: OnceLock<Arc<(Mask, Column)>>,
    columns: Vec<OnceLock<Arc<OpenColumn>>>,
    held: Mutex<Charge>,
}

impl OpenGranule {
    /// Reads times and streams.
    pub(crate) fn open(granule: Arc<Granule>, reading: Arc<Reading>) -> Result<Self> {
        let columns = granule.meta.columns.iter().map(|_| OnceLock::new()).collect();
        let held = Mutex::new(reading.memory.open());
        let mut open = Self {
            trace_ids: trace_id_column(&granule.meta.columns),
            granule,
            reading,
            heads: Arc::default(),
            shapes: OnceLock::new(),
            body: OnceLock::new(),
            picked: OnceLock::new(),
            columns,
            held,
        };
        let rows = open.len();
        open.hold(RowHeads::bytes(rows))?;
        open.heads = open.reading.cached(open.granule.id, Form::RowHeads, || {
            let raw = open.read(&open.granule.meta.times, "times")?;
            let times = decode_times(&raw, rows).map_err(decoding("times"))?;
            let streams = open.granule.meta.spans.iter().map(|span| span.stream).collect();
            Ok((RowHeads { times, places: open.read_places(rows)?, streams }, RowHeads::bytes(rows)))
        })?;
        Ok(open)
    }

    pub(crate) fn len(&self) -> usize {
        self.granule.meta.rows as usize
    }

    /// Bytes of all lines and values, about as the builder has counted them. Reads all columns.
    pub(crate) fn raw_bytes(&self) -> Result<usize> {
        let mut bytes: usize = self.granule.meta.spans.iter().map(|span| span.body_bytes as usize).sum();
        for at in 0..self.columns.len() {
            let column = self.column(at)?;
            bytes += (0..column.len()).map(|i| column.blob(i).map_or(size_of::<u64>(), <[u8]>::len)).sum::<usize>();
        }
        Ok(bytes)
    }

    pub(crate) fn time_ns(&self, row: u32) -> i64 {
        self.heads.times[row as usize]
    }

    pub(crate) fn stream_ref(&self, row: u32) -> u32 {
        self.heads.streams[self.heads.places[row as usize] as usize]
    }

    #[inline]
    pub(crate) fn body(&self, row: u32) -> Result<&[u8]> {
        let bodies = match self.picked.get().map(Arc::as_ref) {
            Some((rows, bodies)) if rows.contains(row) => bodies,
            _ => self.bodies()?,
        };
        match bodies.blob(row as usize) {
            Some(body) => Ok(body),
            None => Err(Error::Mismatch { region: "bodies" }),
        }
    }

    #[inline]
    pub(crate) fn bodies(&self) -> Result<&Column> {
        init(&self.body, || self.load_bodies())
    }

    /// A column with at least the lines of some rows. If the first call asks for few, the others are not put together.
    pub(crate) fn bodies_of(&self, rows: &Mask) -> Result<&Column> {
        if let Some((picked, bodies)) = self.picked.get().map(Arc::as_ref) {
            if rows.iter().all(|row| picked.contains(row)) {
                return Ok(bodies);
            }
        } else if self.body.get().is_none() && self.granule.demand.is_some() {
            return self.bodies_in_run(rows);
        } else if self.body.get().is_none()
            && 2 * rows.count() as usize <= self.len()
            && let Some(templates) = self.granule.templates(&self.reading)?
        {
            let lines = self.rebuild(&templates, Some(rows))?;
            drop(self.picked.set(Arc::new((rows.clone(), Column::Blobs(lines)))));
            return self.bodies_of(rows);
        }
        self.bodies()
    }

    /// A run stores its lines whole, so a few of them cost as much as all. The cache keeps those few, because
    /// dashboards search the newest lines again and again.
    fn bodies_in_run(&self, rows: &Mask) -> Result<&Column> {
        let kept = self.reading.find::<(Mask, Column)>(self.granule.id, Form::Picked);
        if let Some(kept) = kept.filter(|kept| rows.iter().all(|row| kept.0.contains(row))) {
            self.hold(kept.1.memory_bytes())?;
            drop(self.picked.set(kept));
            return self.bodies_of(rows);
        }
        let is_selective = LINES_PER_KEPT * rows.count() as usize <= self.len()
            && self.reading.decompressed.load(Ordering::Relaxed) < KEEPING_BYTES_MAX;
        let all = self.bodies()?;
        if is_selective && self.reading.cache.is_some() {
            let mut lines = Blobs::default();
            for row in 0..self.len() {
                lines.push(if rows.contains(row as u32) { all.blob(row).unwrap_or_default() } else { &[] });
            }
            lines.bytes.shrink_to_fit();
            lines.ends.shrink_to_fit();
            let lines = Column::Blobs(lines);
            let bytes = lines.memory_bytes() + self.len() / 8;
            self.reading.insert(self.granule.id, Form::Picked, Arc::new((rows.clone(), lines)), bytes);
        }
        Ok(all)
    }

    #[cold]
    fn load_bodies(&self) -> Result<Column> {
        let region = &self.granule.meta.body;
        let Some(templates) = self.granule.templates(&self.reading)? else {
            self.hold(region.raw_len as usize + self.len() * size_of::<u32>())?;
            let raw = self.read(region, "bodies")?;
            return Column::decode_lines(raw, self.len()).map_err(decoding("bodies"));
        };
        self.rebuild(&templates, None).map(Column::Blobs)
    }

    fn rebuild(&self, templates: &Templates, only: Option<&Mask>) -> Result<Blobs> {
        let region = &self.granule.meta.body;
        let (kept, passing) = templates.rebuild_bytes();
        let mut of_lines = self.reading.memory.charge(kept as u64)?;
        let _held = self.reading.memory.charge(passing as u64 + 3 * u64::from(region.raw_len))?;
        let variables = self.read(region, "variables")?;
        let lines = match only {
            Some(rows) => templates.rebuild_only(&variables, rows),
            None => templates.rebuild(&variables),
        };
        let lines = lines.map_err(decoding("variables"))?;
        // Some lines keep only their own bytes charged, because all lines may be put together later.
        of_lines.set((lines.bytes.len() + size_of_val(&lines.ends[..])) as u64)?;
        self.held.lock().unwrap_or_else(PoisonError::into_inner).absorb(of_lines);
        Ok(lines)
    }

    pub(crate) fn trace_id(&self, row: u32) -> Result<[u8; 16]> {
        let Some(at) = self.trace_ids else { return Ok([0; 16]) };
        Ok(match self.values_of(at, row)?.next() {
            Some(ValueRef::Bytes(id)) => id.try_into().unwrap_or_default(),
            _ => [0; 16],
        })
    }

    pub(crate) fn for_each_attr<'a>(&'a self, row: u32, each: &mut dyn FnMut(AttrRef<'a>)) -> Result<()> {
        self.for_each_attr_of(row, &|_, _| true, each)
    }

    /// The same for attributes that are wanted. The columns of the others are not read.
    pub(crate) fn for_each_attr_of<'a>(
        &'a self,
        row: u32,
        is_wanted: &dyn Fn(Scope, &str) -> bool,
        each: &mut dyn FnMut(AttrRef<'a>),
    ) -> Result<()> {
        let shapes = self.shapes()?;
        for &(at, nth) in &shapes.shapes[shapes.ids[row as usize] as usize] {
            let column = &self.granule.meta.columns[at as usize];
            if is_wanted(column.scope, &column.key) {
                each(AttrRef { scope: column.scope, key: &column.key, value: self.value(at, row, nth)? });
            }
        }
        Ok(())
    }

    /// The first attribute of the row with this scope and key.
    pub(crate) fn attr<'a>(&'a self, row: u32, scope: Scope, key: &str) -> Result<Option<ValueRef<'a>>> {
        let is_it = |c: &ColumnMeta| c.is(scope, key);
        let columns = &self.granule.meta.columns;
        if !columns.iter().any(is_it) {
            return Ok(None);
        }
        let shapes = self.shapes()?;
        let shape = &shapes.shapes[shapes.ids[row as usize] as usize];
        match shape.iter().find(|(at, _)| is_it(&columns[*at as usize])) {
            Some(&(at, nth)) => self.value(at, row, nth).map(Some),
            None => Ok(None),
        }
    }

    /// Whether each column has a value in any of the rows.
    pub(crate) fn columns_of(&self, rows: impl Iterator<Item = u32>) -> Result<Vec<bool>> {
        let shapes = self.shapes()?;
        let mut has_rows = vec![false; shapes.shapes.len()];
        rows.for_each(|row| has_rows[shapes.ids[row as usize] as usize] = true);
        let mut has_values = vec![false; self.columns.len()];
        for (shape, _) in shapes.shapes.iter().zip(has_rows).filter(|(_, has)| *has) {
            shape.iter().for_each(|(column, _)| has_values[*column as usize] = true);
        }
        Ok(has_values)
    }

    /// The values of column `at` in a row.
    pub(crate) fn values_of(&self, at: usize, row: u32) -> Result<impl Iterator<Item = ValueRef<'_>>> {
        let (column, meta) = (self.open_column(at as u32)?, &self.granule.meta.columns[at]);
        let end = column.starts.get(row as usize + 1).copied().unwrap_or(meta.count);
        let values = column.starts[row as usize]..end;
        Ok(values.filter_map(|i| column.values.value(i as usize, meta.value_type)))
    }

    /// Calls `each` for the row's values in their order. Strings come as bytes, which saves checking them again.
    #[inline]
    pub(crate) fn for_each_raw_value(&self, row: u32, mut each: impl FnMut(ValueRef<'_>)) -> Result<()> {
        let shapes = self.shapes()?;
        for &(at, nth) in &shapes.shapes[shapes.ids[row as usize] as usize] {
            let column = self.open_column(at)?;
            match column.values.value((column.starts[row as usize] + nth) as usize, ValueType::Bytes) {
                Some(value) => each(value),
                None => return Err(Error::Mismatch { region: "attribute column" }),
            }
        }
        Ok(())
    }

    /// The values of column `at`, without rows.
    pub(crate) fn column(&self, at: usize) -> Result<&Column> {
        self.open_column(at as u32).map(|c| &c.values)
    }

    fn value(&self, at: u32, row: u32, nth: u32) -> Result<ValueRef<'_>> {
        let column = self.open_column(at)?;
        let i = column.starts[row as usize] + nth;
        let value_type = self.granule.meta.columns[at as usize].value_type;
        column.values.value(i as usize, value_type).ok_or(Error::Mismatch { region: "attribute column" })
    }

    #[inline]
    fn open_column(&self, at: u32) -> Result<&OpenColumn> {
        Ok(init(&self.columns[at as usize], || self.load_column(at))?)
    }

    #[cold]
    fn load_column(&self, at: u32) -> Result<Arc<OpenColumn>> {
        let meta = &self.granule.meta.columns[at as usize];
        let bytes = meta.decoded_bytes() + self.len() * size_of::<u32>();
        self.hold(bytes)?;
        self.reading.cached(self.granule.id, Form::Column(at), || {
            let values = self.decode_column(at)?;
            let shapes = self.shapes()?;
            let of_shape: Vec<u32> =
                shapes.shapes.iter().map(|s| s.iter().filter(|(c, _)| *c == at).count() as u32).collect();
            // A walk along rows waits for the memory of the starts, so columns of the same rows share them.
            let in_shapes = (of_shape.len() <= 64 && of_shape.iter().all(|count| *count <= 1))
                .then(|| of_shape.iter().fold(0u64, |bits, count| bits << 1 | u64::from(*count)));
            for other in self.columns[..at as usize].iter().rev().take(SHARING_REACH).filter_map(OnceLock::get) {
                if in_shapes.is_some() && other.in_shapes == in_shapes && other.values.len() == values.len() {
                    return Ok((OpenColumn { values, starts: other.starts.clone(), in_shapes }, bytes));
                }
            }
            let mut next = 0u64;
            let start = |shape: &u32| {
                let start = next as u32;
                next += u64::from(of_shape[*shape as usize]);
                start
            };
            let starts = shapes.ids.iter().map(start).collect();
            if next != u64::from(meta.count) {
                return Err(Error::Mismatch { region: "attribute column" });
            }
            Ok((OpenColumn { values, starts, in_shapes }, bytes))
        })
    }

    /// Reads the values of column `at`. The caller charges them.
    pub(crate) fn decode_column(&self, at: u32) -> Result<Column> {
        let meta = &self.granule.meta.columns[at as usize];
        let raw = self.read(&meta.data, "attribute column")?;
        Column::decode(&raw, meta.count as usize, meta.value_type).map_err(decoding("attribute column"))
    }

    #[inline]
    pub(crate) fn shapes(&self) -> Result<&Shapes> {
        match self.shapes.get() {
            Some(shapes) => Ok(shapes),
            None => self.load_shapes(),
        }
    }

    #[cold]
    fn load_shapes(&self) -> Result<&Shapes> {
        Ok(init(&self.shapes, || {
            self.hold(self.granule.meta.shapes.raw_len as usize * size_of::<u64>() + self.len() * size_of::<u32>())?;
            self.reading.cached(self.granule.id, Form::Shapes, || {
                let raw = self.read(&self.granule.meta.shapes, "shapes")?;
                let shapes = decode_shapes(&raw, self.len(), self.columns.len()).map_err(decoding("shapes"))?;
                let lists: usize = shapes.shapes.iter().map(|shape| size_of_val(shape) + size_of_val(&shape[..])).sum();
                Ok((shapes, lists + self.len() * size_of::<u32>()))
            })
        })?)
    }

    fn read_places(&self, rows: usize) -> Result<Vec<u32>> {
        let spans = &self.granule.meta.spans;
        let Some(region) = &self.granule.meta.stream_ids else {
            let mut places = Vec::with_capacity(rows);
            spans.iter().zip(0..).for_each(|(span, at)| places.resize(places.len() + span.rows as usize, at));
            return Ok(places);
        };
        let raw = self.read(region, "stream ids")?;
        decode_runs(&mut Reader::new(&raw), rows, spans.len()).map_err(decoding("stream ids"))
    }

    /// Charges what is decoded and kept until the granule is closed.
    fn hold(&self, bytes: usize) -> Result<()> {
        Ok(self.held.lock().unwrap_or_else(PoisonError::into_inner).add(bytes as u64)?)
    }

    fn read(&self, region: &Region, name: &'static str) -> Result<Vec<u8>> {
        self.granule.read_counted(region, name, &self.reading)
    }
}

/// Like `get_or_try_init`: two threads may both read, one result is kept.
#[inline]
pub(crate) fn init<T>(cell: &OnceLock<T>, make: impl FnOnce() -> Result<T>) -> Result<&T> {
    if let Some(made) = cell.get() {
        return Ok(made);
    }
    let made = make()?;
    Ok(cell.get_or_init(|| made))
}

fn decode_times(raw: &[u8], rows: usize) -> std::result::Result<Vec<i64>, codec::Error> {
    let mut r = Reader::new(raw);
    let mut time = r.ivarint("first time")?;
    let divisor = r.uvarint("time divisor")? as i64;
    if rows.saturating_sub(1) > r.remaining() {
        return Err(codec::Error::Truncated { what: "times", at: r.position() });
    }
    let mut times = Vec::with_capacity(rows);
    for i in 0..rows {
        if i > 0 {
            time = time.wrapping_add(r.ivarint("time")?.wrapping_mul(divisor));
        }
        times.push(time);
    }
    Ok(times)
}

/// Reads repeated `value run_length` to the end: `rows` values, each below `bound`.
fn decode_runs(r: &mut Reader<'_>, rows: usize, bound: usize) -> std::result::Result<Vec<u32>, codec::Error> {
    let mut values: Vec<u32> = Vec::with_capacity(rows);
    while !r.is_empty() {
        let at = r.position();
        let (value, run) = (r.uvarint("run value")?, r.uvarint("run length")?);
        if value >= bound as u64 || run > (rows - values.len()) as u64 {
            return Err(codec::Error::Invalid { what: "run", at });
        }
        values.extend(std::iter::repeat_n(value as u32, run as usize));
    }
    if values.len() != rows {
        return Err(codec::Error::Truncated { what: "runs", at: r.position() });
    }
    Ok(values)
}

fn decode_shapes(raw: &[u8], rows: usize, columns: usize) -> std::result::Result<Shapes, codec::Error> {
    let mut r = Reader::new(raw);
    let n = r.count(1, "shapes count")?;
    let mut shapes = Vec::with_capacity(n);
    let mut seen = vec![0u32; columns];
    for _ in 0..n {
        let len = r.count(1, "shape length")?;
        let mut shape: Vec<(u32, u32)> = Vec::with_capacity(len);
        for _ in 0..len {
            let at = r.position();
            let column = r.uvarint("shape column")?;
            let Some(nth) = usize::try_from(column).ok().and_then(|c| seen.get_mut(c)) else {
                return Err(codec::Error::Invalid { what: "shape column", at });
            };
            shape.push((column as u32, *nth));
            *nth += 1;
        }
        shape.iter().for_each(|(c, _)| seen[*c as usize] = 0);
        shapes.push(shape);
    }
    Ok(Shapes { ids: decode_runs(&mut r, rows, n)?, shapes })
}

/// Position of the column of trace ids.
pub(super) fn trace_id_column(columns: &[ColumnMeta]) -> Option<usize> {
    columns.iter().position(|c| c.is(Scope::Intrinsic, intrinsic::TRACE_ID) && c.value_type == ValueType::Bytes)
}

/// Runs the decoders of a granule's pieces over bytes that no checksum vouches for. The first says how many rows it has.
pub(crate) fn decode_pieces(bytes: &[u8]) {
    let Some((rows, bytes)) = bytes.split_first() else { return };
    let (rows, columns) = (usize::from(*rows), 5);
    if let Ok(times) = decode_times(bytes, rows) {
        assert_eq!(times.len(), rows, "times");
    }
    if let Ok(streams) = decode_runs(&mut Reader::new(bytes), rows, columns) {
        assert_eq!(streams.len(), rows, "stream of each row");
    }
    if let Ok(shapes) = decode_shapes(bytes, rows, columns) {
        assert_eq!(shapes.ids.len(), rows, "shape of each row");
    }
}
