//! The tables of a section, in their stored forms.
use std::sync::Arc;

use proptest::prelude::*;
use roaring::RoaringBitmap;

use super::decode_tables;
use super::directory::{Directory, DirectoryWriter};
use super::labels::{LabelPage, add_exceptions, cut_labels, encode_labels, pages_for};
use super::streams::{StreamPage, StreamPages, decode_streams, encode_streams};
use crate::index::{LabelIndex, MatchOp, Matcher};
use crate::model::{Labels, Scope, Signal};
use crate::rows::format::Version;
use crate::rows::granule::GranuleBuilder;
use crate::rows::region::{Region, RegionWriter};
use crate::rows::row::{AttrRef, ValueRef};
use crate::rows::stream::StreamInfo;

const FIRST: (Signal, Version) = (Signal::Logs, Version::First);

fn streams(apps: &[&str]) -> Vec<Arc<StreamInfo>> {
    let stream = |app: &&str| {
        let labels = Labels::from_pairs([("app", *app), ("zone", "a")]).unwrap();
        Arc::new(StreamInfo::new(Signal::Logs, 7, labels.as_bytes()).unwrap())
    };
    apps.iter().map(stream).collect()
}

fn index_of(streams: &[Arc<StreamInfo>]) -> LabelIndex {
    let mut index = LabelIndex::default();
    streams.iter().zip(0..).for_each(|(stream, at)| index.insert(at, stream.label_bytes()));
    index
}

fn region() -> Region {
    RegionWriter::new(1).put_raw(b"page")
}

fn directory() -> DirectoryWriter {
    let mut builder = GranuleBuilder::new(Signal::Logs, 1);
    for row in 0..20 {
        builder.begin_row(row / 10, i64::from(row), [0; 16], b"a line");
        builder.push_attr(AttrRef { scope: Scope::Record, key: "n", value: ValueRef::Int(i64::from(row)) });
        builder.push_attr(AttrRef { scope: Scope::Record, key: "s", value: ValueRef::Str("text") });
        builder.end_row();
    }
    let mut directory = DirectoryWriter::default();
    directory.push(5, &builder.finish().0);
    directory
}

fn tables() -> [Vec<u8>; 6] {
    let streams = streams(&["db", "web"]);
    let index = index_of(&streams);
    [
        encode_streams(&streams, usize::MAX).next().unwrap().1,
        encode_labels(&cut_labels(&index, usize::MAX).next().unwrap()).unwrap(),
        directory().whole(),
        directory().paged(1, |_| Ok::<_, ()>(region())).unwrap(),
        StreamPage::encode_all(&[StreamPage { first: 0, count: 3, region: region() }]),
        LabelPage::encode_all(&[LabelPage { name: "app".into(), value: "db".into(), region: region() }]),
    ]
}

#[test]
fn tables_come_back() {
    let [streams, _, whole, paged, stream_pages, label_pages] = tables();
    assert_eq!(decode_streams(&streams, 2, Signal::Logs).unwrap().len(), 2);
    let outline = directory().granules[0].0;
    assert_eq!((outline.rows, outline.times(), outline.streams), (20, (0, 19), (0, 1)));
    assert_eq!(Directory::decode(&whole, region(), 2, FIRST).unwrap().outlines, [outline]);
    assert_eq!(Directory::decode(&paged, region(), 2, (Signal::Traces, Version::Third)).unwrap().outlines, [outline]);
    assert!(Directory::decode(&whole, region(), 1, FIRST).is_err(), "a stream beyond the table");
    assert_eq!(StreamPage::encode_all(&StreamPage::decode_all(&stream_pages, 3).unwrap()), stream_pages);
    assert!(StreamPage::decode_all(&stream_pages, 4).is_err(), "a stream without a page");
    assert_eq!(LabelPage::encode_all(&LabelPage::decode_all(&label_pages).unwrap()), label_pages);
}

#[test]
fn a_large_table_of_an_older_version_is_cut_into_small_pages() {
    let apps: Vec<String> = (0..20_000).map(|number| format!("app-{number:05}")).collect();
    let streams = streams(&apps.iter().map(String::as_str).collect::<Vec<_>>());
    let (count, table) = encode_streams(&streams, usize::MAX).next().unwrap();
    let pages = StreamPages::cut(&table, count).unwrap();
    assert!(pages.list.len() > 3 && pages.memory_bytes() < table.len() / 4);
    let mut read = Vec::new();
    for page in &pages.list {
        assert_eq!(page.first as usize, read.len());
        let raw = page.region.read(pages.copy.as_ref().unwrap(), 0, "streams").unwrap();
        read.extend(decode_streams(&raw, page.count, Signal::Logs).unwrap());
    }
    assert!(read == streams);
    assert!(StreamPages::cut(&table, count + 1).is_err(), "a missing stream");
}

proptest! {
    #[test]
    fn garbage_never_panics(bytes: Vec<u8>, at: prop::sample::Index, value: u8, cut: prop::sample::Index) {
        decode_tables(&bytes);
        for mut table in tables() {
            let at = at.index(table.len());
            table[at] = value;
            decode_tables(&table);
            decode_tables(&table[..cut.index(table.len())]);
        }
    }

    #[test]
    fn pages_select_what_the_whole_index_selects(
        apps in prop::collection::btree_set("[a-c]{0,3}", 1..30),
        name in "a|app|b|zone|zz",
        op in prop::sample::select(vec![MatchOp::Eq, MatchOp::NotEq, MatchOp::Regex, MatchOp::NotRegex]),
        value in r"[a-c]{0,3}|[a-c]{0,2}\.[*+]|[a-c]{0,2}\|[a-c]{1,2}",
        page_bytes in 1..200usize,
    ) {
        let index = index_of(&streams(&apps.iter().map(String::as_str).collect::<Vec<_>>()));
        let matcher = Matcher::new(name, op, value).unwrap();
        let cut: Vec<_> = cut_labels(&index, page_bytes).collect();
        let page = |first: &(&str, &str, _)| LabelPage { name: first.0.into(), value: first.1.into(), region: region() };
        let pages: Vec<_> = cut.iter().map(|entries| page(&entries[0])).collect();
        let mut found = RoaringBitmap::new();
        for number in pages_for(&pages, &matcher) {
            add_exceptions(&encode_labels(&cut[number]).unwrap(), &matcher, &mut found).unwrap();
        }
        let selected = if matcher.matches_empty() { &index.all - found } else { found };
        prop_assert_eq!(selected, crate::index::select(&index, &[matcher]).unwrap());
    }
}
