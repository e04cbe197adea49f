//! The records of what the leader does on its own: a stack that follows Git, a followed image, a preview, a canary, maintenance and
//! an unfinished lookup of an image. With them come the node's kept logs and graphs.

use std::fs;
use std::time::SystemTime;

use serde_json::Value;
use skep_manager::support::{Canary, CanaryState, Notice};
use skep_testkit::{ChildGuard, Host, Lab, LabSpec, Registry, eventually};

use crate::command_line::words;
use crate::operations::assert_has;
use crate::released::features::{all_records_are_readable, docker, skep, start};
use crate::released::kinds::await_kinds;
use crate::released::stacks::await_recorded_answers;
use crate::released::store::{await_task, get};
use crate::released::{record_automation, record_on_request, recorded, unpack_into};

/// The paths whose recorded answers stay as they are.
pub const ANSWERS: [&str; 8] = [
    "/stacks/git",
    "/stacks/preview/automation",
    "/stacks/preview/record",
    "/stacks/preview/releases",
    "/stacks/preview/source",
    "/stacks/preview/timeline",
    "/stacks/shop/record",
    "/stacks/shop/releases",
];
pub const GRAPH: &str = "/system/figures?host=1&month=1";
pub const FOLLOWED: &str = "127.0.0.1:5000/followed:stable";
pub const MAINTENANCE_TEXT: &str = "We are back soon.";
const DAY_MS: u64 = 24 * 3_600_000;

/// The registry and the Git server, on the manager's host. Their data is in the archive.
pub struct Servers {
    pub registry: Registry,
    _git: ChildGuard,
}

impl Servers {
    pub fn start(lab: &Lab) -> Self {
        let host = &lab.hosts[0];
        let mut git = host.inside("/usr/lib/git-core/git-daemon");
        git.args(["--export-all", "--log-destination=none"]);
        git.arg(format!("--base-path={}/git", lab.dir().display()));
        let git = ChildGuard(git.spawn().unwrap());
        eventually("the Git server listens", || {
            let sockets = host.run_client("ss", &["-ltn"]).ok();
            sockets.contains(":9418").then_some(()).ok_or(sockets)
        });
        let address = host.address.to_string();
        let registry = Registry::start(&host.namespace, &address, lab.dir()).unwrap();
        Self {
            registry,
            _git: git,
        }
    }
}

/// Runs `git` in the repository of the stack `shop`.
pub fn git(lab: &Lab, line: &str) {
    let repository = lab.dir().join("git/shop");
    let author = "-c user.name=Ann -c user.email=ann@example.com";
    let line = format!("-C {} {author} {line}", repository.display());
    lab.hosts[0].run_client("git", &words(&line)).ok();
}

/// Commits a text that the stack's task prints.
pub fn commit(lab: &Lab, text: &str) {
    fs::write(lab.dir().join("git/shop/conf/app"), format!("{text}\n")).unwrap();
    git(lab, "add --all");
    git(lab, "commit --quiet --message=Change");
}

/// Deploys `stacks/STACK/stack.yml`.
pub fn deploy(lab: &Lab, stack: &str, flags: &str) {
    let file = format!("{}/stacks/{stack}/stack.yml", lab.dir().display());
    let line = format!("stack deploy --detach=false {flags} -c {file} {stack}");
    skep(&lab.hosts[0], &line);
}

/// Waits until the service's logs, with the kept ones, have a text. Returns them.
pub fn await_logs(manager: &Host, service: &str, text: &str) -> String {
    eventually(&format!("the logs of {service} have {text:?}"), || {
        let logs = manager.skep(&["service", "logs", "--all", "--raw", service]);
        let is_there = logs.code == 0 && logs.stdout.contains(text);
        is_there
            .then(|| logs.stdout.clone())
            .ok_or(logs.stdout + &logs.stderr)
    })
}

#[test]
fn the_automation_and_logs_of_e649abcf_open_whole_and_continue() {
    record_on_request("automation", record_automation::record);
    open_and_continue("e649abcf");
}

fn open_and_continue(release: &str) {
    let mut lab = Lab::new(&LabSpec::new(env!("CARGO_BIN_EXE_skep"), 1)).unwrap();
    // On a machine whose disk is nearly full, the node would delete its kept logs.
    lab.hosts[0].mount_own_disk().unwrap();
    unpack_into(&lab, release, "automation");
    move_graphs_to_yesterday(&lab.hosts[0]);
    let _servers = Servers::start(&lab);
    start(&mut lab.hosts[0], &[]);
    let manager = &lab.hosts[0];
    let answers = await_recorded_answers(&lab, &ANSWERS);
    all_records_are_readable(manager);
    let old_memory = &answers[GRAPH]["memory"][0];
    assert!(old_memory.is_number());
    assert_eq!(&get(manager, GRAPH)["memory"][0], old_memory);
    short_lived_records_are_readable(&lab);
    await_task(manager, "late", "");
    kept_logs_stay_and_purged_ones_are_gone(&lab);
    the_git_stack_is_paused_and_resumes(&lab);
    the_new_image_waits_and_is_deployed(manager);
    the_canary_fails_its_update(manager);
    maintenance_goes_on_until_it_is_ended(manager);
    the_preview_is_removed_with_only_its_own_volume(&lab);
}

/// Graphs end after 30 days, and no setting extends that. Only the times of the steps are changed, by whole days.
fn move_graphs_to_yesterday(host: &Host) {
    let file = host.data_root().join("usage-history.json");
    let mut saved: Value = serde_json::from_slice(&fs::read(&file).unwrap()).unwrap();
    let now = SystemTime::UNIX_EPOCH.elapsed().unwrap().as_secs() * 1000;
    let yesterday = now / DAY_MS * DAY_MS - DAY_MS;
    for span in saved["host"].as_array_mut().unwrap() {
        for step in span.as_array_mut().unwrap() {
            step[0] = (yesterday + step[0].as_u64().unwrap() % DAY_MS).into();
        }
    }
    fs::write(file, saved.to_string()).unwrap();
}

/// No channel gets a notice after an hour, and the canary ends at the start. So the archive also has copies of these records.
fn short_lived_records_are_readable(lab: &Lab) {
    let notice: Notice = serde_json::from_str(&recorded(lab, "skep.notice")).unwrap();
    assert_has(&notice.text, "shop");
    let canary: Canary = serde_json::from_str(&recorded(lab, "skep.canary")).unwrap();
    assert!(matches!(canary.state, CanaryState::Running(_)));
}

fn kept_logs_stay_and_purged_ones_are_gone(lab: &Lab) {
    let manager = &lab.hosts[0];
    await_logs(
        manager,
        "talker",
        &format!("TASK={}", recorded(lab, "talker")),
    );
    let purged_task = recorded(lab, "purged");
    eventually("the task from before the purge is removed", || {
        let tasks = docker(manager, "service ps -q --no-trunc purged");
        let containers = docker(manager, "ps -a --format {{.Names}}");
        let all = tasks + &containers;
        (!all.contains(&purged_task)).then_some(()).ok_or(all)
    });
    let logs = await_logs(manager, "purged", "TASK=");
    assert!(!logs.contains(&purged_task), "{logs}");
}

fn the_git_stack_is_paused_and_resumes(lab: &Lab) {
    let manager = &lab.hosts[0];
    await_task(manager, "shop_app", "first commit\nlarge");
    assert_eq!(skep(manager, "stack key shop"), recorded(lab, "stack-key"));
    assert_eq!(
        skep(manager, "stack webhook shop"),
        recorded(lab, "webhook")
    );
    let automation = get(manager, "/stacks/shop/automation");
    assert!(automation["Paused"].is_string(), "{automation}");
    assert_eq!(automation["Git"]["Attempt"]["Outcome"], "deployed");
    commit(lab, "second commit");
    skep(manager, "stack resume shop");
    let container = await_task(manager, "shop_app", "second commit\nlarge");
    let logs = docker(manager, &format!("logs {container}"));
    assert_has(&logs, "PASSWORD=encrypted");
}

fn the_new_image_waits_and_is_deployed(manager: &Host) {
    await_task(manager, "follower_app", "VERSION=1");
    skep(
        manager,
        "service update -d --label-rm skep.follow.after follower_app",
    );
    await_task(manager, "follower_app", "VERSION=2");
}

/// It has ended with its host.
fn the_canary_fails_its_update(manager: &Host) {
    eventually("the update is paused by its canary", || {
        let update = get(manager, "/services/tried")["UpdateStatus"].take();
        let is_paused = update["State"] == "paused";
        is_paused.then_some(()).ok_or(update.to_string())
    });
    skep(manager, "service rollback -d tried");
    await_task(manager, "tried", "STEP=1");
}

fn maintenance_goes_on_until_it_is_ended(manager: &Host) {
    let curl = words("-sk -m30 --noproxy * --connect-to ::127.0.0.1: https://closed.test/");
    eventually("the route answers with the text", || {
        let page = manager.run_client("curl", &curl).stdout;
        page.contains(MAINTENANCE_TEXT).then_some(()).ok_or(page)
    });
    skep(manager, "service maintenance --off closed");
    await_kinds(manager, &["skep.maintenance"], false);
}

fn the_preview_is_removed_with_only_its_own_volume(lab: &Lab) {
    let manager = &lab.hosts[0];
    let volumes = || docker(manager, "volume ls -q --filter name=preview_");
    assert_eq!(volumes(), "preview_data\npreview_earlier");
    deploy(lab, "preview", "--detach=true --expires 3s");
    await_kinds(manager, &["skep.preview"], false);
    assert_eq!(volumes(), "preview_earlier");
}
