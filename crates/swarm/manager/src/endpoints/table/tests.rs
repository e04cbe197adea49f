//! The addresses from which nodes accept each other's packets.

use skep_objects::swarmkit::{EngineDescription, NodeDescription, NodeStatus};

use super::*;

fn sources(labels: &[(&str, &str)]) -> Vec<String> {
    let mut engine = EngineDescription::default();
    for (key, value) in labels {
        engine.labels.insert((*key).to_owned(), (*value).to_owned());
    }
    source_addresses(&Node {
        description: Some(NodeDescription {
            engine: Some(engine),
            ..Default::default()
        }),
        status: Some(NodeStatus {
            addr: "192.0.2.7".into(),
            ..Default::default()
        }),
        ..Default::default()
    })
}

#[test]
fn a_node_sends_from_what_it_reports_and_from_what_the_managers_see() {
    let data_path = (DATA_PATH_LABEL, "192.0.2.1");
    let reported = (SOURCE_ADDRS_LABEL, "192.0.2.1,10.0.0.1");
    let all = ["10.0.0.1", "192.0.2.1", "192.0.2.7"];
    assert_eq!(sources(&[data_path, reported]), all);
    assert_eq!(sources(&[]), ["192.0.2.7"], "a dockerd");
    assert_eq!(sources(&[data_path]), ["192.0.2.1", "192.0.2.7"]);
}
