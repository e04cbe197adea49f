//! A simulated swarm without sockets or sleeps. It has the leader's stages, a store, and agents
//! that move tasks through their states. The test advances the clock.

mod cluster;
mod container;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use self::container::next_state;
use skep_manager::parts::{CAPACITY, Clock, Moment, MonotonicTime, Stages, UsageBook};
use skep_objects::ids::new_id;
use skep_objects::swarmkit::node_spec::Membership;
use skep_objects::swarmkit::service_spec::Mode;
use skep_objects::swarmkit::task_spec::Runtime;
use skep_objects::swarmkit::{
    Annotations, Cluster, ContainerSpec, Network, NetworkSpec, Node, NodeDescription, NodeSpec,
    NodeStatus, Placement, Platform, ReplicatedService, Resources, Service, ServiceSpec, Task,
    TaskSpec, TaskState, Version, node_status,
};
use skep_store::{Event, ManualClock, Store, Tx, TxError, UpdateError, View, Watch};

pub struct Sim {
    pub store: Store,
    pub stages: Stages,
    /// The load that agents report.
    pub usage: UsageBook,
    clock: Arc<ManualClock>,
    watch: Watch,
    now: MonotonicTime,
    wake: Option<MonotonicTime>,
    runtime: tokio::runtime::Runtime,
    /// Nodes whose agent is disconnected.
    pub silent: BTreeSet<String>,
    /// Tasks that wait for a volume on their node.
    pub unmounted: BTreeSet<String>,
    /// The last state of each task, to notice states that go backwards.
    seen: BTreeMap<String, TaskState>,
}

pub fn annotations(name: &str) -> Option<Annotations> {
    Some(Annotations::named(name))
}

pub fn node(id: &str) -> Node {
    Node {
        id: id.into(),
        spec: Some(NodeSpec {
            membership: Membership::Accepted.into(),
            ..Default::default()
        }),
        status: Some(NodeStatus {
            state: node_status::State::Ready.into(),
            addr: "192.0.2.1".into(),
            ..Default::default()
        }),
        description: Some(NodeDescription {
            hostname: id.into(),
            platform: Some(Platform {
                architecture: "x86_64".into(),
                os: "linux".into(),
            }),
            resources: Some(Resources {
                nano_cpus: 4_000_000_000,
                memory_bytes: 8 << 30,
                ..Default::default()
            }),
            ..Default::default()
        }),
        ..Default::default()
    }
}

pub fn service(name: &str, image: &str, replicas: u64) -> Service {
    Service {
        id: name.into(),
        spec_version: Some(Version { index: 1 }),
        spec: Some(ServiceSpec {
            annotations: annotations(name),
            mode: Some(Mode::Replicated(ReplicatedService { replicas })),
            task: Some(TaskSpec::with_container(ContainerSpec::with_image(image)).into()),
            ..Default::default()
        }),
        ..Default::default()
    }
}

pub fn set_image(spec: &mut ServiceSpec, image: &str) {
    if let Some(Runtime::Container(container)) = spec.task.get_or_insert_default().runtime.as_mut()
    {
        container.image = image.into();
    }
}

pub fn image(task: &Task) -> String {
    match task.spec.as_ref().and_then(|spec| spec.runtime.as_ref()) {
        Some(Runtime::Container(container)) => container.image.clone(),
        _ => String::new(),
    }
}

impl Sim {
    /// Creates a swarm with the nodes `n1`, `n2`, … and an ingress network.
    pub fn new(nodes: usize) -> Self {
        let clock = Arc::new(ManualClock::default());
        clock.advance_nanos(1_000_000_000_000_000_000);
        let store = Store::in_memory_with(clock.clone());
        let (view, watch) = store.watch();
        let runtime = tokio::runtime::Builder::new_current_thread()
            .build()
            .unwrap();
        let usage = UsageBook::new(Clock::system());
        let mut sim = Self {
            store,
            stages: Stages::new(7, usage.clone()),
            usage,
            clock,
            watch,
            now: Duration::ZERO,
            wake: Some(Duration::ZERO),
            runtime,
            silent: BTreeSet::new(),
            unmounted: BTreeSet::new(),
            seen: BTreeMap::new(),
        };
        let now = sim.now();
        sim.stages.load(&view, now);
        sim.write(|tx| {
            tx.create_cluster(Cluster {
                id: new_id(),
                ..Default::default()
            })?;
            tx.create_network(Network {
                id: "ingress".into(),
                spec: Some(NetworkSpec {
                    annotations: annotations("ingress"),
                    ingress: true,
                    ..Default::default()
                }),
                ..Default::default()
            })?;
            for number in 1..=nodes {
                tx.create_node(node(&format!("n{number}")))?;
            }
            Ok(())
        });
        sim
    }

    /// Three nodes that run the service `web`.
    pub fn with_web(replicas: u64, change: impl FnOnce(&mut ServiceSpec)) -> Self {
        let mut sim = Self::new(3);
        let mut web = service("web", "nginx:1", replicas);
        change(web.spec.as_mut().unwrap());
        sim.write(|tx| tx.create_service(web));
        sim.settle();
        sim
    }

    pub fn now(&self) -> Moment {
        let wall = SystemTime::UNIX_EPOCH + Duration::from_secs(1_000_000_000) + self.now;
        Moment::new(wall, self.now)
    }

    pub fn view(&self) -> View {
        self.store.view()
    }

    pub fn write<T>(&self, change: impl FnOnce(&mut Tx) -> Result<T, TxError>) -> T {
        let result: Result<T, UpdateError<TxError>> =
            self.runtime.block_on(self.store.update(change));
        result.unwrap()
    }

    /// The result of a transaction that is not committed.
    pub fn dry_run<T>(&self, change: impl FnOnce(&mut Tx) -> T) -> T {
        let update = self.store.update(|tx| Err::<(), T>(change(tx)));
        match self.runtime.block_on(update) {
            Err(UpdateError::Refused(found)) => found,
            Ok(()) | Err(UpdateError::Commit(_)) => panic!("it was not refused"),
        }
    }

    /// Restarts the stages, as another manager that becomes the leader does.
    pub fn change_leader(&mut self) {
        self.stages = Stages::new(8, self.usage.clone());
        let (view, watch) = self.store.watch();
        self.watch = watch;
        let now = self.now();
        self.stages.load(&view, now);
        self.wake = Some(self.now);
    }

    /// Runs one pass of the loops over the events since the last one. Returns false if there was
    /// nothing to do.
    pub fn pass(&mut self) -> bool {
        let mut events: Vec<Event> = Vec::new();
        while let Some(event) = self.watch.try_recv() {
            events.push(event);
        }
        if events.is_empty() && self.wake.is_none_or(|wake| wake > self.now) {
            return false;
        }
        // Two transactions never have the same time.
        self.tick(Duration::from_micros(1));
        let now = self.now();
        let stages = &mut self.stages;
        let wake = self.runtime.block_on(
            self.store
                .update(|tx| stages.pass(tx, &events, now, CAPACITY)),
        );
        self.wake = wake.unwrap();
        self.check_states();
        true
    }

    /// Lets each agent move each of its tasks one step. Returns false if none could.
    pub fn agents_step(&mut self) -> bool {
        let view = self.view();
        let mut moved = false;
        for task in view.tasks() {
            let live_node = view.node(&task.node_id).is_some()
                && !self.silent.contains(task.node_id.as_str())
                && task.observed_state() >= TaskState::Assigned
                && !(self.unmounted.contains(&task.id)
                    && task.observed_state() == TaskState::Preparing
                    && task.wanted_state() < TaskState::Shutdown);
            let Some((state, error)) = live_node.then(|| next_state(task)).flatten() else {
                continue;
            };
            moved = true;
            let stamp = self.now().timestamp();
            self.write(|tx| {
                tx.edit_task(&task.id, |task| {
                    let status = task.status.get_or_insert_default();
                    status.set_state(state);
                    if !state.is_terminal() {
                        status.message = state.name().into();
                    }
                    status.err = error.into();
                    status.timestamp = Some(stamp);
                    status.applied_at = Some(stamp);
                })
            });
        }
        self.check_states();
        moved
    }

    /// Runs loops and agents until nothing is left to do at this time.
    pub fn settle(&mut self) {
        for _ in 0..1000 {
            let passed = self.pass();
            let moved = self.agents_step();
            if !passed && !moved {
                return;
            }
        }
        let view = self.view();
        let services: Vec<_> = view
            .services()
            .map(|service| format!("{service:?}"))
            .collect();
        panic!("does not settle: {services:#?} {:#?}", self.summary());
    }

    /// Advances the time, and runs everything that becomes due.
    pub fn advance(&mut self, by: Duration) {
        let end = self.now + by;
        loop {
            self.settle();
            let next = self.wake.filter(|wake| *wake <= end).unwrap_or(end);
            let step = next.saturating_sub(self.now);
            self.tick(step);
            if self.now >= end {
                self.settle();
                return;
            }
        }
    }

    fn tick(&mut self, by: Duration) {
        self.clock
            .advance_nanos(i64::try_from(by.as_nanos()).unwrap());
        self.now += by;
    }
}

pub fn placement_mut(spec: &mut ServiceSpec) -> &mut Placement {
    spec.task
        .get_or_insert_default()
        .placement
        .get_or_insert_default()
}
