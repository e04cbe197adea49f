use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use serde_json::json;
use skep_objects::COMPOSE_LABEL;

use super::specs::Spec as _;
use super::*;
use crate::cmd::objects::text;
use crate::cmd::typed::decode;
use crate::compose::{LoadOptions, NAMESPACE_LABEL, convert, load};

/// A stack with one service that has these keys, for two nodes.
fn deploy(dir: &Path, keys: &str, running: &[Value]) -> Result<(Stack, String), CliError> {
    deploy_with(dir, keys, running, &BTreeSet::new())
}

fn deploy_with(
    dir: &Path,
    keys: &str,
    running: &[Value],
    local: &BTreeSet<String>,
) -> Result<(Stack, String), CliError> {
    let file = dir.join("compose.yml");
    fs::write(&file, format!("services: {{a: {{image: x, {keys}}}}}")).unwrap();
    let options = LoadOptions {
        files: vec![file.display().to_string()],
        ..LoadOptions::default()
    };
    let mut stack = convert(&load(&options)?, "s")?;
    let nodes: Vec<Node> = decode(json!([{}, {}])).unwrap();
    let mut draft = Draft::new("s", Dialect::Compose, &stack, running)?;
    defaults::apply(&mut draft, &stack.added_aliases, &nodes)?;
    draft.add_absolute_paths();
    in_place::add_files(&mut draft, None, nodes.len(), local)?;
    guards::refuse_moved(&draft)?;
    draft.finish(&mut stack);
    Ok((stack, draft.warnings.concat()))
}

fn has_anonymous_volume(spec: &Value) -> bool {
    spec["TaskTemplate"]["ContainerSpec"]["Mounts"][0]["Source"].is_null()
}

#[test]
fn only_a_service_that_may_be_one_shot_gets_a_restart_policy() {
    let dir = tempfile::tempdir().unwrap();
    for (keys, expected) in [
        ("user: u", "on-failure"),
        ("restart: always", "any"),
        ("volumes: ['./db:/data']", ""),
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
    assert!(!has_anonymous_volume(&new[0]));
    assert_eq!(over(&[json!({"Spec": new[0]})]).0.services, new);
    let (old, warning) = over(&[json!({"Spec": {"Name": "s_a"}})]);
    assert!(has_anonymous_volume(&old.services[0]));
    assert!(warning.contains("skep.compose=true"), "{warning}");
}

#[test]
fn the_same_files_give_the_same_secret_in_any_directory() {
    let [first, second] = [(); 2].map(|()| {
        let dir = tempfile::tempdir().unwrap();
        fs::write(dir.path().join("empty"), "").unwrap();
        let keys = "volumes: ['./empty:/a', './missing:/b', '/etc/passwd:/c']";
        deploy(dir.path(), keys, &[]).unwrap().0.secrets
    });
    assert_eq!(first.len(), 1);
    assert_eq!(first, second);
}

#[test]
fn a_large_path_is_refused_unless_it_may_be_data_of_a_node() {
    let dir = tempfile::tempdir().unwrap();
    fs::write(dir.path().join("large"), vec![0_u8; 9 << 20]).unwrap();
    let read_only = "volumes: ['./large:/a:ro']";
    let error = deploy(dir.path(), read_only, &[]).unwrap_err();
    assert!(error.message.contains("absolute path"), "{error}");
    let (stack, warning) = deploy(dir.path(), "volumes: ['./large:/a']", &[]).unwrap();
    assert!(warning.contains("exceeds 8 MiB"), "{warning}");
    deploy(dir.path(), read_only, &[json!({"Spec": stack.services[0]})]).unwrap();
}

#[test]
fn data_of_a_service_on_this_machine_is_not_copied() {
    let dir = tempfile::tempdir().unwrap();
    fs::create_dir(dir.path().join("d")).unwrap();
    fs::write(dir.path().join("d/text"), "a").unwrap();
    fs::write(dir.path().join("d/db"), "\0").unwrap();
    let local = BTreeSet::from(["s_a".to_owned()]);
    for (mount, secrets) in [
        ("d:/a", 0),
        ("d/db:/a", 0),
        ("d/text:/a", 1),
        ("d:/a:ro", 1),
    ] {
        let keys = format!("volumes: ['./{mount}']");
        let (stack, _) = deploy_with(dir.path(), &keys, &[], &local).unwrap();
        assert_eq!(stack.secrets.len(), secrets, "{mount}");
    }
}

#[test]
fn data_cannot_be_left_behind_by_deploying_from_another_directory() {
    let [first, second] = [(); 2].map(|()| tempfile::tempdir().unwrap());
    for (keys, is_accepted) in [
        ("volumes: ['./db:/a']", false),
        ("volumes: ['./db:/a:ro']", true),
    ] {
        let running = [json!({"Spec": deploy(first.path(), keys, &[]).unwrap().0.services[0]})];
        deploy(first.path(), keys, &running).unwrap();
        assert_eq!(deploy(second.path(), keys, &running).is_ok(), is_accepted);
    }
}

#[test]
fn an_empty_directory_and_a_file_with_an_absolute_path_are_copied() {
    let dir = tempfile::tempdir().unwrap();
    fs::create_dir(dir.path().join("own")).unwrap();
    fs::write(dir.path().join("conf"), "a").unwrap();
    let keys = format!("volumes: ['./own:/a', '{}/conf:/b']", dir.path().display());
    assert_eq!(deploy(dir.path(), &keys, &[]).unwrap().0.secrets.len(), 2);
}

#[test]
fn a_running_service_gets_no_alias_that_would_replace_its_tasks() {
    let dir = tempfile::tempdir().unwrap();
    let running = [json!({"Spec": {"Name": "s_a"}})];
    for (running, aliases) in [(&running[..], json!(["a"])), (&[], json!(["pg", "a"]))] {
        let (stack, _) = deploy(dir.path(), "container_name: pg", running).unwrap();
        assert_eq!(
            stack.services[0]["TaskTemplate"]["Networks"][0]["Aliases"],
            aliases
        );
    }
}

#[test]
fn a_second_stack_from_one_directory_is_refused_if_it_would_write_the_same_data() {
    let dir = tempfile::tempdir().unwrap();
    fs::write(dir.path().join("conf"), "text").unwrap();
    let absolute = format!("{}/db:/db", dir.path().display());
    for (mount, other, image, is_refused) in [
        ("./db:/db", "prod_a", "y", true),
        ("./db:/db", "prod_b", "host:5000/x:2@sha256:0", true),
        ("./db:/db", "prod_backup", "y", false),
        ("./db:/db:ro", "prod_a", "x", false),
        ("./conf:/conf", "prod_a", "x", false),
        (&absolute, "prod_a", "x", false),
    ] {
        let (stack, _) = deploy(dir.path(), &format!("volumes: ['{mount}']"), &[]).unwrap();
        let mut draft = Draft::new("s", Dialect::Compose, &stack, &[]).unwrap();
        let mut spec = draft.specs[0].clone();
        spec.name = other.to_owned();
        spec.set_label(NAMESPACE_LABEL, "prod");
        spec.container_mut().image = image.to_owned();
        for (own, theirs) in [(true, true), (true, false), (false, true), (false, false)] {
            draft.specs[0].set_label(COMPOSE_LABEL, &own.to_string());
            spec.set_label(COMPOSE_LABEL, &theirs.to_string());
            let result = guards::compare_with(&draft, std::slice::from_ref(&spec));
            let is_shared = mount.starts_with('.') && !mount.ends_with(":ro") && (own || theirs);
            assert!(
                result
                    .iter()
                    .all(|warnings| warnings.is_empty() != is_shared),
                "{mount}"
            );
            let expected = is_refused && (own || theirs);
            assert_eq!(result.is_err(), expected, "{mount} {other} {own} {theirs}");
        }
    }
}

#[test]
fn a_project_under_a_system_path_gets_a_warning() {
    let dir = tempfile::tempdir_in("/dev/shm").unwrap();
    fs::write(dir.path().join("conf"), "a").unwrap();
    let (_, warning) = deploy(dir.path(), "volumes: ['./conf:/a']", &[]).unwrap();
    assert!(warning.contains("conf is under a system path"), "{warning}");
}
