//! The entries of services in the tables.

use skep_objects::swarmkit::{Annotations, EndpointSpec, NetworkAttachmentConfig, Task, TaskSpec};

use super::fixture::{Fixture, RUNNING, network, service};

#[tokio::test]
async fn services_are_shown_where_they_have_an_address_and_their_ports_on_the_mesh_only() {
    let mut fixture = Fixture::new().await;
    fixture.task("t1", "n1", &["a"], RUNNING).await;
    fixture
        .put(|tx| {
            tx.create_service(service(
                "s1",
                &[("a", "10.0.1.2/24"), ("in", "10.0.0.2/24")],
            ))
        })
        .await;
    let one = fixture.hub.open("n1");
    let messages = fixture.hub.messages();
    let networks = &messages[0].1.networks;
    let on = |id: &str| {
        networks
            .iter()
            .find(|network| network.network_id == id)
            .unwrap()
    };
    assert_eq!(on("a").set_services[0].virtual_ips, ["10.0.1.2"]);
    assert!(on("a").set_services[0].ports.is_empty());
    assert_eq!(on("in").set_services[0].ports.len(), 1);
    fixture
        .put(|tx| {
            tx.edit_service("s1", |service| {
                service.endpoint = self::service("", &[("in", "10.0.0.2/24")]).endpoint
            })
        })
        .await;
    fixture.said(&[(one, "a: -s1")]);
    fixture.put(|tx| tx.remove_service("s1")).await;
    fixture.said(&[(one, "in: -s1")]);
}

#[tokio::test]
async fn a_round_robin_service_needs_no_address() {
    let mut fixture = Fixture::new().await;
    let mut round_robin = service("s1", &[]);
    let spec = round_robin.spec.as_mut().unwrap();
    spec.endpoint = Some(EndpointSpec {
        mode: 1,
        ports: vec![],
    });
    let target = "a".to_owned();
    let networks = vec![NetworkAttachmentConfig::with_target(target)];
    spec.task = Some(
        TaskSpec {
            networks,
            ..Default::default()
        }
        .into(),
    );
    fixture.put(|tx| tx.create_service(round_robin)).await;
    fixture.task("t1", "n1", &["a"], RUNNING).await;
    let one = fixture.hub.open("n1");
    fixture.said(&[(one, "complete a!: +s1 +t1* in!: +n1 +n2 +n3")]);
}

#[tokio::test]
async fn the_mesh_comes_and_goes_with_its_network() {
    let mut fixture = Fixture::new().await;
    let one = fixture.hub.open("n1");
    fixture.settle();
    fixture.put(|tx| tx.remove_network("in")).await;
    fixture.said(&[(one, "in-:")]);
    fixture
        .put(|tx| tx.create_network(network("new", true)))
        .await;
    fixture.said(&[(one, "new!:")]);
}

#[tokio::test]
async fn a_task_is_known_by_the_name_of_its_container() {
    let mut fixture = Fixture::new().await;
    fixture.task("t1", "n1", &["a"], RUNNING).await;
    let of_web = |task: &mut Task| {
        task.slot = 1;
        let annotations = Annotations::named("web");
        task.service_annotations = Some(annotations.into());
    };
    fixture.put(|tx| tx.edit_task("t1", of_web)).await;
    fixture.hub.open("n1");
    let (_, message) = fixture.hub.messages().remove(0);
    let tasks = message.networks.iter().flat_map(|n| &n.set_tasks);
    let names: Vec<&str> = tasks.map(|task| task.name.as_str()).collect();
    assert_eq!(names, ["web.1.t1"]);
}
