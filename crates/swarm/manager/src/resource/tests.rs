use skep_objects::swarmkit::{EngineDescription, NetworkSpec, Node, NodeDescription};
use skep_store::Store;

use super::*;

async fn store() -> Store {
    let store = Store::in_memory();
    for (id, attachable) in [("open", true), ("closed", false)] {
        let annotations = Annotations::named(format!("{id}-name"));
        let spec = NetworkSpec {
            annotations: Some(annotations),
            attachable,
            ..Default::default()
        };
        let network = Network {
            id: id.to_owned(),
            spec: Some(spec),
            ..Default::default()
        };
        store.update(|tx| tx.create_network(network)).await.unwrap();
    }
    store
}

async fn ask(store: &Store, target: &str) -> Result<String, String> {
    let config = NetworkAttachmentConfig::with_target(target);
    ask_for(store, "c1", config).await
}

async fn ask_for(
    store: &Store,
    container: &str,
    config: NetworkAttachmentConfig,
) -> Result<String, String> {
    let request = AttachNetworkRequest {
        config: Some(config),
        container_id: container.to_owned(),
    };
    store
        .update(|tx| attach(tx, "n1", request))
        .await
        .map_err(|error| error.to_string())
}

#[tokio::test]
async fn a_container_gets_a_task_on_its_own_node() {
    let store = store().await;
    for target in ["open", "open-name", "op"] {
        let id = ask(&store, target).await.unwrap();
        let view = store.view();
        let task = view.task(&id).unwrap();
        assert_eq!(task.node_id, "n1");
        assert_eq!(task.spec.as_ref().unwrap().networks[0].target, "open");
    }
}

#[tokio::test]
async fn the_same_request_has_the_same_answer() {
    let store = store().await;
    let first = ask(&store, "open").await.unwrap();
    assert_eq!(ask(&store, "open-name").await.unwrap(), first);
    let addressed = NetworkAttachmentConfig {
        target: "open".to_owned(),
        addresses: vec!["10.0.1.7".to_owned()],
        ..Default::default()
    };
    assert_ne!(ask_for(&store, "c1", addressed).await.unwrap(), first);
    store.update(|tx| detach(tx, "n1", &first)).await.unwrap();
    assert_ne!(ask(&store, "open").await.unwrap(), first);
}

#[tokio::test]
async fn a_dockerd_gets_a_new_task_for_each_request() {
    let store = store().await;
    let first = ask(&store, "open").await.unwrap();
    let dockerd = Node {
        id: "n1".into(),
        description: Some(NodeDescription {
            engine: Some(EngineDescription::default()),
            ..NodeDescription::default()
        }),
        ..Node::default()
    };
    store
        .update(|tx| tx.create_node(dockerd).map(drop))
        .await
        .unwrap();
    assert_ne!(ask(&store, "open").await.unwrap(), first);
}

#[tokio::test]
async fn a_container_that_is_renamed_keeps_its_place() {
    let store = store().await;
    let named = |name: &str| NetworkAttachmentConfig {
        target: "open".to_owned(),
        aliases: vec![name.to_owned()],
        ..Default::default()
    };
    let first = ask_for(&store, "c1", named("old")).await.unwrap();
    assert_eq!(ask_for(&store, "c1", named("new")).await.unwrap(), first);
    let view = store.view();
    let task = view.task(&first).unwrap();
    assert_eq!(task.spec.as_ref().unwrap().networks[0].aliases, ["new"]);
    assert_ne!(ask_for(&store, "c2", named("new")).await.unwrap(), first);
}

#[tokio::test]
async fn a_node_has_so_many_attachments_of_so_many_bytes() {
    let store = store().await;
    let config = || NetworkAttachmentConfig::with_target("open");
    let large = NetworkAttachmentConfig {
        aliases: vec!["a".repeat(1000); 20],
        ..config()
    };
    let refused = ask_for(&store, "c", large).await.unwrap_err();
    assert!(refused.ends_with("is larger than 16384 bytes"), "{refused}");
    let long = "c".repeat(1000);
    assert!(ask_for(&store, &long, config()).await.is_err());
    let fill = |tx: &mut Tx| {
        (0..MAX_ATTACHMENTS).try_for_each(|number| {
            let request = AttachNetworkRequest {
                config: Some(config()),
                container_id: format!("c{number}"),
            };
            attach(tx, "n1", request).map(drop)
        })
    };
    store.update(fill).await.unwrap();
    let refused = ask_for(&store, "one more", config()).await.unwrap_err();
    assert!(refused.starts_with("node n1 has 1024"), "{refused}");
    ask_for(&store, "c7", config()).await.unwrap();
}

#[tokio::test]
async fn only_attachable_networks_are_given() {
    let store = store().await;
    assert_eq!(ask(&store, "").await.unwrap_err(), "invalid argument");
    assert_eq!(
        ask(&store, "none").await.unwrap_err(),
        "network none not found"
    );
    assert_eq!(
        ask(&store, "closed").await.unwrap_err(),
        "network closed not manually attachable"
    );
}

#[tokio::test]
async fn who_looks_finds_attachable_networks_only() {
    let view = store().await.view();
    for reference in ["open", "open-name", "op"] {
        assert_eq!(find_attachable(&view, reference).unwrap().id, "open");
    }
    for reference in ["closed", "closed-name", "none", ""] {
        let refused = find_attachable(&view, reference).unwrap_err().to_string();
        assert_eq!(refused, format!("network {reference} not found"));
    }
}

#[tokio::test]
async fn a_node_gives_back_only_what_is_its_own() {
    let store = store().await;
    let id = ask(&store, "open").await.unwrap();
    let error = store.update(|tx| detach(tx, "n2", &id)).await.unwrap_err();
    assert_eq!(
        error.to_string(),
        format!("attachment {id} doesn't belong to this node n2")
    );
    store.update(|tx| detach(tx, "n1", &id)).await.unwrap();
    let error = store.update(|tx| detach(tx, "n1", &id)).await.unwrap_err();
    assert_eq!(error.to_string(), format!("attachment {id} not found"));
}
