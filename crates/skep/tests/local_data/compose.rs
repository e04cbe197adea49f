//! Shared volumes and project directories of Compose files.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;

use skep_testkit::database::{self, IMAGE, SERVICE};
use skep_testkit::{Cluster, Host};

use super::{
    HOST4, add_load, assert_rows_on, await_containers, await_problem, containers, docker, skep,
    start,
};

/// Starts the daemon in a mount namespace where the lab's folder `project` is the host's own folder of that name.
/// A second daemon would not see the mounts of the first.
pub fn start_with_own_project(host: &mut Host, flags: &[&str]) -> anyhow::Result<()> {
    let (own, shared) = (host.dir.join("project"), host.dir.with_file_name("project"));
    fs::create_dir_all(&own)?;
    fs::create_dir_all(&shared)?;
    let script = format!(
        "#!/bin/sh\nexec unshare --mount sh -c 'mount --bind {own:?} {shared:?} && exec \"$0\" \"$@\"' {:?} \"$@\"\n",
        host.program
    );
    let wrapper = host.dir.join("start");
    fs::write(&wrapper, script)?;
    fs::set_permissions(&wrapper, fs::Permissions::from_mode(0o755))?;
    let program = std::mem::replace(&mut host.program, wrapper);
    let started = host.start_with(flags);
    host.program = program;
    started
}

/// Deploys the database and another service with these sources at `/data`. A new revision restarts both.
fn deploy(cluster: &Cluster, [db, other]: [&str; 2], revision: u32) {
    let binds = database::binds().join(", ");
    let text = format!(
        "services:
  db:
    image: {IMAGE}
    environment: [REVISION={revision}]
    volumes: ['{db}:/data', {binds}]
    ports: [{{target: 5432, published: 5432, mode: host}}]
  other:
    image: {IMAGE}
    command: sleep 10000{revision}
    stop_signal: KILL
    volumes: ['{other}:/data']
volumes: {{shared: {{}}}}
"
    );
    let file = cluster.dir().join("project/compose.yml");
    fs::create_dir_all(file.parent().unwrap()).unwrap();
    fs::write(&file, text).unwrap();
    let line = format!("stack deploy --detach=false -c {} shop", file.display());
    skep(&cluster.hosts[0], &line);
}

#[test]
fn services_that_share_a_volume_run_and_move_together() {
    let (cluster, writers) = start(Cluster::standard());
    let manager = &cluster.hosts[0];
    let assert_both_on = |index: usize| {
        assert_rows_on(&cluster, &writers, index);
        await_containers(&cluster.hosts[index], "shop_other", 1);
    };
    deploy(&cluster, ["shared"; 2], 1);
    let source = writers.await_host();
    assert_both_on(source);

    let target = (source + 1) % cluster.hosts.len();
    add_load(&cluster, target);
    let line = format!("service move shop_other {}", cluster.hosts[target].name);
    writers.await_restart(|| drop(skep(manager, &line)));
    assert_both_on(target);
    assert!(containers(&cluster.hosts[source], "shop_other").is_empty());

    writers.await_restart(|| deploy(&cluster, ["shared"; 2], 2));
    assert_both_on(target);
}

#[test]
fn a_project_directory_holds_its_task_and_exists_on_one_node() {
    const SOURCES: [&str; 2] = ["./existing", "./new"];
    let (cluster, writers) = start(Cluster::standard().started_by(start_with_own_project));
    let (manager, host) = (&cluster.hosts[0], &cluster.hosts[HOST4]);
    fs::create_dir(host.dir.join("project/existing")).unwrap();
    fs::write(host.dir.join("project/existing/file"), "text").unwrap();
    add_load(&cluster, HOST4);

    deploy(&cluster, SOURCES, 1);
    writers.await_restart(|| deploy(&cluster, SOURCES, 2));
    assert_rows_on(&cluster, &writers, HOST4);

    let before = containers(host, SERVICE);
    let refusal = manager
        .skep(&["service", "move", SERVICE, "host5"])
        .refused();
    assert!(refusal.contains("project/existing"), "{refusal}");
    docker(manager, "node update --availability drain host4");
    let failure = manager
        .skep(&["node", "update", "--availability=drain", "host4"])
        .refused();
    assert!(
        failure.contains("project/existing") && failure.contains("has not moved"),
        "{failure}"
    );
    await_problem(manager, &[SERVICE, "project/existing", "host4"]);
    assert_rows_on(&cluster, &writers, HOST4);
    assert_eq!(containers(host, SERVICE), before);
    for source in SOURCES {
        let paths = cluster
            .hosts
            .iter()
            .map(|it| it.dir.join("project").join(source));
        assert_eq!(paths.filter(|it| it.exists()).count(), 1, "{source}");
    }
}
