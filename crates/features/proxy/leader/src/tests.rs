//! Which of the settings in the store apply.

use skep_objects::swarmkit::{Annotations, Cluster, ClusterSpec, Config, ConfigSpec};
use skep_objects::{
    ACME_SERVER_LABEL, HTTP_LABELS_LABEL, HTTP_PAGE_LABEL, MIDDLEWARES_LABEL, VERSION_LABEL,
    VERSION_OF_LABEL,
};
use skep_routes::{AcmeAccount, CertificateRequest, Issuer};
use skep_store::{Store, Tx};

use crate::inputs::settings;
use crate::inventory::Inventory;
use crate::routing::RouteState;

fn named(name: &str, labels: &[(&str, &str)]) -> Annotations {
    Annotations {
        name: name.to_owned(),
        labels: labels
            .iter()
            .map(|(key, value)| ((*key).to_owned(), (*value).to_owned()))
            .collect(),
        ..Annotations::default()
    }
}

async fn swarm(labels: &[(&str, &str)]) -> Store {
    let cluster = Cluster {
        id: "swarm".to_owned(),
        spec: Some(ClusterSpec {
            annotations: Some(named("default", labels)),
            ..ClusterSpec::default()
        }),
        ..Cluster::default()
    };
    let store = Store::in_memory();
    store
        .update(|tx: &mut Tx| tx.create_cluster(cluster))
        .await
        .unwrap();
    store
}

#[tokio::test]
async fn only_the_newest_version_of_a_config_is_read() {
    let store = swarm(&[(HTTP_PAGE_LABEL, "a"), (HTTP_LABELS_LABEL, "traefik")]).await;
    let version = |number| vec![(VERSION_OF_LABEL, "a"), (VERSION_LABEL, number)];
    for (name, mut labels) in [
        ("a", vec![]),
        ("a.v10", version("10")),
        ("a.v9", version("9")),
    ] {
        labels.push((MIDDLEWARES_LABEL, ""));
        let config = Config {
            id: name.to_owned(),
            spec: Some(ConfigSpec {
                annotations: Some(named(name, &labels)),
                data: name.into(),
                ..ConfigSpec::default()
            }),
            ..Config::default()
        };
        store
            .update(|tx: &mut Tx| tx.create_config(config))
            .await
            .unwrap();
    }
    let settings = settings(&store.view());
    assert_eq!(settings.error_page.unwrap(), "a.v10");
    assert_eq!(settings.files, ["a.v10"]);
}

#[tokio::test]
async fn a_resolvers_ca_goes_before_the_swarms_unless_that_is_off() {
    let (own, of_swarm) = ("https://resolver.test", "https://swarm.test");
    for (setting, server, used) in [
        (of_swarm, Some(own), Some(own)),
        (of_swarm, None, Some(of_swarm)),
        ("off", Some(own), None),
    ] {
        let view = swarm(&[(ACME_SERVER_LABEL, setting)]).await.view();
        let (mut state, names) = (RouteState::default(), vec!["example.com".to_owned()]);
        state.resolvers.insert(
            names.clone(),
            AcmeAccount {
                server: server.map(str::to_owned),
                email: None,
            },
        );
        state.certificates.insert(CertificateRequest {
            names,
            from: Issuer::Acme,
        });
        assert_eq!(
            state.requests(&view, &Inventory::of(&view))[0]
                .1
                .directory
                .as_deref(),
            used
        );
    }
}
