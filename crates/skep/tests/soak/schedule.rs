//! Draws the steps of a run from a seed. The timing within a step is not reproducible.

use rand::rngs::StdRng;
use rand::seq::{IndexedRandom as _, SliceRandom as _};
use rand::{RngExt as _, SeedableRng as _};

use crate::soak::site::{HOSTS, MANAGERS};

const DAY: i32 = 24 * 60 * 60;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Step {
    Action(Action, Client),
    /// With the seconds until it is healed.
    Fault(Fault, u64),
    /// So many milliseconds after the tick of a schedule, and the deployment of a hook.
    KillLeaderAtTick(u64),
    /// Kills the client and the leader.
    KillDuringRelease(ReleasePhase),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ReleasePhase {
    Stored,
    HookRuns,
    /// One service has its new spec, and the other waits for it.
    HalfApplied,
}

/// The command line that an action uses, and the index of the manager that it talks to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Client {
    Docker(usize),
    Skep(usize),
}

/// What an operator does. Numbers are indices of hosts, except in `Scale`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Action {
    DeployUnchanged,
    DeployBuild,
    DeployBad,
    RollBack,
    Scale(u64),
    Drain(Target),
    Prune(usize),
    PromoteAndDemote(usize),
    DemoteAndPromote(usize),
    /// Removes a node from the swarm, and adds its host again.
    Rejoin(usize),
    /// The same with `node add ssh://`.
    RejoinOverSsh(usize),
    RotateCa,
    BackUp(usize),
    Restore(usize),
    RunJob,
    ExhaustAddresses,
    /// Removes the stack, and deploys it again.
    Redeploy,
    Upgrade(usize),
    /// `service exec`, `cp`, `port-forward` and `run`, with a secret variable.
    ReachTasks,
    /// `swarm upgrade`: first a broken program, then one that works.
    UpgradeSwarm,
    /// `service move` of the plain volume, to the host whose index is higher by this number.
    MoveData(usize),
}

/// A host, by its index or by its role at the time of the step.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Target {
    Host(usize),
    Leader,
    /// Of the database's volume.
    Primary,
    Standby,
    Data(Storage),
}

/// Where a database without replicas has its files.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Storage {
    Volume,
    Directory,
}

/// A move of the plain volume, during which a host fails.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Interruption {
    /// From the source's index to the target's.
    pub offset: usize,
    pub victim: Victim,
    pub phase: Phase,
    /// Otherwise only the daemon is killed.
    pub is_power_loss: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Victim {
    Source,
    Target,
    Leader,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Phase {
    /// The target has an incomplete copy.
    Copying,
    /// The task has stopped on the source.
    Stopped,
    /// The target has the volume under its name.
    Installed,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Process {
    Proxy,
    Watchdog,
    Shim,
    BackupWorker,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fault {
    KillDaemon(Target),
    StopDaemon(Target),
    PauseDaemon(Target),
    Kill(Process, Target),
    Pause(Process, Target),
    PowerLoss(Target),
    PowerLossOfAll,
    Partition(Target),
    /// It still sends to the other hosts, and receives nothing from them.
    OneWayPartition(Target),
    /// The daemon is paused, and the host receives nothing.
    Stall(Target),
    PacketLoss(Target),
    /// The daemon restarts before its host has its address.
    LateInterface(Target),
    /// On all managers.
    SlowDisks,
    FullDisk(Target),
    DiskHangs(Target),
    /// It returns errors until the host reboots.
    DiskFails(Target),
    /// Another program takes the reverse proxy's HTTPS port.
    PortTaken(Target),
    /// The time of day moves by this many seconds, and back.
    ClockJump(Target, i32),
    Outage(Peer, Outage),
    DuringMove(Interruption),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Peer {
    Bucket,
    Ca,
    Registry,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Outage {
    Down,
    Hangs,
    /// Every request gets status 200 and a web page.
    Nonsense,
}

/// With `has_old_workers`, their upgrades are spread over the run.
pub fn draw(seed: u64, count: u64, has_old_workers: bool) -> Vec<Step> {
    let rng = &mut StdRng::seed_from_u64(seed);
    let mut steps = Vec::new();
    for _ in 0..count {
        steps.push(match rng.random_bool(0.5) {
            true => Step::Action(action(rng), client(rng)),
            false => Step::Fault(fault(rng), *[1, 3, 8, 12, 12, 20, 60].choose(rng).unwrap()),
        });
    }
    for worker in (MANAGERS..HOSTS).filter(|_| has_old_workers) {
        let at = rng.random_range(0..=steps.len());
        steps.insert(at, Step::Action(Action::Upgrade(worker), client(rng)));
    }
    // Whatever has happened, the swarm can still deploy.
    let last = Step::Action(Action::DeployBuild, client(rng));
    let mut operations = vec![Step::Action(Action::ReachTasks, client(rng))];
    for _ in 0..count.div_ceil(8) {
        operations.push(Step::KillLeaderAtTick(
            *[0, 2, 5, 10, 20, 50, 200].choose(rng).unwrap(),
        ));
    }
    // It takes minutes. Old workers are upgraded by the steps above, so that the swarm stays mixed for longer.
    if count > 8 && !has_old_workers {
        operations.push(Step::Action(Action::UpgradeSwarm, client(rng)));
    }
    if count > 8 {
        let action = Action::RejoinOverSsh(rng.random_range(1..HOSTS));
        operations.push(Step::Action(action, client(rng)));
    }
    for step in operations {
        steps.insert(rng.random_range(0..=steps.len()), step);
    }
    for step in local_data_steps(rng, count) {
        steps.insert(rng.random_range(0..=steps.len()), step);
    }
    let mut phases = [
        ReleasePhase::Stored,
        ReleasePhase::HookRuns,
        ReleasePhase::HalfApplied,
    ];
    phases.shuffle(rng);
    for (_, phase) in (0..count.div_ceil(8)).zip(phases.into_iter().cycle()) {
        steps.insert(
            rng.random_range(0..=steps.len()),
            Step::KillDuringRelease(phase),
        );
    }
    for fault in [
        Fault::Stall(target(rng)),
        Fault::PacketLoss(target(rng)),
        Fault::LateInterface(target(rng)),
        Fault::SlowDisks,
    ] {
        let step = Step::Fault(fault, rng.random_range(2..=10));
        steps.insert(rng.random_range(0..=steps.len()), step);
    }
    steps.push(last);
    steps
}

fn local_data_steps(rng: &mut StdRng, count: u64) -> Vec<Step> {
    let mut victims = [Victim::Source, Victim::Target, Victim::Leader];
    victims.shuffle(rng);
    let mut steps = Vec::new();
    for (_, victim) in (0..count.div_ceil(8)).zip(victims.into_iter().cycle()) {
        let phases = [Phase::Copying, Phase::Stopped, Phase::Installed];
        let fault = Fault::DuringMove(Interruption {
            offset: rng.random_range(1..HOSTS),
            victim,
            phase: *phases.choose(rng).unwrap(),
            is_power_loss: rng.random_bool(0.5),
        });
        steps.push(Step::Fault(fault, *[1, 3, 12].choose(rng).unwrap()));
    }
    if count > 8 {
        let actions = [
            Action::MoveData(rng.random_range(1..HOSTS)),
            Action::Drain(Target::Data(Storage::Volume)),
            Action::Drain(Target::Data(Storage::Directory)),
        ];
        steps.extend(actions.map(|action| Step::Action(action, client(rng))));
    }
    steps
}

fn client(rng: &mut StdRng) -> Client {
    let manager = rng.random_range(0..MANAGERS);
    *[Client::Docker(manager), Client::Skep(manager)]
        .choose(rng)
        .unwrap()
}

fn target(rng: &mut StdRng) -> Target {
    let host = Target::Host(rng.random_range(0..HOSTS));
    *[host, host, Target::Leader, Target::Primary, Target::Standby]
        .choose(rng)
        .unwrap()
}

fn action(rng: &mut StdRng) -> Action {
    let host = rng.random_range(0..HOSTS);
    // Traefik runs on the first host, and needs it to be a manager.
    let all = [
        Action::DeployUnchanged,
        Action::DeployBuild,
        Action::DeployBad,
        Action::RollBack,
        Action::Scale(rng.random_range(3..=6)),
        Action::Drain(target(rng)),
        Action::Prune(host),
        Action::PromoteAndDemote(rng.random_range(MANAGERS..HOSTS)),
        Action::DemoteAndPromote(rng.random_range(1..MANAGERS)),
        Action::Rejoin(rng.random_range(1..HOSTS)),
        Action::RotateCa,
        Action::BackUp(host),
        Action::Restore(host),
        Action::RunJob,
        Action::ExhaustAddresses,
        Action::Redeploy,
    ];
    *all.choose(rng).unwrap()
}

fn fault(rng: &mut StdRng) -> Fault {
    let process = *[
        Process::Proxy,
        Process::Watchdog,
        Process::Shim,
        Process::BackupWorker,
    ]
    .choose(rng)
    .unwrap();
    let target = target(rng);
    let owner = match process {
        Process::Watchdog | Process::BackupWorker => Target::Primary,
        Process::Proxy | Process::Shim => target,
    };
    let outage = *[Outage::Down, Outage::Hangs, Outage::Nonsense]
        .choose(rng)
        .unwrap();
    let all = [
        Fault::KillDaemon(target),
        Fault::StopDaemon(target),
        Fault::PauseDaemon(target),
        Fault::Kill(process, owner),
        Fault::Pause(process, owner),
        Fault::PowerLoss(target),
        Fault::PowerLossOfAll,
        Fault::Partition(target),
        Fault::OneWayPartition(target),
        Fault::FullDisk(target),
        Fault::DiskHangs(target),
        Fault::PortTaken(target),
        Fault::DiskFails(target),
        Fault::ClockJump(target, *[-DAY, -600, 600, DAY].choose(rng).unwrap()),
        Fault::Outage(Peer::Bucket, outage),
        Fault::Outage(Peer::Ca, outage),
        Fault::Outage(Peer::Registry, outage),
    ];
    *all.choose(rng).unwrap()
}

#[test]
fn a_seed_always_gives_the_same_steps_and_another_seed_others() {
    assert_eq!(draw(7, 50, false), draw(7, 50, false));
    assert_ne!(draw(7, 50, false), draw(8, 50, false));
}
