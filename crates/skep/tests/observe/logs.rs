//! The logs of services.

use skep_testkit::{Cluster, eventually, images};

use crate::command_line::checked::docker;

/// Docker's command line inspects the task of each line, and fails if it is not found.
#[test]
fn a_deleted_task_can_be_inspected_after_its_log_was_read() {
    let cluster = Cluster::standard()
        .start(env!("CARGO_BIN_EXE_skep"))
        .unwrap();
    let manager = &cluster.hosts[0];
    let image = images::busybox().unwrap();
    manager
        .docker_with_input(&["import", "-", "box"], &image)
        .ok();
    let flags = "-d --no-resolve-image --restart-condition none";
    docker(
        manager,
        &format!("service create {flags} --name web box busybox echo hello"),
    );
    eventually("the line is read", || {
        let log = manager.docker(&["service", "logs", "web"]).stdout;
        log.contains("hello").then_some(()).ok_or(log)
    });
    let task = manager.docker(&["service", "ps", "-q", "web"]).ok();
    docker(manager, "service rm web");
    eventually("the task is deleted", || {
        let tasks = manager.api("GET", "/tasks", None).unwrap().json();
        (tasks == serde_json::json!([]))
            .then_some(())
            .ok_or(tasks.to_string())
    });
    let inspected = manager.api("GET", &format!("/tasks/{task}"), None);
    assert_eq!(inspected.unwrap().json()["Slot"], 1);
}
