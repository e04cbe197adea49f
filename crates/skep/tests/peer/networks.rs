//! Networks, services and published ports that containers on nodes of both kinds share.
//!
//! dockerd's service addresses and its mesh need IPVS, which not every kernel has. So dockerd's containers ask by name
//! and address, and published ports are asked at skep nodes.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};

use skep_testkit::{Load, get_in};

use super::*;

/// Says on which host it runs.
const SERVE: &str = "mkdir -p /www && hostname > /www/index.html && exec httpd -f -p 80 -h /www";
/// Asks the host whose name follows.
const ASK: &str = "printf 'GET / HTTP/1.0\\r\\n\\r\\n' | nc -w 2";

impl Peers {
    fn create(&self, manager: usize, name: &str, port: u16, flags: &str) {
        let all = format!(
            "service create -d --name {name} --hostname {{{{.Node.Hostname}}}} --stop-grace-period 1s -p {port}:80 {flags}"
        );
        let mut words: Vec<&str> = all.split(' ').collect();
        words.extend([&self.image, "sh", "-c", SERVE]);
        self.host(manager).docker(&words).ok();
    }

    fn names(&self, hosts: &[usize]) -> BTreeSet<String> {
        let names = hosts.iter().map(|host| self.host(*host).name.clone());
        names.collect()
    }

    /// Runs a command in the container of the service `web` on a host.
    fn in_web(&self, host: usize, command: &str) -> Result<String, String> {
        let container = self.docker(host, "ps -q --filter name=web.");
        let container = container.lines().next().ok_or("it does not run here")?;
        let words = ["exec", container, "sh", "-c", command];
        let output = self.host(host).docker(&words);
        match output.code {
            0 => Ok(output.stdout.trim().to_owned()),
            _ => Err(format!("{} {}", output.stdout, output.stderr)),
        }
    }

    /// Who answers a container of the service `web`.
    fn ask(&self, host: usize, whom: &str) -> Result<String, String> {
        let said = self.in_web(host, &format!("{ASK} {whom} 80"))?;
        let body = said.lines().last().unwrap_or_default();
        Ok(body.to_owned())
    }

    /// Each container finds all tasks of the service by name, and each of them answers, also by its host name.
    fn await_everybody(&self, hosts: &[usize]) {
        let names = self.names(hosts);
        for host in hosts {
            eventually("all tasks are found by name and answer", || {
                let found = self.in_web(*host, "nslookup tasks.web")?;
                let found = found.lines().skip_while(|line| !line.starts_with("Name"));
                let found = found.filter_map(|line| line.rsplit_once(": ")?.1.trim().parse().ok());
                let found: Vec<IpAddr> = found.collect();
                let said = found.iter().map(|ip| self.ask(*host, &ip.to_string()));
                let said: Result<BTreeSet<String>, String> = said.collect();
                if said.as_ref() == Ok(&names) {
                    Ok(())
                } else {
                    Err(format!("host {host}: {found:?} {said:?}"))
                }
            });
            eventually("all tasks answer by their host names", || {
                let said = names.iter().map(|name| self.ask(*host, name));
                let said: BTreeSet<String> = said.collect::<Result<_, _>>()?;
                (said == names)
                    .then_some(())
                    .ok_or(format!("host {host}: {said:?}"))
            });
        }
    }

    /// A published port of a skep node leads to the tasks on all of these hosts, and so does the service's address.
    fn await_services(&self, host: usize, hosts: &[usize]) {
        let names = self.names(hosts);
        let mesh = SocketAddr::from((self.host(host).address, 8080));
        let by_mesh = || {
            let answer = get_in(&self.client, mesh, "/").map_err(|error| format!("{error:#}"))?;
            Ok(answer.text().trim().to_owned())
        };
        let by_address = || self.ask(host, "web");
        let ways: [&dyn Fn() -> Result<String, String>; 2] = [&by_mesh, &by_address];
        for way in ways {
            eventually("all tasks of the service answer in turn", || {
                let said = (0..hosts.len() * 2).map(|_| way());
                let said: BTreeSet<String> = said.collect::<Result<_, _>>()?;
                (said == names).then_some(()).ok_or(format!("{said:?}"))
            });
        }
    }

    /// Moves a service from one host to the other and back, and asks its published port all the time.
    fn move_under_load(&self, hosts: [usize; 2]) {
        let [from, to] = hosts.map(|host| format!("node.hostname=={}", self.host(host).name));
        let flags = format!("--replicas 2 --update-order start-first --constraint {from}");
        self.create(0, "moving", 8081, &flags);
        let mesh = SocketAddr::from((self.host(0).address, 8081));
        eventually("the service answers", || {
            let answer = get_in(&self.client, mesh, "/").map_err(|error| format!("{error:#}"))?;
            (answer.status == 200).then_some(()).ok_or(answer.head)
        });
        let mut load = Load::new();
        load.add(&self.client, &[mesh]);
        for (from, to) in [(&from, &to), (&to, &from)] {
            let flags = format!("--constraint-rm {from} --constraint-add {to}");
            self.docker(0, &format!("service update --quiet {flags} moving"));
        }
        load.stop();
        assert!(load.answered() > 20);
        let failures = load.failures();
        assert!(failures.is_empty(), "{failures:?}");
    }
}

#[test]
fn containers_under_skep_managers_reach_each_other_on_nodes_of_both_kinds() {
    let mut peers = Peers::start(3, &[1, 2]);
    peers.init(0);
    (1..3).for_each(|host| peers.join(host, "worker", 0));
    peers.docker(0, "network create -d overlay --attachable net");
    peers.create(0, "web", 8080, "--mode global --network net");
    let all = [0, 1, 2];
    peers.await_everybody(&all);
    peers.await_services(0, &all);

    // A container outside of services has its names everywhere.
    for (host, name) in [(0, "solo"), (1, "duo")] {
        let run =
            format!("run -d --name {name} --hostname {name} --network net --network-alias a{name}");
        let mut words: Vec<&str> = run.split(' ').collect();
        words.extend([&peers.image, "sh", "-c", SERVE]);
        peers.host(host).docker(&words).ok();
    }
    for (host, whom) in [
        (1, "solo"),
        (2, "asolo"),
        (0, "duo"),
        (0, "aduo"),
        (2, "duo"),
    ] {
        eventually("a container on another node is found by name", || {
            let said = peers.ask(host, whom)?;
            let is_right = !said.is_empty() && whom.ends_with(&said);
            is_right.then_some(()).ok_or(said)
        });
    }

    // A daemon that is killed and comes back is not missed: its containers go on answering to their names.
    let ask = format!(
        "while [ ! -e /www/stop ]; do {ASK} solo 80 | grep -q solo && echo found || echo lost; sleep 0.1; done \
         > /www/found 2>&1 &"
    );
    peers.in_web(1, &ask).unwrap();
    peers.lab.hosts[0].kill();
    peers.lab.hosts[0].start().unwrap();
    peers.await_everybody(&all);
    let found = peers.in_web(1, "touch /www/stop; cat /www/found").unwrap();
    assert!(found.lines().count() > 5, "{found}");
    assert!(found.lines().all(|line| line == "found"), "{found}");
    peers.move_under_load([1, 0]);
}

#[test]
fn a_skep_worker_hears_where_containers_are_from_the_gossip_of_dockerd_managers() {
    let peers = Peers::start(2, &[0]);
    peers.init(0);
    peers.join(1, "worker", 0);
    peers.docker(0, "network create -d overlay net");
    peers.create(0, "web", 8080, "--mode global --network net");
    peers.await_everybody(&[0, 1]);
    peers.await_services(1, &[0, 1]);
}

#[test]
fn a_task_that_dockerd_managers_remove_is_reached_until_it_has_stopped() {
    let peers = Peers::start(3, &[0]);
    peers.init(0);
    (1..3).for_each(|host| peers.join(host, "worker", 0));
    peers.docker(0, "network create -d overlay net");
    peers.create(0, "web", 8080, "--mode global --network net");
    // The server ignores the stop signal.
    let worker = &peers.host(1).name;
    let flags =
        format!("--network net --constraint node.hostname=={worker} --stop-grace-period 5m");
    peers.create(0, "slow", 8081, &flags);
    eventually("the task answers to its name", || {
        let said = peers.ask(2, "tasks.slow")?;
        (said == *worker).then_some(()).ok_or(said)
    });
    let container = peers.docker(1, "ps -q --filter name=slow.");
    let container = container.trim();
    let format = "{{.NetworkSettings.Networks.net.IPAddress}}";
    let address = peers.docker(1, &format!("inspect -f {format} {container}"));
    let address = address.trim();

    peers.docker(0, "service scale -d slow=0");
    // With the next update, the managers delete the tasks that are still stopping.
    peers.docker(0, "service update -d --label-add again=yes slow");
    eventually("new clients no longer find the task", || {
        let found = peers.in_web(2, "nslookup tasks.slow; true")?;
        (!found.contains(address)).then_some(()).ok_or(found)
    });
    eventually("the managers have deleted the task", || {
        let tasks = peers.docker(0, "service ps -q slow");
        tasks.trim().is_empty().then_some(()).ok_or(tasks)
    });
    for _ in 0..20 {
        assert_eq!(peers.ask(2, address).as_ref(), Ok(worker));
    }
    peers.docker(1, &format!("kill {container}"));
}
