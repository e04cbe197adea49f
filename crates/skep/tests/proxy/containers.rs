//! Containers of `docker compose` have routes on their own node.

use std::process::Command;

use skep_testkit::eventually;

use crate::proxy::requests::Request;
use crate::proxy::setup::{self, backend, skep};

const PROJECT: &str = "
name: blog
services:
  web:
    image: web
    scale: 2
    labels: {skep.http: 'blog.test,shop.test/cart', skep.http.allow: 127.0.0.1}
  old:
    image: web
    labels: ['traefik.http.routers.old.rule=Host(`old.test`)']
";

#[test]
fn compose_containers_are_routed_on_their_own_node() {
    let mut cluster = setup::swarm();
    let (file, socket) = (cluster.dir().join("compose.yml"), cluster.hosts[3].socket());
    let (manager, worker) = (&cluster.hosts[0], &cluster.hosts[3]);
    crate::proxy::import_nginx(worker, "web", "EXPOSE 80");
    std::fs::write(&file, PROJECT).unwrap();
    let compose = |line: &str| {
        let mut compose = Command::new(skep_testkit::tool("conda/bin/docker-compose"));
        let output = compose
            .env("DOCKER_HOST", format!("unix://{}", socket.display()))
            .arg("-f")
            .arg(&file)
            .args(setup::words(line))
            .output()
            .unwrap();
        assert!(output.status.success(), "{output:?}");
    };
    compose("up -d");
    let ca = crate::proxy::certificates::private_ca(&cluster);
    let (blog, old) = (
        Request::new("https://blog.test/").with("cacert", &ca),
        Request::new("http://old.test/"),
    );
    blog.until(worker, 200);
    assert_eq!(
        blog.clone()
            .with("interface", "127.0.0.3")
            .send(worker)
            .status,
        403
    );
    assert_eq!(
        [blog.send(manager).status, old.send(worker).status],
        [0, 404]
    );
    skep(manager, "swarm update --http-labels traefik,containers");
    old.until(worker, 200);

    let warning = backend(manager, "shop", &["skep.http=shop.test,blog.test/api"]);
    assert!(
        warning.contains("shop.test is taken from the container blog_web"),
        "{warning}"
    );
    assert!(
        Request::new("https://shop.test/cart")
            .until(worker, 200)
            .body
            .starts_with("port=80")
    );
    blog.until(manager, 404);
    eventually("the doctor names the container", || {
        let said = manager.skep(&["swarm", "doctor"]).stdout;
        (said.contains("container blog_web") && said.contains("shop.test is in use"))
            .then_some(())
            .ok_or(said)
    });

    let worker = &mut cluster.hosts[3];
    worker.stop();
    assert_eq!(blog.send(worker).status, 200);
    worker.start().unwrap();
    compose("up -d --force-recreate -t 0");
    blog.until(worker, 200);
    compose("down -t 0");
    old.until(worker, 404);
}
