//! Updates and changes of nodes look only at the slots that they concern.

use std::time::{Duration, SystemTime};

use skep_objects::swarmkit::node_spec::Availability;
use skep_objects::swarmkit::update_config::UpdateOrder;
use skep_objects::swarmkit::update_status::UpdateState;
use skep_objects::swarmkit::{
    GlobalService, Node, NodeStatus, ReplicatedJob, UpdateConfig, Version, node_status,
    service_spec,
};
use skep_store::Store;

use super::{Fixture, REPLICAS, service};
use crate::orchestrator::*;

fn ready_node(id: &str) -> Node {
    Node {
        id: id.to_owned(),
        status: Some(NodeStatus {
            state: node_status::State::Ready.into(),
            ..Default::default()
        }),
        ..Default::default()
    }
}

pub(super) async fn update(order: UpdateOrder) {
    let mut fixture = Fixture::new().await;
    fixture
        .write(|tx| {
            tx.edit_service("web", |service| {
                service.spec_version = Some(Version { index: 1_000 });
                let spec = service.spec.get_or_insert_default();
                spec.task.get_or_insert_default().force_update = 1;
                spec.update = Some(UpdateConfig {
                    parallelism: 3,
                    order: order.into(),
                    ..Default::default()
                });
            })
        })
        .await;
    let mut walks = fixture.walks().await;
    while fixture.agent().await {
        walks += fixture.walks().await;
        assert!((REPLICAS - 3..=REPLICAS + 3).contains(&fixture.live()));
    }
    fixture.now.monotonic += Duration::from_secs(6);
    fixture.pass().await;
    walks += fixture.walks().await;
    let status = fixture.service().update_status.clone().unwrap();
    assert_eq!(status.state(), UpdateState::Completed);
    let view = fixture.store.view();
    let live: Vec<_> = view.tasks().filter(|task| slot::is_live(task)).collect();
    assert_eq!(live.len() as u64, REPLICAS);
    assert!(live.iter().all(|task| {
        task.observed_state() == TaskState::Running && task.spec.as_ref().unwrap().force_update == 1
    }));
    assert!(walks <= 4, "{walks}");
}

#[tokio::test]
async fn an_update_looks_at_the_slots_that_it_works_on_only() {
    update(UpdateOrder::StopFirst).await;
    update(UpdateOrder::StartFirst).await;
}

#[tokio::test]
async fn while_an_update_is_paused_outdated_slots_are_looked_at_alone() {
    let mut fixture = Fixture::new().await;
    fixture
        .write(|tx| {
            tx.create_node(ready_node("n1"))?;
            let tasks: Vec<String> = tx.tasks().map(|task| task.id.clone()).collect();
            for id in tasks {
                tx.edit_task(&id, |task| task.node_id = "n1".into())?;
            }
            tx.edit_service("web", |service| {
                service.spec_version = Some(Version { index: 1_000 });
                let spec = service.spec.get_or_insert_default();
                spec.task.get_or_insert_default().force_update = 1;
                let status = service.update_status.get_or_insert_default();
                status.set_state(UpdateState::Paused);
            })
        })
        .await;
    fixture.walks().await;
    for availability in [Availability::Pause, Availability::Active] {
        fixture
            .write(|tx| {
                tx.edit_node("n1", |node| {
                    let spec = node.spec.get_or_insert_default();
                    spec.set_availability(availability);
                })
            })
            .await;
        assert_eq!(fixture.walks().await, 0);
    }
    fixture.report(0..5, TaskState::Failed).await;
    assert_eq!(fixture.walks().await, 0);
    let view = fixture.store.view();
    let is_new = |task: &&Arc<Task>| task.spec.as_ref().unwrap().force_update == 1;
    assert_eq!(view.tasks().filter(is_new).count(), 5, "those that failed");
    let status = fixture.service().update_status.clone().unwrap();
    assert_eq!(status.state(), UpdateState::Paused);
}

#[tokio::test]
async fn a_job_looks_at_the_slots_that_ended_only() {
    let store = Store::in_memory();
    let (_, watch) = store.watch();
    let mut fixture = Fixture {
        store,
        watch,
        stage: Orchestrator::default(),
        now: Moment::new(SystemTime::UNIX_EPOCH, Duration::from_secs(1)),
    };
    let mut job = service();
    let spec = job.spec.get_or_insert_default();
    spec.mode = Some(service_spec::Mode::ReplicatedJob(ReplicatedJob {
        max_concurrent: 4,
        total_completions: REPLICAS,
    }));
    fixture.write(|tx| tx.create_service(job)).await;
    let mut walks = fixture.walks().await;
    while fixture.agent().await {
        walks += fixture.walks().await;
        let view = fixture.store.view();
        let at_once = view.tasks().filter(|task| !task.has_stopped()).count();
        assert!(at_once <= 4, "{at_once}");
    }
    let view = fixture.store.view();
    let mut slots: Vec<u64> = view.tasks().map(|task| task.slot).collect();
    slots.sort_unstable();
    assert!(slots.into_iter().eq(0..REPLICAS));
    assert!(walks <= 2, "{walks}");
}

#[tokio::test]
async fn a_change_of_a_node_concerns_what_is_on_it_only() {
    let mut fixture = Fixture::new().await;
    let global = |id: &str| {
        let mut service = service();
        id.clone_into(&mut service.id);
        let spec = service.spec.get_or_insert_default();
        id.clone_into(&mut spec.annotations.get_or_insert_default().name);
        spec.mode = Some(service_spec::Mode::Global(GlobalService {}));
        service
    };
    fixture
        .write(|tx| {
            tx.create_service(global("agents"))?;
            tx.create_node(ready_node("n1"))
        })
        .await;
    fixture.walks().await;
    fixture.write(|tx| tx.create_node(ready_node("n2"))).await;
    assert_eq!(fixture.walks().await, 0);
    let of_agents = |fixture: &Fixture| {
        let view = fixture.store.view();
        let tasks = view.tasks_by_service("agents");
        tasks.filter(|task| slot::is_live(task)).count()
    };
    assert_eq!(of_agents(&fixture), 2);
    fixture
        .write(|tx| {
            tx.edit_node("n1", |node| {
                let spec = node.spec.get_or_insert_default();
                spec.set_availability(Availability::Drain);
            })
        })
        .await;
    assert_eq!(fixture.walks().await, 0);
    assert_eq!((of_agents(&fixture), fixture.live()), (1, REPLICAS + 1));
}
