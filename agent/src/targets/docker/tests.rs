//! Docker's folders, as the test writes them.
use serde_json::json;

use super::super::Targets;
use super::super::tests::{NODE, labels, problem_with, until};
use super::*;
use crate::status::StatusBoard;

const ID: &str = "0123456789abcdef0123";

fn write_config(root: &Path, id: &str, config: &str) {
    std::fs::create_dir_all(root.join(id)).unwrap();
    std::fs::write(root.join(id).join("draft"), config).unwrap();
    std::fs::rename(root.join(id).join("draft"), root.join(id).join(CONFIG)).unwrap();
}

#[tokio::test]
async fn containers_have_their_names_and_projects() {
    let dir = tempfile::tempdir().unwrap();
    let root = dir.path().join("containers");
    let compose = json!({"com.docker.compose.project": "shop", "com.docker.compose.service": "web", "other": "x"});
    let config = json!({"ID": ID, "Name": "/shop-web-1", "Config": {"Env": ["A=b"], "Labels": compose}});
    write_config(&root, ID, &config.to_string());
    let targets = Targets::docker(dir.path(), &Host::new(NODE), &StatusBoard::default());
    let own = [("container", "shop-web-1"), ("compose_project", "shop"), ("compose_service", "web")];
    let expected = FileTarget {
        pattern: format!("{}/{ID}/{ID}-json.log", root.display()),
        labels: labels(&[&own[..], &[("job", "docker"), ("host", NODE)]].concat()),
        ..FileTarget::default()
    };
    assert_eq!(*until(&targets, |all| !all.is_empty()).await, [expected]);
    write_config(&root, "ff", r#"{"Name": "/plain", "Config": {"Labels": null}}"#);
    let found = until(&targets, |all| all.len() == 2).await;
    assert_eq!(found[1].labels, labels(&[("container", "plain"), ("job", "docker"), ("host", NODE)]));
}

#[test]
fn a_container_waits_for_its_name_follows_it_and_lingers() {
    let dir = tempfile::tempdir().unwrap();
    let (root, host, start) = (dir.path(), Host::new(NODE), Instant::now());
    let removed = Table::new(host.linger);
    let mut containers = Containers { folder: root.to_owned(), host: host.clone(), living: BTreeMap::new(), removed };
    let mut look = |now| {
        let Finding { targets, problems, waiting, .. } = containers.look(root, now);
        (targets.iter().map(|target| &*target.labels["container"]).collect::<Vec<_>>().join(" "), waiting, problems)
    };
    write_config(root, ID, r#"{"Name": "/sho"#);
    assert_eq!(look(start), (String::new(), 1, vec![]));
    let later = start + host.label_wait;
    let (names, waiting, problems) = look(later);
    assert_eq!((&*names, waiting), ("0123456789ab", 0));
    assert!(problems[0].contains("config.v2.json: EOF"), "{problems:?}");
    for (config, name) in [(r#"{"Name": "/web"}"#, "web"), ("", "web"), (r#"{"Name": "/renamed"}"#, "renamed")] {
        write_config(root, ID, config);
        assert_eq!(look(later), (name.to_owned(), 0, vec![]));
    }
    std::fs::remove_dir_all(root.join(ID)).unwrap();
    assert_eq!(look(later).0, "renamed");
    assert_eq!(look(later + host.linger).0, "");
}

#[tokio::test]
async fn a_missing_folder_is_named() {
    let (dir, board) = (tempfile::tempdir().unwrap(), StatusBoard::default());
    let _targets = Targets::docker(&dir.path().join("none"), &Host::new(NODE), &board);
    assert!(problem_with(&board, "--docker-dir").await.contains("none: No such file"));
}

#[tokio::test]
async fn a_container_with_another_logging_driver_is_named() {
    let (dir, board) = (tempfile::tempdir().unwrap(), StatusBoard::default());
    for (id, driver) in [("aa", "json-file"), ("bb", "local"), ("cc", "none")] {
        write_config(dir.path(), id, &json!({"Name": format!("/{id}-1")}).to_string());
        let config = json!({"LogConfig": {"Type": driver, "Config": {}}});
        std::fs::write(dir.path().join(id).join(HOST_CONFIG), config.to_string()).unwrap();
    }
    let _targets = Targets::docker(dir.path(), &Host::new(NODE), &board);
    let local = problem_with(&board, "\"bb-1\" is passed over").await;
    assert!(local.contains("\"local\"; read it with docker_sd_configs"), "{local}");
    assert!(problem_with(&board, "\"cc-1\"").await.ends_with("keeps no log of it"));
    assert_eq!(board.status().problems.len(), 2);
}
