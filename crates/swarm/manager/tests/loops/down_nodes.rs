//! Tests of the tasks that a node keeps while it is down.

use std::time::Duration;

use skep_manager::parts::returned_nodes::keep_tasks;
use skep_objects::LOST_AFTER_LABEL;
use skep_objects::swarmkit::node_spec::Availability;
use skep_objects::swarmkit::node_status::State::{Down, Ready};
use skep_objects::swarmkit::{
    ContainerStatus, Driver, GlobalService, Mount, PortConfig, ServiceSpec, TaskState, mount,
    port_config::PublishMode, service_spec::Mode, task_spec::Runtime, task_status::RuntimeStatus,
};

use crate::loops::sim::{Sim, placement_mut};

const SECOND: Duration = Duration::from_secs(1);
const MINUTE: Duration = Duration::from_secs(60);

fn mount_volume(spec: &mut ServiceSpec, source: &str, driver: Driver) {
    let Some(Runtime::Container(container)) = &mut spec.task.get_or_insert_default().runtime else {
        panic!("not a container");
    };
    container.mounts.push(Mount {
        r#type: mount::Type::Volume.into(),
        source: source.into(),
        target: "/data".into(),
        volume_options: Some(mount::VolumeOptions {
            driver_config: Some(driver),
            ..Default::default()
        }),
        ..Default::default()
    });
}

fn local_volume(spec: &mut ServiceSpec) {
    mount_volume(spec, "data", Driver::default());
}

fn lost_after(spec: &mut ServiceSpec, time: &str) {
    let labels = &mut spec.annotations.get_or_insert_default().labels;
    labels.insert(LOST_AFTER_LABEL.into(), time.into());
}

fn cache_volume(spec: &mut ServiceSpec) {
    local_volume(spec);
    lost_after(spec, "5m");
}

fn set_default(sim: &Sim, time: &str) {
    let id = sim.view().the_cluster().unwrap().id.clone();
    sim.write(|tx| {
        tx.edit_cluster(&id, |cluster| {
            let about = cluster
                .spec
                .get_or_insert_default()
                .annotations
                .get_or_insert_default();
            about.labels.insert(LOST_AFTER_LABEL.into(), time.into());
        })
    });
}

/// Marks the node of a task as down, and returns it.
fn cut(sim: &mut Sim) -> String {
    let node = sim.live("web")[0].node_id.to_string();
    sim.set_node_state(&node, Down);
    node
}

#[track_caller]
fn check_moves_after(mut sim: Sim, time: Duration) {
    let before = sim.live_ids("web");
    let node = cut(&mut sim);
    if !time.is_zero() {
        sim.advance(time / 2);
        sim.change_leader();
        sim.advance(time / 2 - SECOND);
        assert_eq!(sim.live_ids("web"), before);
        sim.advance(2 * SECOND);
    }
    sim.settle();
    let live = sim.live("web");
    assert_eq!(live.len(), 1);
    assert_ne!(live[0].node_id, *node);
    assert_eq!(live[0].observed_state(), TaskState::Running);
}

#[test]
fn a_task_without_local_data_moves_at_once_if_it_can_run_twice() {
    let nfs = Driver {
        name: "local".into(),
        options: [("type".into(), "nfs".into())].into(),
    };
    check_moves_after(Sim::with_web(1, |_| ()), Duration::ZERO);
    for (source, driver) in [("", Driver::default()), ("data", nfs)] {
        let sim = Sim::with_web(1, |spec| mount_volume(spec, source, driver));
        check_moves_after(sim, 15 * SECOND);
    }
}

#[test]
fn a_task_with_a_host_port_or_a_volume_of_its_image_outlasts_a_stall() {
    let sim = Sim::with_web(1, |spec| {
        let port = PortConfig {
            target_port: 80,
            published_port: 80,
            publish_mode: PublishMode::Host.into(),
            ..PortConfig::default()
        };
        spec.endpoint.get_or_insert_default().ports.push(port);
    });
    check_moves_after(sim, 15 * SECOND);

    let sim = Sim::with_web(1, |_| ());
    let task = sim.live("web")[0].id.clone();
    let reported = RuntimeStatus::Container(ContainerStatus {
        writes_volume: true,
        ..ContainerStatus::default()
    });
    sim.write(|tx| {
        tx.edit_task(&task, |it| {
            it.status.get_or_insert_default().runtime_status = Some(reported)
        })
    });
    check_moves_after(sim, 15 * SECOND);
}

#[test]
fn labels_and_local_volumes_set_how_long_a_task_waits() {
    // The service's label, the swarm's, whether there is a volume, and the minutes that result.
    for (own, default, has_volume, minutes) in [
        ("10m", "", false, 10),
        ("", "2m", false, 2),
        ("0s", "2m", false, 0),
        ("5m", "20m", true, 5),
        ("1m", "", true, 1),
    ] {
        let sim = Sim::with_web(1, |spec| {
            lost_after(spec, own);
            if has_volume {
                local_volume(spec);
            }
        });
        set_default(&sim, default);
        check_moves_after(sim, minutes * MINUTE);
    }
}

#[test]
fn only_the_services_own_label_ends_the_wait_for_data() {
    for default in ["", "1m", "20m"] {
        let mut sim = Sim::with_web(1, local_volume);
        set_default(&sim, default);
        let home = cut(&mut sim);
        sim.advance(60 * MINUTE);
        assert!(sim.live("web").iter().all(|task| task.node_id == home));
    }
}

#[test]
fn a_task_that_cannot_run_elsewhere_is_there_when_its_node_returns() {
    let changes: [fn(&mut ServiceSpec); 3] = [
        |spec| spec.mode = Some(Mode::Global(GlobalService {})),
        |spec| {
            placement_mut(spec).constraints = vec!["node.id==n2".into()];
        },
        |spec| placement_mut(spec).max_replicas = 1,
    ];
    for change in changes {
        let mut sim = Sim::with_web(3, change);
        let before = sim.live_ids("web");
        let node = cut(&mut sim);
        sim.advance(30 * MINUTE);
        sim.set_node_state(&node, Ready);
        sim.advance(MINUTE);
        assert_eq!(sim.live_ids("web"), before);
        assert_eq!(sim.count_running("web"), 3);
    }
}

#[test]
fn a_waiting_task_moves_when_another_node_can_run_it() {
    let mut sim = Sim::with_web(1, |spec| {
        placement_mut(spec).constraints = vec!["node.labels.db==yes".into()];
    });
    sim.set_label("n1", "db", "yes");
    sim.settle();
    cut(&mut sim);
    sim.advance(MINUTE);
    sim.set_label("n3", "db", "yes");
    sim.settle();
    assert_eq!(sim.live("web")[0].node_id, "n3");
}

#[test]
fn draining_a_node_that_is_down_ends_the_wait() {
    let mut sim = Sim::with_web(1, cache_volume);
    let node = cut(&mut sim);
    sim.advance(MINUTE);
    sim.set_availability(&node, Availability::Drain);
    check_moves_after(sim, Duration::ZERO);
}

#[test]
fn a_task_that_exits_restarts_where_its_volume_is() {
    let mut sim = Sim::with_web(1, local_volume);
    let (task, home) = (
        sim.live("web")[0].id.clone(),
        sim.live("web")[0].node_id.to_string(),
    );
    // The scheduler would prefer the other nodes.
    let mut busy = crate::loops::sim::service("busy", "nginx:1", 3);
    let placement = placement_mut(busy.spec.as_mut().unwrap());
    placement.constraints = vec![format!("node.id=={home}")];
    sim.write(|tx| tx.create_service(busy));
    sim.settle();
    sim.write(|tx| {
        tx.edit_task(&task, |it| {
            let status = it.status.get_or_insert_default();
            status.set_state(TaskState::Failed);
            status.err = "task: non-zero exit (255)".into();
        })
    });
    sim.advance(MINUTE);
    assert_eq!(sim.running("web"), [(home, 1)].into());
}

#[test]
fn an_update_waits_for_the_node_too() {
    let mut sim = Sim::with_web(1, local_volume);
    let before = sim.live_ids("web");
    let node = cut(&mut sim);
    sim.update_service("web", |spec| crate::loops::sim::set_image(spec, "nginx:2"));
    sim.advance(MINUTE);
    assert_eq!(sim.live_ids("web"), before);
    sim.set_node_state(&node, Ready);
    sim.advance(MINUTE);
    assert_eq!(crate::loops::sim::image(&sim.live("web")[0]), "nginx:2");
}

#[test]
fn a_stall_does_not_give_a_task_the_spec_of_a_paused_update() {
    let mut sim = Sim::with_web(1, |_| ());
    let before = sim.live_ids("web");
    let id = sim.live("web")[0].service_id.to_string();
    sim.write(|tx| {
        tx.edit_service(&id, |it| {
            crate::loops::sim::set_image(it.spec.as_mut().unwrap(), "broken:2");
            it.spec_version.get_or_insert_default().index += 1;
            let status = it.update_status.get_or_insert_default();
            status.set_state(skep_objects::swarmkit::update_status::UpdateState::Paused);
        })
    });
    let node = cut(&mut sim);
    sim.advance(10 * SECOND);
    sim.set_node_state(&node, Ready);
    sim.advance(MINUTE);
    assert_eq!(sim.live_ids("web"), before);
}

#[test]
fn a_task_in_its_restart_delay_waits_for_the_node_with_its_volume() {
    for (away, returns_home) in [(MINUTE, true), (6 * MINUTE, false)] {
        let mut sim = Sim::with_web(1, cache_volume);
        let task = sim.live("web")[0].clone();
        sim.write(|tx| {
            tx.edit_task(&task.id, |it| {
                it.status
                    .get_or_insert_default()
                    .set_state(TaskState::Complete);
            })
        });
        sim.settle();
        assert_eq!(sim.live("web")[0].wanted_state(), TaskState::Ready);
        let home = cut(&mut sim);
        sim.advance(away);
        sim.set_node_state(&home, Ready);
        sim.advance(MINUTE);
        assert_eq!(sim.count_running("web"), 1);
        assert_eq!(sim.running("web").contains_key(&home), returns_home);
    }
}

/// Whether the old task stays when its node returns after this, and reports it as running.
fn is_kept_after(meanwhile: impl FnOnce(&mut Sim, &str)) -> bool {
    let mut sim = Sim::with_web(1, |_| ());
    let before = sim.live_ids("web");
    let node = cut(&mut sim);
    sim.settle();
    assert_ne!(sim.live_ids("web"), before);
    meanwhile(&mut sim, &node);
    sim.set_node_state(&node, Ready);
    sim.write(|tx| keep_tasks(tx, &node, &Vec::from_iter(before.clone())));
    sim.advance(MINUTE);
    assert_eq!((sim.live("web").len(), sim.count_running("web")), (1, 1));
    sim.live_ids("web") == before
}

#[test]
fn a_node_that_returns_from_a_stall_keeps_the_tasks_that_may_still_run_there() {
    assert!(is_kept_after(|sim, _| sim.advance(10 * SECOND)));
    assert!(is_kept_after(|sim, _| sim.change_leader()));
    assert!(!is_kept_after(|sim, _| sim.advance(MINUTE)));
    assert!(!is_kept_after(
        |sim, node| sim.set_availability(node, Availability::Drain)
    ));
    assert!(!is_kept_after(|sim, _| {
        sim.update_service("web", |spec| crate::loops::sim::set_image(spec, "nginx:2"));
    }));
}
