//! Blocks of log lines in version 2: the kept fixture, the migration, and damage.
use std::ops::Range;
use std::path::PathBuf;
use std::sync::Arc;

use bytes::Bytes;
use trine_store::level::Level;
use trine_store::limits::Cutoffs;
use trine_store::model::signal::key_hash;
use trine_store::model::{Labels, Signal};
use trine_store::part::{PartRef, RowsPartBuilder};
use trine_store::rows::{self, Block, HeadConfig, Needles, RowScan, RowsHead, RowsView, compact, seal, verify};

const TENANT: &str = "acme";
const LINES: Range<usize> = 0..12;

fn config() -> HeadConfig {
    HeadConfig { granule_rows_max: 6, ..HeadConfig::default() }
}

fn line(n: usize) -> String {
    match n % 3 {
        0 => format!(r#"{{"level":"info","http":{{"status":{}}}}}"#, 200 + n),
        1 => format!("level=warn took={n}ms"),
        _ => format!("user{n} logged in"),
    }
}

fn seal_lines(level: Level, config: HeadConfig, lines: impl Iterator<Item = (usize, impl AsRef<[u8]>)>) -> Vec<u8> {
    let mut part = RowsPartBuilder::new(Signal::Logs, TENANT);
    let key = Labels::from_pairs([("app", "shop")]).unwrap();
    let stream = part.stream(key_hash(TENANT, key.as_bytes()), key.as_bytes());
    lines.for_each(|(n, line)| part.row(stream, 1000 + n as i64, line.as_ref(), std::iter::empty()));
    let part = part.finish();
    let part = PartRef::decode(&part).unwrap();
    let tenant = Arc::from(TENANT);
    let mut head = RowsHead::new(Signal::Logs, config).at(level);
    let refs: Vec<_> = part.defs.iter().map(|def| head.resolve(&tenant, def.hash, def.key).unwrap()).collect();
    head.append(&tenant, 1, &refs, part.body, 0).unwrap();
    let mut file = Vec::new();
    seal(&head.view(), &mut file).unwrap();
    file
}

fn sealed(level: Level, lines: Range<usize>) -> Vec<u8> {
    seal_lines(level, config(), lines.map(|n| (n, line(n))))
}

fn open(file: &[u8]) -> rows::Result<Arc<Block>> {
    Block::open(Arc::new(Bytes::copy_from_slice(file))).map(Arc::new)
}

fn view(file: &[u8]) -> rows::Result<RowsView> {
    Ok(RowsView { blocks: vec![open(file)?], ..RowsView::new(Signal::Logs) })
}

fn merged(files: [Vec<u8>; 2]) -> Vec<u8> {
    let blocks = files.map(|file| open(&file).unwrap());
    let mut file = Vec::new();
    compact(Signal::Logs, &config(), &blocks, &Cutoffs::default(), &mut |_| Ok(()), &mut file).unwrap();
    file
}

/// The fields of each line, from the columns alone.
fn describe(file: &[u8]) -> rows::Result<Vec<String>> {
    let chunks = view(file)?.log_chunks(&RowScan::new(TENANT, i64::MIN, i64::MAX))?;
    let mut lines = Vec::new();
    for at in 0..chunks.times().count() {
        let chunk = chunks.chunk(at)?;
        let fields = chunk.fields()?.unwrap();
        for (position, number) in fields.lines.iter().enumerate() {
            let shape = number.checked_sub(1).map(|at| &fields.shapes[usize::from(at)]);
            let mut text = shape.map_or_else(|| "odd".to_owned(), |shape| format!("{:?}", shape.syntax));
            for key in shape.iter().flat_map(|shape| &shape.keys) {
                let values = chunk.field_values(&fields, *key)?;
                let path: Vec<&str> = fields.keys[usize::from(*key)].path().collect();
                text +=
                    &format!(" {}={}", path.join("/"), values.get(values.ids()[position]).unwrap().as_str().unwrap());
            }
            lines.push(text);
        }
    }
    Ok(lines)
}

/// Whether each granule may have the needles.
fn may_have(file: &[u8], add: impl Fn(&mut Needles)) -> rows::Result<Vec<bool>> {
    let mut scan = RowScan::new(TENANT, i64::MIN, i64::MAX);
    add(&mut scan.needles);
    let chunks = view(file)?.log_chunks(&scan)?;
    (0..chunks.times().count()).map(|at| chunks.chunk(at)?.may_have_needles()).collect()
}

fn may_have_any(file: &[u8], literals: &[&str]) -> rows::Result<Vec<bool>> {
    may_have(file, |needles| needles.require_any(literals.iter().map(|literal| literal.as_bytes())))
}

fn expected() -> Vec<String> {
    let describe = |n: usize| match n % 3 {
        0 => format!(r#"Json level="info" http/status={}"#, 200 + n),
        1 => format!("Logfmt level=warn took={n}ms"),
        _ => "odd".to_owned(),
    };
    LINES.map(describe).collect()
}

/// This file was written by version 2 of the format and must stay readable.
#[test]
fn the_kept_fixture_is_still_read() {
    let path = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("tests/fixtures/rows-block-v2-logs.trnr");
    let written = sealed(Level::SECOND, LINES);
    if std::env::var_os("TRINE_WRITE_FIXTURES").is_some() {
        std::fs::write(&path, &written).unwrap();
    }
    let kept = std::fs::read(path).unwrap();
    assert_eq!(kept[4], 2);
    assert_eq!(describe(&kept).unwrap(), expected());
    for (literals, expected) in [
        (&["logged"][..], [true, true]),
        (&["ook=4ms", "}} "], [true, true]),
        (&[":203}"], [true, false]),
        (&[":203}", ":209}"], [true, true]),
        (&["level=err", "zebra"], [false, false]),
    ] {
        assert_eq!(may_have_any(&kept, literals).unwrap(), expected, "{literals:?}");
    }
    for (n, line) in LINES.map(|n| (n, line(n))) {
        for part in (0..line.len()).flat_map(|cut| [&line[..cut], &line[cut..]]) {
            assert!(may_have_any(&kept, &[part]).unwrap()[n / 6], "{part}");
        }
    }
    verify(&open(&kept).unwrap()).unwrap();
    assert_eq!(open(&kept).unwrap().summary().digest, open(&written).unwrap().summary().digest);
}

/// A line with variables of every coding.
fn line_with_variables(n: usize) -> String {
    let hash = key_hash("", &n.to_le_bytes());
    format!(
        "10:00:{:02}.{n:03} {} id={hash:016x} status={} took={}ms",
        n / 9,
        ["paid", "left"][n % 2],
        200 + n % 3,
        n * n
    )
}

/// The lines of a block, and the templates of its granules.
fn lines_and_templates(file: &[u8]) -> rows::Result<(Vec<String>, Vec<String>)> {
    let chunks = view(file)?.log_chunks(&RowScan::new(TENANT, i64::MIN, i64::MAX))?;
    let (mut lines, mut texts) = (Vec::new(), Vec::new());
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    for at in 0..chunks.times().count() {
        let chunk = chunks.chunk(at)?;
        let templates = chunk.templates()?.unwrap();
        texts.extend((0..templates.count()).map(|number| text(templates.get(number).text)));
        for position in 0..templates.lines().len() as u32 {
            lines.push(text(chunk.row(position)?.body()?));
        }
    }
    Ok((lines, texts))
}

/// This file was written by version 2 of the format and must stay readable.
#[test]
fn the_kept_fixture_with_templates_is_still_read() {
    let path = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("tests/fixtures/rows-block-v2-templates.trnr");
    let lines: Vec<String> = (0..40).map(line_with_variables).collect();
    let written = seal_lines(Level::SECOND, HeadConfig::default(), lines.iter().enumerate());
    if std::env::var_os("TRINE_WRITE_FIXTURES").is_some() {
        std::fs::write(&path, &written).unwrap();
    }
    let kept = std::fs::read(path).unwrap();
    let templates = ["paid", "left"].map(|word| format!("0:0:0 {word} id=0 status=0 took=0")).to_vec();
    assert_eq!(lines_and_templates(&kept).unwrap(), (lines, templates));
    verify(&open(&kept).unwrap()).unwrap();
    assert_eq!(open(&kept).unwrap().summary().digest, open(&written).unwrap().summary().digest);
}

#[test]
fn a_compaction_gives_lines_of_version_1_their_columns() {
    let file = merged([sealed(Level::FIRST, 0..8), sealed(Level::SECOND, 5..12)]);
    assert_eq!(describe(&file).unwrap(), expected());
    assert_eq!(merged([sealed(Level::FIRST, 0..8), sealed(Level::FIRST, 5..12)])[4], 1);
}

#[test]
fn the_digest_does_not_depend_on_granules_or_columns() {
    let whole = seal_lines(Level::SECOND, HeadConfig::default(), LINES.map(|n| (n, line(n))));
    assert_eq!(open(&whole).unwrap().summary().digest, open(&sealed(Level::SECOND, LINES)).unwrap().summary().digest);
}

#[test]
fn a_value_is_ruled_out_only_where_no_escape_can_hide_it() {
    let lines = [r#"a="error""#, r#"a="\u0065rror""#, r#"a="say \"hello\"""#];
    let config = HeadConfig { granule_rows_max: 1, ..HeadConfig::default() };
    let may_have_value = |level, text: &str| {
        let file = seal_lines(level, config.clone(), lines.iter().enumerate());
        may_have(&file, |needles| needles.require_any_unescaped([text.as_bytes()])).unwrap()
    };
    assert_eq!(may_have_value(Level::SECOND, "error"), [true, true, false]);
    assert_eq!(may_have_value(Level::SECOND, "other\nerror"), [true, true, true]);
    assert_eq!(may_have_value(Level::FIRST, "error"), [true, true, true]);
}

#[test]
fn real_logs_shrink() {
    let files = trine_samples::logs();
    let lines = || files.iter().flat_map(|(_, file)| file.split(|byte| *byte == b'\n')).enumerate();
    let [first, second] =
        [Level::FIRST, Level::SECOND].map(|level| seal_lines(level, HeadConfig::default(), lines()).len());
    println!("version 1: {first} bytes, version 2: {second} bytes");
    assert!(second < first, "{first}, {second}");
}

#[test]
fn a_changed_byte_gives_an_error_or_the_same_answer() {
    let file = sealed(Level::SECOND, LINES);
    let mut errors = String::new();
    for at in 0..file.len() {
        let mut damaged = file.clone();
        damaged[at] ^= 0x10;
        match describe(&damaged).and_then(|lines| Ok((lines, may_have_any(&damaged, &[":203}"])?))) {
            Ok(answers) => assert_eq!(answers, (expected(), vec![true, false]), "byte {at}"),
            Err(error) => errors += &error.to_string(),
        }
    }
    for region in ["fields", "field column", "word filter"] {
        assert!(errors.contains(&format!("checksum of {region} at")), "{region}");
    }
}

/// This file was written by version 3 of the format and must stay readable.
#[test]
fn the_fixture_of_version_3_has_the_same_lines_and_merges_with_version_2() {
    let path = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("tests/fixtures/rows-block-v3-logs.trnr");
    if std::env::var_os("TRINE_WRITE_FIXTURES").is_some() {
        std::fs::write(&path, sealed(Level::THIRD, LINES)).unwrap();
    }
    let kept = std::fs::read(path).unwrap();
    assert_eq!((kept[4], describe(&kept).unwrap()), (3, expected()));
    verify(&open(&kept).unwrap()).unwrap();
    let digest = |file: &[u8]| open(file).unwrap().summary().digest;
    let merged = merged([sealed(Level::SECOND, 0..8), sealed(Level::THIRD, 5..12)]);
    assert_eq!((merged[4], digest(&merged)), (3, digest(&kept)));
    assert_eq!(digest(&sealed(Level::SECOND, LINES)), digest(&kept));
}
