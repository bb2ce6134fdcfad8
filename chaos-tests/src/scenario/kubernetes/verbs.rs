//! The commands of Kubernetes and Helm are safe with no command of Trine before them.
use std::time::Duration;

use super::TEST_VALUES;
use super::anonymous::Anonymous;
use super::load::{HOST, Load, Tokens};
use super::shell::Shell;
use crate::error::Result;
use crate::scenario::check::require;
use crate::wait;

/// Saves the manual's values for production.
const READ_MANUAL: &str = r#"awk '/^## Protect the ports/ {found = 1} inside && /^```/ {exit} inside; found && /^```yaml/ {inside = 1}' \
    "$ROOT/docs/operations/helm.md" >production.yaml"#;
const RULES: &str =
    r#"--set-json 'prometheus.rules={"a.yml": "groups: [{name: a, rules: [{record: one, expr: vector(1)}]}]"}'"#;
const DRAIN: &str = "machine=$(kubectl get pod trine-1 -o jsonpath={.spec.nodeName})
    kubectl drain $machine
    kubectl uncordon $machine";
/// The founder is the hardest case, because it must not found a second cluster.
const LOSE_VOLUME: &str = "kubectl delete pvc data-trine-0 --wait=false; kubectl delete pod trine-0";

pub(super) async fn play(shell: &Shell) -> Result<()> {
    let anonymous = Anonymous::start(&shell.state);
    let release = format!(r#"trine "$CHART" {TEST_VALUES} -f production.yaml {RULES} --set image.tag=new"#);
    shell.run(READ_MANUAL).await?;
    let admin = make_secrets(shell).await?;
    shell.timed("helm install", &format!("helm4 install {release} --wait")).await?;
    let ingest = shell.admin("token create agents --scope ingest --tenant default").await?;
    let read = shell.admin("token create grafana --scope read --tenant default").await?;
    let mut load = Load::connect(shell, Some(&Tokens { ingest, read, admin })).await?;

    load.step("kubectl rollout restart", 3, "kubectl rollout restart statefulset/trine").await?;
    load.step("kubectl scale to 5", 5, "kubectl scale statefulset/trine --replicas=5").await?;
    load.step("kubectl scale to 3", 3, "kubectl scale statefulset/trine --replicas=3").await?;
    load.step("helm upgrade to 5, old volumes", 5, &format!("helm4 upgrade {release} --set replicaCount=5")).await?;
    load.step("helm rollback to 3", 3, "helm4 rollback trine 1").await?;
    load.step("kubectl drain", 3, DRAIN).await?;
    load.fault("delete a pod with its volume", 3, LOSE_VOLUME).await?;
    load.check_data().await?;
    let recorded = load.ask("/api/v1/query?query=one").await?;
    require(recorded["data"]["result"][0]["value"][1] == "1", "the chart's rules run", recorded)?;
    shell.end_all_pods("helm uninstall", "helm4 uninstall trine").await?;
    anonymous.finish().await?;
    load.finish()
}

pub(super) async fn use_old_volume(shell: &Shell) -> Result<()> {
    let install = format!(r#"helm4 install trine "$CHART" {TEST_VALUES} --set image.tag=new --wait"#);
    shell.timed("helm install", &install).await?;
    let mut load = Load::connect(shell, None).await?;

    load.step("kubectl scale to 4", 4, "kubectl scale statefulset/trine --replicas=4").await?;
    load.step("kubectl scale to 3", 3, "kubectl scale statefulset/trine --replicas=3").await?;
    // The cluster does the same by itself after ten minutes.
    wait::until("the node to count as dead", Duration::from_secs(60), || async {
        shell.admin("remove-node trine-3").await.map_err(|error| error.to_string())
    })
    .await?;
    load.step("kubectl scale to 4, old volume", 4, "kubectl scale statefulset/trine --replicas=4").await?;
    load.check_data().await?;
    load.finish()
}

/// Returns the first token.
async fn make_secrets(shell: &Shell) -> Result<String> {
    let token = format!("{:032x}", rand::random::<u128>());
    let script = format!(
        r#". "$ROOT/chaos-tests/kubernetes/common.sh"
        make_certificate tls /CN=trine DNS:{HOST}
        kubectl create secret generic trine-tls --from-file={{tls.crt,tls.key,ca.crt}}
        kubectl create secret generic trine-token --from-literal=token={token}"#
    );
    shell.run(&script).await.map(|_| token)
}
