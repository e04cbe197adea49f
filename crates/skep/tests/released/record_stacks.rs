//! Records the archive of [`crate::released::stacks`] with a released program. Needs `gcc`.

use std::path::Path;

use skep_testkit::{ChildGuard, Cluster, Host, Lab, eventually};

use crate::command_line::words;
use crate::local_data::request_move;
use crate::released::features::{PASSWORD, await_primary, docker, skep};
use crate::released::kinds::await_kinds;
use crate::released::projects::{Client, PROJECTS, Projects};
use crate::released::record::{IMAGE, certify_for_a_century, images, keep_answers, pack};
use crate::released::stacks::{ANSWERS, await_swarm_backups, write_to_volume};
use crate::released::store::{await_task, get};

const KINDS: [&str; 12] = [
    "skep.data-claim",
    "skep.data-move",
    "skep.failures",
    "skep.held-back-images",
    "skep.kept-images",
    "skep.node-events",
    "skep.node-volume",
    "skep.path-search",
    "skep.release",
    "skep.release-specs",
    "skep.swarm-backup-state",
    "skep.volume-inventory",
];

pub fn record(program: &Path, archive: &str) {
    // Not the standard cluster: two hosts suffice for moves and replicas, and each one makes the archive larger.
    let mut cluster = Cluster::managers(1).workers(1).start(program).unwrap();
    let projects = Projects::mount(&cluster);
    images(&cluster);
    certify_for_a_century(&mut cluster, &[]);
    let manager = &cluster.hosts[0];
    swarm_backups(manager);
    create(
        manager,
        "crashed -d --restart-condition none",
        "/etc/hostname =3",
    );
    rolled_back_image(manager);
    synchronous_volume(&cluster);
    local_volumes(&cluster);
    unfinished_release(&projects, manager);
    project_after_dockers_deployment(&projects, &cluster);
    project_on_the_manager(&projects, manager);
    // Last, because the search for its directory is stored only for a minute.
    project_from_a_laptop(&projects, &cluster);
    await_kinds(manager, &KINDS, true);
    keep_answers(
        &cluster,
        ANSWERS.into_iter().chain(["/services", "/history"]),
    );
    pack(&mut cluster, archive, &["laptop", "projects"]);
}

fn create(manager: &Host, name_and_flags: &str, arguments: &str) {
    let timing = "--restart-delay 1s";
    skep(
        manager,
        &format!("service create -q {timing} --name {name_and_flags} {IMAGE} {arguments}"),
    );
}

/// A Compose file whose service `app` prints files.
fn compose_file(host: &str, mounts: &str, files: &str) -> String {
    format!(
        "services:
  app:
    image: {IMAGE}
    command: {files}
    volumes: [{mounts}]
    deploy:
      placement: {{constraints: [node.hostname == {host}]}}
      restart_policy: {{delay: 1s}}
      update_config: {{monitor: 1s}}"
    )
}

fn swarm_backups(manager: &Host) {
    let credentials = format!("RESTIC_PASSWORD={PASSWORD}\n");
    let secret = ["secret", "create", "keys", "-"];
    manager
        .docker_with_input(&secret, credentials.as_bytes())
        .ok();
    skep(
        manager,
        &format!(
            "swarm update --backup @yearly --backup-secret keys --backup-to {PROJECTS}/backups"
        ),
    );
    await_swarm_backups(1);
}

/// The tag has moved to an image that the service was rolled back from.
fn rolled_back_image(manager: &Host) {
    let tag = "127.0.0.1:1/moved:1";
    docker(manager, &format!("tag say {tag}"));
    skep(
        manager,
        &format!(
            "service create -q --name held --restart-delay 1s --constraint node.role==manager {tag}"
        ),
    );
    docker(manager, "create --name source say");
    docker(manager, &format!("commit source {tag}"));
    docker(manager, "rm source");
    skep(manager, "service update -q --force held");
    skep(manager, "service rollback -q held");
}

/// Its primary is the worker, so that the manager outlasts a failover.
fn synchronous_volume(lab: &Lab) {
    let manager = &lab.hosts[0];
    docker(
        manager,
        "volume create -d skep -o copies=2 -o size=32m -o sync=true notes",
    );
    create(
        manager,
        "db --constraint node.role==worker --mount source=notes,target=/n",
        "/n/file",
    );
    write_to_volume(await_primary(lab), "notes", "committed before");
}

/// The volume of `moved` has left the manager. That of `moving` is about to, and waits for the job `reader`.
fn local_volumes(lab: &Lab) {
    let manager = &lab.hosts[0];
    let worker = &lab.hosts[1];
    docker(manager, "node update --availability pause host2");
    for name in ["moved", "moving"] {
        let mount = format!("source={name},target=/v,volume-label=skep.backup.keep=3");
        create(manager, &format!("{name} --mount {mount}"), "/v/file");
        write_to_volume(manager, name, &format!("data of {name}"));
    }
    create(
        manager,
        "reader -d --mode replicated-job --mount source=moving,target=/v",
        "/v/file",
    );
    await_task(manager, "reader", "data of moving");
    docker(manager, "node update --availability active host2");
    skep(manager, "service move moved host2");
    await_task(worker, "moved", "data of moved");
    request_move(manager, "moving", worker);
    eventually("the move waits for the job", || {
        let data = get(manager, "/services/moving/data").to_string();
        data.contains("waiting for reader")
            .then_some(())
            .ok_or(data)
    });
}

/// Its second service waits for the first, which waits until a node has a label. Its client is gone.
fn unfinished_release(projects: &Projects, manager: &Host) {
    let file = format!(
        "services:
  first:
    image: {IMAGE}
    deploy:
      placement: {{constraints: [node.labels.ready == true]}}
      update_config: {{monitor: 1s}}
  second:
    image: {IMAGE}
    depends_on: {{first: {{condition: service_healthy}}}}
    deploy:
      update_config: {{monitor: 1s}}"
    );
    projects.write(Client::Manager, "unfinished/compose.yml", &file);
    let line = format!(
        "stack deploy --detach=false --wait-timeout 600000h -c {PROJECTS}/unfinished/compose.yml unfinished"
    );
    let mut deploy = manager.inside(manager.program.to_str().unwrap());
    deploy.env("DOCKER_HOST", manager.docker_host());
    let _client = ChildGuard(deploy.args(words(&line)).spawn().unwrap());
    eventually("the first service is created", || {
        let names = docker(manager, "service ls --format {{.Name}}");
        names
            .contains("unfinished_first")
            .then_some(())
            .ok_or(names)
    });
}

/// It is rolled back to a deployment by Docker's CLI, whose files are only in the node's snapshot.
fn project_after_dockers_deployment(projects: &Projects, lab: &Lab) {
    let manager = &lab.hosts[0];
    let worker = &lab.hosts[1];
    let write = |path, text: &str| projects.write(Client::Manager, path, text);
    let file = compose_file("host2", "'./conf:/conf:ro'", "/conf/app");
    write("mixed/compose.yml", &file);
    write("mixed/conf/app", "first by skep");
    projects.deploy(Client::Manager, manager, "mixed");
    write("mixed/conf/app", "by Docker");
    docker(
        manager,
        &format!("stack deploy --detach -c {PROJECTS}/mixed/compose.yml mixed"),
    );
    await_task(worker, "mixed_app", "by Docker");
    let snapshots = worker.data_root().join("project-snapshots");
    eventually("the snapshot is stable", || {
        let files = worker
            .run_client("find", &[snapshots.to_str().unwrap()])
            .stdout;
        files.contains("/stable").then_some(()).ok_or(files)
    });
    write("mixed/conf/app", "again by skep");
    projects.deploy(Client::Manager, manager, "mixed");
    skep(manager, "service rollback -q mixed_app");
    await_task(worker, "mixed_app", "by Docker");
}

/// It is rolled back, so its task has old versions of the files that the user has edited.
fn project_on_the_manager(projects: &Projects, manager: &Host) {
    let write = |path, text: &str| projects.write(Client::Manager, path, text);
    let mounts = "'./conf:/conf:ro', './settings:/settings', './data:/data'";
    let file = compose_file("host1", mounts, "/conf/app /settings /data/rows");
    write("local/compose.yml", &file);
    write("local/data/rows", "rows");
    for version in ["old", "edited"] {
        write("local/conf/app", &format!("{version} conf"));
        write("local/settings", &format!("{version} settings"));
        projects.deploy(Client::Manager, manager, "local");
    }
    skep(manager, "stack rollback local");
    await_task(manager, "local_app", "old conf\nold settings\nrows");
}

/// It has two releases. The worker has copies of its files, and data in its anonymous volume.
fn project_from_a_laptop(projects: &Projects, lab: &Lab) {
    let worker = &lab.hosts[1];
    let write = |path, text: &str| projects.write(Client::Laptop, path, text);
    let mounts = "'./conf:/conf:ro', './shared:/shared', /anonymous";
    let file = compose_file("host2", mounts, "/conf/app /shared/app /anonymous/file");
    write("remote/compose.yml", &file);
    for release in 1..=2 {
        write("remote/conf/app", &format!("conf {release}"));
        write("remote/shared/app", &format!("shared {release}"));
        projects.deploy(Client::Laptop, &lab.hosts[0], "remote");
    }
    let volume = docker(worker, "volume ls -q --filter name=remote_app");
    write_to_volume(worker, &volume, "anonymous");
}
