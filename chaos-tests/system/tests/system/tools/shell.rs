//! The script of `trine completions bash` in a real bash.
use std::process::Command;

use serde_json::json;
use trine_test_kit::{Cluster, binary, installed, now_ns, own_address, until};

use super::demo::{PATIENCE, ends};

/// Calls the script's function as bash does, and prints each candidate as bash would read it back.
const SCRIPT: &str = r#"source <("$0" completions bash)
COMP_LINE=$1 COMP_POINT=${#1}
_trine "$0" "$2"
for candidate in "${COMPREPLY[@]}"; do eval "printf '%s\n' $3$candidate$3"; done"#;
const ODD_TENANT: &str = "it's(*)!";

/// Candidates for the end of `line`, which is `word` behind the open `quote`.
fn completed(url: &str, line: &str, quote: &str, word: &str) -> Vec<String> {
    let mut bash = Command::new(installed("bash", "bash"));
    bash.args(["-c", SCRIPT]).arg(binary()).args([&format!("trine {line}{quote}{word}"), word, quote]);
    let (out, errors) = ends(0, bash.env("TRINE_URL", url));
    assert_eq!(errors, "");
    out.lines().map(str::to_owned).collect()
}

pub(crate) async fn bash_completes_names_of_the_cluster_as_text(node: &Cluster) {
    let push = json!({"streams": [{"stream": {"app": "a"}, "values": [[now_ns().to_string(), "a line"]]}]});
    let headers = [("Content-Type", "application/json"), ("X-Scope-OrgID", ODD_TENANT)];
    node.http.post("/loki/api/v1/push", &headers, push.to_string().into_bytes()).await.success().unwrap();
    let silent = format!("http://{}", own_address());
    let named = format!("admin --url {} may-stop ", node.url);
    for (url, line, quote, word, expected) in [
        (&node.url, "query ", "", "tr", &["traceql"][..]),
        (&node.url, "dev ", "", "--de", &["--demo"]),
        (&node.url, "tail x --tenant ", "", "dem", &["demo"]),
        (&node.url, "tail x --tenant=", "", "it", &[ODD_TENANT]),
        (&node.url, "admin ledger --tenant ", "'", "it", &[ODD_TENANT]),
        (&node.url, "admin ledger --tenant ", "\"", "it", &[ODD_TENANT]),
        (&node.url, "query promql --tenant demo ", "'", "max(container_m", &["max(container_memory_working_set_bytes"]),
        (&node.url, "admin drain ", "", "n", &["node-1"]),
        (&silent, &named, "", "n", &["node-1"]),
        (&silent, "admin may-stop ", "", "n", &[]),
    ] {
        // A busy machine may miss the short time limit of a completion.
        until(line, PATIENCE, || {
            let found = completed(url, line, quote, word);
            std::future::ready(if found == expected { Ok(()) } else { Err(format!("{found:?}")) })
        })
        .await;
    }
}
