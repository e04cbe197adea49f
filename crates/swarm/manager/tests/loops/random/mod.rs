//! Random services, node events and updates. Whatever happens, these rules hold:
//!
//! - Every slot ends as specified, and no task's state goes backwards.
//! - No task starts on a node that may not run it.
//! - No resource is given out twice or kept for ever.
//! - Each node receives the secrets and configs of its tasks, and no others.
//!
//! `SKEP_SEED=n` repeats one seed. `SKEP_SEEDS=n` runs this many.

mod assignments;
mod checks;
mod events;
mod final_checks;
mod specs;

use std::time::Duration;

use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use skep_manager::parts::{rebalance, service as facts, service::Mode};
use skep_objects::swarmkit::generic_resource::Resource as Generic;
use skep_objects::swarmkit::node_spec::Availability;
use skep_objects::swarmkit::port_config::PublishMode;
use skep_objects::swarmkit::task_spec::Runtime;
use skep_objects::swarmkit::{
    Config, ConfigSpec, DiscreteGenericResource, Extension, GenericResource, NamedGenericResource,
    Network, NetworkSpec, Node, PortConfig, Secret, SecretSpec, Service, node_status,
};

use crate::loops::sim::{Sim, annotations, node, set_image};

const NODES: usize = 4;
const GPUS: [&str; 2] = ["a", "b"];
const SSDS: i64 = 3;
const SECRETS: [&str; 3] = ["key", "password", "token"];
const CONFIGS: [&str; 2] = ["app.conf", "site.conf"];

fn seeds() -> Vec<u64> {
    let number = |name: &str| {
        std::env::var(name)
            .ok()
            .and_then(|value| value.parse().ok())
    };
    let count = 12 * number("SKEP_SEED_PERCENT").unwrap_or(100) / 100;
    match number("SKEP_SEED") {
        Some(seed) => vec![seed],
        None => (0..number("SKEP_SEEDS").unwrap_or(count)).collect(),
    }
}

#[test]
fn every_slot_ends_as_specified() {
    for seed in seeds() {
        let result = std::panic::catch_unwind(|| Fixture::new(seed).run());
        if let Err(panic) = result {
            eprintln!("SKEP_SEED={seed}");
            std::panic::resume_unwind(panic);
        }
    }
}

struct Fixture {
    sim: Sim,
    rng: StdRng,
    made: usize,
    assignments: assignments::AssignmentStreams,
}

fn equipped(id: &str) -> Node {
    let mut node = node(id);
    let named = |value: &str| {
        Generic::NamedResourceSpec(NamedGenericResource {
            kind: "gpu".into(),
            value: value.into(),
        })
    };
    let ssd = Generic::DiscreteResourceSpec(DiscreteGenericResource {
        kind: "ssd".into(),
        value: SSDS,
    });
    let all = GPUS.iter().map(|value| named(value)).chain([ssd]);
    let description = node.description.get_or_insert_default();
    description.resources.get_or_insert_default().generic = all
        .map(|resource| GenericResource {
            resource: Some(resource),
        })
        .collect();
    node
}

fn secret(id: &str) -> Secret {
    Secret {
        id: id.into(),
        spec: Some(SecretSpec {
            annotations: annotations(id),
            ..Default::default()
        }),
        ..Default::default()
    }
}

fn config(id: &str) -> Config {
    Config {
        id: id.into(),
        spec: Some(ConfigSpec {
            annotations: annotations(id),
            ..Default::default()
        }),
        ..Default::default()
    }
}

fn small_network() -> Network {
    use skep_objects::swarmkit::{IpamConfig, IpamOptions};
    Network {
        id: "back".into(),
        spec: Some(NetworkSpec {
            annotations: annotations("back"),
            ipam: Some(IpamOptions {
                configs: vec![IpamConfig {
                    subnet: "192.168.7.0/25".into(),
                    ..Default::default()
                }],
                ..Default::default()
            }),
            ..Default::default()
        }),
        ..Default::default()
    }
}

impl Fixture {
    fn new(seed: u64) -> Self {
        let sim = Sim::new(0);
        sim.write(|tx| {
            for id in SECRETS {
                tx.create_secret(secret(id))?;
            }
            for id in CONFIGS {
                tx.create_config(config(id))?;
            }
            for number in 1..=NODES {
                tx.create_node(equipped(&format!("n{number}")))?;
            }
            tx.create_extension(Extension {
                id: "rebalance".into(),
                annotations: annotations(
                    <rebalance::RebalanceRequest as skep_store::records::Record>::KIND,
                ),
                ..Default::default()
            })?;
            tx.create_network(small_network())
        });
        Self {
            assignments: assignments::AssignmentStreams::new(&sim.store),
            sim,
            rng: StdRng::seed_from_u64(seed),
            made: 0,
        }
    }

    fn run(mut self) {
        for _ in 0..60 {
            self.disturb();
            for _ in 0..self.rng.random_range(0..6) {
                self.sim.pass();
                self.check_always();
                self.sim.agents_step();
            }
            let pause = self.rng.random_range(0..8_000);
            self.sim.advance(Duration::from_millis(pause));
            self.check_always();
            self.check_nothing_overlooked();
        }
        self.calm();
        self.check_end();
        self.check_nothing_leaked();
    }

    /// Brings all nodes back, and gives all services a working spec.
    fn calm(&mut self) {
        for number in 1..=NODES {
            let id = format!("n{number}");
            if !self.has_node(&id) {
                self.remove_or_add(&id);
            }
            self.sim.set_node_state(&id, node_status::State::Ready);
            self.sim.set_availability(&id, Availability::Active);
            self.sim.set_label(&id, "zone", ["a", "b"][number % 2]);
        }
        for service in self.services() {
            let mut spec = facts::spec(&service);
            let image = if Mode::of(&service).is_job() {
                "completes:last"
            } else {
                "nginx:last"
            };
            set_image(&mut spec, image);
            let task = spec.task.get_or_insert_default();
            // Services that may not restart would end with fewer tasks.
            task.restart = None;
            task.resources = None;
            // If room is short, an update could wait for it for ever.
            let placement = task.placement.get_or_insert_default();
            placement.max_replicas = 0;
            placement.platforms.clear();
            spec.update = None;
            spec.rollback = None;
            if let Some(endpoint) = &mut spec.endpoint {
                let is_host = |port: &PortConfig| port.publish_mode() == PublishMode::Host;
                endpoint.ports.retain(|port| !is_host(port));
            }
            self.update(&service.id, spec);
        }
        self.sim.advance(Duration::from_secs(900));
    }

    fn services(&self) -> Vec<Service> {
        let view = self.sim.view();
        view.services()
            .map(|service| Service::clone(service))
            .collect()
    }

    /// Removes all objects, then checks that all addresses, ports and network ids are free again.
    fn check_nothing_leaked(&mut self) {
        for service in self.services() {
            self.sim
                .write(|tx| tx.remove_service(&service.id).map(drop));
        }
        self.sim.advance(Duration::from_secs(60));
        assert_eq!(
            self.sim.view().tasks().count(),
            0,
            "{:#?}",
            self.sim.summary()
        );
        // There are 126 addresses. The gateway, the service and each node use one.
        let replicas = 126 - 2 - u64::try_from(NODES).unwrap();
        let mut all = crate::loops::sim::service("all", "nginx", replicas);
        let spec = all.spec.as_mut().unwrap();
        spec.task.get_or_insert_default().networks = specs::on_back();
        let ports = (30_000..30_020).map(|published_port| PortConfig {
            target_port: 80,
            published_port,
            ..Default::default()
        });
        spec.endpoint.get_or_insert_default().ports = ports.collect();
        self.sim.write(|tx| tx.create_service(all).map(drop));
        self.sim.advance(Duration::from_secs(1));
        let running = u64::try_from(self.sim.count_running("all")).unwrap();
        assert_eq!(running, replicas, "{:#?}", self.sim.summary());
    }
}

/// Whether the task or service runs a container.
fn is_container(runtime: Option<&Runtime>) -> bool {
    matches!(runtime, Some(Runtime::Container(_)))
}
