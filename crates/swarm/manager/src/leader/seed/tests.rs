use skep_store::Store;

use super::*;
use crate::control::network::ingress_network;

const FOUNDER: Founder<'_> = Founder {
    node_id: "n1",
    cluster_id: "c1",
    certificate: b"pem",
    availability: Availability::Active,
};

async fn seeded(new: Option<&NewCluster>) -> Store {
    let store = Store::in_memory();
    store.update(|tx| seed(tx, &FOUNDER, new)).await.unwrap();
    store
}

#[tokio::test]
async fn a_new_swarm_has_its_defaults() {
    let new = NewCluster {
        root_cert: b"root".to_vec(),
        ..NewCluster::default()
    };
    let view = seeded(Some(&new)).await.view();
    let cluster = view.cluster_by_name("default").unwrap();
    assert_eq!(cluster.id, "c1");
    assert_eq!((cluster.subnet_size, cluster.vxlanudp_port), (24, 4789));
    assert_eq!(cluster.default_address_pool, ["10.0.0.0/8"]);
    assert_eq!(cluster.network_bootstrap_keys.len(), 6);
    let spec = cluster.spec.as_ref().unwrap();
    assert_eq!(spec.orchestration.unwrap().task_history_retention_limit, 5);
    assert_eq!(
        spec.dispatcher.unwrap().heartbeat_period.unwrap().seconds,
        5
    );
    assert!(ingress_network(&view).is_some());
    assert_eq!(view.networks().count(), 3);
    let node = view.node("n1").unwrap();
    assert_eq!(node.role(), NodeRole::Manager);
}

#[tokio::test]
async fn the_ingress_network_leaves_the_host_its_own_subnet() {
    for (used, subnet) in [
        ("", ""),
        ("192.0.2.0/24 via 10.0.0.0/8", ""),
        ("10.0.0.0/23 via 10.0.0.0/8", "10.0.2.0/24"),
    ] {
        let new = NewCluster {
            root_cert: b"root".to_vec(),
            host_subnets: used.to_owned(),
            ..NewCluster::default()
        };
        let view = seeded(Some(&new)).await.view();
        let spec = ingress_network(&view).unwrap().spec.clone().unwrap();
        assert_eq!(spec.ipam.unwrap().configs[0].subnet, subnet, "{used}");
    }
}

#[tokio::test]
async fn a_removed_ingress_network_does_not_come_back_with_the_next_leader() {
    let new = NewCluster {
        root_cert: b"root".to_vec(),
        ..NewCluster::default()
    };
    let store = seeded(Some(&new)).await;
    let ingress = ingress_network(&store.view()).unwrap().id.clone();
    store
        .update(|tx| tx.remove_network(&ingress))
        .await
        .unwrap();
    let version = store.view().version();
    store
        .update(|tx| seed(tx, &FOUNDER, Some(&new)))
        .await
        .unwrap();
    assert_eq!(store.view().version(), version);
}

#[tokio::test]
async fn a_manager_that_joined_makes_no_cluster() {
    assert!(seeded(None).await.view().the_cluster().is_none());
}
