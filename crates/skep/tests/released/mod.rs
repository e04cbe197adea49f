//! Today's program opens what each release has stored, and offers what the newest one's manual shows. `tests/released` has
//! data roots that the releases have filled, their answers about that data, and the list of offers.
//!
//! `SKEP_RECORD_WITH=PROGRAM` records the newest release's archives with a build of that commit.

mod automation;
pub mod features;
pub mod kinds;
mod manual;
mod offers;
mod projects;
pub mod record;
mod record_automation;
mod record_recovery;
mod record_stacks;
mod record_store;
mod recovery;
mod same;
mod stacks;
mod store;

use std::fs;
use std::path::Path;
use std::process::Command;

use serde_json::Value;
use skep_testkit::{Host, Lab, LabSpec, eventually};

const RELEASES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/released");
const NEWEST_RELEASE: &str = "e649abcf";
/// The folder that paths in the archives begin with.
const RECORDED_AT: &str = "/tmp/skep-released";

#[test]
fn what_0e389ec_stored_is_there_whole() {
    is_there_whole("0e389ec", |_| {});
}

#[test]
fn what_10b1e0c7_stored_is_there_whole() {
    is_there_whole("10b1e0c7", |host| {
        the_build_cache_goes_on(host);
        the_dashboard_user_is_there(host);
    });
}

#[test]
fn what_be4ad317_stored_is_there_whole() {
    is_there_whole("be4ad317", the_dashboard_user_is_there);
}

#[test]
fn what_0f2f22c3_stored_is_there_whole() {
    is_there_whole("0f2f22c3", the_dashboard_user_is_there);
}

#[test]
fn what_e76a3f7f_stored_is_there_whole() {
    is_there_whole("e76a3f7f", the_dashboard_user_is_there);
}

#[test]
fn what_e649abcf_stored_is_there_whole() {
    is_there_whole("e649abcf", the_dashboard_user_is_there);
}

fn archive(release: &str, name: &str) -> String {
    format!("{RELEASES}/{release}/{name}.tar.gz")
}

/// Records an archive of the newest release, if `SKEP_RECORD_WITH` names its program.
fn record_on_request(name: &str, record: fn(&Path, &str)) {
    if let Some(program) = std::env::var_os("SKEP_RECORD_WITH") {
        record(Path::new(&program), &archive(NEWEST_RELEASE, name));
    }
}

/// Puts an archive's files where the lab's daemons find them.
fn unpack_into(lab: &Lab, release: &str, name: &str) {
    tar(&["-xzf", &archive(release, name)], lab.dir());
    features::replace_path(lab.dir(), RECORDED_AT, lab.dir().to_str().unwrap());
}

/// An answer of the release, from the unpacked archive.
fn recorded(lab: &Lab, name: &str) -> String {
    fs::read_to_string(lab.dir().join("answers").join(name)).unwrap()
}

fn the_dashboard_user_is_there(host: &Host) {
    let users = host.skep(&["dashboard", "user", "ls"]).ok();
    assert!(users.contains("ann@example.com"), "{users}");
}

/// Runs tar in a folder, with owners and extended attributes.
fn tar(args: &[&str], dir: &Path) {
    let mut tar = Command::new("tar");
    tar.args(["--xattrs", "--xattrs-include=*", "--numeric-owner"]);
    let tar = tar.args(args).current_dir(dir).output().unwrap();
    assert!(tar.status.success(), "{tar:?}");
}

/// Opens the data of a release with today's program. `further` looks at what earlier ones did not have.
fn is_there_whole(release: &str, further: impl FnOnce(&Host)) {
    let mut lab = Lab::new(&LabSpec::new(env!("CARGO_BIN_EXE_skep"), 1)).unwrap();
    let host = &mut lab.hosts[0];
    unpack(release, &host.dir);
    host.start().unwrap();
    for (list, objects) in same::LISTS {
        let old = fs::read_to_string(host.dir.join("answers").join(format!("{list}.json")));
        let old: Value = serde_json::from_str(&old.unwrap()).unwrap();
        let path = match list {
            "containers" => "/containers/json?all=1".to_owned(),
            "images" => "/images/json".to_owned(),
            list => format!("/{list}"),
        };
        // What always runs is started after the daemon answers.
        eventually(&format!("{list} are as they were"), || {
            let today = host.api("GET", &path, None).unwrap().json();
            match same::differences(&old, &today, objects) {
                differ if differ.is_empty() => Ok(()),
                differ => Err(differ.join("\n")),
            }
        });
    }
    containers_are_as_they_were(host);
    services_go_on(host);
    further(host);
    all_of_it_can_be_changed(host);
}

/// Puts the files where a daemon of this host finds them. Records of mounts name the data root, and so do the links
/// from layers to what a build made.
fn unpack(release: &str, dir: &Path) {
    tar(&["-xzf", &archive(release, "data")], dir);
    features::replace_path(dir, RECORDED_AT, dir.to_str().unwrap());
}

fn containers_are_as_they_were(host: &Host) {
    let docker = |line: &str| host.docker(&line.split(' ').collect::<Vec<_>>()).ok();
    // What always runs does so again; what had ended has not begun.
    let states =
        docker("inspect -f {{.State.Status}}:{{.State.ExitCode}} runs ended created changed");
    assert_eq!(states, "running:0\nexited:3\ncreated:0\nexited:0");
    assert_eq!(docker("logs ended"), "from the image");
    assert!(docker("logs runs").starts_with("from the image"));
    assert_eq!(
        docker("inspect -f {{.HostConfig.Memory}}:{{.Config.Hostname}}:{{.Config.Env}} runs"),
        "33554432:named:[X=y FROM=image]"
    );
    // Their own files, those of their image, of a volume, and one that was removed.
    let file = |path: &str| {
        let copy = host.dir.join("copy");
        docker(&format!("cp {path} {}", copy.display()));
        fs::read_to_string(copy).unwrap()
    };
    assert_eq!(file("created:/data/put"), "put there\n");
    assert_eq!(file("created:/data/file"), "from the image\n");
    assert_eq!(file("runs:/data/put"), "put there\n");
    assert!(
        docker("diff changed")
            .lines()
            .any(|line| line == "D /etc/gone")
    );
    assert_eq!(
        docker("run --rm --network none released/say:2 /data/file =0"),
        "from the image"
    );
    let gone = host.docker(&["cp", "created:/etc/gone", "-"]).refused();
    assert!(gone.contains("Could not find the file"), "{gone}");
}

/// That release's cache is there. Its copies lack what dockerd gives directories, so a build of the same files is
/// done again, once.
fn the_build_cache_goes_on(host: &Host) {
    let entries = || {
        let told = host.api("GET", "/system/df?type=build-cache", None);
        told.unwrap().text().matches("COPY two /built/two").count()
    };
    assert_eq!(entries(), 1);
    let folder = host.dir.join("context");
    fs::create_dir(&folder).unwrap();
    fs::write(folder.join("two"), "from the context\n").unwrap();
    let steps = "FROM released/say:1\nCOPY two /built/two\n\
        RUN --mount=type=cache,target=/kept [\"/say\", \"/built/two\", \"=0\"]\nCMD [\"/built/two\"]\n";
    fs::write(folder.join("Dockerfile"), steps).unwrap();
    let folder = folder.to_str().unwrap();
    for cached in [0, 2] {
        let told = host.skep(&["build", "--progress", "plain", folder]).stderr;
        assert_eq!(told.matches("CACHED").count(), cached, "{told}");
    }
    assert_eq!(entries(), 2);
    let run = ["run", "--rm", "--network", "none", "released/built:1"];
    let said = host
        .docker(&[&run[..], &["/built/two", "=0"]].concat())
        .ok();
    assert_eq!(said, "from the context");
}

fn services_go_on(host: &Host) {
    let docker = |line: &str| host.docker(&line.split(' ').collect::<Vec<_>>());
    eventually("services have what they want", || {
        let list = docker("service ls --format {{.Name}}:{{.Replicas}}").ok();
        let mut list: Vec<&str> = list.lines().collect();
        list.sort_unstable();
        let wanted = [
            "asleep:0/0",
            "everywhere:1/1",
            "job:0/2 (3/3 completed)",
            "shop_app:1/1",
            "web:2/2",
        ];
        if list == wanted {
            Ok(())
        } else {
            Err(format!("{list:?}"))
        }
    });
    // The contents of a secret, a config and a template, in tasks that began after the start.
    eventually("new tasks print their files", || {
        let tasks = docker("ps -q --filter label=com.docker.swarm.service.name=web").ok();
        let printed: Vec<String> = tasks
            .lines()
            .map(|id| docker(&format!("logs {id}")).ok())
            .collect();
        match printed.as_slice() {
            [one, other] if one == "a secret\na config\nservice web" && one == other => Ok(()),
            printed => Err(format!("{printed:?}")),
        }
    });
    // A job that is done is not done again.
    let job = docker("service ps -q job").ok();
    assert_eq!(job.lines().count(), 3, "{job}");
}

fn all_of_it_can_be_changed(host: &Host) {
    let docker = |line: &str| host.docker(&line.split(' ').collect::<Vec<_>>()).ok();
    docker("service rollback -q web");
    assert_eq!(
        docker("service inspect -f {{.Spec.TaskTemplate.ContainerSpec.Env}} web"),
        "[A=b]"
    );
    docker("service rm web everywhere job shop_app asleep");
    docker("secret rm password");
    docker("rm -f runs ended created changed");
    docker("volume rm kept small");
    docker("network rm own inside");
}
