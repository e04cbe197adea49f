//! Nodes that are silent, down, or back again.

use std::sync::atomic::Ordering;
use std::time::Duration;

use skep_objects::swarmkit::{Peer, node_status};
use skep_store::CommitError;

use super::Fixture;
use crate::dispatcher::*;

#[tokio::test(start_paused = true)]
async fn lost_nodes_are_written_down_in_one_go_and_as_soon_as_that_can_be_done() {
    let fixture = Fixture::new().await;
    let lost = [fixture.register("n1").await, fixture.register("n2").await];
    fixture.store.refuse(CommitError::Transferring);
    for session in lost {
        session.ended.cancelled().await;
    }
    tokio::time::sleep(Duration::from_secs(60)).await;
    assert_eq!(fixture.state("n1"), node_status::State::Ready);
    let version = fixture.store.view().version();
    fixture.store.accept_up_to(usize::MAX);
    for node in ["n1", "n2"] {
        fixture.reaches(node, node_status::State::Down).await;
    }
    assert_eq!(fixture.store.view().version(), version + 1);
    fixture.dispatcher.stop().await;
}

#[tokio::test(start_paused = true)]
async fn a_lost_node_that_came_back_is_not_written_down() {
    let fixture = Fixture::new().await;
    let session = fixture.register("n1").await;
    fixture.store.refuse(CommitError::Transferring);
    session.ended.cancelled().await;
    fixture.store.accept_up_to(usize::MAX);
    fixture.register("n1").await;
    tokio::time::sleep(Timing::DEFAULT.grace / 2).await;
    assert_eq!(fixture.state("n1"), node_status::State::Ready);
    fixture.dispatcher.stop().await;
}

#[tokio::test(start_paused = true)]
async fn a_silent_node_is_marked_down_and_a_beating_one_is_not() {
    let fixture = Fixture::new().await;
    let quiet = fixture.register("n1").await;
    let beating = fixture.register("n2").await;
    let start = Instant::now();
    let dispatcher = fixture.dispatcher.clone();
    let beats = skep_async::spawn(async move {
        loop {
            let period = dispatcher.beat("n2", &beating.id).unwrap();
            tokio::time::sleep(period).await;
        }
    });
    fixture.reaches("n1", node_status::State::Down).await;
    assert!(start.elapsed() < Timing::DEFAULT.grace + Duration::from_millis(50));
    assert!(quiet.ended.is_cancelled());
    assert_eq!(fixture.state("n2"), node_status::State::Ready);
    fixture.register("n1").await;
    assert_eq!(fixture.state("n1"), node_status::State::Ready);
    beats.abort();
}

#[tokio::test(start_paused = true)]
async fn a_node_whose_host_is_gone_is_down_before_its_grace_ends() {
    let fixture = Fixture::new().await;
    let start = Instant::now();
    fixture.register_and_cut_off("n1").await;
    fixture.reaches("n1", node_status::State::Down).await;
    let noticed = start.elapsed();
    let expected = Duration::from_millis(1750)..Duration::from_millis(1800);
    assert!(expected.contains(&noticed), "{noticed:?}");
    fixture.dispatcher.stop().await;
}

#[tokio::test(start_paused = true)]
async fn a_silent_node_whose_host_answers_has_as_long_as_one_that_restarts() {
    let fixture = Fixture::new().await;
    fixture.hosts.are_there.store(true, Ordering::Relaxed);
    let start = Instant::now();
    fixture.register("n1").await;
    fixture.reaches("n1", node_status::State::Down).await;
    let reconnect = Timing::DEFAULT.reconnect;
    let expected = reconnect..reconnect + Duration::from_millis(50);
    let noticed = start.elapsed();
    assert!(expected.contains(&noticed), "{noticed:?}");
    fixture.dispatcher.stop().await;
}

#[tokio::test(start_paused = true)]
async fn a_node_that_calls_while_its_host_is_asked_is_there() {
    let fixture = Fixture::new().await;
    let session = fixture.register_and_cut_off("n1").await;
    for _ in 0..20 {
        tokio::time::sleep(Duration::from_secs(1)).await;
        fixture.dispatcher.beat("n1", &session.id).unwrap();
    }
    assert_eq!(fixture.state("n1"), node_status::State::Ready);
    fixture.dispatcher.stop().await;
}

#[tokio::test(start_paused = true)]
async fn a_new_leader_does_not_wait_for_a_manager_whose_host_is_gone() {
    for (is_there, expected) in [
        (false, node_status::State::Down),
        (true, node_status::State::Ready),
    ] {
        let mut fixture = Fixture::new().await;
        fixture.register("n1").await;
        fixture.register("n2").await;
        fixture.dispatcher.stop().await;
        fixture.hosts.are_there.store(is_there, Ordering::Relaxed);
        fixture.managers.send_replace(vec![WeightedPeer {
            peer: Some(Peer {
                node_id: "n1".to_owned(),
                addr: "10.0.0.7:2377".to_owned(),
            }),
            weight: 1,
        }]);
        take_over(&mut fixture, Arc::default()).await;
        assert_eq!(fixture.state("n1"), expected);
        assert_eq!(fixture.state("n2"), node_status::State::Ready);
        fixture.dispatcher.stop().await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_new_leader_judges_only_a_minority_of_workers_whose_hosts_have_answered() {
    for (workers, has_answered, expected) in [
        (&["n1"][..], true, node_status::State::Down),
        (&["n1"], false, node_status::State::Ready),
        (&["n1", "n2"], true, node_status::State::Ready),
    ] {
        let mut fixture = Fixture::new().await;
        fixture
            .hosts
            .are_there
            .store(has_answered, Ordering::Relaxed);
        let known = Arc::new(known_hosts::KnownHosts::default());
        let first_term = async {
            for worker in workers {
                fixture.register(worker).await;
            }
            fixture.dispatcher.stop().await;
            tokio::time::sleep(Duration::from_secs(5)).await;
        };
        tokio::select! {
            biased;
            () = known.follow(&fixture.store, "leader", &*fixture.hosts) => {}
            () = first_term => {}
        }
        fixture.hosts.are_there.store(false, Ordering::Relaxed);
        take_over(&mut fixture, known).await;
        assert_eq!(fixture.state("n1"), expected, "{workers:?} {has_answered}");
        fixture.dispatcher.stop().await;
    }
}

/// Starts the dispatcher of a new leader, and waits until its probes have ended.
pub(super) async fn take_over(fixture: &mut Fixture, known: Arc<known_hosts::KnownHosts>) {
    fixture.dispatcher = Dispatcher::spawn(
        fixture.store.clone(),
        "m2".to_owned(),
        fixture.managers.subscribe(),
        fixture.hosts.clone(),
        Box::new(crate::LeaderServices::default()),
        skep_plugin::Plugins::default(),
        Some(known),
    );
    tokio::time::sleep(Duration::from_millis(1200)).await;
}
