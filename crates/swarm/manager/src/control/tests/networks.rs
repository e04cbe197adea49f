//! Tests of networks.

use super::*;

#[tokio::test]
async fn the_routing_mesh_needs_its_network() {
    let fixture = Fixture::new(vec![]);
    refused(
        fixture.create_service(published("web", 80, 0)).await,
        Code::FailedPrecondition,
        "service needs ingress network, but no ingress network is present",
    );
    let ingress = fixture.network("ingress", true).await;
    let service = fixture.service(published("web", 80, 0)).await;
    refused(
        fixture.remove_network(&ingress.id).await,
        Code::FailedPrecondition,
        &format!(
            "ingress network cannot be removed because service {} depends on it",
            service.id
        ),
    );
    let request = CreateNetworkRequest {
        spec: Some(NetworkSpec {
            annotations: named("b"),
            ingress: true,
            ..Default::default()
        }),
    };
    refused(
        fixture.control.create_network(Request::new(request)).await,
        Code::AlreadyExists,
        &format!("ingress network ({}) is already present", ingress.id),
    );
    let mut attached = spec("other");
    let target = ingress.id.clone();
    attached.task.as_mut().unwrap().networks = vec![NetworkAttachmentConfig::with_target(target)];
    refused(
        fixture.create_service(attached).await,
        Code::InvalidArgument,
        "Service cannot be explicitly attached to the ingress network \"ingress\"",
    );
}

#[tokio::test]
async fn a_network_in_use_stays() {
    let fixture = Fixture::new(vec![]);
    let network = fixture.network("net", false).await;
    let mut attached = spec("web");
    let attachment = NetworkAttachmentConfig::with_target(network.id.clone());
    attached.task.as_mut().unwrap().networks = vec![attachment.clone()];
    let service = fixture.service(attached).await;
    refused(
        fixture.remove_network(&network.id).await,
        Code::FailedPrecondition,
        &format!("network {} is in use by service {}", network.id, service.id),
    );
    let request = RemoveServiceRequest {
        service_id: service.id.clone(),
    };
    ask(fixture.control.remove_service(Request::new(request)).await);
    let task = |desired: TaskState| Task {
        id: "t1".to_owned(),
        spec: Some(
            TaskSpec {
                networks: vec![attachment.clone()],
                ..Default::default()
            }
            .into(),
        ),
        desired_state: desired.into(),
        ..Default::default()
    };
    fixture
        .put(|tx| tx.create_task(task(TaskState::Running)))
        .await;
    refused(
        fixture.remove_network(&network.id).await,
        Code::FailedPrecondition,
        &format!("network {} is in use by task t1", network.id),
    );
    fixture
        .put(|tx| {
            tx.edit_task("t1", |stored| {
                stored.desired_state = TaskState::Remove.into()
            })
        })
        .await;
    // Its service is gone, and the orchestrator has not told it to end yet.
    let mut left_over = task(TaskState::Running);
    left_over.id = "t2".to_owned();
    left_over.service_id = service.id.as_str().into();
    fixture.put(|tx| tx.create_task(left_over)).await;
    ask(fixture.remove_network(&network.id).await);
}

#[tokio::test]
async fn two_networks_never_share_a_vxlan_identifier() {
    let fixture = Fixture::new(vec![]);
    let create = async |name: &str, vnis: &str| {
        let driver = Driver {
            name: "overlay".to_owned(),
            options: [(crate::allocator::VXLAN_IDS.to_owned(), vnis.to_owned())].into(),
        };
        let spec = NetworkSpec {
            annotations: named(name),
            driver_config: Some(driver),
            ..Default::default()
        };
        let request = CreateNetworkRequest { spec: Some(spec) };
        fixture.control.create_network(Request::new(request)).await
    };
    ask(create("a", "4100,4101").await);
    refused(
        create("b", "4101").await,
        Code::FailedPrecondition,
        "a VXLAN network identifier of the option com.docker.network.driver.overlay.vxlanid_list is in \
         use by network a",
    );
    refused(
        create("c", "many").await,
        Code::InvalidArgument,
        "invalid VXLAN network identifier \"many\"",
    );
    ask(create("d", "4102").await);
}

#[tokio::test]
async fn predefined_networks_stay() {
    let fixture = Fixture::new(vec![]);
    let mut annotations = named("bridge").unwrap();
    annotations.labels.insert(
        crate::control::network::PREDEFINED_LABEL.to_owned(),
        "true".to_owned(),
    );
    let spec = NetworkSpec {
        annotations: Some(annotations),
        ..Default::default()
    };
    let request = CreateNetworkRequest {
        spec: Some(spec.clone()),
    };
    refused(
        fixture.control.create_network(Request::new(request)).await,
        Code::PermissionDenied,
        "label com.docker.swarm.predefined is for internally created predefined networks and cannot \
         be applied by users",
    );
    let network = Network {
        id: "n1".to_owned(),
        spec: Some(spec),
        ..Default::default()
    };
    fixture.put(|tx| tx.create_network(network)).await;
    refused(
        fixture.remove_network("n1").await,
        Code::FailedPrecondition,
        "bridge is a pre-defined network and cannot be removed",
    );
}
