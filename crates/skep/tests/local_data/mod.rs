//! Tasks stay with their local volumes and directories, or the volumes move with them.
//!
//! The service is PostgreSQL, whose acknowledged rows are checked. Its node has extra tasks, so that a scheduler that
//! ignored the data would choose another one.

mod beside_dockerd;
mod compose;
mod compose_updates;
mod full_disk;
mod kinds;
mod moves;
mod placement;
mod project_files;
mod project_snapshots;

use std::collections::BTreeSet;
use std::time::Duration;

use serde_json::json;
use skep_testkit::database::{self, IMAGE, Writers};
use skep_testkit::{Cluster, ClusterBuilder, Host, Output, eventually};

pub use self::compose::start_with_own_project;
use crate::command_line::words;

/// The indices of the two workers.
const HOST4: usize = 3;
const HOST5: usize = 4;

fn start(builder: ClusterBuilder) -> (Cluster, Writers) {
    let cluster = builder.start(env!("CARGO_BIN_EXE_skep")).unwrap();
    database::import(&cluster).unwrap();
    let writers = Writers::start(&cluster.hosts);
    (cluster, writers)
}

/// The output of a command that has to succeed. As in Docker, an update is refused if its object changes between the
/// client's two requests, and then it is repeated.
#[track_caller]
pub fn in_sequence(command: impl Fn() -> Output) -> String {
    let output = eventually("the update is in sequence", || match command() {
        output if output.stderr.contains("update out of sequence") => Err(output.stderr),
        output => Ok(output),
    });
    output.ok()
}

#[track_caller]
fn docker(host: &Host, line: &str) -> String {
    in_sequence(|| host.docker(&words(line)))
}

#[track_caller]
fn skep(host: &Host, line: &str) -> String {
    in_sequence(|| host.skep(&words(line)))
}

/// Runs a script in a container that has the volume as its working directory.
#[track_caller]
fn in_volume(host: &Host, volume: &str, script: &str) -> String {
    let run = format!("run --rm --network none -v {volume}:/v -w /v {IMAGE} sh -ec");
    host.docker(&[words(&run), vec![script]].concat()).ok()
}

/// The ids of a service's running containers on a host.
pub fn containers(host: &Host, service: &str) -> Vec<String> {
    let listed = host.api("GET", "/containers/json", None).unwrap().json();
    let all = listed.as_array().unwrap().iter();
    let own = all.filter(|it| it["Labels"]["com.docker.swarm.service.name"] == service);
    own.map(|it| it["Id"].as_str().unwrap().to_owned())
        .collect()
}

fn await_containers(host: &Host, service: &str, count: usize) {
    eventually(&format!("{} runs {count} of {service}", host.name), || {
        let found = containers(host, service);
        (found.len() == count).then_some(()).ok_or(found.join(" "))
    });
}

pub fn await_stop(cluster: &Cluster, service: &str) {
    for host in &cluster.hosts {
        await_containers(host, service, 0);
    }
}

/// Starts extra tasks on a host. Returns the name of their service.
pub fn add_load(cluster: &Cluster, index: usize) -> String {
    let host = &cluster.hosts[index];
    let name = format!("load{index}");
    let create = format!(
        "service create -d --name {name} --replicas 3 --stop-signal KILL --constraint node.hostname=={} \
         {IMAGE} sleep 100000",
        host.name
    );
    docker(&cluster.hosts[0], &create);
    await_containers(host, &name, 3);
    name
}

/// Creates an unconstrained database with the volume `NAME-data`. It starts on host4, because the others are paused.
fn create_on_host4(cluster: &Cluster, writers: &Writers, name: &str, flags: &str) {
    let manager = &cluster.hosts[0];
    let set_others = |state: &str| {
        for number in [1, 2, 3, 5] {
            docker(
                manager,
                &format!("node update --availability {state} host{number}"),
            );
        }
    };
    let mut create = format!(
        "service create -d --name {name} --restart-delay 1s --mount src={name}-data,dst=/data \
         -p mode=host,target=5432,published={} {flags}",
        writers.port()
    );
    for bind in database::binds() {
        let path = bind.split(':').next().unwrap();
        create += &format!(" --mount type=bind,src={path},dst={path},readonly");
    }
    set_others("pause");
    docker(manager, &format!("{create} {IMAGE}"));
    assert_eq!(writers.await_host(), HOST4);
    set_others("active");
}

/// Does not wait for the move.
pub fn request_move(manager: &Host, service: &str, target: &Host) {
    let (path, body) = (
        format!("/services/{service}/move"),
        json!({"Node": target.name}),
    );
    let answer = manager.api("POST", &path, Some(&body)).unwrap();
    assert_eq!(answer.status, 200, "{}", answer.text());
}

fn await_output(manager: &Host, line: &str, is_right: impl Fn(&Output) -> bool) {
    eventually(&format!("`{line}` has the expected output"), || {
        std::thread::sleep(Duration::from_millis(200));
        let output = manager.skep(&words(line));
        is_right(&output)
            .then_some(())
            .ok_or(output.stdout + &output.stderr)
    });
}

/// Waits until the doctor fails, and prints all of these.
pub fn await_problem(manager: &Host, parts: &[&str]) {
    await_output(manager, "swarm doctor", |doctor| {
        doctor.code == 1 && parts.iter().all(|it| doctor.stdout.contains(it))
    });
}

/// The database runs on this host, and has every row that was ever acknowledged.
#[track_caller]
fn assert_rows_on(cluster: &Cluster, writers: &Writers, index: usize) {
    assert_eq!(writers.await_host(), index);
    database::check_nothing_lost(&cluster.hosts[index], writers, &BTreeSet::new()).unwrap();
}
