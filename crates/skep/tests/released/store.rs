//! The kinds of records of a release that [`crate::released::features`] lacks, with secret variables, a pinned image and a grown
//! network. The swarm was restored from a backup, and its worker has been off since.

use std::fs;
use std::os::unix::net::UnixStream;
use std::time::SystemTime;

use serde_json::{Value, json};
use skep_testkit::{ChildGuard, Host, Lab, LabSpec, eventually};

use crate::released::features::{
    PASSWORD, all_records_are_readable, await_answer, docker, skep, start,
};
use crate::released::kinds::await_kinds;
use crate::released::{record_on_request, record_store, unpack_into};

/// The paths whose answers are recorded.
pub const ANSWERS: [&str; 7] = [
    "/services",
    "/secrets",
    "/networks",
    "/certificates/ca",
    "/services/report/runs",
    "/services/hooked/runs",
    "/services/refused/runs",
];

pub fn flags() -> Vec<String> {
    vec!["--registry=:5000".to_owned()]
}

pub fn get(host: &Host, path: &str) -> Value {
    let answer = host.api("GET", path, None).unwrap();
    assert_eq!(answer.status, 200, "{path}: {}", answer.text());
    answer.json()
}

/// Starts the IPAM plugin `addresses`.
pub fn address_plugin(host: &Host) -> ChildGuard {
    let socket = host.exec_root().join("plugins/addresses.sock");
    host.prepare_exec_root().unwrap();
    fs::create_dir_all(socket.parent().unwrap()).unwrap();
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/drivers/plugin.py");
    let mut python = host.inside("python3");
    python
        .args([script, "addresses"])
        .arg(&socket)
        .arg(host.dir.join("addresses"));
    let plugin = ChildGuard(python.spawn().unwrap());
    eventually("the plugin listens", || {
        UnixStream::connect(&socket).map_err(|error| error.to_string())
    });
    plugin
}

/// The HTTP status, or `000` without an answer.
fn status(host: &Host, args: &[&str]) -> String {
    let quiet = [
        "-sk",
        "-m30",
        "--noproxy",
        "*",
        "-o/dev/null",
        "-w%{http_code}",
    ];
    host.run_client("curl", &[&quiet, args].concat()).stdout
}

pub fn manifest_status(manager: &Host, method: &str, digest: &str) -> String {
    let url = format!("https://{}:5000/v2/say/manifests/{digest}", manager.address);
    status(
        manager,
        &["-X", method, "-u", &format!("ann:{PASSWORD}"), &url],
    )
}

/// Waits until the service's history has a run with this result.
pub fn await_run(manager: &Host, service: &str, result: &str) {
    eventually(&format!("a run of {service} is {result}"), || {
        let results = results(manager, service);
        results
            .iter()
            .any(|it| it == result)
            .then_some(())
            .ok_or(format!("{results:?}"))
    });
}

fn runs(manager: &Host, service: &str) -> Vec<Value> {
    let answer = get(manager, &format!("/services/{service}/runs"));
    answer["Runs"].as_array().unwrap().clone()
}

fn results(manager: &Host, service: &str) -> Vec<Value> {
    runs(manager, service)
        .iter()
        .map(|run| run["Result"].clone())
        .collect()
}

/// Waits until the service's task runs and has printed a text. Returns its container.
pub fn await_task(host: &Host, service: &str, text: &str) -> String {
    eventually(&format!("a task of {service} prints {text:?}"), || {
        let id = docker(
            host,
            &format!("ps -q --filter label=com.docker.swarm.service.name={service}"),
        );
        let logs = host.docker(&["logs", &id]);
        (logs.code == 0 && logs.stdout.contains(text))
            .then_some(id)
            .ok_or(logs.stdout + &logs.stderr)
    })
}

#[test]
fn the_store_of_0f2f22c3_opens_whole_and_its_features_continue() {
    open_and_continue("0f2f22c3");
}

#[test]
fn the_store_of_e76a3f7f_opens_whole_and_its_features_continue() {
    open_and_continue("e76a3f7f");
}

#[test]
fn the_store_of_e649abcf_opens_whole_and_its_features_continue() {
    record_on_request("store", record_store::record);
    open_and_continue("e649abcf");
}

fn open_and_continue(release: &str) {
    let mut lab = Lab::new(&LabSpec::new(env!("CARGO_BIN_EXE_skep"), 2)).unwrap();
    let dir = lab.dir().to_owned();
    unpack_into(&lab, release, "store");
    let recorded = |name: &str| fs::read_to_string(dir.join("answers").join(name)).unwrap();
    let _plugin = address_plugin(&lab.hosts[0]);
    let started = SystemTime::UNIX_EPOCH.elapsed().unwrap().as_secs();
    start(&mut lab.hosts[0], &flags());
    let manager = &lab.hosts[0];
    let mut answers: Value = serde_json::from_str(&recorded("all.json")).unwrap();
    let run = remove_ticks(&mut answers);
    for path in ANSWERS {
        await_answer(manager, path, &answers[path]);
    }
    assert!(runs(manager, "report").contains(&run), "{run}");
    all_records_are_readable(manager);
    let waiting_for_worker = ["skep.registry-deletion", "skep.restored-nodes"];
    await_kinds(manager, &waiting_for_worker, true);
    start(&mut lab.hosts[1], &flags());
    let manager = &lab.hosts[0];
    schedules_continue(manager, started);
    let task = await_task(manager, "pinned", "TOKEN=a secret value");
    let container = get(manager, &format!("/containers/{task}/json"));
    assert_eq!(container["Image"], recorded("pinned"));
    assert!(!container.to_string().contains("a secret value"));
    hooks_continue(manager);
    new_tasks_get_addresses(manager);
    routes_are_served(manager);
    await_kinds(manager, &waiting_for_worker, false);
    assert_eq!(manifest_status(manager, "GET", &recorded("deleted")), "404");
}

fn schedules_continue(manager: &Host, started: u64) {
    eventually("a new tick has run", || {
        let (runs, now) = (runs(manager, "ticker"), SystemTime::UNIX_EPOCH.elapsed());
        let since_start = started..=now.unwrap().as_secs();
        let succeeded = runs.iter().filter(|run| run["Result"] == "succeeded");
        let mut starts = succeeded.filter_map(|run| run["Started"].as_u64());
        starts
            .find(|it| since_start.contains(it))
            .ok_or(format!("{runs:?}"))
    });
    docker(manager, "service rm ticker");
    skep(manager, "service update -d --force report");
    await_two_successes(manager, "report");
}

/// The recorded run and one more, apart from ticks.
fn await_two_successes(manager: &Host, service: &str) {
    eventually(&format!("{service} has run twice"), || {
        let mut runs = runs(manager, service);
        runs.retain(|run| run["Trigger"] != "schedule");
        let results: Vec<Value> = runs.iter().map(|run| run["Result"].clone()).collect();
        (results == ["succeeded"; 2])
            .then_some(())
            .ok_or(format!("{results:?}"))
    });
}

fn hooks_continue(manager: &Host) {
    let task = await_task(manager, "hooked", "PATH=");
    assert!(!docker(manager, &format!("logs {task}")).contains("STEP=2"));
    docker(manager, "node update --label-add ready=true host1");
    await_task(manager, "hooked", "STEP=2");
    await_two_successes(manager, "hooked");
    assert_eq!(docker(manager, "service ps -q refused"), "");
}

/// From the added subnet of the full network, and from the plugin's pool.
fn new_tasks_get_addresses(manager: &Host) {
    let task = await_task(manager, "member", "");
    let container = get(manager, &format!("/containers/{task}/json"));
    for (network, prefix) in [("grown", "10.77.255."), ("leased", "10.97.0.")] {
        let address = &container["NetworkSettings"]["Networks"][network]["IPAddress"];
        assert!(
            address.as_str().unwrap().starts_with(prefix),
            "{network}: {address}"
        );
    }
}

/// No backend listens, so each route has its own error. An unknown domain would get 404.
fn routes_are_served(manager: &Host) {
    for (url, expected) in [
        // The removed Traefik's entry point, whose port was in use.
        ("http://legacy.test:8088/", "503"),
        // Forward auth does not answer.
        ("https://private.test/", "500"),
        ("https://routed.test/", "502"),
    ] {
        eventually(&format!("{url} answers {expected}"), || {
            let status = status(manager, &["--connect-to", "::127.0.0.1:", url]);
            (status == expected).then_some(()).ok_or(status)
        });
    }
}

/// Removes what a missed tick or an earlier clock changes. Returns the recorded run.
fn remove_ticks(answers: &mut Value) -> Value {
    let mut services = answers["/services"].as_array_mut().unwrap().iter_mut();
    let report = services.find(|it| it["Spec"]["Name"] == "report").unwrap();
    *report = json!({"ID": report["ID"], "Spec": {"Labels": report["Spec"]["Labels"]}});
    let runs = answers["/services/report/runs"].as_object_mut().unwrap();
    runs.remove("NextRun");
    runs.remove("Runs").unwrap()[0].take()
}
