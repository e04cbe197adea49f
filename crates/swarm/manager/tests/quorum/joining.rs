//! Managers that join, leave, or come back.

use std::sync::Arc;

use skep_manager::parts::{JoinError, Members as _, QuorumError};
use skep_rpc::SigningRoot;
use skep_rpc::swarmkit::raft_membership_client::RaftMembershipClient;
use skep_store::SystemClock;
use skep_store::disk::DirDisk;
use skep_store::raft::{Membership, RaftNode, Start, Transport};
use time::OffsetDateTime;

use super::{Manager, create, has, leads};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_manager_that_cannot_be_reached_back_is_not_let_in() {
    let root = SigningRoot::create(OffsetDateTime::now_utc()).unwrap();
    let first = Manager::serve(&root, "m1").await;
    let (_, node) = first.begin(None).await;
    leads(&node).await;
    let second = Manager::serve(&root, "m2").await;
    let mut config = second.config(Some(&first.addr));
    config.advertise_addr = "127.0.0.1:1".into();
    let refused = second.quorum.begin(config).await.unwrap_err();
    assert!(
        matches!(&refused, QuorumError::Join(JoinError::Refused { .. })),
        "{refused}"
    );
    assert_eq!(first.quorum.all().len(), 1);
    first.quorum.stop().await;
}

/// A transport that sends and receives nothing.
#[derive(Debug)]
struct SilentTransport;

impl Transport for SilentTransport {
    fn send(&self, _message: skep_objects::raftpb::Message) {}
    fn members_changed(&self, _membership: &Membership) {}
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_manager_that_was_killed_while_it_joined_gets_its_vote_when_it_is_back() {
    let root = SigningRoot::create(OffsetDateTime::now_utc()).unwrap();
    let first = Manager::serve(&root, "m1").await;
    let (store, node) = first.begin(None).await;
    leads(&node).await;
    create(&store, "a", 10).await.unwrap();
    let mut joined_late = Vec::new();
    // The manager is killed before it wrote its own identity, and before it heard from others.
    for (node_id, knows_itself) in [("m2", false), ("m3", true)] {
        let late = Manager::serve(&root, node_id).await;
        let channel = skep_rpc::connect(&first.addr, &late.identity).await;
        let request = skep_objects::swarmkit::JoinRequest {
            addr: late.addr.clone(),
        };
        let mut client = RaftMembershipClient::new(channel.unwrap());
        let raft_id = client.join(request).await.unwrap().into_inner().raft_id;
        let config = late.config(Some(&first.addr));
        let disk = DirDisk::open(&config.dir).unwrap();
        if knows_itself {
            let start = Start::Join {
                raft_id,
                members: Vec::new(),
            };
            let (addr, keys) = (late.addr.clone(), config.keys.clone());
            let raft = skep_store::raft::RaftConfig::new(start, node_id.into(), addr, keys, 1);
            let begun = RaftNode::start(
                raft,
                Arc::new(SilentTransport),
                Arc::new(disk),
                Arc::new(SystemClock),
            );
            begun.unwrap().1.stop().await;
        } else {
            std::fs::write(config.dir.join("log-0000000000000001"), "SKEP").unwrap();
        }
        let (copy, joined) = late.quorum.begin(config).await.unwrap();
        assert_eq!(joined.status().borrow().raft_id, raft_id);
        has(&copy, "a").await;
        let votes =
            |members: &Membership| members.get(raft_id).is_some() && !members.is_learner(raft_id);
        node.membership().wait_for(votes).await.unwrap();
        joined_late.push(late);
    }
    for manager in joined_late.iter().chain([&first]) {
        manager.quorum.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_manager_that_was_removed_gets_another_place_when_it_asks_for_one() {
    let root = SigningRoot::create(OffsetDateTime::now_utc()).unwrap();
    let first = Manager::serve(&root, "m1").await;
    let second = Manager::serve(&root, "m2").await;
    let (store, node) = first.begin(None).await;
    leads(&node).await;
    let (_, member) = second.begin(Some(&first.addr)).await;
    let old_id = member.status().borrow().raft_id;
    node.remove_member(old_id).await.unwrap();
    create(&store, "meanwhile", 10).await.unwrap();
    second.quorum.stop().await;

    let again = Manager::serve_in(&root, "m2", second.dir).await;
    let mut config = again.config(Some(&first.addr));
    config.lost_place = true;
    let (copy, member) = again.quorum.begin(config).await.unwrap();
    assert_ne!(member.status().borrow().raft_id, old_id);
    has(&copy, "meanwhile").await;
    first.quorum.stop().await;
    again.quorum.stop().await;
}

/// Others may have removed the member meanwhile. With its old id and no log it would vote for anybody.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_that_is_cut_off_tells_nobody_its_old_place() {
    let root = SigningRoot::create(OffsetDateTime::now_utc()).unwrap();
    let first = Manager::serve(&root, "m1").await;
    let second = Manager::serve(&root, "m2").await;
    let third = Manager::serve(&root, "m3").await;
    let (_, node) = first.begin(None).await;
    leads(&node).await;
    let (_, other) = second.begin(Some(&first.addr)).await;
    let (_, asking) = third.begin(Some(&first.addr)).await;
    let channel = skep_rpc::connect(&first.addr, &third.identity).await;
    let mut client = RaftMembershipClient::new(channel.unwrap());
    let request = skep_objects::swarmkit::JoinRequest {
        addr: third.addr.clone(),
    };
    let given = client.join(request.clone()).await.unwrap().into_inner();
    assert_eq!(given.raft_id, asking.status().borrow().raft_id);
    other.stop().await;
    asking.stop().await;
    let refused = client.join(request).await.unwrap_err();
    assert!(refused.message().contains("leader"), "{refused}");
    first.quorum.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_that_leaves_is_missed_by_nobody() {
    let root = SigningRoot::create(OffsetDateTime::now_utc()).unwrap();
    let first = Manager::serve(&root, "m1").await;
    let second = Manager::serve(&root, "m2").await;
    let (_, node) = first.begin(None).await;
    leads(&node).await;
    let (copy, member) = second.begin(Some(&first.addr)).await;
    // The leader of two members leaves. The other member could not continue without its vote.
    first.quorum.leave().await;
    first.quorum.stop().await;
    leads(&member).await;
    create(&copy, "alone", 10).await.unwrap();
    assert_eq!(second.quorum.all().len(), 1);
    second.quorum.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_manager_that_was_away_finds_a_leader_that_it_never_heard_of() {
    let root = SigningRoot::create(OffsetDateTime::now_utc()).unwrap();
    let first = Manager::serve(&root, "m1").await;
    let second = Manager::serve(&root, "m2").await;
    let third = Manager::serve(&root, "m3").await;
    let (store, node) = first.begin(None).await;
    leads(&node).await;
    second.begin(Some(&first.addr)).await;
    third.begin(Some(&first.addr)).await;
    third.quorum.stop().await;
    let Manager { dir, .. } = third;
    let fourth = Manager::serve(&root, "m4").await;
    let (_, newest) = fourth.begin(Some(&first.addr)).await;
    create(&store, "meanwhile", 10).await.unwrap();
    let id = newest.status().borrow().raft_id;
    node.transfer_leadership(Some(id)).await.unwrap();
    leads(&newest).await;
    // The member returns at another address, and the new leader must hear of it.
    let third = Manager::serve_in(&root, "m3", dir).await;
    let (copy, _) = third.begin(None).await;
    has(&copy, "meanwhile").await;
    for manager in [&first, &second, &third, &fourth] {
        manager.quorum.stop().await;
    }
}
