use std::sync::Mutex;

use skep_objects::swarmkit::raft_member_status::Reachability;

use super::*;
use crate::control::members::keeps_quorum;

struct FakeQuorum(Mutex<Vec<Member>>, watch::Sender<Membership>);

impl FakeQuorum {
    fn add(&self, member: Member) {
        self.0.lock().unwrap().push(member);
        self.1.send_replace(Membership::default());
    }
}

impl Members for FakeQuorum {
    fn all(&self) -> Vec<Member> {
        self.0.lock().unwrap().clone()
    }

    fn can_remove(&self, raft_id: u64) -> bool {
        keeps_quorum(&self.all(), raft_id)
    }
}

#[skep_async_trait::async_trait]
impl MembershipControl for FakeQuorum {
    async fn remove(&self, raft_id: u64) -> Result<(), String> {
        self.0
            .lock()
            .unwrap()
            .retain(|member| member.raft_id != raft_id);
        Ok(())
    }

    fn changes(&self) -> watch::Receiver<Membership> {
        self.1.subscribe()
    }
}

fn member((raft_id, up): &(u64, bool)) -> Member {
    Member {
        raft_id: *raft_id,
        node_id: format!("n{raft_id}"),
        addr: String::new(),
        leader: *raft_id == 1,
        reachability: if *up {
            Reachability::Reachable
        } else {
            Reachability::Unreachable
        },
    }
}

fn quorum(members: &[(u64, bool)]) -> Arc<FakeQuorum> {
    let members = members.iter().map(member).collect();
    Arc::new(FakeQuorum(Mutex::new(members), watch::Sender::default()))
}

async fn store(nodes: &[(&str, NodeRole, NodeRole)]) -> Store {
    let store = Store::in_memory();
    for (id, desired, role) in nodes {
        let spec = NodeSpec {
            desired_role: (*desired).into(),
            ..Default::default()
        };
        let node = Node {
            id: (*id).to_owned(),
            role: (*role).into(),
            spec: Some(spec),
            ..Default::default()
        };
        store.update(|tx| tx.create_node(node)).await.unwrap();
    }
    store
}

use NodeRole::{Manager, Worker};

#[tokio::test]
async fn a_promoted_node_gets_its_role_at_once() {
    let store = store(&[("n1", Manager, Manager), ("n2", Manager, Worker)]).await;
    let steps = plan(&store.view(), &*quorum(&[(1, true)]));
    assert_eq!(steps, [Step::SetRole("n2".to_owned(), Manager)]);
}

#[tokio::test]
async fn a_demoted_node_leaves_raft_before_it_loses_its_role() {
    let store = store(&[
        ("n1", Manager, Manager),
        ("n2", Manager, Manager),
        ("n3", Worker, Manager),
    ])
    .await;
    let quorum = quorum(&[(1, true), (2, true), (3, true)]);
    assert!(
        matches!(&plan(&store.view(), &*quorum)[..], [Step::Leave(member)] if member.raft_id == 3)
    );
    work(&store, &store.view(), &*quorum).await.unwrap();
    assert_eq!(quorum.all().len(), 2);
    assert_eq!(store.view().node("n3").unwrap().role(), Worker);
    assert_eq!(plan(&store.view(), &*quorum), []);
}

#[tokio::test(start_paused = true)]
async fn a_worker_that_was_let_into_raft_leaves_it_again() {
    let store = store(&[("n1", Manager, Manager), ("n2", Worker, Worker)]).await;
    let quorum = quorum(&[(1, true)]);
    let stop = CancellationToken::new();
    let roles = skep_async::spawn(run(store.clone(), quorum.clone(), stop.clone()));
    // The node was demoted while its request to join was in progress.
    quorum.add(member(&(2, true)));
    while quorum.all().len() > 1 {
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    assert_eq!(store.view().node("n2").unwrap().role(), Worker);
    stop.cancel();
    roles.await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn roles_are_managed_again_after_a_handover_that_failed() {
    let store = store(&[("n2", Manager, Worker)]).await;
    store.refuse(CommitError::Transferring);
    let stop = CancellationToken::new();
    let roles = skep_async::spawn(run(store.clone(), quorum(&[]), stop.clone()));
    tokio::time::sleep(Duration::from_secs(60)).await;
    let (_, mut watch) = store.watch();
    store.accept_up_to(usize::MAX);
    watch.recv_commit().await.unwrap();
    assert_eq!(store.view().node("n2").unwrap().role(), Manager);
    stop.cancel();
    roles.await.unwrap();
}

#[tokio::test]
async fn a_member_without_a_node_leaves_and_one_that_the_quorum_needs_stays() {
    let store = store(&[("n1", Manager, Manager), ("n2", Manager, Manager)]).await;
    let three = quorum(&[(1, true), (2, true), (9, false)]);
    assert!(
        matches!(&plan(&store.view(), &*three)[..], [Step::Leave(member)] if member.raft_id == 9)
    );
    let weak = quorum(&[(1, true), (2, false), (9, true)]);
    assert!(
        matches!(&plan(&store.view(), &*weak)[..], [Step::Wait(member)] if member.raft_id == 9)
    );
}
