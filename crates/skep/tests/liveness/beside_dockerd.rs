//! The same stalls, slow disks, loss and late interfaces on a swarm of skep and one of dockerd.

use std::net::{SocketAddr, TcpStream};
use std::path::Path;
use std::time::{Duration, Instant};

use rand::rngs::StdRng;
use rand::seq::SliceRandom as _;
use rand::{RngExt as _, SeedableRng as _};
use serde_json::json;
use skep_testkit::conditions::{self, End};
use skep_testkit::{
    Cluster, DockerdHost as _, Host, eventually_within, images, newest_dockerd, own_disk,
};

/// How long the swarm is observed after a condition has ended.
const AFTERMATH: Duration = Duration::from_secs(7);
const PROBE_TIMEOUT: Duration = Duration::from_millis(100);
/// Outages are measured only this exactly.
const TOLERANCE: Duration = Duration::from_millis(1500);

#[derive(Debug, Clone, Copy)]
enum Condition {
    WorkerStalls,
    LeaderStalls,
    SlowDisks,
    Loss,
    LateInterface,
}

#[derive(Debug)]
struct Damage {
    failed_writes: Vec<String>,
    longest_outage: Duration,
}

type Start = fn(&mut Host, &[&str]) -> anyhow::Result<()>;

fn mount_disk(host: &Host) -> anyhow::Result<()> {
    if !own_disk::disk_of(host).exists() {
        own_disk::mount(host)?;
    }
    Ok(())
}

fn start_skep(host: &mut Host, flags: &[&str]) -> anyhow::Result<()> {
    mount_disk(host)?;
    host.start_with(flags)
}

fn start_dockerd(host: &mut Host, flags: &[&str]) -> anyhow::Result<()> {
    mount_disk(host)?;
    host.start_dockerd_of(&newest_dockerd()?, flags)
}

#[test]
fn skep_fails_no_more_writes_than_dockerd_and_has_no_longer_outage() {
    let rng = &mut StdRng::seed_from_u64(skep_testkit::seed());
    let mut plan = [
        (Condition::WorkerStalls, rng.random_range(2..=4)),
        (Condition::WorkerStalls, rng.random_range(5..=10)),
        (Condition::LeaderStalls, rng.random_range(2..=9)),
        (Condition::SlowDisks, 12),
        (Condition::Loss, 10),
        (Condition::LateInterface, rng.random_range(2..=5)),
    ];
    plan.shuffle(rng);
    // dockerd's routing mesh needs IPVS. The host's network is its best case.
    let theirs = std::thread::spawn(move || measure(start_dockerd, "--network=host", &plan));
    let ours = measure(start_skep, "--publish=8080:8080", &plan);
    let mut worse = Vec::new();
    for ((step, ours), theirs) in plan.iter().zip(ours).zip(theirs.join().unwrap()) {
        eprintln!("{step:?}: skep {ours:?}, dockerd {theirs:?}");
        if ours.failed_writes.len() > theirs.failed_writes.len()
            || ours.longest_outage > theirs.longest_outage + TOLERANCE
        {
            worse.push(step);
        }
    }
    assert!(worse.is_empty(), "{worse:?}");
}

/// The service has one replica, which takes long to start and has no health check.
fn measure(start: Start, network: &str, plan: &[(Condition, u64)]) -> Vec<Damage> {
    let mut cluster = Cluster::standard()
        .started_by(start)
        .start(env!("CARGO_BIN_EXE_skep"))
        .unwrap();
    let (client, _) = cluster.make_client().unwrap();
    let workers = [3, 4].map(|it| SocketAddr::from((cluster.hosts[it].address, 8080)));
    for host in &cluster.hosts[3..] {
        host.docker_with_input(&["import", "-", "box"], &images::busybox().unwrap())
            .ok();
    }
    let create =
        "service create -d --no-resolve-image --stop-signal KILL --constraint node.role==worker";
    let rest = [
        network,
        "box",
        "sh",
        "-c",
        "sleep 12; exec httpd -f -p 8080",
    ];
    cluster.hosts[0]
        .docker(&Vec::from_iter(create.split(' ').chain(rest)))
        .ok();
    let step = |&(condition, seconds): &(Condition, u64)| {
        eventually_within(Duration::from_secs(90), "the service answers", || {
            let answers = workers
                .iter()
                .any(|it| skep_testkit::get_in(&client, *it, "/").is_ok());
            answers.then_some(()).ok_or(String::new())
        });
        let leader = cluster.leader().unwrap();
        let worker = (3..5)
            .find(|it| !cluster.hosts[*it].docker(&["ps", "-q"]).ok().is_empty())
            .unwrap();
        let follower = cluster.hosts[(leader + 1) % 3].socket();
        let ends = begin(&mut cluster, condition, leader, worker);
        let length = Duration::from_secs(seconds);
        let until = Instant::now() + length + AFTERMATH;
        std::thread::scope(|scope| {
            scope.spawn(move || {
                std::thread::sleep(length);
                ends.into_iter().for_each(|end| end());
            });
            let outage = scope.spawn(|| longest_outage(&client, &workers, until));
            let writes = scope.spawn(|| failed_writes(&follower, until));
            if matches!(condition, Condition::LateInterface) {
                start(&mut cluster.hosts[worker], &[]).unwrap();
            }
            Damage {
                failed_writes: writes.join().unwrap(),
                longest_outage: outage.join().unwrap(),
            }
        })
    };
    plan.iter().map(step).collect()
}

fn begin(cluster: &mut Cluster, condition: Condition, leader: usize, worker: usize) -> Vec<End> {
    let hosts = &mut cluster.hosts;
    match condition {
        Condition::WorkerStalls => vec![conditions::stall(&hosts[worker])],
        Condition::LeaderStalls => vec![conditions::stall(&hosts[leader])],
        Condition::SlowDisks => hosts[..3].iter().map(conditions::slow_disk).collect(),
        Condition::Loss => hosts
            .iter()
            .map(|it| conditions::lose_packets(it, 5))
            .collect(),
        Condition::LateInterface => {
            hosts[worker].stop();
            vec![conditions::hide_address(&hosts[worker])]
        }
    }
}

/// The longest time in which no worker accepts a connection. It moves this thread into the client's namespace.
fn longest_outage(client: &Path, workers: &[SocketAddr], until: Instant) -> Duration {
    nix::sched::setns(
        std::fs::File::open(client).unwrap(),
        nix::sched::CloneFlags::CLONE_NEWNET,
    )
    .unwrap();
    let (mut last, mut longest) = (Instant::now(), Duration::ZERO);
    while Instant::now() < until {
        longest = longest.max(last.elapsed());
        if workers
            .iter()
            .any(|it| TcpStream::connect_timeout(it, PROBE_TIMEOUT).is_ok())
        {
            last = Instant::now();
        }
        std::thread::sleep(PROBE_TIMEOUT);
    }
    longest
}

fn failed_writes(manager: &Path, until: Instant) -> Vec<String> {
    let mut failed = Vec::new();
    while Instant::now() < until {
        let config = json!({"Name": skep_objects::ids::new_id(), "Data": "eA=="});
        match skep_testkit::request(manager, "POST", "/configs/create", Some(&config)) {
            Ok(answer) if answer.status == 201 => {}
            Ok(answer) => failed.push(answer.text()),
            Err(error) => failed.push(error.to_string()),
        }
        std::thread::sleep(Duration::from_millis(300));
    }
    failed
}
