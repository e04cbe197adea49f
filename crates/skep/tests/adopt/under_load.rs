//! Hosts with dockerd are migrated while clients send requests to their services continuously.
//!
//! The kernel of a test may lack IPVS. Then dockerd serves no published ports and no addresses of services. So the clients
//! ask the ports of a node that has run skep from the start, and services find each other by the addresses of their tasks
//! (`--endpoint-mode dnsrr`).

use std::net::SocketAddr;

use skep_testkit::{Load, eventually, get_in, images};

use crate::adopt::swarm_hosts::SwarmHosts;

/// Says on which host it runs, or what the service says that is next in the chain.
const ANSWER: &str = r#"#!/bin/sh
said=$(hostname)
if [ -n "$NEXT" ]; then
    said=$(printf 'GET / HTTP/1.0\r\n\r\n' | nc -w 4 "$NEXT" 80 2>&1)
    case $said in
    'HTTP/1.'?' 200 '*) said=$(echo "$said" | tail -n 1) ;;
    *)
        echo "Status: 502 $(date +%T) $(hostname) has no answer of $NEXT:" $said $(ip neigh | grep -v lladdr)
        echo
        exit
        ;;
    esac
fi
printf 'Content-Type: text/plain\r\n\r\n%s\n' "$said"
"#;
/// The node that clients ask.
const EDGE: usize = 3;
/// The ports of services that clients ask; the first leads to the whole chain.
const PORTS: [u16; 3] = [8080, 8081, 8082];

impl SwarmHosts {
    /// Six services, three of them a chain: web asks api, and api asks data. One has a single task that stays where its
    /// volume is.
    fn make_answering_services(&self) {
        let image = self.image.replace("busybox", "answer");
        let files = images::scripts(&[("www/cgi-bin/index.cgi", ANSWER)]).unwrap();
        self.docker_with_stdin(&["import", "-", &image], &files);
        self.docker(0, &format!("push {image}"));
        self.docker(0, "network create -d overlay front");
        self.docker(0, "network create -d overlay back");
        let services = [
            "data --replicas 2 --network back --endpoint-mode dnsrr",
            "api --replicas 2 --network back --network front --endpoint-mode dnsrr --env NEXT=data",
            "web --replicas 2 --network front -p 8080:80 --env NEXT=api",
            "pages --replicas 3 -p 8081:80",
            "everywhere --mode global -p 8082:80",
            "single --mount type=volume,source=single,target=/data",
        ];
        for service in services {
            let place = format!("--constraint node.hostname!={}", self.host(EDGE).name);
            let end = "--stop-grace-period 1s --hostname {{.Node.Hostname}}";
            let program = format!("{image} httpd -f -p 80 -h /www");
            self.docker(
                0,
                &format!("service create -d {place} {end} --name {service} {program}"),
            );
        }
    }

    fn edge(&self) -> [SocketAddr; 3] {
        PORTS.map(|port| SocketAddr::from((self.host(EDGE).address, port)))
    }

    fn await_answers(&self) {
        for address in self.edge() {
            eventually("the service answers", || {
                let answer = get_in(&self.client, address, "/");
                let answer = answer.map_err(|error| format!("{address}: {error:#}"))?;
                (answer.status == 200).then_some(()).ok_or(answer.head)
            });
        }
    }
}

#[test]
fn no_request_is_lost_while_a_swarm_is_migrated() {
    let dockerd = skep_testkit::newest_dockerd().expect("cargo xtask install fetches it");
    let mut swarm = SwarmHosts::start_beside(3, 1, &dockerd);
    swarm.init("");
    (1..4).for_each(|host| swarm.join(host, "worker"));
    swarm.make_answering_services();
    swarm.await_tasks(0);
    swarm.await_answers();
    let mut load = Load::new();
    load.add(&swarm.client, &swarm.edge()[..1]);
    load.add(&swarm.client, &swarm.edge()[1..]);
    let said = swarm.adopt_all(&[]);
    load.stop();
    let text = String::from_utf8_lossy(&said.stdout);
    let errors = String::from_utf8_lossy(&said.stderr);
    assert!(said.status.success(), "{text}{errors}");
    let failures = load.failures();
    let (lost, answered) = (failures.len(), load.answered());
    assert!(
        lost == 0 && answered > 100,
        "{answered} answered, {lost} lost: {failures:#?}\n{text}"
    );
}
