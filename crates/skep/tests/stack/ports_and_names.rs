//! The host addresses and DNS names of a Compose file, on several nodes.

use serde_json::Value;
use skep_testkit::{Cluster, Host, TestCluster as _, eventually};

const FILE: &str = "services:
  api:
    image: IMAGE
    container_name: backend
    command: httpd -f -h /etc
    stop_signal: KILL
    ports: ['127.0.0.1:8080:80']
    healthcheck:
      test: wget -qO- http://api/passwd && wget -qO- http://backend/passwd
      interval: 200ms
      retries: 300
    deploy: {placement: {constraints: [node.hostname == SERVER]}}
  web:
    image: IMAGE
    command: httpd -f -h /etc
    stop_signal: KILL
    links: ['api:upstream']
    ports: ['8081:80']
    deploy: {placement: {constraints: [node.hostname == CLIENT]}}
";

fn answers(from: &Host, address: &str) -> bool {
    let url = format!("http://{address}:8080/passwd");
    from.run_client("curl", &["-sf", "-m5", "--noproxy", "*", &url])
        .code
        == 0
}

#[test]
fn a_loopback_port_stays_private_and_names_resolve_on_other_nodes() {
    let site = Cluster::standard()
        .with_busybox(env!("CARGO_BIN_EXE_skep"))
        .unwrap();
    let (client, server) = (&site.cluster.hosts[0], &site.cluster.hosts[4]);
    let file = FILE
        .replace("IMAGE", &site.image)
        .replace("SERVER", &server.name)
        .replace("CLIENT", &client.name);
    let path = client.dir.join("shop.yml");
    std::fs::write(&path, file).unwrap();
    let path = path.to_str().unwrap();
    client
        .skep(&["stack", "deploy", "--detach=false", "-c", path, "shop"])
        .ok();
    let web = client.docker(&["ps", "-qf", "name=shop_web"]).ok();
    let check = || {
        assert!(answers(server, "127.0.0.1"));
        for (from, to) in [(client, server), (server, server), (server, client)] {
            assert!(!answers(from, &to.address.to_string()), "{}", to.name);
        }
        let id = server.docker(&["ps", "-qf", "name=shop_api"]).ok();
        for name in ["backend", "upstream", id.as_str()] {
            let url = format!("http://{name}/passwd");
            eventually(&url, || {
                let got = client.docker(&["exec", &web, "wget", "-qO-", &url]);
                (got.code == 0).then_some(()).ok_or(got.stderr)
            });
        }
    };
    check();
    client
        .docker(&["service", "update", "--env-add=A=1", "shop_api"])
        .ok();
    check();

    let publish = ["service", "update", "--publish-add=8080:80", "shop_web"];
    let refusal = client.docker(&publish).refused();
    assert!(
        refusal.contains("in use by service 'shop_api'"),
        "{refusal}"
    );

    let task = client.docker(&["service", "ps", "-q", "shop_web"]).ok();
    let task: Value = client
        .api("GET", &format!("/tasks/{task}"), None)
        .unwrap()
        .json();
    let ingress = &task["NetworksAttachments"][0];
    assert_eq!(ingress["Network"]["Spec"]["Name"], "ingress");
    assert_eq!(ingress["Addresses"].as_array().unwrap().len(), 1);
}
