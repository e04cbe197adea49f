//! What users of Swarm report from their sites: names, short breaks, cloned machines, logs and IPv6.

mod breaks;
mod growth;
mod hung_disk;
mod logs;
mod names;

use skep_testkit::{Cluster, Host, Lab, LabSpec, eventually, get_in, images};

use crate::command_line::checked::docker;

const IMAGE: &str = "box:1";
const PROGRAM: &str = env!("CARGO_BIN_EXE_skep");

fn import(hosts: &[Host]) {
    let image = images::busybox().unwrap();
    for host in hosts {
        host.docker_with_input(&["import", "-", IMAGE], &image).ok();
    }
}

fn create(host: &Host, name: &str, flags: &str, command: &str) {
    let common = "service create -d --no-resolve-image --stop-grace-period 1s";
    docker(
        host,
        &format!("{common} --name {name} {flags} {IMAGE} {command}"),
    );
}

fn await_output(host: &Host, line: &str, wanted: &str) {
    eventually(line, || {
        let said = docker(host, line);
        if said == wanted { Ok(()) } else { Err(said) }
    });
}

fn await_replicas(host: &Host, service: &str, wanted: &str) {
    let line = format!("service ls --filter name={service} --format {{{{.Replicas}}}}");
    await_output(host, &line, wanted);
}

#[test]
fn names_and_logs_are_right_on_every_node_and_under_any_leader() {
    let mut cluster = Cluster::standard().start(PROGRAM).unwrap();
    import(&cluster.hosts);
    names::members_find_each_other_while_they_start(&cluster);
    tasks_on_a_macvlan_network_have_different_addresses(&cluster);
    names::a_stack_finds_its_own_services_first(&cluster);
    names::no_query_fails_while_the_daemon_restarts(&mut cluster);
    logs::a_follower_gets_each_line_once_across_a_failover(&mut cluster);
    logs::logs_stay_when_the_service_is_scaled_to_0(&cluster.hosts[0]);
}

fn tasks_on_a_macvlan_network_have_different_addresses(cluster: &Cluster) {
    let reserved = [2, 3, 4, 5, 6, 7, 8].map(|n| format!("--aux-address a{n}=198.18.0.{n}"));
    let flags = format!(
        "--subnet 198.18.0.0/24 -o parent=eth0 {}",
        reserved.join(" ")
    );
    for host in &cluster.hosts {
        docker(host, &format!("network create --config-only {flags} wire"));
    }
    let manager = &cluster.hosts[0];
    docker(
        manager,
        "network create -d macvlan --scope swarm --config-from wire lan",
    );
    create(manager, "lan", "--network lan --mode global", "sleep 1000");
    await_replicas(manager, "lan", "5/5");
    let address = |host: &Host| {
        let container = docker(host, "ps -q --filter name=lan");
        docker(
            host,
            &format!(
                "inspect --format {{{{.NetworkSettings.Networks.lan.IPAddress}}}} {container}"
            ),
        )
    };
    let addresses: std::collections::BTreeSet<String> = cluster.hosts.iter().map(address).collect();
    assert_eq!(addresses.len(), 5, "{addresses:?}");
    // The hosts' addresses follow .9 and .10.
    let is_of_host = |host: &Host| addresses.contains(&host.address.to_string());
    assert!(!cluster.hosts.iter().any(is_of_host), "{addresses:?}");
    docker(manager, "service rm lan");
}

#[test]
fn hosts_with_only_ipv6_form_a_swarm() {
    let mut lab = Lab::new(&LabSpec::new(PROGRAM, 2)).unwrap();
    for (number, host) in lab.hosts.iter_mut().enumerate() {
        let add = format!("address add 2001:db8::{}/64 dev eth0 nodad", number + 1);
        for line in ["-4 address flush dev eth0", &add] {
            assert!(
                host.inside("ip")
                    .args(line.split(' '))
                    .status()
                    .unwrap()
                    .success()
            );
        }
        host.start().unwrap();
    }
    import(&lab.hosts);
    let (first, second) = (&lab.hosts[0], &lab.hosts[1]);
    docker(first, "swarm init --advertise-addr 2001:db8::1");
    let token = docker(first, "swarm join-token -q manager");
    docker(
        second,
        &format!("swarm join --token {token} [2001:db8::1]:2377"),
    );
    create(
        second,
        "web",
        "-p 8080:80 --constraint node.hostname==host1",
        "httpd -f -h /etc",
    );
    await_replicas(second, "web", "1/1");
    let inside = format!("/proc/{}/ns/net", second.pid().unwrap());
    let address = "[2001:db8::2]:8080".parse().unwrap();
    assert_eq!(
        get_in(inside.as_ref(), address, "/hosts").unwrap().status,
        200
    );
}
