//! A swarm with all features in use, under a seeded schedule of operator actions and faults. Its guarantees are checked
//! from outside after each step. See `docs/internals/soak.md`.

mod actions;
mod backups;
mod clock;
pub mod disks;
mod faults;
mod hygiene;
mod invariants;
mod local_data;
mod operations;
mod outages;
pub(crate) mod peers;
mod probes;
mod releases;
mod schedule;
mod site;
mod stack;
mod topology;

use std::time::{Instant, SystemTime};

use schedule::{Action, Fault, Step};
pub use site::program;
use site::{Site, Variant};

/// The schedule of CI. It has a failover, a restart of the daemon under Traefik, a killed proxy, a drain and a job.
const SEED: u64 = 40_410;
const STEPS: u64 = 8;

fn variable(name: &str) -> Option<u64> {
    std::env::var(name).ok().map(|text| text.parse().unwrap())
}

fn seed() -> u64 {
    variable("SKEP_SEED").unwrap_or(SEED)
}

/// Prints how to replay a run that fails.
struct Replay<'a> {
    seed: u64,
    count: u64,
    steps: &'a [Step],
    current: usize,
}

impl Drop for Replay<'_> {
    fn drop(&mut self) {
        if std::thread::panicking() {
            for (number, step) in self.steps.iter().enumerate() {
                let mark = if number + 1 == self.current { ">" } else { " " };
                eprintln!("{mark} {step:?}");
            }
            let flag = site::old_program().map_or("", |_| " --mixed");
            eprintln!(
                "SKEP_SEED={} SKEP_STEPS={} cargo xtask soak{flag}",
                self.seed, self.count
            );
        }
    }
}

#[test]
fn the_guarantees_hold_under_faults() {
    soak(Variant::Plain);
}

#[test]
fn a_synchronous_volume_loses_nothing_under_faults() {
    soak(Variant::Synchronous);
}

#[test]
fn an_encrypted_swarm_shows_nothing_on_the_wire_under_faults() {
    soak(Variant::Encrypted);
}

fn soak(variant: Variant) {
    let seed = seed();
    let count = variable("SKEP_STEPS").unwrap_or(STEPS);
    let steps = schedule::draw(seed, count, site::old_program().is_some());
    let mut replay = Replay {
        seed,
        count,
        steps: &steps,
        current: 0,
    };
    let begun = Instant::now();
    eprintln!("seed {seed}: starting the swarm and its workload");
    let mut site = Site::start(variant);
    for step in &steps {
        replay.current += 1;
        let time = time::OffsetDateTime::now_utc().time();
        eprintln!("seed {seed}, step {} at {time}: {step:?}", replay.current);
        run(&mut site, step);
    }
    replay.current += 1;
    invariants::await_quiet_doctor(&site);
    hygiene::check_idle(&site);
    site.remove_stacks();
    backups::check_all(&mut site);
    hygiene::check_nothing_is_left(&site);
    if let Some(capture) = site.capture.take() {
        capture.finish().assert_encrypted();
    }
    eprintln!("seed {seed} passed in {:.0?}", begun.elapsed());
}

fn run(site: &mut Site, step: &Step) {
    let begun = SystemTime::now();
    site.probes.take_failures();
    let is_break = matches!(
        step,
        Step::Fault(Fault::Partition(_) | Fault::OneWayPartition(_), _)
    );
    let traefik = |site: &Site| invariants::traefik(site).unwrap()["Id"].clone();
    let kept = is_break.then(|| traefik(site));
    match step {
        Step::Action(action, client) => actions::run(site, *action, *client),
        Step::KillLeaderAtTick(delay) => operations::kill_leader_at_tick(site, *delay),
        Step::KillDuringRelease(phase) => releases::kill_client_and_leader(site, *phase),
        Step::Fault(fault, seconds) => faults::run(site, *fault, *seconds),
    }
    invariants::await_convergence(site);
    if let Some(before) = kept {
        assert_eq!(
            traefik(site),
            before,
            "a break replaced a task that cannot run elsewhere"
        );
    }
    let lost_requests = site.probes.take_failures();
    match step {
        // The first takes the service away, and the others a node with its ports.
        Step::Action(Action::Redeploy | Action::Rejoin(_) | Action::RejoinOverSsh(_), _) => {}
        Step::Action(..) => assert!(
            lost_requests.is_empty(),
            "requests were lost: {lost_requests:#?}"
        ),
        Step::Fault(..) | Step::KillLeaderAtTick(_) | Step::KillDuringRelease(_) => {
            invariants::await_quiet_doctor(site);
        }
    }
    invariants::check_safety(site, matches!(step, Step::Fault(..)).then_some(begun));
    hygiene::check_logs(site, begun.elapsed().unwrap());
}
