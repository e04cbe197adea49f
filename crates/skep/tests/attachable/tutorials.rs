//! Docker's tutorials for overlay networks, command by command.

use serde_json::Value;
use skep_testkit::{Site, eventually};

use crate::attachable::{HOSTS, networks, ok, run, soon};

/// "Use a user-defined overlay network" and what comes before it: a service on five hosts is moved
/// from one network to another.
pub fn tutorial_for_services(site: &Site) {
    ok(site, 0, "network create -d overlay nginx-net");
    ok(
        site,
        0,
        "service create --quiet --name my-nginx --publish target=80,published=80 --replicas=5 \
         --network nginx-net IMAGE",
    );
    assert!(ok(site, 0, "service ls").contains("5/5"));
    let inspect = |host, flag: &str| -> Value {
        let shown = ok(site, host, &format!("network inspect {flag} nginx-net"));
        serde_json::from_str::<Value>(&shown).unwrap()[0].take()
    };
    for host in 0..5 {
        eventually("every host shows who is on the network", || {
            let shown = inspect(host, "");
            let containers = shown["Containers"].as_object().unwrap();
            let peers = shown["Peers"].as_array().map_or(0, Vec::len);
            let own = containers.contains_key("lb-nginx-net");
            if own && containers.len() > 1 && peers == 5 && shown.get("Services").is_none() {
                Ok(())
            } else {
                Err(shown.to_string())
            }
        });
    }
    let shown = inspect(1, "--verbose");
    let service = &shown["Services"]["my-nginx"];
    assert_eq!(service["Tasks"].as_array().unwrap().len(), 5, "{shown}");
    let vip = ok(
        site,
        0,
        "service inspect --format {{json~.Endpoint.VirtualIPs}} my-nginx",
    );
    assert!(
        vip.contains(service["VIP"].as_str().unwrap()),
        "{vip} {service}"
    );
    given_out(site, "nginx-net");
    ok(site, 0, "network create -d overlay nginx-net-2");
    ok(
        site,
        0,
        "service update --quiet --network-add nginx-net-2 --network-rm nginx-net my-nginx",
    );
    assert!(ok(site, 0, "service ls").contains("5/5"));
    ok(site, 0, "service rm my-nginx");
    // One at a time: after one was removed, a retry for both would always fail.
    soon(site, 0, "network rm nginx-net");
    soon(site, 0, "network rm nginx-net-2");
}

/// Managers tell how much of a network is given out: to five tasks, their service and five nodes, beside the
/// network's own address, the gateway's and the broadcast's.
fn given_out(site: &Site, network: &str) {
    let of_version = |version: &str| {
        let path = format!("/{version}/networks/{network}");
        let answer = site.cluster.hosts[0].api("GET", &path, None);
        answer.unwrap().json()
    };
    eventually("all addresses are counted", || {
        let shown = of_version("v1.52");
        let subnet = shown["IPAM"]["Config"][0]["Subnet"].as_str().unwrap();
        let status = &shown["Status"]["IPAM"]["Subnets"][subnet];
        match (&status["IPsInUse"], &status["DynamicIPsAvailable"]) {
            (used, free) if *used == 14 && *free == 242 => Ok(()),
            _ => Err(shown["Status"].to_string()),
        }
    });
    assert_eq!(of_version("v1.51").get("Status"), None);
}

/// "Use an overlay network for standalone containers".
pub fn tutorial_for_containers(site: &Site) {
    ok(
        site,
        0,
        "network create --driver=overlay --attachable test-net",
    );
    ok(
        site,
        0,
        "run -dit --name alpine1 --network test-net IMAGE sh",
    );
    assert!(!networks(site, 1).contains("test-net"));
    // Clients that find it in no list look it up.
    let id = "network inspect --format {{.Id}} test-net";
    assert_eq!(ok(site, 0, id), ok(site, 1, id));
    assert!(!networks(site, 1).contains("test-net"));
    compose(site, "test-net");
    ok(
        site,
        1,
        "run -dit --name alpine2 --network test-net IMAGE sh",
    );
    let id = |host| {
        ok(
            site,
            host,
            "network ls -q --no-trunc --filter name=test-net",
        )
    };
    assert_eq!(id(0), id(1));
    soon(site, 0, "exec alpine1 ping -c 2 alpine2");
    soon(site, 1, "exec alpine2 ping -c 2 alpine1");
    ok(site, 1, "container stop -t 1 alpine2");
    eventually("the network leaves a host that does not use it", || {
        let left = networks(site, 1);
        if left.contains("test-net") {
            Err(format!("{left:?}"))
        } else {
            Ok(())
        }
    });
    let in_use = run(site, 0, "network rm test-net").refused();
    assert!(in_use.contains("in use"), "{in_use}");
    ok(site, 1, "container start alpine2");
    soon(site, 1, "exec alpine2 ping -c 2 alpine1");
    ok(site, 1, "container rm -f alpine2");
    ok(site, 0, "container rm -f alpine1");
    ok(site, 0, "network rm test-net");
}

/// A project on a network of the swarm that its host has no part in yet.
fn compose(site: &Site, network: &str) {
    let host = &site.cluster.hosts[HOSTS[1]];
    let file = site.cluster.dir().join("compose.yml");
    let text = format!(
        "version: '3.8'\nservices: {{web: {{image: '{}', networks: [shared]}}}}\n\
         networks: {{shared: {{external: true, name: {network}}}}}\n",
        site.image
    );
    std::fs::write(&file, text).unwrap();
    let compose = |what: &[&str]| {
        let mut command = host.inside("docker-compose");
        command.env("DOCKER_HOST", host.docker_host());
        command.arg("-f").arg(&file).args(["-p", "p"]).args(what);
        let output = command.output().unwrap();
        let said = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.success(), "{what:?}: {said}");
    };
    compose(&["up", "-d"]);
    soon(site, 0, "exec alpine1 wget -q -O- http://web/");
    compose(&["down", "-t", "0"]);
}
