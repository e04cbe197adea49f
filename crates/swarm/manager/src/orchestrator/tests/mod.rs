//! Tests of how much the orchestrator reconciles, by count.

mod updates;

use std::time::{Duration, SystemTime};

use skep_objects::swarmkit::task_spec::Runtime;
use skep_objects::swarmkit::{
    Annotations, Cluster, ContainerSpec, ReplicatedService, RestartPolicy, ServiceSpec, TaskSpec,
    service_spec,
};
use skep_objects::timestamp::duration_message;
use skep_store::{Store, Tx, Watch};

use super::*;
use crate::oversized::OversizedObjects;

const REPLICAS: u64 = 100;

struct Fixture {
    store: Store,
    watch: Watch,
    stage: Orchestrator,
    now: Moment,
}

impl Fixture {
    /// Creates a service whose tasks all run.
    async fn new() -> Self {
        let store = Store::in_memory();
        let (_, watch) = store.watch();
        let mut fixture = Self {
            store,
            watch,
            stage: Orchestrator::default(),
            now: Moment::new(SystemTime::UNIX_EPOCH, Duration::from_secs(1)),
        };
        fixture
            .write(|tx| {
                tx.create_cluster(Cluster::default())?;
                tx.create_service(service())
            })
            .await;
        while fixture.pass().await {}
        fixture.report(0..REPLICAS, TaskState::Running).await;
        while fixture.pass().await {}
        assert_eq!(fixture.live(), REPLICAS);
        fixture
    }

    async fn write<T>(&self, change: impl FnOnce(&mut Tx) -> Result<T, TxError>) {
        self.store.update(change).await.unwrap();
    }

    /// Moves the live tasks of these slots to a state.
    async fn report(&self, slots: std::ops::Range<u64>, state: TaskState) {
        let tasks: Vec<String> = self
            .store
            .view()
            .tasks()
            .filter(|task| slots.contains(&(task.slot - 1)) && slot::is_live(task))
            .map(|task| task.id.clone())
            .collect();
        self.write(|tx| {
            tasks.iter().try_for_each(|id| {
                let set = |task: &mut Task| task.status.get_or_insert_default().set_state(state);
                tx.edit_task(id, set).map(drop)
            })
        })
        .await;
    }

    /// Runs one pass over all events. Returns whether it changed anything.
    async fn pass(&mut self) -> bool {
        let mut events = Vec::new();
        while let Some(event) = self.watch.try_recv() {
            events.push(event);
        }
        let (stage, now) = (&mut self.stage, self.now);
        let plan = |tx: &mut Tx| {
            for event in &events {
                stage.observe(event, tx, now);
            }
            stage.plan(&mut Pass::new(
                tx,
                now,
                100_000,
                &OversizedObjects::default(),
            ))?;
            Ok::<_, TxError>(tx.changes().len())
        };
        let changes = self.store.update(plan).await.unwrap();
        changes > 0 || !events.is_empty()
    }

    fn live(&self) -> u64 {
        let view = self.store.view();
        view.tasks().filter(|task| slot::is_live(task)).count() as u64
    }

    /// Runs passes until nothing changes. Returns how often the whole service was reconciled.
    async fn walks(&mut self) -> u64 {
        let before = self.stage.walks;
        while self.pass().await {}
        self.stage.walks - before
    }
}

fn service() -> Service {
    let task = TaskSpec {
        runtime: Some(Runtime::Container(ContainerSpec::default())),
        restart: Some(RestartPolicy {
            condition: 2,
            delay: Some(duration_message(Duration::from_secs(3))),
            max_attempts: 1,
            ..Default::default()
        }),
        ..Default::default()
    };
    let mode = service_spec::Mode::Replicated(ReplicatedService { replicas: REPLICAS });
    Service {
        id: "web".to_owned(),
        spec: Some(ServiceSpec {
            annotations: Some(Annotations::named("web")),
            task: Some(task.into()),
            mode: Some(mode),
            ..Default::default()
        }),
        ..Default::default()
    }
}

#[tokio::test]
async fn tasks_that_fail_and_are_restarted_cost_a_look_at_their_slots_only() {
    let mut fixture = Fixture::new().await;
    for slot in 0..5 {
        fixture.report(slot..slot + 1, TaskState::Failed).await;
        assert_eq!(fixture.walks().await, 0);
    }
    assert_eq!(fixture.live(), REPLICAS);
    let view = fixture.store.view();
    let waiting = view
        .tasks()
        .filter(|task| task.wanted_state() == TaskState::Ready);
    assert_eq!(waiting.count(), 5);

    fixture.now.monotonic += Duration::from_secs(3);
    assert!(fixture.pass().await, "the delay is over");
    assert_eq!(fixture.walks().await, 0);
    let view = fixture.store.view();
    assert!(
        view.tasks()
            .all(|task| task.wanted_state() != TaskState::Ready)
    );
}

#[tokio::test]
async fn however_many_tasks_end_in_a_pass_their_service_is_walked_once() {
    let mut fixture = Fixture::new().await;
    fixture.report(0..50, TaskState::Failed).await;
    assert_eq!(fixture.walks().await, 0);
    fixture.now.monotonic += Duration::from_secs(3);
    // The second failure exceeds the number of attempts, so those slots stay as they are.
    fixture.pass().await;
    fixture.report(0..50, TaskState::Failed).await;
    assert!(fixture.walks().await <= 2);
    let view = fixture.store.view();
    let failed = view.tasks().filter(|task| task.has_stopped());
    assert_eq!(failed.count(), 100);
    assert_eq!(fixture.live(), REPLICAS - 50);
}

#[tokio::test]
async fn slots_that_a_smaller_scale_took_away_are_not_looked_for() {
    let mut fixture = Fixture::new().await;
    fixture
        .write(|tx| {
            tx.edit_service("web", |service| {
                let spec = service.spec.get_or_insert_default();
                let mode = ReplicatedService { replicas: 10 };
                spec.mode = Some(service_spec::Mode::Replicated(mode));
            })
        })
        .await;
    assert!(fixture.walks().await <= 2);
    assert_eq!(fixture.live(), 10);
    let gone: Vec<String> = fixture
        .store
        .view()
        .tasks()
        .filter(|task| !slot::is_live(task))
        .map(|task| task.id.clone())
        .collect();
    for id in gone {
        let stopped = |task: &mut Task| {
            let status = task.status.get_or_insert_default();
            status.set_state(TaskState::Shutdown);
        };
        fixture.write(|tx| tx.edit_task(&id, stopped)).await;
        assert_eq!(fixture.walks().await, 0);
        fixture.write(|tx| tx.remove_task(&id)).await;
        assert_eq!(fixture.walks().await, 0);
    }
    assert_eq!(fixture.live(), 10);
}

impl Fixture {
    /// Acts as an agent for one task: stops, runs or completes it as desired. Returns false if no
    /// task needs that.
    async fn agent(&self) -> bool {
        let view = self.store.view();
        let next = |task: &Task| {
            if !slot::is_live(task) {
                return TaskState::Shutdown;
            }
            task.wanted_state()
        };
        let mut tasks = view.tasks().filter(|task| !task.has_stopped());
        let Some(task) = tasks.find(|task| task.observed_state() < next(task)) else {
            return false;
        };
        let state = next(task);
        self.write(|tx| {
            let set = |task: &mut Task| task.status.get_or_insert_default().set_state(state);
            tx.edit_task(&task.id, set)
        })
        .await;
        true
    }

    fn service(&self) -> Arc<Service> {
        Arc::clone(self.store.view().service("web").unwrap())
    }
}
