//! Tests of updates whose new tasks find no node.

use std::time::Duration;

use skep_objects::swarmkit::{
    GlobalService, ServiceSpec, UpdateConfig, service_spec::Mode, task_spec::Runtime,
    update_config::UpdateOrder, update_status::UpdateState,
};

use crate::loops::sim::{Sim, image, set_image};

fn reserve(spec: &mut ServiceSpec, cpus: i64) {
    let resources = spec
        .task
        .get_or_insert_default()
        .resources
        .get_or_insert_default();
    resources.reservations.get_or_insert_default().nano_cpus = cpus * 1_000_000_000;
}

/// The nodes that run a task with this image, sorted.
fn with_image(sim: &Sim, wanted: &str) -> Vec<String> {
    let running = sim.running("web");
    let live = sim.live("web").into_iter();
    let new = live.filter(|task| image(task) == wanted);
    let mut nodes: Vec<String> = new
        .map(|task| task.node_id.to_string())
        .filter(|node| running.contains_key(node))
        .collect();
    nodes.sort_unstable();
    nodes
}

#[test]
fn a_node_without_room_does_not_hold_up_the_others() {
    let mut sim = Sim::with_web(0, |spec| spec.mode = Some(Mode::Global(GlobalService {})));
    sim.write(|tx| {
        tx.edit_node("n2", |node| {
            let description = node.description.get_or_insert_default();
            description.resources.get_or_insert_default().nano_cpus = 1_000_000_000;
        })
    });
    sim.update_service("web", |spec| {
        set_image(spec, "nginx:2");
        reserve(spec, 2);
    });
    sim.advance(Duration::from_secs(4));
    assert_eq!(with_image(&sim, "nginx:2"), ["n1"], "{:#?}", sim.summary());
    sim.advance(Duration::from_secs(2));
    assert_eq!(
        with_image(&sim, "nginx:2"),
        ["n1", "n3"],
        "{:#?}",
        sim.summary()
    );
    let live = sim.live("web");
    let stranded = live.iter().find(|task| task.node_id == "n2").unwrap();
    assert_eq!(
        stranded.status.as_ref().unwrap().err,
        "insufficient resources on 1 node"
    );
    let state = |sim: &Sim| {
        let service = sim.view().service("web").cloned().unwrap();
        service.update_status.clone().unwrap_or_default().state()
    };
    sim.advance(Duration::from_secs(60));
    assert_eq!(state(&sim), UpdateState::Updating, "it is not done");
    sim.write(|tx| {
        tx.edit_node("n2", |node| {
            let description = node.description.get_or_insert_default();
            description.resources.get_or_insert_default().nano_cpus = 4_000_000_000;
        })
    });
    sim.advance(Duration::from_secs(10));
    assert_eq!(state(&sim), UpdateState::Completed);
}

#[test]
fn one_replica_without_a_place_does_not_hold_up_the_others() {
    let mut sim = Sim::with_web(3, |spec| {
        let task = spec.task.get_or_insert_default();
        task.placement.get_or_insert_default().max_replicas = 1;
        spec.update = Some(UpdateConfig {
            parallelism: 1,
            ..Default::default()
        });
    });
    sim.write(|tx| {
        tx.edit_node("n1", |node| {
            let description = node.description.get_or_insert_default();
            description.resources.get_or_insert_default().nano_cpus = 1_000_000_000;
        })
    });
    sim.update_service("web", |spec| {
        set_image(spec, "nginx:2");
        reserve(spec, 2);
    });
    sim.advance(Duration::from_secs(60));
    assert_eq!(
        with_image(&sim, "nginx:2"),
        ["n2", "n3"],
        "{:#?}",
        sim.summary()
    );
    let live = sim.live("web");
    let stranded = live.iter().find(|task| task.node_id.is_empty()).unwrap();
    let why = &stranded.status.as_ref().unwrap().err;
    assert!(why.starts_with("no suitable node ("), "{why}");
    assert!(why.contains("insufficient resources on 1 node"), "{why}");
}

#[test]
fn a_spec_that_fits_nowhere_does_not_take_the_service_down() {
    let mut sim = Sim::with_web(8, |_| ());
    sim.update_service("web", |spec| {
        let task = spec.task.get_or_insert_default();
        let placement = task.placement.get_or_insert_default();
        placement.constraints = vec!["node.hostname==nowhere".into()];
        set_image(spec, "nginx:2");
    });
    sim.advance(Duration::from_secs(120));
    assert_eq!(sim.count_running("web"), 6, "{:#?}", sim.summary());
}

#[test]
fn with_start_first_old_tasks_run_on_where_new_ones_find_no_place() {
    let mut sim = Sim::with_web(5, |spec| {
        let mut update = UpdateConfig {
            parallelism: 1,
            ..Default::default()
        };
        update.set_order(UpdateOrder::StartFirst);
        spec.update = Some(update);
    });
    sim.update_service("web", |spec| {
        set_image(spec, "nginx:2");
        reserve(spec, 3);
    });
    sim.advance(Duration::from_secs(120));
    // Each node has room for one task.
    assert_eq!(with_image(&sim, "nginx:2").len(), 3, "{:#?}", sim.summary());
    assert_eq!(sim.count_running("web"), 5);
}

#[test]
fn a_place_that_the_old_task_still_has_is_waited_for() {
    let mut sim = Sim::with_web(3, |spec| {
        let task = spec.task.get_or_insert_default();
        task.placement.get_or_insert_default().max_replicas = 1;
        let Some(Runtime::Container(container)) = &mut task.runtime else {
            return;
        };
        container.stop_grace_period = Some(prost_types::Duration {
            seconds: 120,
            nanos: 0,
        });
        reserve(spec, 3);
    });
    let all = ["n1", "n2", "n3"].map(String::from);
    sim.silent.extend(all);
    sim.update_service("web", |spec| set_image(spec, "nginx:2"));
    sim.advance(Duration::from_secs(100));
    assert_eq!(sim.count_running("web"), 2, "{:#?}", sim.summary());
    sim.silent.clear();
    sim.advance(Duration::from_secs(20));
    assert_eq!(with_image(&sim, "nginx:2").len(), 3, "{:#?}", sim.summary());
}
