//! The records of releases, local data, histories and swarm backups, with a synchronous volume, and the files that nodes keep
//! of Compose projects. A release and a move were unfinished when the hosts stopped.

use std::fs::{self, File};
use std::io::Write as _;

use serde_json::{Value, json};
use skep_testkit::{Host, Lab, LabSpec, eventually};

use crate::released::features::{
    all_records_are_readable, await_answer, await_primary, docker, skep, start,
};
use crate::released::projects::{Client, PROJECTS, Projects};
use crate::released::store::{await_task, get};
use crate::released::{record_on_request, record_stacks, recorded, same, unpack_into};

/// The paths whose recorded answers stay as they are, with their lists in the same order.
pub const ANSWERS: [&str; 8] = [
    "/services/crashed/failures",
    "/services/moved/data",
    "/services/remote_app/data",
    "/stacks/kept-objects",
    "/stacks/local/releases",
    "/stacks/remote/releases",
    "/stacks/remote/releases/1/services",
    "/swarm/references",
];

/// Writes a line to the volume's `file`, and syncs it as a database would.
pub fn write_to_volume(host: &Host, volume: &str, line: &str) {
    let path = host
        .data_root()
        .join(format!("volumes/{volume}/_data/file"));
    let mut file = File::create(path).unwrap();
    writeln!(file, "{line}").unwrap();
    file.sync_all().unwrap();
}

/// Waits until the repository of the swarm's backups has at least so many.
pub fn await_swarm_backups(least: usize) {
    eventually(&format!("there are {least} swarm backups"), || {
        let snapshots = fs::read_dir(format!("{PROJECTS}/backups/snapshots"));
        let count = snapshots.map_or(0, Iterator::count);
        (count >= least).then_some(()).ok_or(count.to_string())
    });
}

#[test]
fn the_stacks_and_local_data_of_e76a3f7f_open_whole_and_continue() {
    open_and_continue("e76a3f7f");
}

#[test]
fn the_stacks_and_local_data_of_e649abcf_open_whole_and_continue() {
    record_on_request("stacks", record_stacks::record);
    open_and_continue("e649abcf");
}

fn open_and_continue(release: &str) {
    let mut lab = Lab::new(&LabSpec::new(env!("CARGO_BIN_EXE_skep"), 2)).unwrap();
    unpack_into(&lab, release, "stacks");
    let projects = Projects::mount(&lab);
    // The worker starts first, because the move to it is given up after three failures.
    lab.hosts.iter_mut().rev().for_each(|host| start(host, &[]));
    let manager = &lab.hosts[0];
    answers_are_as_they_were(&lab);
    all_records_are_readable(manager);
    rollbacks_stay_in_effect(&lab);
    local_data_stays_and_the_move_finishes(&lab);
    the_unfinished_release_succeeds(manager);
    the_laptops_project_is_rolled_back_and_updated(&projects, &lab);
    // Changed settings are tried at once.
    skep(manager, "swarm update --backup @monthly");
    await_swarm_backups(2);
    a_failover_loses_no_commit(&mut lab);
}

/// Compares `/services` and these paths with the archive's `all.json`. Returns that.
pub fn await_recorded_answers(lab: &Lab, paths: &[&str]) -> Value {
    let manager = &lab.hosts[0];
    let answers: Value = serde_json::from_str(&recorded(lab, "all.json")).unwrap();
    await_answer(manager, "/services", &answers["/services"]);
    for &path in paths {
        // Within an object, lists are compared by position. These have no ids.
        let old = json!({path: answers[path]});
        let today = json!({path: get(manager, path)});
        assert_eq!(same::differences(&old, &today, |_| true), [""; 0]);
    }
    answers
}

fn answers_are_as_they_were(lab: &Lab) {
    let manager = &lab.hosts[0];
    // Until then the node counts as a user of every backup password.
    eventually("each node has said which secrets its volumes need", || {
        let answer = manager.api("GET", "/swarm/references", None).unwrap();
        let references = answer.text();
        let is_complete = answer.status == 200 && !references.contains("has not said");
        is_complete.then_some(()).ok_or(references)
    });
    let recorded = await_recorded_answers(lab, &ANSWERS);
    let history = get(manager, "/history");
    let old_events = recorded["/history"].as_array().unwrap();
    assert!(
        history.as_array().unwrap().ends_with(old_events),
        "{history}"
    );
}

/// New tasks get the old files and the old image, and the projects keep the user's edits.
fn rollbacks_stay_in_effect(lab: &Lab) {
    let manager = &lab.hosts[0];
    await_task(manager, "local_app", "old conf\nold settings\nrows");
    await_task(&lab.hosts[1], "mixed_app", "by Docker");
    for (path, edit) in [
        ("local/conf/app", "edited conf\n"),
        ("local/settings", "edited settings\n"),
        ("mixed/conf/app", "again by skep\n"),
    ] {
        assert_eq!(
            fs::read_to_string(format!("{PROJECTS}/{path}")).unwrap(),
            edit
        );
    }
    let digest = get(manager, "/services/held")["ImageDigest"].take();
    let update = manager.skep(&["service", "update", "-d", "--force", "held"]);
    assert!(update.stderr.contains("was rolled back"), "{update:?}");
    assert_eq!(get(manager, "/services/held")["ImageDigest"], digest);
}

fn local_data_stays_and_the_move_finishes(lab: &Lab) {
    let manager = &lab.hosts[0];
    let worker = &lab.hosts[1];
    await_task(worker, "moved", "data of moved");
    docker(manager, "service rm reader");
    await_task(worker, "moving", "data of moving");
    // The volume that the first move has set aside.
    let set_aside = docker(manager, "volume ls -q --filter name=moved-of-host1");
    let printed = docker(
        manager,
        &format!("run --rm -v {set_aside}:/v say /v/file =0"),
    );
    assert_eq!(printed, "data of moved");
}

fn the_unfinished_release_succeeds(manager: &Host) {
    let release = || get(manager, "/stacks/unfinished/releases/1");
    assert_eq!(release()["State"], "running");
    docker(manager, "node update --label-add ready=true host1");
    eventually("the release has succeeded", || {
        let release = release();
        (release["State"] == "succeeded")
            .then_some(())
            .ok_or(release.to_string())
    });
    docker(manager, "service inspect unfinished_second");
}

/// The node replaces the shared file only if it knows it as its own copy.
fn the_laptops_project_is_rolled_back_and_updated(projects: &Projects, lab: &Lab) {
    let manager = &lab.hosts[0];
    let await_files = |text| await_task(&lab.hosts[1], "remote_app", text);
    let container = await_files("conf 2\nshared 2\nanonymous");
    // Today's client must send the same spec and files.
    projects.deploy(Client::Laptop, manager, "remote");
    assert_eq!(await_files("conf 2"), container);
    skep(manager, "stack rollback remote 1");
    await_files("conf 1\nshared 1\nanonymous");
    projects.write(Client::Laptop, "remote/shared/app", "shared 3");
    projects.deploy(Client::Laptop, manager, "remote");
    await_files("conf 2\nshared 3\nanonymous");
}

fn a_failover_loses_no_commit(lab: &mut Lab) {
    await_task(&lab.hosts[1], "db", "committed before");
    skep(
        &lab.hosts[0],
        "service update -d --constraint-rm node.role==worker db",
    );
    write_to_volume(await_primary(lab), "notes", "committed last");
    lab.hosts[1].lose_power();
    await_task(&lab.hosts[0], "db", "committed last");
}
