//! Nodes that run a skep before 0.3.0.

use std::sync::atomic::Ordering;
use std::time::Duration;

use skep_objects::CAPABILITIES_LABEL;
use skep_objects::swarmkit::node_status::State;
use skep_objects::swarmkit::{EngineDescription, NodeDescription};
use tokio::time::{Instant, sleep};

use super::{Fixture, caller};

const HOUR: Duration = Duration::from_secs(3600);

async fn call_as_outdated(fixture: &Fixture) {
    let engine = EngineDescription {
        labels: [(CAPABILITIES_LABEL.into(), "releases,upgrade".into())].into(),
        ..EngineDescription::default()
    };
    let description = NodeDescription {
        engine: Some(engine),
        ..NodeDescription::default()
    };
    let caller = caller("n1");
    let call = fixture
        .dispatcher
        .register(&caller, Some(description), "", &[]);
    let refusal = call.await.unwrap_err();
    assert!(refusal.message().ends_with("upgrade it to 0.3.0 first"));
    assert!(fixture.dispatcher.current_session("n1").is_err());
}

#[tokio::test(start_paused = true)]
async fn an_outdated_node_is_refused_and_is_down_only_when_its_host_is() {
    let fixture = Fixture::new().await;
    fixture.hosts.are_there.store(true, Ordering::Relaxed);
    call_as_outdated(&fixture).await;
    sleep(HOUR).await;
    assert_eq!(fixture.state("n1"), State::Unknown);
    fixture.hosts.are_there.store(false, Ordering::Relaxed);
    let lost = Instant::now();
    fixture.reaches("n1", State::Down).await;
    assert!(lost.elapsed() < Duration::from_secs(20));
    call_as_outdated(&fixture).await;
    assert_eq!(fixture.state("n1"), State::Down);
}

#[tokio::test(start_paused = true)]
async fn the_calls_of_an_outdated_node_count_if_a_firewall_drops_the_probes() {
    let fixture = Fixture::new().await;
    call_as_outdated(&fixture).await;
    let version = fixture.store.view().version();
    for _ in 0..50 {
        sleep(Duration::from_secs(8)).await;
        call_as_outdated(&fixture).await;
    }
    assert_eq!(fixture.state("n1"), State::Unknown);
    assert_eq!(fixture.store.view().version(), version);
    fixture.register("n1").await;
    assert_eq!(fixture.state("n1"), State::Ready);
}

#[tokio::test(start_paused = true)]
async fn a_new_leader_keeps_an_outdated_node_whose_daemon_is_stopped() {
    let mut fixture = Fixture::new().await;
    fixture.hosts.are_there.store(true, Ordering::Relaxed);
    call_as_outdated(&fixture).await;
    fixture.dispatcher.stop().await;
    super::lost_nodes::take_over(&mut fixture, Default::default()).await;
    sleep(HOUR).await;
    assert_eq!(fixture.state("n1"), State::Unknown);
}
