//! The leader signs certificates, also while the root CA changes.

use std::time::SystemTime;

use skep_objects::swarmkit::NodeRole;
use skep_objects::timestamp::timestamp;
use skep_rpc::{NodeKey, RootBundle};
use skep_store::Store;
use time::OffsetDateTime;

use super::{ask, certificate, known, roots, sign, stranger, swarm, tokens};
use crate::ca::expiry::date_time;
use crate::ca::server::*;
use crate::ca::{reconcile, rotation, signing};

#[tokio::test(start_paused = true)]
async fn signing_goes_on_after_a_handover_that_failed() {
    let store = swarm().await;
    let token = tokens(&store).worker;
    let csr = NodeKey::generate().unwrap().csr().unwrap();
    let id = ask(&store, &stranger(), csr.pem(), &token).await.unwrap();
    store.refuse(skep_store::CommitError::Transferring);
    let now = OffsetDateTime::now_utc();
    let root = skep_rpc::SigningRoot::create(now).unwrap();
    let life = skep_rpc::NODE_LIFE;
    let credentials = crate::founding::certify_founder(&root, "c1", life, now).unwrap();
    let identity = skep_rpc::NodeIdentity::new(credentials);
    let stop = tokio_util::sync::CancellationToken::new();
    let signing = skep_async::spawn(signing::run(store.clone(), identity, stop.clone()));
    tokio::time::sleep(std::time::Duration::from_secs(60)).await;
    assert!(!signing.is_finished());
    let (_, mut watch) = store.watch();
    store.accept_up_to(usize::MAX);
    while signing::wants_certificate(store.view().node(&id).unwrap()) {
        watch.recv().await.unwrap();
    }
    assert_eq!(certificate(&store, &id).node_id(), id);
    stop.cancel();
    signing.await.unwrap();
}

#[tokio::test]
async fn a_certificate_that_cannot_be_stored_holds_up_no_other() {
    let store = swarm().await;
    let token = tokens(&store).worker;
    let mut ids = Vec::new();
    for _ in 0..3 {
        let csr = NodeKey::generate().unwrap().csr().unwrap();
        ids.push(ask(&store, &stranger(), csr.pem(), &token).await.unwrap());
    }
    ids.sort();
    let grow = |node: &mut Node| {
        let description = node.description.get_or_insert_default();
        description.hostname = "h".repeat(skep_store::MAX_ENTRY_BYTES);
    };
    store
        .update(|tx| tx.edit_node(&ids[1], grow))
        .await
        .unwrap();
    store.accept_up_to(skep_store::MAX_ENTRY_BYTES);
    let view = store.view();
    let nodes = view.nodes().map(|node| &**node);
    let outcomes = signing::plan(&view, nodes, OffsetDateTime::now_utc());
    crate::retry::write_each(&store, &outcomes, |tx, outcome| outcome.write(tx))
        .await
        .unwrap();
    let view = store.view();
    let waits = |id: &String| signing::wants_certificate(view.node(id).unwrap());
    assert_eq!(
        ids.iter().map(waits).collect::<Vec<_>>(),
        [false, true, false]
    );
}

#[tokio::test]
async fn a_missing_key_leaves_requests_waiting() {
    let store = swarm().await;
    let csr = NodeKey::generate().unwrap().csr().unwrap();
    let id = ask(&store, &stranger(), csr.pem(), &tokens(&store).worker)
        .await
        .unwrap();
    let clear = |cluster: &mut Cluster| cluster.root_ca.as_mut().unwrap().ca_key.clear();
    store
        .update(|tx| tx.edit_cluster("cluster1", clear))
        .await
        .unwrap();
    sign(&store).await;
    assert!(signing::wants_certificate(store.view().node(&id).unwrap()));
}

/// Writes what a node reports about its certificate.
async fn report(store: &Store, id: &str, roots: &RootBundle) {
    let issuer = roots.issuer_of(&certificate(store, id)).unwrap();
    let report = |node: &mut Node| {
        let info = node
            .description
            .get_or_insert_default()
            .tls_info
            .get_or_insert_default();
        info.cert_issuer_subject = issuer.subject;
        info.cert_issuer_public_key = issuer.public_key;
    };
    store.update(|tx| tx.edit_node(id, report)).await.unwrap();
}

#[tokio::test]
async fn a_root_rotation_renews_every_node_and_then_changes_root_and_tokens() {
    let store = swarm().await;
    let old = roots(&store);
    let csr = NodeKey::generate().unwrap().csr().unwrap();
    let id = ask(&store, &stranger(), csr.pem(), &tokens(&store).worker)
        .await
        .unwrap();
    sign(&store).await;
    report(&store, &id, &old).await;
    assert_eq!(reconcile::plan(&store.view()), reconcile::Round::Idle);

    let before = tokens(&store);
    store
        .update(|tx| {
            tx.edit_cluster("cluster1", |cluster| {
                let spec = cluster.spec.get_or_insert_default();
                spec.ca_config.get_or_insert_default().force_rotate = 1;
                rotation::plan_root(cluster, timestamp(SystemTime::now())).unwrap();
            })
        })
        .await
        .unwrap();
    let round = reconcile::plan(&store.view());
    assert_eq!(round, reconcile::Round::Renew(vec![id.clone()]));
    store
        .update(|tx| reconcile::ask_to_renew(tx, &id))
        .await
        .unwrap();
    assert_eq!(
        reconcile::plan(&store.view()),
        reconcile::Round::Renew(vec![])
    );

    let csr = NodeKey::generate().unwrap().csr().unwrap();
    ask(&store, &known(&id, NodeRole::Worker), csr.pem(), "")
        .await
        .unwrap();
    sign(&store).await;
    let renewed = certificate(&store, &id);
    let now = date_time(&timestamp(SystemTime::now()));
    old.validate(&renewed, now).unwrap();
    let view = store.view();
    let target = view
        .the_cluster()
        .unwrap()
        .root_ca
        .as_ref()
        .unwrap()
        .root_rotation
        .clone()
        .unwrap();
    let new = RootBundle::from_pem(&target.ca_cert).unwrap();
    new.validate(&renewed, now).unwrap();

    report(&store, &id, &new).await;
    let reconcile::Round::Finish(rotation) = reconcile::plan(&store.view()) else {
        panic!("not finished");
    };
    store
        .update(|tx| reconcile::finish(tx, &rotation))
        .await
        .unwrap();
    assert_eq!(roots(&store).pem(), new.pem());
    assert_ne!(tokens(&store).worker, before.worker);
    assert_eq!(reconcile::plan(&store.view()), reconcile::Round::Idle);
}
