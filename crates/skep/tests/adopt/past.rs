//! A swarm with a past is migrated in a seeded order, deployed to, rolled back, rescheduled and migrated again.
//!
//! `SKEP_ADOPT_SEEDS=2-7` tries other seeds.

use std::collections::BTreeMap;
use std::path::Path;

use rand::rngs::StdRng;
use rand::seq::SliceRandom as _;
use rand::{RngExt as _, SeedableRng as _};
use skep_adopt::fact::{Fact, Property, Subject};
use skep_testkit::eventually;

use crate::adopt::generated::seeds;
use crate::adopt::steps::record_of;
use crate::adopt::swarm_hosts::SwarmHosts;

const HOSTS: usize = 3;
/// `app:1` is in no registry.
const STACK: &str = r#"
version: "3.8"
services:
  app:
    image: app:1
    command: [sh, -c, "trap 'exit 0' TERM; sleep 9999 & wait"]
    environment: [RELEASE=$RELEASE]
    volumes: [data:/data]
    deploy: {restart_policy: {delay: 1s}}
  setup:
    image: app:1
    command: ["true"]
    deploy: {restart_policy: {condition: none}}
volumes: {data: {}}
"#;
/// Each host has a Compose container on the swarm's network, and rules of its own.
const HOST: &str = r#"
cat >compose.yml <<END
services:
  tool$NUMBER: {image: "app:1", command: sleep 9999, stop_signal: KILL, restart: unless-stopped, networks: [shared]}
networks: {shared: {external: true}}
END
$COMPOSE -p tools up -d
iptables -I DOCKER-USER -i eth9 -o docker0 -j DROP
iptables -N mine; iptables -A mine -o docker_gwbridge -j DROP; iptables -A FORWARD -i eth9 -j mine
"#;

struct Past {
    swarm: SwarmHosts,
    rng: StdRng,
    /// By service: the rows that its volume has to have.
    rows: BTreeMap<&'static str, String>,
    written: usize,
}

impl Past {
    fn make(seed: u64, dockerd: &Path) -> Self {
        let swarm = SwarmHosts::start(HOSTS, dockerd);
        swarm.init("");
        for host in 1..HOSTS {
            swarm.join(host, "manager");
        }
        let archive = swarm.lab.dir().join("app.tar").display().to_string();
        swarm.script(0, &format!("docker create --name base $IMAGE true; docker commit base app:1; docker save -o {archive} app:1"));
        swarm.docker(0, "network create -d overlay --attachable shared");
        for host in 0..HOSTS {
            swarm.script(
                host,
                &format!("docker pull $IMAGE; docker load -i {archive}; NUMBER={host}; {HOST}"),
            );
        }
        std::fs::write(swarm.host(0).dir.join("stack.yml"), STACK).unwrap();
        swarm.script(
            0,
            "docker service create -d --name job --mode global-job $IMAGE true
             docker service create -d --name web --replicas 2 --network shared $IMAGE sh -c \"$IDLE\"",
        );
        swarm.create_database("db");
        swarm.create_database("parked");
        let mut past = Self {
            swarm,
            rng: StdRng::seed_from_u64(seed),
            rows: BTreeMap::new(),
            written: 0,
        };
        past.deploy(1);
        past.swarm.find_task("parked");
        past.swarm.stop_registry();
        past.rows.insert("shop_app", String::new());
        past
    }

    fn deploy(&self, release: u32) {
        self.swarm.script(
            0,
            &format!("RELEASE={release} docker stack deploy -c stack.yml shop"),
        );
    }

    /// dockerd leaves stale volumes on other hosts, and one service stopped.
    fn reschedule(&mut self) {
        for service in ["db", "parked"] {
            for _ in 0..2 {
                let (old, _) = self.swarm.find_task(service);
                let new = (old + self.rng.random_range(1..HOSTS)) % HOSTS;
                self.swarm.reschedule(service, new);
                self.written += 1;
                let rows = self.swarm.write_row(service, &self.written.to_string());
                self.rows.insert(service, rows);
            }
        }
        self.swarm.scale_to_zero("parked");
    }

    fn assert_no_row_is_lost(&mut self, service: &'static str) {
        self.written += 1;
        let expected = format!("{}\n{}", self.rows[service], self.written);
        let rows = self.swarm.write_row(service, &self.written.to_string());
        assert_eq!(rows, expected.trim_start(), "{service}");
        self.rows.insert(service, rows);
    }

    /// The command fails on any difference. The test compares the containers of the other hosts too.
    fn change_all_hosts(&mut self, change: fn(&mut SwarmHosts, usize) -> String) {
        let mut order = Vec::from_iter(0..HOSTS);
        order.shuffle(&mut self.rng);
        let jobs = self.swarm.task_ids("job");
        for host in order {
            let before = Vec::from_iter((0..HOSTS).map(|host| record_of(&self.swarm.socket(host))));
            println!("host {host}: {}", change(&mut self.swarm, host));
            for (other, before) in before.iter().enumerate() {
                let is_kept = |fact: &Fact| {
                    matches!(fact.subject, Subject::Container(_))
                        || matches!(fact.property, Property::DataOn { .. })
                };
                let differences = before.differences(&record_of(&self.swarm.socket(other)));
                assert!(!differences.iter().any(is_kept), "{differences:?}");
                self.swarm.await_name(
                    other,
                    &format!("tools-tool{other}-1"),
                    &format!("tool{host}"),
                );
            }
            let rules = self
                .swarm
                .script(host, "iptables-save | grep -c -e eth9 -e '-A mine'");
            assert_eq!(rules, "3");
            assert_eq!(
                self.swarm.task_ids("job"),
                jobs,
                "a completed job ran again"
            );
            self.assert_no_row_is_lost("db");
            self.assert_no_row_is_lost("shop_app");
        }
    }

    fn migrate(&mut self) {
        self.change_all_hosts(SwarmHosts::adopt);
        self.swarm.docker(0, "service scale -d parked=1");
        self.assert_no_row_is_lost("parked");
        eventually("the doctor names the stale volumes", || {
            let said = self.swarm.skep(1, "swarm doctor");
            let is_named =
                ["db", "parked"].map(|name| said.contains(&format!("another volume {name} on")));
            // The swarm stays in plain text while the migration can be undone.
            let mut others = said.lines().filter(|it| !it.contains("is not encrypted"));
            (is_named == [true; 2] && !others.any(|it| it.contains("migration")))
                .then_some(())
                .ok_or(said)
        });
    }
}

fn live_through(seed: u64, dockerd: &Path) {
    println!("seed {seed}");
    let mut past = Past::make(seed, dockerd);
    past.reschedule();
    past.migrate();

    let tasks =
        |past: &Past| ["shop_app", "shop_setup"].map(|service| past.swarm.task_ids(service));
    let before = tasks(&past);
    past.deploy(1);
    // It would take the orchestrator less time than this to replace them.
    past.assert_no_row_is_lost("shop_app");
    assert_eq!(
        tasks(&past),
        before,
        "an unchanged deployment replaced tasks"
    );
    // This one gives the service a digest that no registry has.
    let (_, old) = past.swarm.find_task("shop_app");
    past.deploy(2);
    eventually("the new release runs", || {
        let (_, new) = past.swarm.find_task("shop_app");
        (new != old).then_some(()).ok_or(new)
    });

    past.change_all_hosts(SwarmHosts::roll_back);
    past.assert_no_row_is_lost("parked");
    past.reschedule();
    past.migrate();
}

#[test]
fn a_swarm_of_dockerd_20_loses_no_write_and_no_name() {
    for seed in seeds("0-1").filter(|seed| seed % 2 == 0) {
        live_through(seed, &skep_testkit::dockerd().unwrap());
    }
}

#[test]
fn a_swarm_of_the_newest_dockerd_loses_no_write_and_no_name() {
    for seed in seeds("0-1").filter(|seed| seed % 2 == 1) {
        live_through(seed, &skep_testkit::newest_dockerd().unwrap());
    }
}
