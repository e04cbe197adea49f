//! A Compose project whose files are mounted into its tasks.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;

use skep_testkit::database::{self, IMAGE};
use skep_testkit::{Cluster, Host, Output, eventually};

use super::compose::start_with_own_project;
use super::{containers, docker, skep};
use crate::command_line::words;

const FILE: &str = "version: '2.4'
services:
  app:
    image: IMAGE
    command: /scripts/run
    stop_signal: TERM
    environment: ['TEXT={{ title }}']
    volumes: ['./scripts:/scripts:ro', './state:/state', './conf:/conf', /anonymous]
  db:
    image: IMAGE
    command: sleep 10000
    stop_signal: KILL
    volumes: ['./db.conf:/db.conf:ro', /data]
  once:
    image: IMAGE
    command: sh -c 'test -x /scripts/run'
    volumes: ['./scripts:/scripts:ro']
";

#[test]
fn project_files_roll_out_and_written_data_stays_in_place() {
    roll_out("in-place", "project/state");
}

#[test]
fn project_files_roll_out_and_written_data_stays_in_a_copy() {
    roll_out("copy", "./state stays as it is");
}

fn roll_out(files: &str, warning: &str) {
    let builder = Cluster::standard().started_by(start_with_own_project);
    let cluster = builder.start(env!("CARGO_BIN_EXE_skep")).unwrap();
    database::import(&cluster).unwrap();
    let (manager, project) = (&cluster.hosts[0], cluster.dir().join("project"));
    let (file, script) = (project.join("compose.yml"), project.join("scripts/run"));
    fs::create_dir_all(project.join("scripts")).unwrap();
    fs::write(&file, FILE.replace("IMAGE", IMAGE)).unwrap();
    fs::write(project.join("db.conf"), "text").unwrap();
    fs::write(project.join("conf"), "good").unwrap();
    let deploy = |revision: u32, state: &str| {
        let text = format!(
            "#!/bin/sh\ntrap 'exit 0' TERM\nprintf {revision} >>/state\nprintf {revision} >>/anonymous/log\nsleep 10000 &\nwait\n"
        );
        fs::write(&script, text).unwrap();
        fs::set_permissions(&script, fs::Permissions::from_mode(0o755)).unwrap();
        fs::write(project.join("state"), state).unwrap();
        let line = format!("stack deploy --files {files} -c {} shop", file.display());
        let output = manager.skep(&crate::command_line::words(&line));
        // A copy that cannot be synced fails the release.
        let has_conflict = files == "copy" && !state.is_empty();
        assert_eq!(output.code != 0, has_conflict, "{output:?}");
    };
    let await_app = |expected: &str| {
        eventually(&format!("the application has {expected}"), || {
            let mut hosts = cluster.hosts.iter();
            let found = hosts.find_map(|it| Some((it, containers(it, "shop_app").pop()?)));
            let (host, id) = found.ok_or_else(|| "no container".to_owned())?;
            let show = "echo $(cat /state) $(cat /anonymous/log) $TEXT";
            let seen = host.docker(&["exec", &id, "sh", "-c", show]).stdout;
            (seen.trim() == expected).then_some((host, id)).ok_or(seen)
        })
    };

    deploy(1, "");
    await_app("1 1 {{ title }}");
    let assert_warned = || {
        let errors = docker(
            manager,
            "service ps --no-trunc --format {{.Error}} shop_app",
        );
        assert!(errors.contains(warning), "{errors}");
    };
    let state = if files == "copy" { "" } else { "replaced" };
    deploy(2, state);
    let (host, id) = await_app("12 12 {{ title }}");
    if files != "copy" {
        assert_warned();
    }
    deploy(2, state);
    assert_eq!(await_app("12 12 {{ title }}").1, id);

    // A hook that fails has the new files, and the running task keeps its own.
    fs::write(project.join("conf"), "bad").unwrap();
    fs::write(&script, "#!/bin/sh\nexit 1\n").unwrap();
    let hook = "    deploy: {labels: {skep.pre-deploy: /scripts/run}}\n  db:";
    fs::write(&file, FILE.replace("IMAGE", IMAGE).replace("  db:", hook)).unwrap();
    let path = file.display().to_string();
    manager
        .skep(&["stack", "deploy", "--atomic", "-c", &path, "shop"])
        .refused();
    let kept = docker(host, &format!("exec {id} cat /scripts/run /conf"));
    assert!(
        kept.contains("printf 2") && kept.ends_with("good"),
        "{kept}"
    );

    let other = cluster
        .hosts
        .iter()
        .find(|it| containers(it, "shop_db").is_empty())
        .unwrap();
    skep(manager, &format!("service move shop_db {}", other.name));
    assert_eq!(containers(other, "shop_db").len(), 1);

    // It exits with 0, as in a reboot.
    docker(host, &format!("stop {id}"));
    await_app("122 122 {{ title }}");
    let states = docker(manager, "service ps --format {{.CurrentState}} shop_once");
    let completed = states.lines().map(|it| it.starts_with("Complete"));
    assert_eq!(Vec::from_iter(completed), [true; 2], "{states}");

    if files == "copy" {
        fs::write(&file, FILE.replace("IMAGE", IMAGE)).unwrap();
        deploy(3, "replaced");
        await_app("1223 1223 {{ title }}");
        assert_warned();
    }
}

pub(super) const ON_HOST2: &str = "placement: {constraints: [node.hostname == host2]}";

/// Deploys a service with this mount and these `deploy` keys. `content` is that of `./conf/app`.
pub(super) fn deploy_with_conf(
    cluster: &Cluster,
    mount: &str,
    keys: &str,
    content: &str,
) -> Output {
    let project = cluster.dir().join("project");
    fs::create_dir_all(project.join("conf")).unwrap();
    fs::write(project.join("conf/app"), content).unwrap();
    let text = format!(
        "services:
  app:
    image: {IMAGE}
    command: sh -c 'test \"$$(cat /conf/app)\" != invalid && sleep 10000'
    stop_signal: KILL
    volumes: ['{mount}']
    deploy: {{{keys}}}
"
    );
    let file = project.join("compose.yml").display().to_string();
    fs::write(&file, text).unwrap();
    cluster.hosts[0].skep(&words(&format!(
        "stack deploy --detach=false --files in-place -c {file} shop"
    )))
}

pub(super) fn in_app(host: &Host, script: &str) -> Output {
    host.docker(&["exec", &containers(host, "shop_app")[0], "sh", "-c", script])
}

pub(super) fn mounted_conf(host: &Host) -> String {
    docker(
        host,
        &format!("exec {} cat /conf/app", containers(host, "shop_app")[0]),
    )
}

#[test]
fn a_rollback_on_the_node_that_has_the_project_restores_its_files_or_fails() {
    let cluster = Cluster::standard()
        .start(env!("CARGO_BIN_EXE_skep"))
        .unwrap();
    database::import(&cluster).unwrap();
    let (manager, original) = (&cluster.hosts[0], cluster.dir().join("project/conf/app"));
    deploy_with_conf(&cluster, "./conf:/conf:ro", ON_HOST2, "good").ok();
    for rollback in ["stack rollback shop", "service rollback -q shop_app"] {
        deploy_with_conf(&cluster, "./conf:/conf:ro", ON_HOST2, rollback).ok();
        assert_eq!(mounted_conf(&cluster.hosts[1]), rollback);
        fs::write(&original, "edited").unwrap();
        assert_eq!(mounted_conf(&cluster.hosts[1]), "edited");
        skep(manager, rollback);
        assert_eq!(mounted_conf(&cluster.hosts[1]), "good");
        assert_eq!(fs::read_to_string(&original).unwrap(), "edited");
    }

    for content in ["old", "new"] {
        deploy_with_conf(&cluster, "./conf/app:/conf/app", ON_HOST2, content).ok();
        // With the edit, the file may be configuration or data.
        in_app(&cluster.hosts[1], "printf + >>/conf/app").ok();
    }
    let error = manager.skep(&["stack", "rollback", "shop"]).refused();
    assert!(
        error.contains("conf/app") && error.contains("incomplete"),
        "{error}"
    );
    assert_eq!(fs::read_to_string(&original).unwrap(), "new+");
    let history = skep(manager, "stack history shop");
    let newest = history.lines().find(|it| it.contains("rollback to"));
    assert!(newest.unwrap().contains("failed"), "{history}");
    assert!(history.contains("succeeded, rollback failed"), "{history}");
}

#[test]
fn a_rollback_starts_a_service_that_fails_with_an_edited_writable_file() {
    let cluster = Cluster::standard()
        .start(env!("CARGO_BIN_EXE_skep"))
        .unwrap();
    database::import(&cluster).unwrap();
    let (host, original) = (&cluster.hosts[1], cluster.dir().join("project/conf/app"));
    let open_for_writing = || in_app(host, "exec 4<>/conf/app");
    for update in [
        "order: stop-first",
        "order: start-first",
        "failure_action: rollback",
    ] {
        let keys = format!("{ON_HOST2}, update_config: {{{update}}}");
        deploy_with_conf(&cluster, "./conf/app:/conf/app", &keys, "good").ok();
        open_for_writing().ok();
        deploy_with_conf(&cluster, "./conf/app:/conf/app", &keys, "invalid").refused();
        let output = cluster.hosts[0].skep(&["stack", "rollback", "shop"]);
        assert!(
            output.stderr.contains("conf/app instead of"),
            "{update}: {output:?}"
        );
        output.ok();
        assert_eq!(mounted_conf(host), "good", "{update}");
        open_for_writing().ok();
        assert_eq!(fs::read_to_string(&original).unwrap(), "invalid");
    }
}

#[test]
fn what_a_container_writes_to_a_restored_file_returns_to_the_project() {
    let cluster = Cluster::standard()
        .start(env!("CARGO_BIN_EXE_skep"))
        .unwrap();
    database::import(&cluster).unwrap();
    let (manager, host) = (&cluster.hosts[0], &cluster.hosts[1]);
    let deploy = |content| deploy_with_conf(&cluster, "./conf/app:/conf/app", ON_HOST2, content);
    deploy("old").ok();
    deploy("edited").ok();
    skep(manager, "stack rollback shop");
    in_app(host, "printf + >>/conf/app").ok();
    skep(manager, "service update -q --force shop_app");
    assert_eq!(mounted_conf(host), "old+");

    let warning = deploy("edited again").refused();
    assert_eq!(mounted_conf(host), "old+");
    let saved = warning
        .split([' ', ')'])
        .find(|it| it.contains("app.edited-"));
    assert_eq!(
        fs::read_to_string(saved.expect(&warning)).unwrap(),
        "edited again"
    );
    in_app(host, "printf + >>/conf/app").ok();
    let original = cluster.dir().join("project/conf/app");
    assert_eq!(fs::read_to_string(&original).unwrap(), "old++");
    fs::rename(saved.unwrap(), original).unwrap();
    deploy("edited again").ok();
    assert_eq!(mounted_conf(host), "edited again");
}

#[test]
fn a_rollback_tells_configuration_from_data_across_restarts_of_the_daemon() {
    let mut cluster = Cluster::standard()
        .start(env!("CARGO_BIN_EXE_skep"))
        .unwrap();
    database::import(&cluster).unwrap();
    let project = cluster.dir().join("project");
    fs::create_dir_all(&project).unwrap();
    fs::write(project.join("rows"), "1").unwrap();
    let mounts = "./conf/app:/conf/app', './rows:/rows";
    deploy_with_conf(&cluster, mounts, ON_HOST2, "good").ok();
    let restart = |cluster: &mut Cluster| {
        cluster.hosts[1].kill();
        cluster.hosts[1].start().unwrap();
        // The node has taken over its tasks when it starts another.
        let job = format!(
            "service create -q --mode replicated-job --constraint node.hostname==host2 {IMAGE} true"
        );
        skep(&cluster.hosts[0], &job);
    };
    in_app(&cluster.hosts[1], "printf + >>/conf/app").ok();
    restart(&mut cluster);
    restart(&mut cluster);
    in_app(&cluster.hosts[1], "printf 2 >>/rows").ok();
    // As git does, the edit replaces the file.
    fs::remove_file(project.join("conf/app")).unwrap();
    deploy_with_conf(&cluster, mounts, ON_HOST2, "invalid").refused();
    skep(&cluster.hosts[0], "stack rollback shop");
    let script = "printf 3 >>/rows && cat /conf/app /rows";
    assert_eq!(in_app(&cluster.hosts[1], script).stdout, "good+123");
    restart(&mut cluster);
    skep(&cluster.hosts[0], "service update -q --force shop_app");
    assert_eq!(in_app(&cluster.hosts[1], script).stdout, "good+1233");
}

#[test]
fn a_rollback_restores_the_files_of_tasks_that_the_failed_update_has_not_replaced() {
    let cluster = Cluster::standard()
        .start(env!("CARGO_BIN_EXE_skep"))
        .unwrap();
    database::import(&cluster).unwrap();
    deploy_with_conf(&cluster, "./conf:/conf:ro", "mode: global", "good").ok();
    deploy_with_conf(&cluster, "./conf:/conf:ro", "mode: global", "invalid").refused();
    skep(&cluster.hosts[0], "stack rollback shop");
    for host in &cluster.hosts {
        assert_eq!(mounted_conf(host), "good", "{}", host.name);
    }
}

#[test]
fn the_doctor_reports_files_that_could_not_be_restored_after_a_hook() {
    let builder = Cluster::standard().started_by(start_with_own_project);
    let cluster = builder.start(env!("CARGO_BIN_EXE_skep")).unwrap();
    database::import(&cluster).unwrap();
    deploy_with_conf(&cluster, "./conf:/conf", ON_HOST2, "good").ok();
    // It takes the name of the copy's temporary file, and then fails.
    let hook = "labels: {skep.pre-deploy: mkdir /conf/.skep-project-file /conf}";
    deploy_with_conf(
        &cluster,
        "./conf:/conf",
        &format!("{ON_HOST2}, {hook}"),
        "bad",
    )
    .refused();
    assert_eq!(mounted_conf(&cluster.hosts[1]), "bad");
    eventually("the doctor names the path", || {
        let report = cluster.hosts[0].skep(&["swarm", "doctor"]).stdout;
        let is_named = report.contains("project/conf may have the files of a failed hook");
        is_named.then_some(()).ok_or(report)
    });
}

#[test]
fn writes_of_a_container_survive_a_replacing_editor_and_a_deployment_by_docker() {
    let cluster = Cluster::standard()
        .start(env!("CARGO_BIN_EXE_skep"))
        .unwrap();
    database::import(&cluster).unwrap();
    let (manager, host) = (&cluster.hosts[0], &cluster.hosts[1]);
    let original = cluster.dir().join("project/conf/app");
    let deploy = |content| deploy_with_conf(&cluster, "./conf/app:/conf/app", ON_HOST2, content);
    deploy("old").ok();
    fs::remove_file(&original).unwrap();
    fs::write(&original, "new").unwrap();
    in_app(host, "printf + >>/conf/app").ok();
    let output = deploy("new");
    assert!(output.stderr.contains("app.replaced-1"), "{output:?}");
    output.ok();
    let saved = original.with_extension("replaced-1");
    assert_eq!(fs::read_to_string(saved).unwrap(), "old+");

    skep(manager, "stack rollback shop");
    in_app(host, "printf + >>/conf/app").ok();
    let file = cluster.dir().join("project/compose.yml");
    docker(manager, &format!("stack deploy -c {} shop", file.display()));
    eventually("the new task reports the saved edit", || {
        let errors = docker(
            manager,
            "service ps --no-trunc --format {{.Error}} shop_app",
        );
        errors.contains("app.edited-").then_some(()).ok_or(errors)
    });
    assert_eq!(mounted_conf(host), "old++");
    assert_eq!(fs::read_to_string(&original).unwrap(), "old++");
}

#[test]
fn a_write_to_a_replaced_file_that_cannot_be_saved_is_reported() {
    let cluster = Cluster::standard()
        .start(env!("CARGO_BIN_EXE_skep"))
        .unwrap();
    database::import(&cluster).unwrap();
    let original = cluster.dir().join("project/conf/app");
    let deploy = |content| deploy_with_conf(&cluster, "./conf/app:/conf/app", ON_HOST2, content);
    let await_doctor = |is_expected: bool| {
        eventually("the doctor reports it while the task runs", || {
            let report = cluster.hosts[0].skep(&["swarm", "doctor"]).stdout;
            (report.contains("conf/app was replaced") == is_expected)
                .then_some(())
                .ok_or(report)
        });
    };
    deploy("old").ok();
    fs::remove_file(&original).unwrap();
    fs::write(&original, "new").unwrap();
    in_app(&cluster.hosts[1], "busybox seq 300000 >>/conf/app").ok();
    await_doctor(true);
    let output = deploy("new");
    assert!(output.stderr.contains("could not be saved"), "{output:?}");
    await_doctor(false);
}
