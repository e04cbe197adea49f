//! Changes that wait for others on a network with many nodes.

use std::collections::BTreeSet;

use skep_objects::swarmkit::TaskState;

use super::fixture::words;
use super::{Fixture, RUNNING};

const NODES: usize = 10;

/// The nodes with streams have no tasks.
async fn large() -> Fixture {
    let mut fixture = Fixture::new().await;
    for number in 0..NODES {
        fixture.hub.open(&format!("other{number}"));
    }
    fixture.settle();
    fixture
}

/// What all nodes receive now. They acknowledge it.
fn told(fixture: &mut Fixture) -> String {
    let messages = fixture.hub.messages();
    assert!([0, NODES].contains(&messages.len()));
    for (id, message) in &messages {
        fixture.hub.acknowledge(*id, message.sequence);
    }
    let texts: BTreeSet<_> = messages.iter().map(|(_, it)| words(it)).collect();
    texts.into_iter().collect()
}

async fn start(fixture: &mut Fixture, id: &str) -> String {
    fixture.task(id, "n1", &["in"], TaskState::Assigned).await;
    let of_service = |task: &mut skep_objects::swarmkit::Task| task.service_id = "web".into();
    fixture.put(|tx| tx.edit_task(id, of_service)).await;
    let location = told(fixture);
    fixture.observe(id, RUNNING).await;
    location
}

#[tokio::test]
async fn a_step_of_a_rolling_update_is_one_message() {
    let mut fixture = large().await;
    assert_eq!(start(&mut fixture, "t1").await, "in: +t1");
    assert_eq!(told(&mut fixture), "in: +t1*", "the first task is urgent");
    assert_eq!(start(&mut fixture, "t2").await, "in: +t2");
    fixture.want("t1", TaskState::Shutdown).await;
    assert_eq!(told(&mut fixture), "");
    assert!(!fixture.hub.drains.is_drained("t1"));
    assert_eq!(start(&mut fixture, "t3").await, "in: +t1 +t2* +t3");
    assert!(fixture.hub.drains.is_drained("t1"));
    fixture.observe("t1", TaskState::Shutdown).await;
    assert_eq!(told(&mut fixture), "");
    let due = fixture.hub.next_limit().unwrap();
    assert_eq!((due - fixture.now).as_millis(), 80);
    fixture.hub.expire(due);
    assert_eq!(told(&mut fixture), "in: +t3* -t1");
}

#[tokio::test]
async fn a_task_that_fails_leaves_rotation_at_once_also_while_it_drains() {
    let mut fixture = large().await;
    for id in ["t1", "t2"] {
        fixture.task(id, "n1", &["in"], RUNNING).await;
    }
    told(&mut fixture);
    fixture.observe("t1", TaskState::Failed).await;
    assert_eq!(told(&mut fixture), "in: -t1");
    fixture.want("t2", TaskState::Shutdown).await;
    fixture.observe("t2", TaskState::Failed).await;
    assert_eq!(told(&mut fixture), "in: -t2");
}

#[tokio::test]
async fn a_drain_shortens_the_delay_of_a_very_large_network() {
    let mut fixture = large().await;
    for number in NODES..200 {
        fixture.hub.open(&format!("other{number}"));
    }
    for id in ["t1", "t2"] {
        fixture.task(id, "n1", &["in"], TaskState::Assigned).await;
        fixture
            .put(|tx| tx.edit_task(id, |task| task.service_id = "web".into()))
            .await;
        fixture.settle();
        fixture.observe(id, RUNNING).await;
    }
    let delay = |fixture: &Fixture| (fixture.hub.next_limit().unwrap() - fixture.now).as_millis();
    assert_eq!(delay(&fixture), 1000);
    fixture.want("t1", TaskState::Shutdown).await;
    assert_eq!(delay(&fixture), 300);
}

#[tokio::test]
async fn urgent_changes_wait_only_for_the_previous_message() {
    let mut fixture = large().await;
    fixture.task("t1", "n1", &["in"], RUNNING).await;
    let first = fixture.hub.messages();
    for id in ["t2", "t3"] {
        fixture.task(id, "n1", &["in"], RUNNING).await;
        assert_eq!(told(&mut fixture), "");
    }
    for (id, message) in first {
        fixture.hub.acknowledge(id, message.sequence);
    }
    assert_eq!(told(&mut fixture), "in: +t2* +t3*");
}
