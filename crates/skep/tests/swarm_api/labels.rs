//! Mistakes in `skep.*` labels.

use serde_json::json;
use skep_testkit::Host;

use crate::swarm_api::{call, get, service};

pub fn misspelt_labels_are_refused(host: &Host) {
    let mut spec = service("labelled");
    spec["Labels"] = json!({"skep.htpp": "a.test"});
    let (status, answer) = call(host, "POST", "/services/create", Some(&spec));
    assert_eq!(status, 400, "{answer}");
    assert!(
        answer.to_string().contains("did you mean skep.http?"),
        "{answer}"
    );

    let (status, answer) = call(host, "POST", "/services/create", Some(&service("labelled")));
    assert_eq!(status, 201, "{answer}");
    let node = format!("node update --label-add skep.rebalance=auto {}", host.name);
    for (line, reason) in [
        (
            "service update -d --label-add skep.http.basic-auth=users labelled",
            "unknown label",
        ),
        (&node, "has no effect on a node"),
        (
            "volume create --label skep.http=a.test labelled",
            "has no effect on a volume",
        ),
        (
            "volume create --label skep.backup=daily labelled",
            "invalid value of label skep.backup",
        ),
        (
            "network create -d overlay --label skep.x=1 labelled",
            "unknown label",
        ),
        (
            "config create --label skep.x=1 labelled /etc/hostname",
            "unknown label",
        ),
        (
            "secret create --label skep.x=1 labelled /etc/hostname",
            "unknown label",
        ),
        (
            "create --label skep.http.auth=users none",
            "has no effect on a container",
        ),
    ] {
        let refusal = host.docker(&Vec::from_iter(line.split(' '))).refused();
        assert!(refusal.contains(reason), "{line}: {refusal}");
    }
    host.docker(&["service", "rm", "labelled"]).ok();

    let mut swarm = get(host, "/swarm");
    swarm["Spec"]["Labels"] = json!({"skep.webhok": "http://192.0.2.1/"});
    let path = format!("/swarm/update?version={}", swarm["Version"]["Index"]);
    let (status, answer) = call(host, "POST", &path, Some(&swarm["Spec"]));
    assert_eq!(status, 400, "{answer}");
    assert!(
        answer.to_string().contains("did you mean skep.webhook?"),
        "{answer}"
    );

    let stack = "services: {a: {image: none, deploy: {labels: {skep.http: 'https://a.test'}}}}";
    let file = host.dir.join("labelled.yml");
    std::fs::write(&file, stack).unwrap();
    let refusal = host
        .skep(&[
            "stack",
            "deploy",
            "--dry-run",
            "-c",
            file.to_str().unwrap(),
            "s",
        ])
        .refused();
    assert!(
        refusal.contains("service s_a: invalid value of label skep.http")
            && refusal.contains("without a scheme"),
        "{refusal}"
    );
}
