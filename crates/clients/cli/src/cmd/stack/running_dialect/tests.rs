use serde_json::json;

use super::Decision::{Chosen, Other, Refuse};
use super::*;

#[test]
fn a_service_that_left_the_file_does_not_decide_the_dialect() {
    let running = [
        json!({"Spec": {"Name": "a", "Labels": {DIALECT_LABEL: COMPOSE}}}),
        json!({"Spec": {"Name": "b"}}),
    ];
    let found = ["a", "b", "new"].map(|it| is_compose(&running, &[it.to_owned()]));
    assert_eq!(found, [true, false, true]);
}

#[test]
fn a_new_stack_with_a_version_is_a_compose_project_unless_it_is_for_a_swarm() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("compose.yml");
    std::fs::write(dir.path().join("a.env"), "PW=pa$word9").unwrap();
    for (keys, expected) in [
        ("restart: 'no', volumes: ['./a:/a']", COMPOSE),
        ("links: [], deploy: {restart_policy: {}}", COMPOSE),
        ("user: u", COMPOSE_V3),
        ("volumes: ['./a:/a'], deploy: {replicas: 2}", COMPOSE_V3),
        ("restart: always, deploy: {replicas: 2}", COMPOSE_V3),
        ("restart: always, env_file: a.env", COMPOSE_V3),
        ("deploy: {labels: [skep.pre-deploy=x]}", COMPOSE_V3),
        ("deploy: {labels: {traefik.enable: 'true'}}", "swarm"),
        ("deploy: {replicas: 2}", "swarm"),
        ("restart: always, deploy: {placement: {}}", "warning"),
    ] {
        let text = format!("version: '3.8'\nservices: {{a: {{image: x, {keys}}}}}");
        std::fs::write(&file, text).unwrap();
        let options = crate::compose::LoadOptions {
            files: vec![file.display().to_string()],
            ..Default::default()
        };
        let project = Project::read(&options).unwrap();
        let (loaded, stack) = load(&project, "s", &[], None).unwrap();
        let mut stack = stack.unwrap();
        let warns = loaded.warnings.iter().any(|it| it.contains(DOCKER_LIMITS));
        record("s", of_stack(loaded.dialect, &stack, &[]), &mut stack, &[]);
        let label = stack.services[0]["Labels"][DIALECT_LABEL].as_str();
        let found = label.unwrap_or(if warns { "warning" } else { "swarm" });
        assert_eq!(found, expected, "{keys}");

        let running = [json!({"Spec": stack.services[0]})];
        let (again, _) = load(&project, "s", &running, None).unwrap();
        assert_eq!(again.dialect, loaded.dialect, "{keys}");
        let stays = of_stack(again.dialect, &stack, &running).is_project();
        assert_eq!(stays, expected.starts_with(COMPOSE), "{keys}");
    }
}

#[test]
fn no_running_value_changes_because_of_the_dialect() {
    let of = |variables: &str| {
        let container = json!({"Env": variables.split(' ').collect::<Vec<_>>()});
        settings([&json!({"Name": "s", "TaskTemplate": {"ContainerSpec": container}})])
    };
    let (docker, compose) = (of("A=d B=d C="), of("A=c B=c C=c"));
    let refuse = |names: &str| {
        Refuse(
            names
                .chars()
                .map(|it| format!("variable {it} of s"))
                .collect(),
        )
    };
    for (running, by_docker, by_skep) in [
        ("C=", Chosen, refuse("C")),
        ("A=old", refuse("A"), refuse("AC")),
        ("A=c", refuse("A"), Chosen),
        ("A=d B=old", Chosen, refuse("ABC")),
        ("A=c B=old C=c", Other, Chosen),
        ("A=c B=d", refuse("A"), refuse("BC")),
    ] {
        let exact = Dialect::Docker { exact: true };
        assert_eq!(
            decide(exact, &docker, &compose, &of(running)),
            by_docker,
            "{running}"
        );
        assert_eq!(
            decide(Dialect::Compose, &compose, &docker, &of(running)),
            by_skep,
            "{running}"
        );
    }
}
