use std::fs;
use std::path::Path;

use super::*;
use crate::cmd::typed::decode;
use crate::compose::{LoadOptions, convert, load};

/// A stack with one service that has these keys, for two nodes.
fn deploy(dir: &Path, keys: &str, running: &[Value]) -> Result<(Stack, String), CliError> {
    let file = dir.join("compose.yml");
    fs::write(&file, format!("services: {{a: {{image: x, {keys}}}}}")).unwrap();
    let options = LoadOptions {
        files: vec![file.display().to_string()],
        ..LoadOptions::default()
    };
    let mut stack = convert(&load(&options)?, "s")?;
    let nodes: Vec<Node> = decode(json!([{}, {}])).unwrap();
    let warnings = apply("s", &mut stack, running, &nodes)?;
    Ok((stack, warnings.concat()))
}

#[test]
fn only_a_service_that_may_be_one_shot_gets_a_restart_policy() {
    let dir = tempfile::tempdir().unwrap();
    for (keys, expected) in [
        ("user: u", "on-failure"),
        ("restart: always", "any"),
        ("ports: ['80:80']", ""),
        ("deploy: {labels: [skep.compose=false]}", ""),
    ] {
        let (stack, _) = deploy(dir.path(), keys, &[]).unwrap();
        assert_eq!(
            text(&stack.services[0], "/TaskTemplate/RestartPolicy/Condition"),
            expected,
            "{keys}"
        );
    }
}

#[test]
fn a_running_service_keeps_its_volumes() {
    let dir = tempfile::tempdir().unwrap();
    let over = |running: &[Value]| deploy(dir.path(), "volumes: [/data]", running).unwrap();
    let new = over(&[]).0.services;
    assert!(!mounts(&new[0]).any(is_anonymous));
    assert_eq!(over(&[json!({"Spec": new[0]})]).0.services, new);
    let (old, warning) = over(&[json!({"Spec": {"Name": "s_a"}})]);
    assert!(mounts(&old.services[0]).any(is_anonymous));
    assert!(warning.contains("skep.compose=true"), "{warning}");
}
