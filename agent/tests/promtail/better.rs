//! The outcomes that replace those of cases marked `quirk`. Any other quirk is kept on purpose.
use serde_json::{Value, json};

const PAGE: &str = include_str!("../../../docs/agent/from-promtail.md");

pub(crate) fn apply(cases: &mut [Value]) {
    for case in cases.iter_mut().filter(|case| case.get("quirk").is_some()) {
        let name = case["name"].as_str().expect("a name").to_owned();
        assert!(PAGE.contains(&format!("`{name}`")), "docs/agent/from-promtail.md does not list the quirk {name}");
        improve(&name, &mut case["expected"]);
    }
}

fn improve(name: &str, expected: &mut Value) {
    if name == "yaml/n-is-a-boolean" {
        let labels = json!({"filename": "@DIR@/app.log", "job": "test"});
        *expected = json!({"streams": [{"labels": labels, "entries": [{"timestamp": "now", "line": "n=1"}]}]});
    }
    let entries = &mut expected["streams"][0]["entries"];
    match name {
        "file/encoding-utf16le" => entries[1]["line"] = json!("zwei"),
        "limits/longer-lines-cut" => entries[2]["line"] = json!("grüßegr"),
        "multiline/metadata" => entries[0]["structured_metadata"] = json!({"a": "1"}),
        "json/numbers" => {
            entries[0]["structured_metadata"]["c"] = json!("12345678901234567890");
            entries[0]["structured_metadata"]["e"] = json!("1709622489123456789");
        }
        "cri/partial-count" => *entries = json!([{"timestamp": "2024-03-05T07:08:11Z", "line": "abc"}, entries[2]]),
        // The piece waits for its end as long as its file lasts.
        "cri/partial-never-ended" => {
            *entries = json!([entries[0], {"timestamp": "2024-03-05T07:08:10Z", "line": "lost?"}]);
            expected["after_removal"] = json!(1);
        }
        _ => {}
    }
}
