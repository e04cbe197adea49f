mod signing;

use skep_objects::swarmkit::NodeRole;
use skep_rpc::{NodeCertificate, NodeKey, RootBundle};
use skep_store::Store;
use time::OffsetDateTime;

use super::*;
use crate::ca::seed::new_root_ca;

async fn swarm() -> Store {
    let store = Store::in_memory();
    let cluster = Cluster {
        id: "cluster1".to_owned(),
        root_ca: Some(new_root_ca(OffsetDateTime::now_utc()).unwrap()),
        vxlanudp_port: 4789,
        ..Cluster::default()
    };
    store.update(|tx| tx.create_cluster(cluster)).await.unwrap();
    store
}

fn root_ca(store: &Store) -> skep_objects::swarmkit::RootCa {
    store.view().the_cluster().unwrap().root_ca.clone().unwrap()
}

fn tokens(store: &Store) -> skep_objects::swarmkit::JoinTokens {
    root_ca(store).join_tokens.unwrap()
}

fn stranger() -> Caller {
    Caller {
        node_id: String::new(),
        role: None,
        remote_addr: None,
        forwarded_by: None,
        is_local: false,
    }
}

fn known(id: &str, role: NodeRole) -> Caller {
    Caller {
        node_id: id.to_owned(),
        role: Some(role),
        ..stranger()
    }
}

async fn ask(
    store: &Store,
    caller: &Caller,
    csr: &[u8],
    token: &str,
) -> Result<String, IssueError> {
    let request = IssueNodeCertificateRequest {
        csr: csr.to_vec(),
        token: token.to_owned(),
        ..Default::default()
    };
    match store.update(|tx| issue(tx, caller, &request)).await {
        Ok(answer) => Ok(answer.node_id),
        Err(UpdateError::Refused(error)) => Err(error),
        Err(error) => panic!("{error}"),
    }
}

/// Runs one round of the signing loop.
async fn sign(store: &Store) {
    let view = store.view();
    let nodes = view.nodes().map(|node| &**node);
    for outcome in crate::ca::signing::plan(&view, nodes, OffsetDateTime::now_utc()) {
        store.update(|tx| outcome.write(tx)).await.unwrap();
    }
}

fn certificate(store: &Store, id: &str) -> NodeCertificate {
    let view = store.view();
    let answer = settled(view.node(id).unwrap()).unwrap();
    assert_eq!(answer.status.unwrap().state(), State::Issued);
    NodeCertificate::from_pem(&answer.certificate.unwrap().certificate).unwrap()
}

fn roots(store: &Store) -> RootBundle {
    RootBundle::from_pem(&root_ca(store).ca_cert).unwrap()
}

#[tokio::test]
async fn a_token_gives_a_certificate_of_its_role() {
    let store = swarm().await;
    let tokens = tokens(&store);
    for (token, role) in [
        (tokens.worker, NodeRole::Worker),
        (tokens.manager, NodeRole::Manager),
    ] {
        let csr = NodeKey::generate().unwrap().csr().unwrap();
        let id = ask(&store, &stranger(), csr.pem(), &token).await.unwrap();
        assert!(settled(store.view().node(&id).unwrap()).is_none());
        sign(&store).await;
        let certificate = certificate(&store, &id);
        assert_eq!(certificate.node_id(), id);
        assert_eq!(certificate.role(), role);
        assert_eq!(certificate.cluster_id(), "cluster1");
        roots(&store)
            .validate(&certificate, OffsetDateTime::now_utc())
            .unwrap();
        assert_eq!(store.view().node(&id).unwrap().vxlanudp_port, 4789);
    }
}

#[tokio::test]
async fn without_a_valid_token_nobody_joins() {
    let store = swarm().await;
    let csr = NodeKey::generate().unwrap().csr().unwrap();
    for token in ["", "SWMTKN-1-x-y"] {
        let error = ask(&store, &stranger(), csr.pem(), token)
            .await
            .unwrap_err();
        assert_eq!(
            error.to_string(),
            "A valid join token is necessary to join this cluster"
        );
        assert_eq!(Status::from(error).code(), tonic::Code::InvalidArgument);
    }
    let error = ask(&store, &stranger(), b"x", &tokens(&store).worker)
        .await
        .unwrap_err();
    assert!(matches!(error, IssueError::Csr(_)));
    assert_eq!(store.view().nodes().count(), 0);
}

#[tokio::test]
async fn a_renewal_takes_the_node_s_role_of_the_moment_and_needs_no_token() {
    let store = swarm().await;
    let csr = NodeKey::generate().unwrap().csr().unwrap();
    let id = ask(&store, &stranger(), csr.pem(), &tokens(&store).worker)
        .await
        .unwrap();
    sign(&store).await;
    let promote = |node: &mut Node| node.role = NodeRole::Manager.into();
    store.update(|tx| tx.edit_node(&id, promote)).await.unwrap();
    let csr = NodeKey::generate().unwrap().csr().unwrap();
    let caller = known(&id, NodeRole::Worker);
    assert_eq!(ask(&store, &caller, csr.pem(), "").await.unwrap(), id);
    sign(&store).await;
    assert_eq!(certificate(&store, &id).role(), NodeRole::Manager);
}

#[tokio::test]
async fn a_removed_node_cannot_renew() {
    let store = swarm().await;
    let csr = NodeKey::generate().unwrap().csr().unwrap();
    let error = ask(&store, &known("gone", NodeRole::Worker), csr.pem(), "")
        .await
        .unwrap_err();
    assert_eq!(
        error.to_string(),
        "node gone not found when attempting to renew certificate"
    );
}

#[tokio::test]
async fn a_broken_request_fails_for_good() {
    let store = swarm().await;
    let csr = NodeKey::generate().unwrap().csr().unwrap();
    let id = ask(&store, &stranger(), csr.pem(), &tokens(&store).worker)
        .await
        .unwrap();
    sign(&store).await;
    let caller = known(&id, NodeRole::Worker);
    let version = store.view().version();
    for broken in [b"broken".to_vec(), vec![b'x'; 1 << 20]] {
        let error = ask(&store, &caller, &broken, "").await.unwrap_err();
        assert_eq!(Status::from(error).code(), tonic::Code::InvalidArgument);
    }
    assert_eq!(store.view().version(), version, "nothing of it is stored");
    break_request(&store, &id).await;
    sign(&store).await;
    let view = store.view();
    let answer = settled(view.node(&id).unwrap()).unwrap();
    assert_eq!(answer.status.unwrap().state(), State::Failed);
}

/// Writes a request as the first release did, which did not look at renewals.
async fn break_request(store: &Store, id: &str) {
    let broken = |node: &mut Node| {
        let certificate = node.certificate.get_or_insert_default();
        certificate.csr = b"broken".to_vec();
        certificate.status.get_or_insert_default().state = State::Renew.into();
    };
    store.update(|tx| tx.edit_node(id, broken)).await.unwrap();
}
