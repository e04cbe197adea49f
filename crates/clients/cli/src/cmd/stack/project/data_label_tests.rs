//! The labels that Compose files get.

use serde_json::{Value, json};
use skep_objects::labels::data::{NEVER, parse_sources};
use skep_objects::local_data::storage::Storage;
use skep_objects::stack::Dialect;
use skep_objects::{DATA_LABEL, LOST_AFTER_LABEL};

use super::data_labels::{apply, project_of};
use super::draft::Draft;
use crate::compose::{LoadOptions, Stack, convert, load};

const VOLUMES: &str = "volumes: {vv: {}, ww: {}, nfs: {driver_opts: {type: nfs}}, two: {driver: skep, driver_opts: {copies: 2}}}";

/// A service is its `volumes`, and more keys.
fn stack(services: &[(&str, &str)]) -> Stack {
    let mut file = format!("{VOLUMES}\nservices:\n");
    for (index, (volumes, more)) in services.iter().enumerate() {
        let volumes = json!(Vec::from_iter(volumes.split_whitespace()));
        file += &format!("  s{index}:\n    image: x\n    volumes: {volumes}\n    {more}\n");
    }
    let options = LoadOptions {
        text: Some(file),
        ..LoadOptions::default()
    };
    convert(&load(&options).unwrap(), "s").unwrap()
}

/// Sets the labels as a manager derives them, and returns its warnings.
fn add_labels(stack: &mut Stack, running: &[Value]) -> Vec<String> {
    try_labels(stack, running).unwrap()
}

fn try_labels(stack: &mut Stack, running: &[Value]) -> Result<Vec<String>, String> {
    let mut draft = Draft::new("s", Dialect::Compose, stack, running).unwrap();
    let labels = project_of(&draft, &stack.volumes).labels(&|_| Storage::Volume)?;
    apply(&mut draft, labels);
    draft.finish(stack);
    Ok(draft.warnings)
}

#[track_caller]
fn check(services: &[(&str, &str)], expected: &[&str], warnings: usize) {
    let mut stack = stack(services);
    assert_eq!(add_labels(&mut stack, &[]).len(), warnings);
    let dir = std::env::current_dir().unwrap();
    let listed = stack.services.iter().map(|it| {
        let sources = parse_sources(it["Labels"][DATA_LABEL].as_str().unwrap_or_default());
        sources
            .unwrap()
            .join(" ")
            .replace(dir.to_str().unwrap(), ".")
    });
    assert_eq!(Vec::from_iter(listed), expected);
}

#[test]
fn project_paths_and_shared_volumes_are_listed() {
    check(&[("./a:/a ./b:/b:ro /srv:/c vv:/v", "")], &["./a"], 0);
    check(&[("./a:/a", ""), ("./a/b:/a:ro", "")], &["./a"; 2], 0);
    let backup = [
        ("./a/b:/b", ""),
        ("./a:/a:ro /:/host:ro", ""),
        ("./c:/c", ""),
    ];
    check(&backup, &["./a ./a/b", "./a", "./c"], 0);
    check(&[("nfs:/a /srv:/b ./c:/c:ro", ""); 2], &[""; 2], 0);
    let chain = [("vv:/v ./a:/a", ""), ("ww:/w", ""), ("vv:/v ww:/w", "")];
    check(&chain, &["./a s_vv s_ww", "s_vv s_ww", "s_vv s_ww"], 0);
}

#[test]
fn services_that_cannot_share_a_node_are_left_out() {
    let port = "ports: [{target: 80, published: 80, mode: host}]";
    for (more, warnings) in [
        ("deploy: {mode: global}", 0),
        ("deploy: {labels: {skep.lost-after: 0s}}", 0),
        ("deploy: {labels: {skep.data: ''}}", 0),
        (
            "deploy: {replicas: 2, placement: {max_replicas_per_node: 1}}",
            1,
        ),
        (&format!("{port}\n    scale: 2"), 1),
    ] {
        check(&[("vv:/v", ""), ("vv:/v ./a:/a", more)], &[""; 2], warnings);
    }
    check(&[("vv:/v", port); 2], &[""; 2], 1);
    let [a, b] = ["a", "b"]
        .map(|it| format!("deploy: {{placement: {{constraints: [node.hostname=={it}]}}}}"));
    check(&[("vv:/v ./a:/a", &a), ("vv:/v", &b)], &["./a", ""], 1);
    check(&[("vv:/v", &a), ("vv:/v", "")], &["s_vv"; 2], 0);
}

#[test]
fn only_a_new_single_replica_with_local_data_starts_to_wait_for_its_node() {
    let labelled = json!({"Spec": {"Name": "s_s0", "Labels": {LOST_AFTER_LABEL: NEVER}}});
    let unlabelled = json!({"Spec": {"Name": "s_s0"}});
    for (service, expected) in [
        (("vv:/v", ""), true),
        (("/srv:/v", ""), true),
        (("/srv:/v:ro /run/a:/a nfs:/n /anonymous", ""), false),
        (("vv:/v two:/t", ""), false),
        (("vv:/v", "scale: 2"), false),
        (("vv:/v", "deploy: {mode: global}"), false),
    ] {
        let waits = [None, Some(&labelled), Some(&unlabelled)].map(|running| {
            let mut stack = stack(&[service]);
            add_labels(&mut stack, running.cloned().as_slice());
            stack.services[0]["Labels"][LOST_AFTER_LABEL] == NEVER
        });
        assert_eq!(waits, [expected, expected, false], "{service:?}");
    }
}

#[test]
fn a_single_replica_of_a_compose_project_stays_with_its_absolute_paths() {
    let compose = "deploy: {labels: {skep.compose: 'true'}}";
    check(
        &[("/srv:/a /run/a:/b /opt:/c:ro", compose); 2],
        &["/srv"; 2],
        0,
    );
    check(
        &[("/srv:/a", &format!("{compose}\n    scale: 2"))],
        &[""],
        0,
    );
}

#[test]
fn services_that_share_a_namespace_or_the_loopback_list_all_data_of_their_group() {
    let (port, host) = ("ports: ['127.0.0.1:80:80']", "network_mode: host");
    let loopback = "group:s-loopback s_vv";
    check(
        &[("vv:/v", port), ("", host), ("ww:/w", "")],
        &[loopback, loopback, ""],
        0,
    );
    check(&[("", port), ("", "")], &[""; 2], 0);
    check(&[("", port), ("", port)], &[""; 2], 1);
    for key in [
        "network_mode: 'service:s0'",
        "pid: 'service:s0'",
        "volumes_from: [s0]",
    ] {
        check(&[("vv:/v", ""), ("", key)], &["group:s_s0 s_vv"; 2], 0);
        check(&[("", "deploy: {mode: global}"), ("", key)], &[""; 2], 0);
        let everywhere = format!("{key}\n    deploy: {{mode: global}}");
        let refusal = try_labels(&mut stack(&[("", ""), ("", &everywhere)]), &[]).unwrap_err();
        assert!(refusal.contains("have to run on one node"), "{refusal}");
    }
}

#[test]
fn running_services_do_not_become_a_group_because_of_the_loopback() {
    let mut stack = stack(&[("", "network_mode: host"); 2]);
    add_labels(
        &mut stack,
        &["s_s0", "s_s1"].map(|name| json!({"Spec": {"Name": name}})),
    );
    assert!(stack.services[0]["Labels"][DATA_LABEL].is_null());
}
