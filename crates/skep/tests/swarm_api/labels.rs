//! Warnings about `skep.*` labels.

use serde_json::json;
use skep_testkit::Host;

use crate::swarm_api::{call, get, service, updated};

const MISSPELT: &str = "skep.htpp";

pub fn misspelt_labels_are_accepted_with_a_warning(host: &Host) {
    let mut spec = service("labelled");
    spec["Labels"] = json!({MISSPELT: "a.test"});
    let (status, created) = call(host, "POST", "/services/create", Some(&spec));
    assert_eq!(status, 201, "{created}");
    for answer in [created, updated(host, "/services/labelled", "", &spec)] {
        let warnings = answer["Warnings"].to_string();
        assert!(
            warnings.contains(MISSPELT) && warnings.contains("skep.http"),
            "{answer}"
        );
    }
    assert_eq!(
        get(host, "/services/labelled")["Spec"]["Labels"],
        spec["Labels"]
    );
    host.docker(&["service", "rm", "labelled"]).ok();

    let node = host.skep(&[
        "node",
        "update",
        "--label-add",
        "skep.rebalance=auto",
        &host.name,
    ]);
    assert!(
        node.stderr.contains("has no effect on a node"),
        "{}",
        node.stderr
    );
    host.docker(&["node", "update", "--label-rm", "skep.rebalance", &host.name])
        .ok();
    let mut swarm = get(host, "/swarm")["Spec"].clone();
    swarm["Labels"] = json!({"skep.webhok": "http://192.0.2.1/"});
    let warnings = updated(host, "/swarm", "", &swarm)["Warnings"].to_string();
    assert!(
        warnings.contains("did you mean skep.webhook?"),
        "{warnings}"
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
        refusal.contains("failed to create service s_a") && refusal.contains("without a scheme"),
        "{refusal}"
    );

    let created = host.skep(&[
        "volume",
        "create",
        "--label",
        "skep.http=a.test",
        "labelled",
    ]);
    let warning = "label skep.http has no effect on a volume: set it on a service";
    assert!(created.stderr.contains(warning), "{}", created.stderr);
    assert_eq!(created.ok().trim(), "labelled");
    host.docker(&["volume", "rm", "labelled"]).ok();
}
