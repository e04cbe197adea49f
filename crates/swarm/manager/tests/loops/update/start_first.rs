//! Updates that start the new task before the old one stops.

use std::time::Duration;

use skep_objects::swarmkit::port_config::PublishMode;
use skep_objects::swarmkit::update_config::UpdateOrder;
use skep_objects::swarmkit::update_status::UpdateState;
use skep_objects::swarmkit::{EndpointSpec, PortConfig, TaskState};

use super::{config, new_and_old, status, swarm};
use crate::loops::sim::{Sim, image, service, set_image};

#[test]
fn start_first_stops_the_old_task_when_the_new_one_runs() {
    let mut sim = swarm("nginx:1", 2, |spec| {
        spec.update = config(|update| update.set_order(UpdateOrder::StartFirst));
    });
    sim.update_service("web", |spec| set_image(spec, "nginx:2"));
    let mut fewest = usize::MAX;
    for _ in 0..40 {
        sim.pass();
        sim.agents_step();
        fewest = fewest.min(sim.count_running("web"));
    }
    assert_eq!(fewest, 2, "never fewer running than wanted");
    assert_eq!(new_and_old(&sim, "nginx:2"), (2, 0));
}

#[test]
fn start_first_gives_the_place_of_a_task_that_never_ran_to_the_new_one() {
    let mut sim = Sim::new(1);
    let mut web = service("web", "hangs:1", 1);
    let spec = web.spec.as_mut().unwrap();
    spec.update = config(|update| update.set_order(UpdateOrder::StartFirst));
    let task = spec.task.get_or_insert_default();
    task.placement.get_or_insert_default().max_replicas = 1;
    sim.write(|tx| tx.create_service(web));
    sim.settle();
    sim.update_service("web", |spec| set_image(spec, "nginx:2"));
    sim.advance(Duration::from_secs(20));
    assert_eq!(new_and_old(&sim, "nginx:2"), (1, 0));
    assert_eq!(sim.count_running("web"), 1);
}

#[test]
fn start_first_waits_for_a_host_port_and_says_so() {
    let mut sim = Sim::new(1);
    let mut web = service("web", "nginx:1", 1);
    let spec = web.spec.as_mut().unwrap();
    spec.update = config(|update| update.set_order(UpdateOrder::StartFirst));
    let port = PortConfig {
        target_port: 80,
        published_port: 8080,
        publish_mode: PublishMode::Host.into(),
        ..Default::default()
    };
    spec.endpoint = Some(EndpointSpec {
        ports: vec![port],
        ..Default::default()
    });
    sim.write(|tx| tx.create_service(web));
    sim.settle();
    sim.update_service("web", |spec| set_image(spec, "nginx:2"));
    sim.advance(Duration::from_secs(120));
    // As in Docker, the old task keeps running, the new one says what it waits for, and the update
    // continues.
    let mut tasks = sim.live("web").into_iter();
    let new = tasks.find(|task| image(task) == "nginx:2").unwrap();
    assert_eq!(new.observed_state(), TaskState::Pending);
    assert_eq!(
        new.status.as_ref().unwrap().err,
        "no suitable node (host-mode port already in use on 1 node)"
    );
    assert_eq!(sim.count_running("web"), 1);
    assert_eq!(status(&sim).state(), UpdateState::Updating);
    // An update with the other order resolves this.
    sim.update_service("web", |spec| spec.update = None);
    sim.advance(Duration::from_secs(20));
    assert_eq!(new_and_old(&sim, "nginx:2"), (1, 0));
    assert_eq!(sim.count_running("web"), 1);
    assert_eq!(status(&sim).state(), UpdateState::Completed);
}
