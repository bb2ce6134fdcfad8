//! Templates of lines never change an answer: version 2 agrees with version 1, whose lines are stored whole.
use proptest::prelude::*;
use proptest::sample::{Index, select};
use trine_store::level::Level;
use trine_store::model::Labels;

use super::fields::{Alone, MS, answer};
use super::memory::Layout;
use super::*;
use crate::logql::patterns;

/// Variables that have the letters of constant words, and one that is no UTF-8.
const VARIABLES: [&[u8]; 9] = [b"0", b"1", b"17", b"1.5", b"a1", b"1b", b"ab0ba", "1é".as_bytes(), b"1\xff"];

/// Lines of a few forms, in which `#` stands for a variable.
fn rows() -> impl Strategy<Value = Vec<MemoryRow>> {
    let forms = prop::collection::vec("(a|b|ab|é|#|#| | |=|-){0,9}", 1..4);
    let line = (any::<Index>(), prop::collection::vec(select(&VARIABLES[..]), 9), 0i64..12);
    (forms, prop::collection::vec(line, 0..80)).prop_map(|(forms, lines)| {
        let row = |(form, variables, ms): (Index, Vec<&[u8]>, i64)| {
            let parts = form.get(&forms).split('#').map(str::as_bytes);
            let line = parts.zip([&[][..]].into_iter().chain(variables)).flat_map(|(part, before)| [before, part]);
            MemoryRow {
                labels: Labels::from_pairs([("app", "x")]).unwrap(),
                time_ns: T0 * S + ms * MS,
                line: line.flatten().copied().collect(),
                metadata: Vec::new(),
            }
        };
        lines.into_iter().map(row).collect()
    })
}

fn filter() -> impl Strategy<Value = String> {
    prop_oneof![
        r#"(\|=|!=) "[abé01\x{fffd}. =-]{0,4}"( or "[ab1 ]{1,2}")?"#,
        r#"(\|~|!~) "[ab1 =]{1,3}(\.\*|\|)[ab0 ]{1,2}""#,
        r#"(\|>|!>) "(<_>)?[abé01 =-]{1,3}(<_>[ab =-]{1,2})?(<_>)?""#,
    ]
}

/// Runs with `seal_parts` above the number of parts, and blocks otherwise.
fn node(rows: &[MemoryRow], seal_parts: usize, level: Level) -> Arc<dyn Scatter> {
    let layout = Layout { part_rows: 40, granule_rows: 30, freeze_parts: 1, seal_parts, level };
    Arc::new(Alone(MemorySource { rows: rows.to_vec() }.stored(layout)))
}

proptest! {
    #[test]
    fn templates_answer_as_lines_do(
        rows in rows(),
        seal_parts in select(&[1, 9][..]),
        filters in prop::collection::vec(filter(), 12),
    ) {
        let nodes = [node(&rows, 1, Level::FIRST), node(&rows, seal_parts, Level::SECOND)];
        for filter in filters {
            for text in [format!("{{app=\"x\"}} {filter}"), format!("count_over_time({{app=\"x\"}} {filter} [5ms])")] {
                let [whole, split] = nodes.each_ref().map(|node| answer(node, &text));
                prop_assert!(whole.is_ok(), "{}: {:?}", text, whole);
                prop_assert_eq!(format!("{whole:?}"), format!("{split:?}"), "{}", text);
            }
        }
    }

    #[test]
    fn patterns_from_templates_count_the_lines_that_they_find(rows in rows(), seal_parts in select(&[1, 9][..])) {
        let [whole, split] = [node(&rows, 1, Level::FIRST), node(&rows, seal_parts, Level::SECOND)];
        let found = block_on(patterns(&split, &ctx(), "{app=\"x\"}", (T0 * S, (T0 + 1) * S, S))).unwrap();
        for series in found.series {
            let text = format!("count_over_time({{app=\"x\"}} |> `{}` [1m])", series.pattern);
            let Ok(LogValue::Vector(samples)) = at(&whole, &text, T0 + 1).map(|a| a.value) else { panic!("{text}") };
            let counts: Vec<(i64, u64)> = samples.iter().map(|sample| (T0 * S, sample.value as u64)).collect();
            prop_assert_eq!(series.counts, counts, "{}", text);
        }
    }
}
