//! What a block of rows holds.
use std::collections::BTreeMap;
use std::sync::Arc;

use super::Block;
use super::footer::SectionEntry;
use crate::inspect::{TenantContents, Weight};
use crate::model::Signal;
use crate::model::Value;
use crate::rows::error::Result;
use crate::rows::granule::{ColumnMeta, GranuleMeta};
use crate::rows::piece::ClosedPiece;
use crate::rows::region::Region;
use crate::rows::stream::{StreamInfo, StreamRef};
use crate::rows::words::WordFilter;

/// Contents by tenant. Reads the tables of all sections, which are checked; regions of rows are not read.
pub fn contents(block: &Arc<Block>) -> Result<Vec<TenantContents>> {
    block.footer.sections.iter().map(|entry| of_section(block, entry)).collect()
}

fn of_section(block: &Arc<Block>, entry: &SectionEntry) -> Result<TenantContents> {
    let mut out = TenantContents {
        tenant: entry.tenant.clone(),
        bytes: entry.len,
        series: u64::from(entry.series),
        facts: entry.rows,
        times: (entry.rows > 0).then_some((entry.min_ns, entry.max_ns)),
        kinds: vec![(if block.signal == Signal::Logs { "lines" } else { "spans" }, entry.rows)],
        ..TenantContents::default()
    };
    let Some(source) = block.source(&entry.tenant)? else { return Ok(out) };
    let Some(section) = &source.section else { return Ok(out) };
    let (mut streams, mut columns, mut sizes) = (BTreeMap::new(), BTreeMap::new(), Sizes::default());
    for piece in source.pieces.iter() {
        let ClosedPiece::Granule(granule) = piece else { continue };
        sizes.add(&granule.meta);
        sizes.tokens += granule.words.as_ref().map_or(0, WordFilter::stored_bytes);
        for span in &granule.meta.spans {
            let name = source.streams.get(StreamRef(span.stream)).map_or_else(String::new, |s| name_of(s));
            Weight::add(&mut streams, name, 0, u64::from(span.rows), span.body_bytes);
        }
        for column in &granule.meta.columns {
            let name = format!("{:?} {} ({:?})", column.scope, column.key, column.value_type).to_lowercase();
            Weight::add(&mut columns, name, 1, u64::from(column.count), column_bytes(column));
        }
    }
    streams.values_mut().for_each(|s: &mut Weight| s.members = 1);
    // Before version 3, a table is its own only page.
    let with_pages = |table: Region, pages: &mut dyn Iterator<Item = Region>| {
        pages.filter(|page| *page != table).chain([table]).map(|region| u64::from(region.len)).sum()
    };
    out.sections = vec![
        ("streams", with_pages(entry.streams, &mut section.stream_pages()?.in_file())),
        ("label index", with_pages(entry.labels, &mut section.label_pages()?.iter().map(|page| page.region))),
        ("granule directory", u64::from(entry.granules.len) + section.directory_page_bytes()?),
        ("times", sizes.times),
        ("shapes", sizes.shapes),
        ("stream ids", sizes.stream_ids),
        ("bodies", sizes.bodies),
        ("token filters", sizes.tokens),
        ("columns", sizes.columns),
        ("value filters", sizes.filters),
    ];
    out.sections.extend((sizes.templates > 0).then_some(("templates of lines", sizes.templates)));
    out.sections.extend(sizes.fields.map(|bytes| ("fields of lines", bytes)));
    if let Some(pages) = section.trace_pages()? {
        let pages = pages.iter().map(|(_, page)| u64::from(page.len)).sum();
        out.sections.extend([
            ("traces and trees", sizes.traces),
            ("columns of events", sizes.events),
            ("trace index", pages),
        ]);
    }
    (out.groups, out.columns) = (Weight::list(streams), Weight::list(columns));
    Ok(out)
}

/// Stored bytes of the regions of granules.
#[derive(Default)]
struct Sizes {
    times: u64,
    shapes: u64,
    stream_ids: u64,
    bodies: u64,
    templates: u64,
    tokens: u64,
    columns: u64,
    filters: u64,
    traces: u64,
    events: u64,
    fields: Option<u64>,
}

impl Sizes {
    fn add(&mut self, granule: &GranuleMeta) {
        self.times += u64::from(granule.times.len);
        self.shapes += u64::from(granule.shapes.len);
        self.stream_ids += optional(granule.stream_ids.as_ref());
        self.bodies += u64::from(granule.body.len);
        self.tokens += optional(granule.tokens.as_ref());
        for column in &granule.columns {
            self.columns += u64::from(column.data.len);
            self.filters += optional(column.filter.as_ref());
        }
        if let Some(regions) = &granule.of_lines {
            *self.fields.get_or_insert_default() += u64::from(regions.field_bytes);
            self.templates += optional(regions.templates.as_ref());
        }
        let Some(derived) = &granule.derived else { return };
        self.traces += u64::from(derived.traces.len) + u64::from(derived.parents.len);
        if let Some((_, events)) = &derived.events {
            let heads = [events.times, events.shapes, events.body].map(|region| u64::from(region.len));
            self.events += heads.into_iter().chain(events.columns.iter().map(column_bytes)).sum::<u64>();
        }
    }
}

fn optional(region: Option<&Region>) -> u64 {
    region.map_or(0, |r| u64::from(r.len))
}

fn column_bytes(column: &ColumnMeta) -> u64 {
    u64::from(column.data.len) + optional(column.filter.as_ref())
}

/// Labels of a log stream; the attributes of a span stream.
fn name_of(stream: &StreamInfo) -> String {
    match stream.labels() {
        Some(labels) => labels.to_string(),
        None => {
            let pair = |key: &str, value: &Value| match value {
                Value::Str(text) => format!("{key}={text:?}"),
                Value::Bool(is) => format!("{key}={is}"),
                Value::Int(number) => format!("{key}={number}"),
                Value::Double(number) => format!("{key}={number}"),
                _ => format!("{key}=…"),
            };
            let pairs: Vec<String> = stream.attrs().iter().map(|a| pair(&a.key, &a.value)).collect();
            format!("{{{}}}", pairs.join(", "))
        }
    }
}
