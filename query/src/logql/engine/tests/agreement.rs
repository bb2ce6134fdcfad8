//! Answers agree with those of plain code over the same rows.
use proptest::prelude::*;

use super::*;

/// A system's name and its lines.
type System = (String, Vec<String>);

/// Log lines, a stream a system, a line a second; one shard each.
fn loghub() -> (Arc<dyn Scatter>, Vec<System>) {
    let mut shards = Vec::new();
    let mut systems = Vec::new();
    let files = trine_samples::logs();
    for system in ["Apache", "OpenSSH", "HDFS", "Zookeeper"] {
        let (_, text) = files.iter().find(|(name, _)| name == system).unwrap();
        let lines: Vec<String> = String::from_utf8_lossy(text).lines().map(str::to_owned).collect();
        let mut shard = MemorySource::default();
        for (i, line) in lines.iter().enumerate() {
            shard.push(&[("app", system)], (T0 + i as i64) * S, line, &[]);
        }
        shards.push(shard);
        systems.push((system.to_owned(), lines));
    }
    let second = shards.split_off(2);
    (Arc::new(Nodes::of(vec![shards, second])), systems)
}

#[test]
fn pipelines_over_log_files_agree_with_plain_code() {
    let (scatter, systems) = loghub();
    let count = |system: &str, keep: &dyn Fn(&str) -> bool| {
        systems.iter().filter(|(s, _)| s == system).flat_map(|(_, lines)| lines).filter(|l| keep(l)).count()
    };
    let failed = |l: &str| l.contains("Failed password");
    let from = |l: &str| l.split(" from ").nth(1).and_then(|r| r.split(' ').next()).unwrap_or("").to_owned();
    for (query, expected) in [
        ("{app=\"OpenSSH\"} |= \"Failed password\"", count("OpenSSH", &failed)),
        (
            "{app=\"OpenSSH\"} |= \"Failed password\" != \"invalid\"",
            count("OpenSSH", &|l| failed(l) && !l.contains("invalid")),
        ),
        (
            "{app=\"OpenSSH\"} |~ \"Failed .* root\"",
            count("OpenSSH", &|l| l.find("Failed ").is_some_and(|i| l[i + 7..].contains(" root"))),
        ),
        (
            "{app=\"OpenSSH\"} |= \"Failed password\" | pattern \"<_> from <addr> port <_>\" | addr=\"183.62.140.253\"",
            count("OpenSSH", &|l| failed(l) && from(l) == "183.62.140.253"),
        ),
        (
            "{app=\"OpenSSH\"} |= \"Failed password\" | regexp \" from (?P<addr>\\\\S+) port (?P<port>\\\\d+)\" | port > 50000",
            count("OpenSSH", &|l| {
                failed(l)
                    && l.split(" port ")
                        .nth(1)
                        .and_then(|r| r.split(' ').next()?.parse::<u32>().ok())
                        .is_some_and(|p| p > 50_000)
            }),
        ),
        ("{app=\"OpenSSH\"} |= ip(\"183.62.140.0/24\")", count("OpenSSH", &|l| l.contains("183.62.140."))),
        (
            "{app=\"Apache\"} | pattern \"[<_>] [<level>] <_>\" | level=\"error\"",
            count("Apache", &|l| l.contains("] [error] ")),
        ),
        (
            "{app=\"HDFS\"} |= \"blk_\" |= \"WARN\" or \"terminating\"",
            count("HDFS", &|l| l.contains("blk_") && (l.contains("WARN") || l.contains("terminating"))),
        ),
        ("{app=\"Zookeeper\"} != \"INFO\"", count("Zookeeper", &|l| !l.contains("INFO"))),
    ] {
        let total =
            at(&scatter, &format!("sum(count_over_time({query} [1h])) or vector(0)"), T0 + 3000).map(|a| a.value);
        let Ok(LogValue::Vector(samples)) = total else { panic!("{query}: {total:?}") };
        assert_eq!(samples[0].value, expected as f64, "{query}");
        assert!(expected > 0, "{query}");
        let all = log_query(query, T0 * S, (T0 + 3000) * S, 0, 5000, Direction::Backward);
        let Ok(LogValue::Streams(streams)) = block_on(query_range(&scatter, &ctx(), &all)).map(|a| a.value) else {
            panic!("{query}")
        };
        assert_eq!(streams.iter().map(|s| s.entries.len()).sum::<usize>(), expected, "{query}");
    }
}

/// Rows of some streams at few times, so that ties are common.
fn rows() -> impl Strategy<Value = Vec<(u8, i64, u8)>> {
    proptest::collection::vec((0u8..5, 0i64..40, 0u8..4), 0..80)
}

/// A stream is whole in one shard; `spread` decides in which.
fn cluster(rows: &[(u8, i64, u8)], spread: u8) -> (Arc<dyn Scatter>, Vec<MemoryRow>) {
    let mut shards = vec![MemorySource::default(); 4];
    let mut all = MemorySource::default();
    for (i, (stream, time, value)) in rows.iter().enumerate() {
        let stream_name = stream.to_string();
        let labels = [("app", "x"), ("s", stream_name.as_str())];
        let line = format!("n={i} v={value}");
        shards[usize::from(stream.wrapping_mul(spread) % 4)].push(&labels, T0 * S + time, &line, &[]);
        all.push(&labels, T0 * S + time, &line, &[]);
    }
    let second = shards.split_off(1 + usize::from(spread % 3));
    (Arc::new(Nodes::of(vec![shards, second])), all.rows)
}

proptest! {
    #[test]
    fn log_queries_agree_with_the_naive_answer(rows in rows(), spread in 0u8..8, limit in 1usize..30, backward: bool, start in 0i64..20, len in 0i64..40) {
        let (scatter, all) = cluster(&rows, spread);
        let (start_ns, end_ns) = (T0 * S + start, T0 * S + start + len);
        let direction = if backward { Direction::Backward } else { Direction::Forward };
        let query = log_query("{app=\"x\"} | logfmt | v > 0 | drop n, v", start_ns, end_ns, 0, limit, direction);
        let answer = block_on(query_range(&scatter, &ctx(), &query)).unwrap();
        let LogValue::Streams(streams) = answer.value else { panic!("no streams") };

        let mut naive: Vec<&MemoryRow> = all
            .iter()
            .filter(|r| r.time_ns >= start_ns && r.time_ns < end_ns && !r.line.ends_with(b"v=0"))
            .collect();
        naive.sort_by_key(|r| r.time_ns);
        if backward {
            naive.reverse();
        }
        let mut times: Vec<i64> = streams.iter().flat_map(|s| &s.entries).map(|e| e.time_ns).collect();
        times.sort_by_key(|t| if backward { -t } else { *t });
        prop_assert_eq!(&times, &naive.iter().take(limit).map(|r| r.time_ns).collect::<Vec<_>>());
        // Among entries with the last time any may be missing; all others must be there, in their stream and order.
        let last = times.last().copied();
        for stream in &streams {
            let is_sorted = stream.entries.is_sorted_by_key(|e| if backward { -e.time_ns } else { e.time_ns });
            prop_assert!(is_sorted);
            let lines: Vec<&str> =
                stream.entries.iter().filter(|e| Some(e.time_ns) != last).map(|e| e.line.as_str()).collect();
            let expected: Vec<&str> = naive
                .iter()
                .take(limit)
                .filter(|r| r.labels == stream.labels && Some(r.time_ns) != last)
                .map(|r| std::str::from_utf8(&r.line).unwrap())
                .collect();
            prop_assert_eq!(lines, expected);
        }
    }

    #[test]
    fn a_limit_keeps_the_same_lines_if_stream_labels_are_dropped(rows in rows(), spread in 0u8..8, limit in 1usize..30, backward: bool) {
        let direction = if backward { Direction::Backward } else { Direction::Forward };
        let ask = |query: &str, spread: u8| {
            let query = log_query(query, T0 * S, T0 * S + 40, 0, limit, direction);
            let answer = block_on(query_range(&cluster(&rows, spread).0, &ctx(), &query)).unwrap();
            let LogValue::Streams(streams) = answer.value else { panic!("no streams") };
            Vec::from_iter(streams.into_iter().flat_map(|stream| stream.entries).map(|entry| entry.line))
        };
        let mut whole = ask("{app=\"x\"}", 0);
        whole.sort();
        for query in ["{app=\"x\"} | drop app", "{app=\"x\"} | drop s"] {
            let mut lines = ask(query, spread);
            prop_assert_eq!(&lines, &ask(query, 0), "{}", query);
            lines.sort();
            prop_assert_eq!(&lines, &whole, "{}", query);
        }
    }

    #[test]
    fn metric_queries_do_not_depend_on_the_shards(rows in rows(), spread in 1u8..8) {
        let (one, _) = cluster(&rows, 0);
        let (several, _) = cluster(&rows, spread);
        for query in [
            "count_over_time({app=\"x\"}[1s])",
            "sum(count_over_time({app=\"x\"} | drop s [1s]))",
            "count_over_time({app=\"x\"} | drop s [1s])",
            "sum by (v) (count_over_time({app=\"x\"} | logfmt [1s]))",
            "max by (s) (max_over_time({app=\"x\"} | logfmt | unwrap v [1s]))",
            "avg_over_time({app=\"x\"} | logfmt | unwrap v [1s]) by (app)",
            "quantile_over_time(0.5, {app=\"x\"} | logfmt | unwrap v [1s]) by (app)",
            "topk(2, sum by (s) (sum_over_time({app=\"x\"} | logfmt | unwrap v [1s])))",
        ] {
            let (a, b) = (over(&one, query, T0, T0 + 2, 1), over(&several, query, T0, T0 + 2, 1));
            prop_assert_eq!(show(a), show(b), "{}", query);
        }
    }

    #[test]
    fn aggregations_beside_the_data_agree_with_those_above_it(rows in rows(), spread in 0u8..8, at_s in 0i64..3) {
        let (scatter, _) = cluster(&rows, spread);
        for (op, range) in [
            ("sum by (v)", "count_over_time({app=\"x\"} | logfmt [1s])"),
            ("sum by (s, v)", "rate({app=\"x\"} | logfmt | n > 3 [1s])"),
            ("sum without (n, s)", "bytes_over_time({app=\"x\"} | logfmt [1s])"),
            ("sum", "sum_over_time({app=\"x\"} | logfmt | unwrap v [1s])"),
            ("min by (s)", "min_over_time({app=\"x\"} | logfmt | label_format k=n | unwrap v [1s])"),
            ("max without (k)", "max_over_time({app=\"x\"} | logfmt | line_format \"{{.n}}\" | unwrap v | s > 1 [1s]) by (s, n)"),
        ] {
            // The label_replace does nothing, but it stands between the aggregations.
            let above = format!("{op} (label_replace({range}, \"none\", \"\", \"none\", \"\"))");
            let folded = at(&scatter, &format!("{op} ({range})"), T0 + at_s);
            prop_assert_eq!(show(folded), show(at(&scatter, &above, T0 + at_s)), "{} ({})", op, range);
        }
    }

    #[test]
    fn no_bytes_panic_as_messages(bytes: Vec<u8>) {
        let shard = MemorySource::default();
        let limits = FragmentLimits::new(1 << 20, Instant::now() + Duration::from_secs(60), Account::unbounded());
        let payload = bytes::Bytes::from(bytes);
        drop(crate::logql::fragment::decode_frame(payload.clone()));
        drop(run(&payload, "t", &[shard.view()], &limits, &mut |_| Ok(())));
    }

    #[test]
    fn counts_agree_with_the_naive_count(rows in rows(), spread in 0u8..8, range in 1i64..30, step in 1i64..10, offset in -5i64..5) {
        const MS: i64 = 1_000_000;
        let rows: Vec<_> = rows.into_iter().map(|(stream, time, value)| (stream, time * MS, value)).collect();
        let (scatter, all) = cluster(&rows, spread);
        let query = format!("sum(count_over_time({{app=\"x\"}}[{range}ms] offset {offset}ms))");
        let (range, offset) = (range * MS, offset * MS);
        for i in 0..4 {
            let at_ns = T0 * S + i * step * 3 * MS;
            let instant_query = LogInstant { query: query.clone(), time_ns: at_ns, limit: 1, direction: Direction::Forward };
            let answer = block_on(instant(&scatter, &ctx(), &instant_query)).unwrap();
            let LogValue::Vector(samples) = answer.value else { panic!("no vector") };
            let end = at_ns - offset;
            let naive = all.iter().filter(|r| r.time_ns > end - range && r.time_ns <= end).count();
            prop_assert_eq!(samples.first().map_or(0.0, |s| s.value), naive as f64);
        }
    }
}
