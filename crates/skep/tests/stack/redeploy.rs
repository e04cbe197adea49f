//! An unchanged stack is deployed again at a manager that does not have its image's tag.

use skep_testkit::{Cluster, Host, images};

const FILE: &str = "version: '3.8'
services:
  app:
    image: shop
    command: busybox sleep 100000
    stop_signal: KILL
    deploy: {replicas: 2, placement: {constraints: [node.role == worker]}}
";

#[test]
fn an_unchanged_stack_keeps_its_image_and_its_tasks_at_another_follower() {
    let cluster = Cluster::standard()
        .start(env!("CARGO_BIN_EXE_skep"))
        .unwrap();
    let (first, second) = (&cluster.hosts[0], &cluster.hosts[1]);
    let image = images::busybox().unwrap();
    first
        .docker_with_input(&["import", "-", "shop"], &image)
        .ok();
    let deploy = |host: &Host| {
        let args = ["stack", "deploy", "--detach=false", "-c", "-", "shop"];
        host.docker_with_input(&args, FILE.as_bytes()).ok();
        let service = host.api("GET", "/services/shop_app", None).unwrap().json();
        (
            service["ImageDigest"].to_string(),
            host.docker(&["stack", "ps", "-q", "shop"]).ok(),
        )
    };
    let before = deploy(first);
    assert!(before.0.contains("sha256:"), "{before:?}");
    assert_eq!(deploy(second), before);
    // Now no node has the tag.
    first.docker(&["rmi", "-f", "shop"]).ok();
    assert_eq!(deploy(second), before);

    // A dry run sees a rebuilt image, as the deploy would.
    let file = first.dir.join("shop.yml");
    std::fs::write(&file, FILE).unwrap();
    let verb = || {
        let args = [
            "stack",
            "deploy",
            "--dry-run",
            "-c",
            file.to_str().unwrap(),
            "shop",
        ];
        let plan = first.skep(&args).ok();
        let line = plan.lines().find(|line| line.contains("shop_app")).unwrap();
        line.split(' ').next().unwrap().to_owned()
    };
    assert_eq!(verb(), "keep");
    let rebuild = ["import", "--change", "ENV VERSION=2", "-", "shop"];
    first.docker_with_input(&rebuild, &image).ok();
    assert_eq!(verb(), "update");
}
