//! A range that does not fit the query's memory at once has the answer of one that does.
use super::*;
use crate::memory::QueryMemory;

const STEPS: i64 = 960;
const PODS: i64 = 2000;

/// Pods that each log for two minutes. All steps of all of them take 17 MB.
fn churn() -> Arc<dyn Scatter> {
    let mut shards = vec![MemorySource::default(); 2];
    for pod in 0..PODS {
        let born_s = T0 + pod * STEPS * 60 / PODS;
        for line in 0..=pod % 3 {
            let labels = [("app", "shop"), ("pod", &format!("p{}", pod * 7 % PODS))];
            shards[pod as usize % 2].push(&labels, (born_s + line * 60) * S, &format!("took={}", pod + line), &[]);
        }
    }
    let second = shards.split_off(1);
    Arc::new(Nodes::of(vec![shards, second]))
}

/// Also returns whether a charge was refused.
fn within(scatter: &Arc<dyn Scatter>, bytes: u64, text: &str, limit: SeriesLimit) -> (Result<LogAnswer>, bool) {
    let memory = QueryMemory::new(bytes, bytes);
    let query = log_query(text, T0 * S, (T0 + STEPS * 60) * S, 60_000, 0, Direction::Forward);
    let answer =
        block_on(query_range_within(scatter, &QueryContext { memory: memory.account(), ..ctx() }, &query, limit));
    (answer, memory.refused_count() > 0)
}

#[test]
fn slices_give_the_answer_of_the_whole_range() {
    let scatter = churn();
    let all = SeriesLimit { max: usize::MAX, truncates: false };
    let by_pod = r#"sum by (pod) (count_over_time({app="shop"}[3m]))"#;
    for (text, limit, is_answered) in [
        (format!("topk(2, {by_pod})"), all, true),
        (format!("count({by_pod} > 1) or vector(0)"), all, true),
        (r#"max(quantile_over_time(0.5, {app="shop"} | logfmt | unwrap took [5m] offset 2m))"#.to_owned(), all, true),
        (by_pod.to_owned(), SeriesLimit { max: 30, truncates: true }, true),
        (by_pod.to_owned(), SeriesLimit::default(), false),
    ] {
        let (whole, is_whole_cut) = within(&scatter, 1 << 30, &text, limit);
        let (sliced, is_cut) = within(&scatter, 8 << 20, &text, limit);
        assert_eq!((is_whole_cut, is_cut, sliced.is_ok()), (false, true, is_answered), "{text}: {:?}", sliced.err());
        let warnings = |answer: &Result<LogAnswer>| answer.as_ref().ok().map(|answer| answer.warnings.clone());
        assert_eq!(warnings(&sliced), warnings(&whole), "{text}");
        assert_eq!(show(sliced), show(whole), "{text}");
    }
}

#[test]
fn an_answer_that_does_not_fit_is_refused() {
    let all = SeriesLimit { max: usize::MAX, truncates: false };
    let (answer, _) = within(&churn(), 8 << 20, r#"count_over_time({app="shop"}[1d])"#, all);
    assert!(matches!(answer, Err(Error::Memory(_))), "{:?}", answer.err());
}
