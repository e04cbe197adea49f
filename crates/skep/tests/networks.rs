//! Networks of a swarm as users make them: both address families, a re-created ingress network,
//! what is kept apart, and what is left when the last task has gone.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use skep_testkit::{Cluster, Host, Registry, TestCluster as _, eventually, get_in};

use crate::command_line::docker;

struct Site {
    cluster: Cluster,
    client: PathBuf,
    image: String,
    _registry: Registry,
}

fn in_namespace(namespace: &Path, line: &str) {
    let output = Command::new("nsenter")
        .arg(format!("--net={}", namespace.display()))
        .arg("--")
        .args(line.split(' '))
        .output()
        .unwrap();
    let said = String::from_utf8_lossy(&output.stderr).into_owned();
    assert!(output.status.success(), "{line}: {said}");
}

impl Site {
    /// The hosts have addresses of both families.
    fn start() -> Self {
        let site = Cluster::standard()
            .with_nginx(env!("CARGO_BIN_EXE_skep"))
            .unwrap();
        let (cluster, client) = (site.cluster, site.client);
        for (n, host) in cluster.hosts.iter().enumerate() {
            let line = format!("ip -6 addr add fd99::{}/64 dev eth0 nodad", n + 1);
            in_namespace(&host.namespace, &line);
        }
        in_namespace(&client, "ip -6 addr add fd99::50/64 dev eth0 nodad");
        Self {
            cluster,
            client,
            image: site.image,
            _registry: site.registry,
        }
    }

    fn manager(&self) -> &Host {
        &self.cluster.hosts[0]
    }

    fn worker(&self) -> &Host {
        &self.cluster.hosts[3]
    }

    fn docker(&self, line: &str) -> String {
        docker(self.manager(), line).ok()
    }

    fn refused(&self, line: &str) -> String {
        docker(self.manager(), line).refused()
    }

    /// The page of an address, as seen from a namespace.
    fn page(&self, from: &Path, address: &str, path: &str) -> Result<String, String> {
        let address: SocketAddr = address.parse().unwrap();
        let answer = get_in(from, address, path).map_err(|e| format!("{address}: {e:#}"))?;
        if answer.status == 200 {
            Ok(answer.text())
        } else {
            Err(answer.head)
        }
    }

    fn create(&self, name: &str, flags: &str, command: &str) {
        let image = &self.image;
        self.docker(&format!(
            "service create --quiet --name {name} {flags} {image} {command}"
        ));
    }

    /// The container of a service on a host.
    fn container(&self, host: &Host, service: &str) -> String {
        let filter = format!("label=com.docker.swarm.service.name={service}");
        eventually(&format!("a container of {service}"), || {
            let id = host.docker(&["ps", "-q", "--filter", &filter]).ok();
            if id.is_empty() {
                Err("none".to_owned())
            } else {
                Ok(id)
            }
        })
    }

    fn networks(&self, host: &Host) -> Vec<String> {
        let listed = host
            .docker(&["network", "ls", "--format", "{{.Name}}"])
            .ok();
        listed.lines().map(str::to_owned).collect()
    }

    fn gone(&self, network: &str) {
        eventually(&format!("{network} leaves the worker"), || {
            let left = self.networks(self.worker());
            if left.iter().any(|n| n == network) {
                Err(format!("{left:?}"))
            } else {
                Ok(())
            }
        });
    }
}

/// A service on a network with both families, published: names, addresses, the mesh.
fn both_families(site: &Site) {
    site.docker("network create -d overlay --ipv6 --subnet 10.60.0.0/24 --subnet fd60::/64 dual");
    let shown = site.docker("network inspect --format {{.EnableIPv6}} dual");
    assert_eq!(shown, "true");
    let on_worker = "--constraint node.hostname==host4";
    site.create("web", &format!("--network dual -p 8080:80 {on_worker}"), "");
    site.create(
        "asker",
        "--network dual --constraint node.hostname==host1",
        "sleep 10000",
    );
    let asker = site.container(site.manager(), "asker");
    let exec = |line: &str| {
        let all = format!("exec {asker} {line}");
        let said = docker(site.manager(), &all);
        if said.code == 0 {
            Ok(said.stdout)
        } else {
            Err(said.stdout + &said.stderr)
        }
    };
    let vips = site.docker("service inspect --format {{json~.Endpoint.VirtualIPs}} web");
    assert!(vips.contains("fd60::"), "{vips}");
    let found = eventually("the name has addresses of both families", || {
        let said = exec("nslookup web")?;
        if said.contains("fd60::") && said.contains("10.60.0.") {
            Ok(said)
        } else {
            Err(said)
        }
    });
    let v6 = found
        .split_whitespace()
        .find(|word| word.starts_with("fd60::"))
        .unwrap();
    eventually("the service answers on IPv6", || {
        exec(&format!("wget -q -O- http://[{v6}]/"))
    });
    let ours = site.docker(&format!(
        "inspect --format {{{{.NetworkSettings.Networks.dual.GlobalIPv6Address}}}} {asker}"
    ));
    assert!(ours.starts_with("fd60::"), "{ours}");
    for node in ["[fd99::1]:8080", "[fd99::2]:8080"] {
        let seen = eventually("the mesh answers on IPv6", || {
            site.page(&site.client, node, "/who")
        });
        assert!(seen.trim().ends_with("fd99::50"), "{node} {seen}");
    }
    for host in &site.cluster.hosts {
        for address in ["[::1]:8080", "127.0.0.1:8080"] {
            site.page(&host.namespace, address, "/").unwrap();
        }
    }
}

/// Containers of one network do not reach another's, not by way of the hosts either.
fn kept_apart(site: &Site) {
    site.docker("network create -d overlay --subnet 10.61.0.0/24 other");
    site.create(
        "alien",
        "--network other --constraint node.hostname==host1",
        "sleep 10000",
    );
    let alien = site.container(site.manager(), "alien");
    let pid = site.docker(&format!("inspect --format {{{{.State.Pid}}}} {alien}"));
    let inside = PathBuf::from(format!("/proc/{pid}/ns/net"));
    let target = site.container(site.worker(), "web");
    let address = |network: &str| {
        let format = format!("{{{{.NetworkSettings.Networks.{network}.IPAddress}}}}");
        site.worker()
            .docker(&["inspect", "--format", &format, &target])
            .ok()
    };
    for (network, address) in [("dual", address("dual")), ("ingress", address("ingress"))] {
        let asked = site.page(&inside, &format!("{address}:80"), "/");
        assert!(asked.is_err(), "{network}: {asked:?}");
        // Nor does the outside by a route over a node.
        in_namespace(
            &site.client,
            &format!(
                "ip route replace {address}/32 via {}",
                site.worker().address
            ),
        );
        let asked = site.page(&site.client, &format!("{address}:80"), "/");
        assert!(asked.is_err(), "{network}: {asked:?}");
    }
    let named = docker(site.manager(), &format!("exec {alien} nslookup web"));
    assert!(!named.stdout.contains("10.60."), "{}", named.stdout);
}

/// Networks come to a node with the first task and go with the last.
fn come_and_go(site: &Site) {
    assert!(!site.networks(site.worker()).contains(&"other".to_owned()));
    assert!(site.networks(site.worker()).contains(&"dual".to_owned()));
    let refused = site.refused("network rm dual");
    assert!(refused.contains("in use"), "{refused}");
    site.docker("service rm web asker alien");
    site.gone("dual");
    for network in ["dual", "other"] {
        eventually("the network is free", || {
            let said = site.manager().docker(&["network", "rm", network]);
            if said.code == 0 {
                Ok(())
            } else {
                Err(said.stderr)
            }
        });
    }
}

/// `docker stack rm` removes a network while its last task on that manager ends.
fn a_network_is_found_while_it_leaves_the_host(site: &Site) {
    let manager = site.manager();
    site.docker("network create -d overlay brief");
    let flags = format!(
        "--network brief --stop-signal KILL --constraint node.hostname=={}",
        manager.name
    );
    for _ in 0..3 {
        site.create("brief", &flags, "");
        let inspect_until_it_has_left = || {
            let deadline = Instant::now() + Duration::from_secs(30);
            loop {
                let answer = manager.api("GET", "/networks/brief", None).unwrap();
                assert_eq!(answer.status, 200, "{}", answer.text());
                // Only a host that has the network lists containers.
                if answer.json()["Containers"].is_null() {
                    return;
                }
                assert!(Instant::now() < deadline, "{}", answer.text());
            }
        };
        std::thread::scope(|scope| {
            for _ in 0..4 {
                scope.spawn(inspect_until_it_has_left);
            }
            site.docker("service rm brief");
        });
    }
}

/// The mesh's network with other settings.
fn another_ingress(site: &Site) {
    site.create("web", "-p 8080:80", "");
    let refused = site
        .manager()
        .docker_with_input(&["network", "rm", "ingress"], b"y\n")
        .refused();
    let why = "ingress network cannot be removed because service";
    assert!(refused.contains(why), "{refused}");
    site.docker("service rm web");
    eventually("the mesh's network is free", || {
        let said = site
            .manager()
            .docker_with_input(&["network", "rm", "ingress"], b"y\n");
        if said.code == 0 {
            Ok(())
        } else {
            Err(said.stderr)
        }
    });
    let refused = site.refused(&format!(
        "service create --detach --name web -p 8080:80 {}",
        site.image
    ));
    assert!(refused.contains("ingress"), "{refused}");
    site.docker(
        "network create -d overlay --ingress --subnet 10.62.0.0/24 --gateway 10.62.0.2 \
         --opt com.docker.network.driver.mtu=1300 mesh",
    );
    let refused = site.refused("network create -d overlay --ingress more");
    assert!(refused.contains("already"), "{refused}");
    site.create("web", "-p 8080:80 --constraint node.hostname==host4", "");
    let nodes = [site.manager().address, site.worker().address];
    for node in nodes {
        eventually("the new mesh answers", || {
            site.page(&site.client, &format!("{node}:8080"), "/")
        });
    }
    let id = site.container(site.worker(), "web");
    let said = site
        .worker()
        .docker(&["exec", &id, "ip", "-o", "addr"])
        .ok();
    let line = said
        .lines()
        .find(|line| line.contains("10.62.0."))
        .unwrap_or_default()
        .to_owned();
    let interface = line
        .split_whitespace()
        .nth(1)
        .unwrap_or_default()
        .to_owned();
    let links = site
        .worker()
        .docker(&["exec", &id, "ip", "-o", "link", "show", &interface])
        .ok();
    assert!(links.contains("mtu 1250"), "{said} {links}");
    site.docker("service rm web");
}

#[test]
fn networks_of_a_swarm_are_as_their_users_make_them() {
    let site = Site::start();
    both_families(&site);
    kept_apart(&site);
    come_and_go(&site);
    a_network_is_found_while_it_leaves_the_host(&site);
    another_ingress(&site);
}
