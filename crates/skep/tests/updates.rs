//! Updates of a published service in whatever combination, one after the other and under steady load: its
//! ports answer all the time, and new ones at once.
//!
//! `SKEP_SEED=n` replays a run, `SKEP_ROUNDS=n` makes it as long as wanted.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use skep_testkit::{Cluster, Load, Site, TestCluster as _, eventually, get_in};

const PORT: u16 = 8080;
/// Each has its own in the containers: ports are taken back by that one.
const MORE_PORTS: [u16; 3] = [8081, 8082, 8083];
const SERVE: &str = "busybox sed 's/listen 80;/listen 80; listen 8081; listen 8082; listen 8083;/' \
    /etc/nginx/nginx.conf > /run/nginx.conf && exec nginx -c /run/nginx.conf";
const NETWORKS: [&str; 3] = ["one", "two", "three"];
const ROUNDS: u64 = 10;
/// A packet of a busy machine may be lost and sent again after a second; one that nobody takes is not
/// helped by that.
const AT_ONCE: Duration = Duration::from_secs(4);

fn number(name: &str) -> Option<u64> {
    std::env::var(name).ok()?.parse().ok()
}

/// What the service has beside its port and the network that it keeps.
#[derive(Debug, Default)]
struct Shape {
    networks: BTreeSet<&'static str>,
    ports: BTreeSet<u16>,
}

/// Adds one of these, or removes it where it is there; the word for that.
fn toggle<T: Copy + Ord>(has: &mut BTreeSet<T>, one: T) -> &'static str {
    if has.remove(&one) {
        return "rm";
    }
    has.insert(one);
    "add"
}

impl Shape {
    /// Flags of an update, and the shape after it.
    fn change(&mut self, random: &mut StdRng) -> String {
        let mut flags = String::new();
        let count = random.random_range(1..=2);
        for network in NETWORKS.sample(random, count) {
            let how = toggle(&mut self.networks, *network);
            flags += &format!(" --network-{how} {network}");
        }
        let port = *MORE_PORTS.choose(random).unwrap();
        flags += &match toggle(&mut self.ports, port) {
            "add" => format!(" --publish-add {port}:{port}"),
            _ => format!(" --publish-rm {port}"),
        };
        if random.random_bool(0.3) {
            flags.push_str(" --force");
        }
        let order = ["stop-first", "start-first"].choose(random).unwrap();
        let parallelism = random.random_range(1..=2);
        format!("{flags} --update-order {order} --update-parallelism {parallelism}")
    }
}

fn docker(site: &Site, line: &str) -> String {
    crate::command_line::docker(&site.cluster.hosts[0], line).ok()
}

/// Each published port answers on each node, at once.
fn answers(site: &Site, shape: &Shape, after: &str) {
    for port in shape.ports.iter().chain([&PORT]) {
        for host in &site.cluster.hosts {
            let address = SocketAddr::from((host.address, *port));
            let began = Instant::now();
            eventually(&format!("{address} answers after{after}"), || {
                let answer = get_in(&site.client, address, "/").map_err(|e| format!("{e:#}"))?;
                match answer.status {
                    200 => Ok(()),
                    _ => Err(answer.head),
                }
            });
            let took = began.elapsed();
            assert!(took < AT_ONCE, "{address} took {took:?} after{after}");
        }
    }
}

#[test]
fn a_published_service_answers_whatever_is_updated() {
    let seed = skep_testkit::seed();
    let mut random = StdRng::seed_from_u64(seed);
    let site = Cluster::standard();
    let site = site.with_nginx(env!("CARGO_BIN_EXE_skep")).unwrap();
    for network in NETWORKS.iter().chain([&"kept"]) {
        docker(&site, &format!("network create -d overlay {network}"));
    }
    let create = format!(
        "service create --quiet --name web --network kept --replicas 4 -p {PORT}:80 \
         --update-monitor 100ms {} sh -c",
        site.image
    );
    let create: Vec<&str> = create.split(' ').chain([SERVE]).collect();
    site.cluster.hosts[0].docker(&create).ok();
    let mut shape = Shape::default();
    answers(&site, &shape, " its creation");
    let mesh = |host: usize| SocketAddr::from((site.cluster.hosts[host].address, PORT));
    let mut load = Load::new();
    load.add(&site.client, &[mesh(0), mesh(1), mesh(2)]);
    load.add(&site.client, &[mesh(2), mesh(0)]);
    for _ in 0..number("SKEP_ROUNDS").unwrap_or(ROUNDS) {
        let flags = shape.change(&mut random);
        docker(&site, &format!("service update --quiet{flags} web"));
        answers(&site, &shape, &flags);
        let lost: Vec<String> = load.failures().into_iter().map(|f| f.text).collect();
        assert!(lost.is_empty(), "lost during{flags}: {lost:#?}");
    }
}
