//! A swarm of three managers and three workers on one thread, with simulated time and forced elections.
//!
//! **Real:** each manager's store and raft member, its control API, and all that a leader runs: the dispatcher, the
//! loops, and the leader services that [`managers`] lists. Workers run the real lease state machine.
//!
//! **Simulated:** disks, the network, containers ([`worker`]) and the data of volumes ([`replicas`],
//! [`local_volumes`]). There is no TLS and no forwarding: clients and workers call the leader. The runtime has no I/O
//! driver, so it cannot open a socket.
//!
//! **Time** is tokio's paused clock, and passes only inside the methods of [`Swarm`]. Each manager has its own wall
//! clock, which follows it and can be shifted. In one step, the leader's tasks run until all of them wait. Then raft
//! commits what they have proposed, which counts as one *write*, and then the workers act.
//!
//! **Elections.** [`with_elections`] runs a scenario with an election at every Nth write, for each N: once where that
//! write is lost, and once where it commits without an acknowledgement. One more run has an election after every
//! commit. So a fault that needs an election at one particular write fails every time. The failure
//! prints N and the [`Outcome`], which [`simulate`] takes to run that case alone. [`Swarm::elect`] forces an election
//! between two lines of a scenario.
//!
//! Object ids, and the choice of `select!` between branches that are ready together, are still random. A scenario must
//! not depend on them.

mod client;
mod local_volumes;
mod managers;
mod operator;
mod replicas;
mod repository;
mod session;
mod worker;

use std::time::Duration;

use skep_objects::data_format::NEWEST;
use skep_objects::swarmkit::node_spec::Membership;
use skep_objects::swarmkit::{ClusterSpec, DispatcherConfig, Node, NodeSpec};
use skep_objects::timestamp::duration_message;
use skep_store::records::NamedRecord as _;
use skep_store::records::formats::DataFormat;
use skep_store::{Tx, TxError, View};
use tokio::runtime::{Builder, Runtime};
use tokio::time::Instant;

pub use self::client::{STACK, container_of, job, service};
pub use self::local_volumes::Files;
use self::managers::Managers;
pub use self::managers::{LAST_LINES, Outcome, START};
pub use self::repository::repository;
pub use self::worker::Container;
use self::worker::Worker;

pub const WORKERS: [&str; 3] = ["w1", "w2", "w3"];
/// A silent worker is down after three periods, or six after an election.
const HEARTBEAT_PERIOD: Duration = Duration::from_secs(1);
/// Steps grow from the shortest to the longest while nothing happens.
const MIN_STEP: Duration = Duration::from_millis(1);
const MAX_STEP: Duration = Duration::from_millis(500);
/// In simulated time.
const WAIT_TIMEOUT: Duration = Duration::from_secs(400);
/// Simulated time barely passes in a livelock, so the timeout would not end it.
const MAX_WRITES: usize = 150;

pub struct Swarm<'a> {
    runtime: &'a Runtime,
    start: Instant,
    step: Duration,
    managers: Managers,
    workers: Vec<Worker>,
    elections: Option<(usize, Outcome)>,
    /// Since [`Swarm::begin_elections`].
    writes: Option<usize>,
}

/// Runs a scenario without elections, and then with one at every Nth write after [`Swarm::begin_elections`], for all N.
pub fn with_elections(scenario: impl Fn(&mut Swarm)) {
    let writes = simulate(None, &scenario);
    assert!(writes > 0, "no write follows begin_elections");
    // The next leader finds the same state as after an unacknowledged write, so one period is enough.
    simulate(Some((1, Outcome::Committed)), &scenario);
    for period in 1..=writes {
        for outcome in [Outcome::Lost, Outcome::Unacknowledged] {
            simulate(Some((period, outcome)), &scenario);
        }
    }
}

/// Runs a scenario once, on a new swarm. Returns the number of writes after [`Swarm::begin_elections`].
pub fn simulate(elections: Option<(usize, Outcome)>, scenario: impl Fn(&mut Swarm)) -> usize {
    run(WORKERS.map(Worker::new).into(), elections, scenario)
}

/// Runs a scenario once, on a swarm whose workers also report and move local volumes.
pub fn with_local_volumes(workers: &[&'static str], scenario: impl Fn(&mut Swarm)) {
    let workers = workers.iter().copied().map(Worker::with_local_volumes);
    run(workers.collect(), None, scenario);
}

fn run(
    workers: Vec<Worker>,
    elections: Option<(usize, Outcome)>,
    scenario: impl Fn(&mut Swarm),
) -> usize {
    let ids = Vec::from_iter(workers.iter().map(|worker| worker.id));
    repository(|all| *all = repository::Repository::default());
    let mut builder = Builder::new_current_thread();
    let runtime = builder.enable_time().start_paused(true).build().unwrap();
    let _context = runtime.enter();
    let mut swarm = Swarm {
        runtime: &runtime,
        start: Instant::now(),
        step: MIN_STEP,
        managers: Managers::new(),
        workers,
        elections,
        writes: None,
    };
    let store = swarm.managers.store().clone();
    swarm.complete(async move { store.update(|tx| seed(tx, &ids)).await.unwrap() });
    swarm.managers.begin_term();
    swarm.until(|it| it.workers.iter().all(Worker::has_session));
    scenario(&mut swarm);
    swarm.writes.unwrap_or_default()
}

fn seed(tx: &mut Tx, workers: &[&str]) -> Result<(), TxError> {
    let heartbeat_period = Some(duration_message(HEARTBEAT_PERIOD));
    let spec = ClusterSpec {
        dispatcher: Some(DispatcherConfig { heartbeat_period }),
        ..ClusterSpec::default()
    };
    skep_manager::testing::seed(tx, spec)?;
    // The managers have no agent that would describe their program.
    DataFormat { number: NEWEST }.put(tx)?;
    for id in workers {
        tx.create_node(Node {
            id: (*id).to_owned(),
            spec: Some(NodeSpec {
                membership: Membership::Accepted.into(),
                ..NodeSpec::default()
            }),
            ..Node::default()
        })?;
    }
    Ok(())
}

impl Swarm<'_> {
    /// Ends the set-up of a scenario.
    pub fn begin_elections(&mut self) {
        self.writes = Some(0);
    }

    /// Makes the next manager the leader.
    pub fn elect(&mut self) {
        self.runtime.block_on(self.managers.elect());
        self.step = MIN_STEP;
    }

    /// Stops the leader's work until [`Swarm::elect`], as the loss of the quorum does.
    pub fn stop_leader(&mut self) {
        self.runtime.block_on(self.managers.end_term());
    }

    /// Moves the wall clock of each manager. The first one leads first.
    pub fn shift_clocks(&self, seconds: [i64; 3]) {
        self.managers.shift_clocks(seconds);
    }

    /// An unreachable worker keeps running its containers.
    pub fn set_reachable(&mut self, node: &str, by_managers: bool, by_workers: bool) {
        let worker = self.workers.iter_mut().find(|it| it.id == node).unwrap();
        (worker.reaches_managers, worker.reaches_workers) = (by_managers, by_workers);
    }

    pub fn reject_tasks_on(&mut self, node: &str) {
        let worker = self.workers.iter_mut().find(|it| it.id == node).unwrap();
        worker.rejects_tasks = true;
    }

    pub fn view(&self) -> View {
        self.managers.store().view()
    }

    /// All containers that have ever started, in that order.
    pub fn containers(&self) -> Vec<&Container> {
        let mut all: Vec<_> = self.workers.iter().flat_map(|it| &it.containers).collect();
        all.sort_by_key(|it| it.started);
        all
    }

    pub fn running(&self) -> Vec<&Container> {
        let all = self.containers().into_iter();
        all.filter(|it| it.ended.is_none()).collect()
    }

    pub fn run_for(&mut self, seconds: u64) {
        let end = Instant::now() + Duration::from_secs(seconds);
        self.until(|_| Instant::now() >= end);
    }

    #[track_caller]
    pub fn until(&mut self, is_done: impl Fn(&Self) -> bool) {
        let deadline = Instant::now() + WAIT_TIMEOUT;
        while !is_done(self) {
            assert!(Instant::now() < deadline, "the condition was never met");
            self.step();
        }
    }

    fn complete<T: Send + 'static>(&mut self, work: impl Future<Output = T> + Send + 'static) -> T {
        let task = skep_async::spawn(work);
        self.step = MIN_STEP;
        self.until(|_| task.is_finished());
        self.runtime.block_on(task).unwrap()
    }

    fn step(&mut self) {
        self.run_tasks(self.step);
        self.step = (self.step * 25).min(MAX_STEP);
        if self.managers.has_proposals() {
            self.step = MIN_STEP;
            let election = self.count_write();
            self.managers.write(election.unwrap_or(Outcome::Committed));
            if election == Some(Outcome::Committed) {
                // The old leader and the workers act on the write first.
                self.run_tasks(MIN_STEP);
                self.step_workers();
            }
            if election.is_some() {
                self.elect();
            }
        }
        self.step_workers();
    }

    /// The paused clock advances only when all tasks wait.
    fn run_tasks(&self, time: Duration) {
        self.runtime.block_on(tokio::time::sleep(time));
    }

    /// Returns the write's outcome if an election is due.
    fn count_write(&mut self) -> Option<Outcome> {
        let count = self.writes.as_mut()?;
        *count += 1;
        assert!(*count <= MAX_WRITES, "the leaders never stop writing");
        let (period, outcome) = self.elections?;
        let is_due = match (period, outcome) {
            // Some writes have to succeed, and their clients have to know it.
            (1, Outcome::Lost | Outcome::Unacknowledged) => !count.is_multiple_of(2),
            _ => count.is_multiple_of(period),
        };
        is_due.then_some(outcome)
    }

    fn step_workers(&mut self) {
        let now = self.start.elapsed();
        for worker in &mut self.workers {
            if worker.step(self.managers.serving(), now) {
                self.step = MIN_STEP;
            }
        }
        worker::advance_moves(&mut self.workers, now);
        let connected = self.workers.iter_mut().filter(|it| it.reaches_workers);
        replicas::exchange(connected.map(|it| &mut it.replicas).collect(), now);
        replicas::assert_one_writer(self.workers.iter().map(|it| &it.replicas), now);
    }
}

impl Drop for Swarm<'_> {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!(
                "at {:?} of simulate({:?}, ..)",
                self.start.elapsed(),
                self.elections
            );
            self.containers().iter().for_each(|it| eprintln!("{it:?}"));
            for task in self.view().tasks() {
                let status = task.status.as_ref().map(|it| (it.state(), &it.err));
                eprintln!(
                    "{} on {}: {status:?}, desired {:?}",
                    task.id,
                    task.node_id,
                    task.wanted_state()
                );
            }
        }
    }
}
