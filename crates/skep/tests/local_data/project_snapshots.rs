//! Rollbacks of a Compose project to a deployment by Docker's CLI.

use std::fs;

use skep_testkit::{Cluster, ClusterBuilder, Output, database, eventually};

use super::compose::start_with_own_project;
use super::project_files::{ON_HOST2, deploy_with_conf, in_app, mounted_conf};
use super::{add_load, await_containers, containers, docker, skep};

fn edit_and_command(cluster: &Cluster, content: &str, flags: &str) -> String {
    let project = cluster.dir().join("project");
    fs::write(project.join("conf/app"), content).unwrap();
    format!(
        "stack deploy {flags} -c {}/compose.yml shop",
        project.display()
    )
}

fn deploy(cluster: &Cluster, content: &str, flag: &str) -> Output {
    let command = edit_and_command(cluster, content, &format!("--dialect compose {flag}"));
    cluster.hosts[0].skep(&Vec::from_iter(command.split(' ')))
}

/// Returns the containers afterwards.
fn deploy_with_docker(cluster: &Cluster, content: &str) -> Vec<String> {
    docker(
        &cluster.hosts[0],
        &edit_and_command(cluster, content, "--detach"),
    );
    skep(&cluster.hosts[0], "service update -q shop_app");
    containers(&cluster.hosts[1], "shop_app")
}

/// skep has deployed `first`, and Docker's CLI `second`.
fn after_both_clients(builder: ClusterBuilder, mount: &str, keys: &str) -> Cluster {
    let cluster = builder.start(env!("CARGO_BIN_EXE_skep")).unwrap();
    database::import(&cluster).unwrap();
    deploy_with_conf(&cluster, mount, keys, "first").ok();
    let running = deploy_with_docker(&cluster, "second");
    assert_eq!(deploy_with_docker(&cluster, "second"), running);
    cluster
}

fn roll_back_a_bad_edit(cluster: &Cluster) {
    let error = deploy(cluster, "invalid", "--atomic").refused();
    assert!(error.contains("It was rolled back."), "{error}");
    let original = cluster.dir().join("project/conf/app");
    assert_eq!(fs::read_to_string(original).unwrap(), "invalid");
}

#[test]
fn a_writable_file_is_restored_with_the_writes_of_its_container() {
    let cluster = after_both_clients(Cluster::standard(), "./conf/app:/conf/app", ON_HOST2);
    let (manager, host) = (&cluster.hosts[0], &cluster.hosts[1]);
    in_app(host, "printf + >>/conf/app").ok();
    roll_back_a_bad_edit(&cluster);
    assert_eq!(mounted_conf(host), "second+");
    skep(manager, "service update -q --force shop_app");
    assert_eq!(mounted_conf(host), "second+");

    deploy(&cluster, "good", "--atomic").ok();
    assert_eq!(mounted_conf(host), "good");
    let labels = docker(
        manager,
        "service inspect --format {{.Spec.Labels}} shop_app",
    );
    assert!(labels.contains("skep.compose:true"), "{labels}");
}

#[test]
fn a_read_only_directory_is_restored_until_dockers_next_deployment() {
    let keys = format!("{ON_HOST2}, update_config: {{failure_action: rollback}}");
    let cluster = after_both_clients(Cluster::standard(), "./conf:/conf:ro", &keys);
    let (manager, host) = (&cluster.hosts[0], &cluster.hosts[1]);
    deploy(&cluster, "invalid", "--detach=false").refused();
    eventually("the service has rolled itself back", || {
        let state = docker(
            manager,
            "service inspect --format {{.UpdateStatus.State}} shop_app",
        );
        state
            .contains("rollback_completed")
            .then_some(())
            .ok_or(state)
    });
    assert_eq!(mounted_conf(host), "second");

    deploy_with_docker(&cluster, "third");
    assert_eq!(mounted_conf(host), "third");
    deploy(&cluster, "fourth", "--detach=false").ok();
    skep(manager, "service rollback -q shop_app");
    assert_eq!(mounted_conf(host), "third");
}

#[test]
fn a_copy_on_another_machine_is_restored_beside_its_data() {
    let builder = Cluster::standard().started_by(start_with_own_project);
    let cluster = after_both_clients(builder, "./conf:/conf", ON_HOST2);
    in_app(&cluster.hosts[1], "printf 1 >/conf/rows").ok();
    roll_back_a_bad_edit(&cluster);
    // Docker's CLI has not copied its version.
    assert_eq!(
        in_app(&cluster.hosts[1], "cat /conf/app /conf/rows").stdout,
        "first1"
    );
}

#[test]
fn tasks_stay_with_their_snapshot_and_a_rollback_without_one_fails() {
    let cluster = after_both_clients(Cluster::standard(), "./conf:/conf:ro", "replicas: 1");
    let manager = &cluster.hosts[0];
    let index = cluster
        .hosts
        .iter()
        .position(|it| !containers(it, "shop_app").is_empty())
        .unwrap();
    let host = &cluster.hosts[index];
    add_load(&cluster, index);
    roll_back_a_bad_edit(&cluster);
    assert_eq!(mounted_conf(host), "second");

    let file = cluster.dir().join("project/compose.yml");
    let elsewhere = format!(
        "placement: {{constraints: [node.hostname != {}]}}",
        host.name
    );
    fs::write(
        &file,
        fs::read_to_string(&file)
            .unwrap()
            .replace("replicas: 1", &elsewhere),
    )
    .unwrap();
    roll_back_a_bad_edit(&cluster);
    assert_eq!(mounted_conf(host), "second");

    skep(
        manager,
        &format!("node update --availability pause {}", host.name),
    );
    let error = deploy(&cluster, "invalid", "--atomic").refused();
    assert!(error.contains("has no snapshot"), "{error}");
    assert!(!error.contains("It was rolled back."), "{error}");
}

#[test]
fn a_rollback_restores_the_files_of_the_last_stable_task() {
    let cluster = after_both_clients(Cluster::standard(), "./conf:/conf:ro", ON_HOST2);
    let host = &cluster.hosts[1];
    let restart_with = |content| {
        fs::write(cluster.dir().join("project/conf/app"), content).unwrap();
        docker(host, &format!("kill {}", containers(host, "shop_app")[0]));
    };
    restart_with("third");
    await_containers(host, "shop_app", 1);
    in_app(host, "sleep 8").ok();
    restart_with("invalid");
    eventually("a task has failed with the edit", || {
        let tasks = docker(&cluster.hosts[0], "service ps --no-trunc shop_app");
        tasks
            .contains("non-zero exit (1)")
            .then_some(())
            .ok_or(tasks)
    });
    // A stack's rollback would skip Docker's deployment, because that is no longer running.
    deploy(&cluster, "invalid", "--detach=false").refused();
    skep(&cluster.hosts[0], "service rollback -q shop_app");
    assert_eq!(mounted_conf(host), "third");
}

#[test]
fn an_edit_in_a_writable_directory_is_rolled_back_beside_its_data() {
    let cluster = after_both_clients(Cluster::standard(), "./conf:/conf", ON_HOST2);
    let (manager, host) = (&cluster.hosts[0], &cluster.hosts[1]);
    in_app(host, "printf 1 >/conf/rows").ok();
    roll_back_a_bad_edit(&cluster);
    assert_eq!(mounted_conf(host), "second");
    in_app(host, "printf 2 >>/conf/rows && ! touch /conf/app").ok();

    deploy(&cluster, "third", "--atomic").ok();
    in_app(host, "printf 3 >>/conf/rows").ok();
    deploy(&cluster, "fourth", "--atomic").ok();
    assert_eq!(mounted_conf(host), "fourth");
    skep(manager, "stack rollback shop");
    assert_eq!(in_app(host, "cat /conf/app /conf/rows").stdout, "third123");
}

#[test]
fn the_doctor_reports_what_cannot_be_saved_for_a_rollback() {
    let cluster = after_both_clients(Cluster::standard(), "./conf/app:/conf/app", ON_HOST2);
    let (manager, host) = (&cluster.hosts[0], &cluster.hosts[1]);
    let restart_and_expect = |has_problem| {
        skep(manager, "service update -q --force shop_app");
        eventually("the doctor is up to date", || {
            let report = manager.skep(&["swarm", "doctor"]).stdout;
            (report.contains("cannot be saved for a rollback") == has_problem)
                .then_some(())
                .ok_or(report)
        });
    };
    let root = docker(host, "info --format {{.DockerRootDir}}");
    for name in ["project-snapshots", "project-files"] {
        let dir = format!("{}/{name}", root.trim());
        fs::rename(&dir, format!("{dir}.old")).unwrap();
        fs::write(&dir, "").unwrap();
        fs::write(cluster.dir().join("project/conf/app"), name).unwrap();
        restart_and_expect(true);
        fs::remove_file(&dir).unwrap();
        restart_and_expect(false);
    }
}
