//! The part of the tour that deploys a stack.

use skep_testkit::{Host, eventually};

use crate::walk::site::Walk;

const STACK: &str = r#"
version: "3"
services:
  nginx:
    image: IMAGE
    ports:
      - 8888:80
    deploy:
      mode: replicated
      replocas: 3
  pinned:
    image: IMAGE
    ports:
      - "8080:80"
    deploy:
      placement:
        constraints: [node.role == manager]
"#;

/// S86 to S95.
pub fn stacks(walk: &Walk, image: &str) {
    let file = walk.lab.dir().join("docker-compose.yml");
    let deploy = |program: fn(&Host, &[&str]) -> skep_testkit::Output| {
        program(
            walk.manager(),
            &[
                "stack",
                "deploy",
                "-c",
                &file.display().to_string(),
                "deploy_deamon",
            ],
        )
    };
    std::fs::write(&file, STACK.replace("IMAGE", image)).unwrap();
    let wrong = deploy(Host::docker).refused();
    assert!(
        wrong.contains("services.nginx.deploy Additional property replocas is not allowed"),
        "{wrong}"
    );
    let hint = deploy(Host::skep).refused();
    assert!(
        hint.contains("services.nginx.deploy Additional property replocas is not allowed"),
        "{hint}"
    );
    assert!(hint.contains("replicas"), "{hint}");
    std::fs::write(
        &file,
        STACK
            .replace("IMAGE", image)
            .replace("replocas", "replicas"),
    )
    .unwrap();
    let said = deploy(Host::docker).ok();
    assert!(
        said.contains("Creating network deploy_deamon_default"),
        "{said}"
    );
    eventually("the stack runs", || {
        let listed = walk.docker("stack services deploy_deamon --format {{.Name}}|{{.Replicas}}");
        let wanted = "deploy_deamon_nginx|3/3\ndeploy_deamon_pinned|1/1";
        if listed == wanted {
            Ok(())
        } else {
            Err(listed)
        }
    });
    assert_eq!(walk.running("deploy_deamon_pinned")[0].1, "host1");
    eventually("the stack's port answers", || walk.ask(2, 8888, "/"));
    let own = walk.manager().skep(&["stack", "ls"]).ok();
    assert!(
        own.starts_with("NAME            SERVICES\ndeploy_deamon   2"),
        "{own}"
    );
    walk.docker("stack rm deploy_deamon");
    eventually("the stack is gone", || {
        let left = walk.docker("network ls --filter name=deploy_deamon -q");
        if left.is_empty() { Ok(()) } else { Err(left) }
    });
}
