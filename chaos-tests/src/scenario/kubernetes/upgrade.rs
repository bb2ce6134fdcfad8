//! A release of 0.3.0's chart is upgraded by a plain `helm upgrade`.
use trine_store::level::Level;

use super::TEST_VALUES;
use super::load::Load;
use super::shell::Shell;
use crate::error::Result;
use crate::scenario::check::require;

/// Commit of 0.3.0.
pub(super) const COMMIT: &str = "bf3cd5f";

pub(super) async fn play(shell: &Shell) -> Result<()> {
    let values = install_old(shell).await?;
    let mut load = Load::connect(shell, None).await?;

    load.step("0.3.0 alone", 3, "true").await?;
    load.step("helm upgrade", 3, &format!(r#"helm4 upgrade trine "$CHART" {values} --set image.tag=new"#)).await?;
    load.step("finalize", 3, "kubectl exec trine-0 -- trine admin upgrade finalize").await?;
    let upgrade = load.ask("/admin/v1/upgrade").await?;
    require(upgrade["level"] == Level::NEWEST.number(), "the upgrade ends at the newest level", &upgrade)?;
    load.check_data().await?;
    shell.end_all_pods("kubectl scale to 0", "kubectl scale statefulset/trine --replicas=0").await?;
    load.finish()
}

pub(super) async fn go_back(shell: &Shell) -> Result<()> {
    let values = install_old(shell).await?;
    let mut load = Load::connect(shell, None).await?;

    let upgrade = format!(r#"helm4 upgrade trine "$CHART" {values} --set image.tag=new,replicaCount=5"#);
    load.step("helm upgrade to 5", 5, &upgrade).await?;
    load.step("helm rollback to 3 of 0.3.0", 3, "helm4 rollback trine 1").await?;
    load.check_data().await?;
    load.finish()
}

/// Returns the values of the release, without the image.
async fn install_old(shell: &Shell) -> Result<String> {
    // A retention starts the Job, which Helm waits for. The new pods must take over the generated key.
    let values = format!("{TEST_VALUES} --set retention.logs=40d");
    shell.run(&format!(r#"git -C "$ROOT" archive {COMMIT} deploy/helm | tar -x"#)).await?;
    shell
        .timed("helm install of 0.3.0", &format!("helm4 install trine deploy/helm {values} --set image.tag=old --wait"))
        .await?;
    Ok(values)
}
