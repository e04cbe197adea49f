use skep_objects::swarmkit::{
    Annotations, EngineDescription, NodeDescription, NodeSpec, NodeStatus, Platform,
};

use super::*;

fn node() -> Node {
    let labels = [
        ("disk".to_owned(), "SSD".to_owned()),
        ("Zone".to_owned(), "a".to_owned()),
    ];
    Node {
        id: "n1".into(),
        role: NodeRole::Manager.into(),
        status: Some(NodeStatus {
            addr: "10.1.2.3".into(),
            ..Default::default()
        }),
        spec: Some(NodeSpec {
            annotations: Some(Annotations {
                labels: labels.into(),
                ..Default::default()
            }),
            ..Default::default()
        }),
        description: Some(NodeDescription {
            hostname: "Host-1".into(),
            platform: Some(Platform {
                architecture: "x86_64".into(),
                os: "linux".into(),
            }),
            engine: Some(EngineDescription {
                labels: [("gpu".to_owned(), "yes".to_owned())].into(),
                ..Default::default()
            }),
            ..Default::default()
        }),
        ..Default::default()
    }
}

fn check(expression: &str, expect: bool) {
    assert_eq!(
        Constraint::parse(expression).unwrap().matches(&node()),
        expect,
        "{expression}"
    );
}

#[test]
fn constraints_compare_without_case() {
    check("node.id == N1", true);
    check("node.id != n1", false);
    check("NODE.HOSTNAME==host-1", true);
    check("node.role==manager", true);
    check("node.role==worker", false);
    check("node.platform.os==Linux", true);
    check("node.platform.arch!=arm64", true);
}

#[test]
fn label_keys_keep_their_case_and_missing_labels_are_empty() {
    check("node.labels.disk==ssd", true);
    check("Node.Labels.Zone==A", true);
    check("node.labels.zone==a", false);
    check("node.labels.none!=x", true);
    check("node.labels.none==x", false);
    check("engine.labels.gpu==YES", true);
}

#[test]
fn addresses_match_singly_or_by_network() {
    check("node.ip==10.1.2.3", true);
    check("node.ip==10.1.0.0/16", true);
    check("node.ip!=10.1.0.0/16", false);
    check("node.ip==10.2.0.0/16", false);
    check("node.ip==10.2.0.0/77", false);
    check("node.ip!=fe80::/10", true);
}

#[test]
fn unknown_keys_match_no_node() {
    check("node.colour==red", false);
    check("node.colour!=red", false);
    check("node.labels.==red", false);
}

#[test]
fn bad_expressions_are_refused_with_dockers_text() {
    let refuse = |expression: &str| Constraint::parse(expression).unwrap_err().to_string();
    assert_eq!(
        refuse("node.id=x"),
        "constraint expected one operator from ==, !="
    );
    assert_eq!(refuse("n==x"), "key 'n' is invalid");
    assert_eq!(refuse("no de==x"), "key 'no de' is invalid");
    assert_eq!(refuse("node.id=="), "value '' is invalid");
    assert_eq!(refuse("node.id==a;b"), "value 'a;b' is invalid");
}
