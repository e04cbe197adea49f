use serde_json::json;
use skep_objects::capabilities::own_labels;
use skep_objects::swarmkit::{
    ContainerSpec, EngineDescription, NodeDescription, NodeSpec, SecretReference, ServiceSpec,
    StoreSnapshot, TaskSpec, task_spec::Runtime,
};
use skep_objects::{DATA_FORMAT_LABEL, UPGRADE_PENDING_LABEL};

use super::*;
use crate::Store;
use crate::records::Protobuf;

/// The record as the previous program has it.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct OneNode {
    node: String,
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct ManyNodes {
    nodes: Vec<String>,
}

impl Record for OneNode {
    const KIND: &str = "place";
    type Encoding = Json;
}

impl Record for ManyNodes {
    const KIND: &str = "place";
    const SHAPES: &[Shape] = &[Shape {
        format: 2,
        from_previous: |json| {
            *json = json!({"nodes": [json["node"]]});
            Ok(())
        },
        to_previous: |json| *json = json!({"node": json["nodes"][0]}),
    }];
    type Encoding = Json;
}

fn many(nodes: &[&str]) -> ManyNodes {
    let nodes = nodes.iter().map(|node| (*node).to_owned()).collect();
    ManyNodes { nodes }
}

async fn put(store: &Store, record: impl Record) -> Result<(), String> {
    let stored = store.update(|tx| record.put_as(tx, "a")).await;
    stored.map_err(|error| error.to_string())
}

/// A node as a letter: `n` runs the new program, `p` too with a pending upgrade, `o` the old one, `d` dockerd, and `u`
/// has no description. A capital is a manager.
fn node(letter: char, id: String) -> Node {
    let mut labels = std::collections::BTreeMap::from(own_labels(true));
    match letter.to_ascii_lowercase() {
        'p' => drop(labels.insert(UPGRADE_PENDING_LABEL.into(), "true".into())),
        'o' => drop(labels.remove(DATA_FORMAT_LABEL)),
        'd' => labels.clear(),
        _ => {}
    }
    let engine = EngineDescription {
        labels,
        ..EngineDescription::default()
    };
    let description = NodeDescription {
        hostname: id.clone(),
        engine: Some(engine),
        ..NodeDescription::default()
    };
    let mut spec = NodeSpec::default();
    if letter.is_uppercase() {
        spec.set_desired_role(NodeRole::Manager);
    }
    Node {
        id,
        spec: Some(spec),
        description: (!letter.eq_ignore_ascii_case(&'u')).then_some(description),
        ..Node::default()
    }
}

async fn store_of(nodes: &str) -> Store {
    let store = Store::in_memory();
    for (index, letter) in nodes.chars().enumerate() {
        let node = node(letter, format!("n{index}"));
        store.update(|tx| tx.create_node(node)).await.unwrap();
    }
    store.update(DataFormat::raise).await.unwrap();
    store
}

#[tokio::test]
async fn the_format_rises_when_no_manager_can_return_to_the_old_program() {
    for (nodes, format) in [
        ("N", 2),
        ("P", 1),
        ("NNO", 1),
        ("NNP", 1),
        ("NNU", 1),
        ("NND", 2),
        ("NNNopu", 2),
    ] {
        let view = store_of(nodes).await.view();
        assert_eq!(DataFormat::of(&view), format, "{nodes}");
    }
}

#[tokio::test]
async fn before_that_a_record_keeps_its_old_shape_or_is_refused() {
    let store = store_of("NNP").await;
    put(&store, OneNode { node: "x".into() }).await.unwrap();
    assert_eq!(ManyNodes::get(&store.view(), "a"), Ok(Some(many(&["x"]))));
    put(&store, many(&["y"])).await.unwrap();
    let version = store.view().version();
    let refusal = put(&store, many(&["y", "z"])).await.unwrap_err();
    assert!(
        refusal.contains("the manager n2 can still be rolled back"),
        "{refusal}"
    );
    assert_eq!(store.view().version(), version);
    let old = OneNode::get(&store.view(), "a");
    assert_eq!(old, Ok(Some(OneNode { node: "y".into() })));
}

#[tokio::test]
async fn afterwards_it_gets_its_new_shape() {
    let store = store_of("NNN").await;
    put(&store, OneNode { node: "x".into() }).await.unwrap();
    put(&store, many(&["x", "y"])).await.unwrap();
    let view = store.view();
    assert_eq!(ManyNodes::get(&view, "a"), Ok(Some(many(&["x", "y"]))));
    assert!(OneNode::get(&view, "a").is_err());
}

#[tokio::test]
async fn a_backup_keeps_the_shapes_of_its_format() {
    let store = store_of("NNO").await;
    put(&store, many(&["x"])).await.unwrap();
    let stored = Resource::clone(store.view().resource("a").unwrap());
    let mut snapshot = StoreSnapshot {
        resources: vec![stored],
        ..StoreSnapshot::default()
    };
    ManyNodes::retain_in(&mut snapshot, |record| {
        *record = many(&["y"]);
        true
    });
    let old = decode::<OneNode>(&snapshot.resources[0]);
    assert_eq!(old, Ok(OneNode { node: "y".into() }));
}

#[test]
fn a_release_without_a_list_of_objects_has_what_its_containers_mount() {
    let container = ContainerSpec {
        secrets: vec![SecretReference {
            secret_id: "s1".into(),
            ..SecretReference::default()
        }],
        ..ContainerSpec::default()
    };
    let task = TaskSpec {
        runtime: Some(Runtime::Container(container)),
        ..TaskSpec::default()
    };
    let spec = Protobuf(ServiceSpec {
        task: Some(task.into()),
        ..ServiceSpec::default()
    });
    let mut old = json!({"services": {"web": {"spec": spec}}});
    apply(RELEASE_SPECS, &mut old).unwrap();
    assert_eq!(old["objects"], json!(["s1"]));
    let mut listed = json!({"services": {"web": {"spec": spec}}, "objects": []});
    apply(RELEASE_SPECS, &mut listed).unwrap();
    assert_eq!(listed["objects"], json!([]));
    assert!(apply(RELEASE_SPECS, &mut json!([])).is_err());
}
