//! Objects are found by their names and by what refers to them.

use skep_objects::swarmkit::{
    ContainerSpec, ImageResolution, NetworkAttachmentConfig, Node, NodeDescription,
    SecretReference, Task, TaskSpec, TaskState, task_spec,
};
use skep_store::Store;

use super::{ids, named, service, task, write};

#[tokio::test]
async fn tasks_are_found_by_service_slot_node_and_state() {
    let store = Store::in_memory();
    write(&store, |tx| {
        tx.create_task(task("t1", "a", 2, "n1"))?;
        tx.create_task(task("t2", "a", 1, "n2"))?;
        tx.create_task(task("t3", "a", 1, "n1"))?;
        tx.create_task(task("t4", "ab", 1, ""))
    })
    .await;
    let view = store.view();
    assert_eq!(ids(view.tasks_by_service("a")), ["t2", "t3", "t1"]);
    assert_eq!(ids(view.tasks_by_slot("a", 1)), ["t2", "t3"]);
    assert_eq!(ids(view.tasks_by_node("n1")), ["t1", "t3"]);
    assert_eq!(ids(view.tasks_by_id_prefix("t")).len(), 4);
    write(&store, |tx| {
        tx.edit_task("t3", |task| {
            task.node_id = "n2".into();
            task.desired_state = TaskState::Shutdown as i32;
        })
    })
    .await;
    assert_eq!(
        ids(view.tasks_by_node("n1")),
        ["t1", "t3"],
        "a view does not change"
    );
    let view = store.view();
    assert_eq!(ids(view.tasks_by_node("n1")), ["t1"]);
    assert_eq!(ids(view.tasks_by_node("n2")), ["t2", "t3"]);
    write(&store, |tx| tx.remove_task("t2")).await;
    assert_eq!(ids(store.view().tasks_by_slot("a", 1)), ["t3"]);
}

#[tokio::test]
async fn references_are_found_from_the_other_side() {
    let store = Store::in_memory();
    let container = ContainerSpec {
        secrets: vec![SecretReference {
            secret_id: "sec".into(),
            ..SecretReference::default()
        }],
        ..ContainerSpec::default()
    };
    let spec = TaskSpec {
        runtime: Some(task_spec::Runtime::Container(container)),
        networks: vec![NetworkAttachmentConfig::with_target("net")],
        ..TaskSpec::default()
    };
    let mut web = service("s", "web");
    web.spec.as_mut().unwrap().task = Some(spec.into());
    write(&store, |tx| tx.create_service(web)).await;
    let view = store.view();
    assert_eq!(view.services_by_network("net").count(), 1);
    assert_eq!(view.services_by_secret("sec").count(), 1);
    assert_eq!(view.services_by_config("sec").count(), 0);
}

#[tokio::test]
async fn tasks_share_the_spec_of_their_service() {
    let store = Store::in_memory();
    let spec = |image: &str| TaskSpec::with_container(ContainerSpec::with_image(image));
    let of = |id: &str, slot: u64, image: &str| Task {
        spec: Some(spec(image).into()),
        service_annotations: Some(named("web").unwrap().into()),
        ..task(id, "s", slot, "")
    };
    let mut web = service("s", "web");
    web.spec.as_mut().unwrap().task = Some(spec("new").into());
    write(&store, |tx| {
        tx.create_service(web)?;
        tx.create_task(of("t1", 1, "new"))?;
        tx.create_task(of("t2", 2, "new"))?;
        tx.create_task(of("t3", 3, "old"))
    })
    .await;
    write(&store, |tx| {
        tx.edit_task("t2", |task| task.node_id = "n".into())
    })
    .await;
    let view = store.view();
    let service = view.service("s").unwrap().spec.clone().unwrap();
    let task = |id: &str| view.task(id).unwrap();
    let shares = |id: &str| {
        task(id)
            .spec
            .as_ref()
            .unwrap()
            .is_same(service.task.as_ref().unwrap())
    };
    assert!(shares("t1") && shares("t2") && !shares("t3"));
    assert_eq!(task("t3").spec.as_deref(), Some(&spec("old")));
    let annotations = |id: &str| task(id).service_annotations.clone().unwrap();
    assert!(annotations("t1").is_same(&annotations("t2")));
    assert!(annotations("t1").is_same(&annotations("t3")));
}

#[tokio::test]
async fn nodes_may_share_a_host_name() {
    let store = Store::in_memory();
    let node = |id: &str| Node {
        id: id.into(),
        description: Some(NodeDescription {
            hostname: "Host".into(),
            ..Default::default()
        }),
        ..Node::default()
    };
    write(&store, |tx| {
        tx.create_node(node("n1"))?;
        tx.create_node(node("n2"))
    })
    .await;
    assert_eq!(store.view().by_name::<Node>("host").count(), 2);
}

pub(super) fn node_of(id: &str, bytes: usize) -> Node {
    let description = NodeDescription {
        hostname: "h".repeat(bytes),
        ..NodeDescription::default()
    };
    Node {
        id: id.into(),
        description: Some(description),
        ..Node::default()
    }
}

#[tokio::test]
async fn services_are_found_by_image_with_the_latest_resolution_first() {
    let store = Store::in_memory();
    for (id, image, time) in [
        ("a", "web:1@x", Some(1)),
        ("b", "web:1@y", Some(2)),
        ("c", "web:1@z", None),
        ("d", "web:10@x", Some(3)),
        ("e", "web:1", None),
    ] {
        let (mut service, mut container) = (service(id, id), ContainerSpec::with_image(image));
        container.image_resolution = time.map(|unix_nanos| ImageResolution {
            unix_nanos,
            ..ImageResolution::default()
        });
        service.spec.as_mut().unwrap().task = Some(TaskSpec::with_container(container).into());
        write(&store, |tx| tx.create_service(service)).await;
    }
    let view = store.view();
    let found = view.services_by_image("web:1").map(|it| it.id.as_str());
    assert_eq!(Vec::from_iter(found), ["c", "b", "a"]);
}
