//! Many open deletions hide exactly the lines that each of them finds alone.
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use trine_store::limits::{DeleteLines, LineTombstone};
use trine_store::model::Labels;
use trine_store::shard::ShardView;

use super::{MemorySource, Nodes, S, T0, over};
use crate::logql::LogValue;
use crate::logql::local::Deletion;
use crate::scatter::Scatter;

const LINES: [&str; 12] = [
    "user=u1 took=5",
    "user=u12 took=long",
    r#"user="\u00751" took=1"#,
    r#"user="u 2" addr=10.0.0.1"#,
    "user=u\u{fffd}2",
    "other=u1 took=long",
    r#"{"user":"u1","took":9}"#,
    r#"{"user":"\u00752"}"#,
    r#"{"user":"u3","_entry":"user=u4"}"#,
    r#"{"user":"u2""#,
    "u\x1b[0m5 came",
    "nothing",
];

const STAGES: [&str; 22] = [
    "",
    r#"|= "u12""#,
    r#"|~ "(?i)NOTHING""#,
    r#"!= "user""#,
    r#"| user="u1""#,
    r#"| logfmt | user="u1""#,
    r#"| logfmt | user="u 2""#,
    r#"| logfmt | user=~"u12|u2""#,
    r#"| logfmt | user="""#,
    r#"| logfmt | user_extracted="u1""#,
    r#"|= "took" | logfmt | user="u1" or other="u1""#,
    r#"| logfmt | __error__="" | took > 2"#,
    r#"| logfmt | user="u12" and __error__="""#,
    r#"| logfmt | addr=ip("10.0.0.0/8")"#,
    r#"| logfmt | label_format user=`{{ upper .user }}` | user="U1""#,
    r#"| logfmt | user="u1" | drop user | took="5""#,
    r#"| json | user="u2""#,
    r#"| json | user="u2" | __error__="""#,
    r#"| json id="user" | id="u1""#,
    r#"| unpack | logfmt | user="u3""#,
    r#"| decolorize |= "u5""#,
    r#"| decolorize | pattern "<user> came" | user="u5""#,
];

#[test]
fn deletions_together_hide_the_lines_of_each() {
    let (mut source, mut lines) = (MemorySource::default(), Vec::new());
    let (plain, named) = ([("app", "a")], [("app", "a"), ("user", "u2")]);
    let user = [("user", "u1")];
    for (stream, metadata) in [(&plain[..], &user[..0]), (&plain[..], &user[..]), (&named[..], &user[..0])] {
        for line in LINES {
            let time_ns = (T0 + lines.len() as i64) * S;
            source.push(stream, time_ns, line, metadata);
            let metadata: BTreeMap<String, String> =
                metadata.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect();
            lines.push((Labels::from_pairs(stream.iter().copied()).unwrap(), time_ns, line, metadata));
        }
    }
    let stored = source.view();
    for chosen in [1, 2, 5].into_iter().flat_map(|count| STAGES.windows(count)) {
        let mut view = ShardView::clone(&stored);
        let mut left = lines.clone();
        for (nth, stages) in chosen.iter().enumerate() {
            let query = format!(r#"{{app="a"}} {stages}"#);
            let (min_ns, max_ns) = ((T0 + nth as i64) * S, (T0 + 33) * S);
            let deletion = Deletion::compile(&query).unwrap();
            left.retain(|(stream, time_ns, line, metadata)| {
                !((min_ns..=max_ns).contains(time_ns) && deletion.finds(stream, *time_ns, line, metadata))
            });
            let delete = DeleteLines { id: nth as u64, tenant: "t".into(), query: query.into(), min_ns, max_ns };
            view.logs.hidden.tombstones.put(LineTombstone { delete, removes_at: None });
        }
        assert!(left.len() < lines.len(), "{chosen:?} find nothing");
        let scatter: Arc<dyn Scatter> = Arc::new(Nodes(vec![vec![Arc::new(view)]]));
        let answer = over(&scatter, r#"{app="a"}"#, T0, T0 + 100, 1).unwrap();
        let LogValue::Streams(streams) = answer.value else { panic!("no streams") };
        let shown: BTreeSet<i64> =
            streams.iter().flat_map(|stream| &stream.entries).map(|entry| entry.time_ns).collect();
        assert_eq!(shown, BTreeSet::from_iter(left.iter().map(|line| line.1)), "{chosen:?}");
    }
}
