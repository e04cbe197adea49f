//! Tests of nodes.

use super::*;

fn node(id: &str, role: NodeRole, state: node_status::State) -> Node {
    Node {
        id: id.to_owned(),
        role: role.into(),
        spec: Some(NodeSpec {
            desired_role: role.into(),
            membership: node_spec::Membership::Accepted.into(),
            ..Default::default()
        }),
        status: Some(NodeStatus {
            state: state.into(),
            ..Default::default()
        }),
        ..Default::default()
    }
}

async fn demote(fixture: &Fixture, id: &str) -> Result<Response<UpdateNodeResponse>, Status> {
    let request = UpdateNodeRequest {
        node_id: id.to_owned(),
        node_version: fixture
            .store
            .view()
            .node(id)
            .unwrap()
            .meta
            .as_ref()
            .unwrap()
            .version,
        spec: Some(NodeSpec {
            desired_role: NodeRole::Worker.into(),
            ..Default::default()
        }),
    };
    fixture.control.update_node(Request::new(request)).await
}

#[tokio::test]
async fn a_demotion_keeps_the_quorum() {
    use node_status::State::Ready;
    let fixture = Fixture::new(vec![member(1, true), member(2, false), member(3, true)]);
    fixture
        .put(|tx| tx.create_node(node("m1", NodeRole::Manager, Ready)))
        .await;
    refused(
        demote(&fixture, "m1").await,
        Code::FailedPrecondition,
        "attempting to demote the last manager of the swarm",
    );
    for id in ["m2", "m3", "m4"] {
        fixture
            .put(|tx| tx.create_node(node(id, NodeRole::Manager, Ready)))
            .await;
    }
    refused(
        demote(&fixture, "m3").await,
        Code::FailedPrecondition,
        "can't remove member from the raft: this would result in a loss of quorum",
    );
    ask(demote(&fixture, "m2").await);
    // Raft does not know this node: it was just promoted, or was lost before a new cluster was
    // forced.
    ask(demote(&fixture, "m4").await);
}

#[tokio::test]
async fn a_manager_that_was_lost_is_demoted_and_removed_without_a_pause() {
    use node_status::State::{Down, Ready};
    let fixture = Fixture::new(vec![member(1, true), member(2, false), member(3, true)]);
    for (id, state) in [("m1", Ready), ("m2", Down), ("m3", Ready)] {
        fixture
            .put(|tx| tx.create_node(node(id, NodeRole::Manager, state)))
            .await;
    }
    ask(demote(&fixture, "m2").await);
    let request = RemoveNodeRequest {
        node_id: "m2".to_owned(),
        force: true,
    };
    ask(fixture.control.remove_node(Request::new(request)).await);
    assert!(fixture.store.view().node("m2").is_none());
}

#[tokio::test]
async fn only_a_worker_that_is_down_can_be_removed() {
    use node_status::State::{Down, Ready};
    let fixture = Fixture::new(vec![member(1, true)]);
    fixture
        .put(|tx| tx.create_node(node("m1", NodeRole::Manager, Ready)))
        .await;
    fixture
        .put(|tx| tx.create_node(node("up", NodeRole::Worker, Ready)))
        .await;
    fixture
        .put(|tx| tx.create_node(node("down", NodeRole::Worker, Down)))
        .await;
    let cluster = Cluster {
        id: "c".to_owned(),
        ..Default::default()
    };
    fixture.put(|tx| tx.create_cluster(cluster)).await;
    let remove = |id: &str, force| {
        Request::new(RemoveNodeRequest {
            node_id: id.to_owned(),
            force,
        })
    };
    refused(
        fixture.control.remove_node(remove("m1", true)).await,
        Code::FailedPrecondition,
        "node m1 is a cluster manager and is a member of the raft cluster. Demote it first",
    );
    refused(
        fixture.control.remove_node(remove("up", false)).await,
        Code::FailedPrecondition,
        "node up is not down and can't be removed",
    );
    refused(
        fixture.control.remove_node(remove("x", false)).await,
        Code::NotFound,
        "node x not found",
    );
    ask(fixture.control.remove_node(remove("down", false)).await);
    ask(fixture.control.remove_node(remove("up", true)).await);
    let view = fixture.store.view();
    assert_eq!(view.nodes().count(), 1);
    assert_eq!(
        view.the_cluster().unwrap().blacklisted_certificates.len(),
        2
    );
}

#[tokio::test]
async fn what_raft_knows_of_a_manager_is_shown_with_its_node() {
    let fixture = Fixture::new(vec![member(1, true)]);
    fixture
        .put(|tx| tx.create_node(node("m1", NodeRole::Manager, node_status::State::Ready)))
        .await;
    let answer = fixture
        .control
        .list_nodes(Request::new(ListNodesRequest::default()))
        .await;
    let status = ask(answer).nodes.remove(0).manager_status.unwrap();
    assert!(status.leader);
    assert_eq!(status.addr, "10.0.0.1:2377");
    assert_eq!(
        fixture.store.view().node("m1").unwrap().manager_status,
        None
    );
}
