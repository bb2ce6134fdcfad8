//! Verdicts and counts of rules, beside the plain meaning of their queries.
use proptest::collection::vec;
use proptest::prelude::{prop_assert_eq, proptest};
use trine_store::index::MatchOp;
use trine_store::model::Labels;

use super::index::Verdicts;
use super::*;
use crate::savings::SHARE_ALL;

fn compiled(rules: Vec<DropRule>) -> TenantDrops {
    TenantDrops::new(Arc::new(Savings { drop: rules, ..Savings::default() }))
}

fn rule(signal: Signal, name: &str, query: &str) -> DropRule {
    check(signal, query).unwrap();
    DropRule {
        name: name.to_owned(),
        signal,
        selector: query.to_owned(),
        id: 0,
        created_by: String::new(),
        keep_ppm: 0,
        from_ms: 0,
        until_ms: i64::MAX,
    }
}

fn drops_line(drops: &TenantDrops, text: &str, seed: u64, metadata: &[(&str, &str)]) -> bool {
    let stream = Labels::from_pairs([("app", "a"), ("zone", "z")]).unwrap();
    let mut dropper = drops.dropper(Signal::Logs).unwrap();
    let line = IncomingLine { stream: &stream, text, time_ns: 1, seed };
    dropper.stream(&stream).is_some_and(|rules| dropper.drops_line(&rules, line, metadata.iter().copied()))
}

proptest! {
    #[test]
    fn the_index_finds_exactly_the_matching_selectors(
        selectors in vec(vec((0..3_usize, 0..4_u8, 0..6_usize), 0..3), 0..300),
        sets in vec(vec(0..3_usize, 3), 1..12),
    ) {
        let (names, values) = (["Zone", "__name__", "job"], ["", "a", "ab", "a.*", "a|b", ".+"]);
        let matcher = |&(name, op, value): &(usize, u8, usize)| {
            Matcher::new(names[name], MatchOp::from_u8(op).unwrap(), values[value]).unwrap()
        };
        let selectors: Vec<Vec<Matcher>> = selectors.iter().map(|all| all.iter().map(matcher).collect()).collect();
        let (mut index, mut found) = (Index::default(), Vec::new());
        selectors.iter().for_each(|selector| index.push(selector));
        for set in sets {
            let labels = Labels::from_pairs(names.into_iter().zip(set.iter().map(|at| values[*at]))).unwrap();
            let fits = |at: &usize| selectors[*at].iter().all(|m| m.matches(labels.get(&m.name).unwrap_or_default()));
            index.find(labels.as_bytes(), &mut Verdicts::take(), &mut found);
            let expected: Vec<usize> = (0..selectors.len()).filter(fits).collect();
            prop_assert_eq!(&found, &expected);
        }
    }

    #[test]
    fn a_line_counts_for_the_oldest_rule_whose_literal_it_has(
        literals in vec(("[abé]{7,14}", "[abé]{3,30}", 0..4_u8), 1..200),
        lines in vec(("[abé ]{0,12}", 0..400_usize, "[abé ]{0,12}"), 1..20),
    ) {
        let queries = literals.iter().map(|(one, other, app)| format!("{{app=`{app}`}} |= `{one}` or `{other}`"));
        let drops = compiled(queries.enumerate().map(|(at, query)| rule(Signal::Logs, &at.to_string(), &query)).collect());
        let stream = Labels::from_pairs([("app", literals[0].2.to_string().as_str())]).unwrap();
        for (before, planted, behind) in lines {
            let own = literals.get(planted / 2).map_or("", |(one, other, _)| if planted % 2 == 0 { one } else { other });
            let text = format!("{before}{own}{behind}");
            let expected = literals
                .iter()
                .position(|(one, other, app)| *app == literals[0].2 && (text.contains(one) || text.contains(other)));
            let mut dropper = drops.dropper(Signal::Logs).unwrap();
            let rules = dropper.stream(&stream).unwrap();
            dropper.drops_line(&rules, IncomingLine { stream: &stream, text: &text, time_ns: 1, seed: 0 }, [].into_iter());
            prop_assert_eq!(dropper.finish().by_rule, Vec::from_iter(expected.map(|at| (at.to_string(), 1))));
        }
    }
}

#[test]
fn a_sample_goes_by_its_own_time_and_counts_for_one_rule() {
    let timed = |name: &str, from_ms, until_ms| DropRule { from_ms, until_ms, ..rule(Signal::Metrics, name, "m") };
    let drops = compiled(vec![timed("first", 10, 20), timed("second", 15, 30), timed("never", 9, 9)]);
    assert!(drops.dropper(Signal::Logs).is_none() && !drops.savings.drop[2].applies_in((0, 99)));
    let mut dropper = drops.dropper(Signal::Metrics).unwrap();
    assert!(!dropper.select(b"\x08__name__\x01n") && dropper.select(b"\x08__name__\x01m"));
    assert_eq!([9, 10, 19, 20, 30].map(|ms| dropper.drops_at(ms, ms != 19)), [false, true, true, true, false]);
    assert_eq!(dropper.finish(), Dropped { by_rule: vec![("first".into(), 2), ("second".into(), 1)], amount: 2 });
}

#[test]
fn a_rule_drops_the_lines_that_its_query_shows_also_among_many_rules() {
    let (json, metadata) = (r#"{"path":"/Health","status":200}"#, [("detected_level", "debug"), ("zone", "y")]);
    for (stages, text, is_dropped) in [
        ("", "", true),
        ("|= ``", "x", true),
        ("| detected_level=`debug`", json, true),
        ("| detected_level=`info`", json, false),
        ("| zone=`z` | zone_extracted=`y` | absent=``", json, true),
        ("| zone=`y`", json, false),
        ("|= `ready` or `Health`", json, true),
        ("|~ `(?i)/health`", json, true),
        ("|= `/health`", json, false),
        ("|~ `(?i)disk is full`", "Di\u{17f}k is FULL", true),
        ("|~ `(?i)disk is full`", "Dis\u{212a} is FULL", true),
        ("|~ `(?i)échec du disque`", "ÉCHEC du disque", true),
        ("!= `Health`", json, false),
        ("!= `Health`", "x", true),
        ("| json | status < 400 | detected_level=`debug`", json, true),
        ("| json | status >= 400", json, false),
        ("| json | path!=`/`", "plain", true),
        ("| json | __error__=`` | path!=`/`", "plain", false),
        ("| detected_level=`debug` | logfmt | took < 1s |= `GET`", "method=GET took=3ms", true),
        ("| decolorize |= `ab`", "a\x1b[0mb", true),
    ] {
        for others in [0, 20, 140] {
            let other = |n: u32| rule(Signal::Logs, "other", &format!("{{app=`a`}} |= `word{n}`"));
            let own = rule(Signal::Logs, "own", &format!("{{app=`a`}} {stages}"));
            let drops = compiled((0..others).map(other).chain([own]).collect());
            assert_eq!(drops_line(&drops, text, 0, &metadata), is_dropped, "{stages} on {text:?} beside {others}");
        }
    }
}

#[test]
fn a_share_of_equal_texts_stays_and_a_retry_keeps_the_same_ones() {
    let kept = |shares: &[u32], metadata: &[(&str, &str)]| -> Vec<u64> {
        let sharing = |ppm: &u32| DropRule { keep_ppm: *ppm, ..rule(Signal::Logs, "r", "{app=`a`}") };
        let drops = compiled(shares.iter().map(sharing).collect());
        (0..10_000_u64).filter(|s| !drops_line(&drops, "ping", s * 1_000_000_000, metadata)).collect()
    };
    let tenth = kept(&[SHARE_ALL / 10], &[("a", "1"), ("b", "2")]);
    assert!((850..1150).contains(&tenth.len()), "{}", tenth.len());
    assert_eq!(kept(&[SHARE_ALL / 2, SHARE_ALL / 10], &[("b", "2"), ("a", "1")]), tenth);
}
