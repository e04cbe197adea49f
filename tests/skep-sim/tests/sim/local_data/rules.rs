//! Cases of the rules for data that the random model reaches too rarely, or does not judge.

use skep_objects::swarmkit::UpdateConfig;
use skep_objects::swarmkit::node_spec::Availability;
use skep_objects::swarmkit::update_config::FailureAction;
use skep_objects::swarmkit::update_status::UpdateState;

use super::*;
use crate::swarm::{WORKERS, with_local_volumes};

/// `db` runs on w1, which has fewer CPUs than the others.
fn deploy_on_small_node(swarm: &mut Swarm, mounts: &[&str], labels: &[(&str, &str)]) {
    let mut db = spec("db", 1, mounts, labels);
    constrain(&mut db, "node.id==w1");
    deploy(swarm, &db);
    change(swarm, "db", |spec| constrain(spec, "node.id!=none"));
}

#[test]
fn a_reservation_that_does_not_fit_moves_the_volume() {
    with_local_volumes(&WORKERS, |swarm| {
        deploy_on_small_node(swarm, &["data"], &[]);
        change(swarm, "db", |spec| reserve(spec, 3));
        assert_ne!(node_of(swarm, "db.1"), Some("w1"));
        assert_runs_with_its_data(swarm, "db.1");
        assert_eq!(
            swarm.service("db").update_status.unwrap().state(),
            UpdateState::Completed
        );
    });
}

#[test]
fn an_update_whose_task_cannot_be_placed_fails_at_once_and_stops_nothing() {
    let fixed = [("skep.data", "/srv/db")];
    for (mount, labels, cpus) in [("data", &[][..], 8), ("/srv/db", &fixed, 3)] {
        for (action, state) in [
            (FailureAction::Pause, UpdateState::Paused),
            (FailureAction::Rollback, UpdateState::RollbackCompleted),
        ] {
            with_local_volumes(&WORKERS, |swarm| {
                deploy_on_small_node(swarm, &[mount], labels);
                let before = containers(swarm, "db.1").len();
                swarm.edit("db", |spec| {
                    reserve(spec, cpus);
                    spec.update = Some(UpdateConfig {
                        failure_action: action.into(),
                        ..UpdateConfig::default()
                    });
                });
                swarm.run_for(2);
                assert_eq!(swarm.service("db").update_status.unwrap().state(), state);
                swarm.run_for(SETTLE_SECONDS);
                assert_eq!(node_of(swarm, "db.1"), Some("w1"));
                assert_eq!(containers(swarm, "db.1").len(), before);
            });
        }
    }
}

#[test]
fn a_drain_stops_a_task_whose_data_no_node_can_take() {
    with_local_volumes(&WORKERS, |swarm| {
        let mut db = spec("db", 3, &["data-{{.Task.Slot}}"], &[]);
        db.task
            .as_mut()
            .unwrap()
            .placement
            .get_or_insert_default()
            .max_replicas = 1;
        let first = deploy(swarm, &db);
        swarm.drain(first);
        swarm.run_for(3);
        assert_eq!(node_of(swarm, "db.1"), None);
        swarm.run_for(350);
        swarm.set_availability(first, Availability::Active);
        swarm.run_for(SETTLE_SECONDS);
        assert_runs_with_its_data(swarm, "db.1");
        assert_eq!(problems(swarm), [""; 0]);
    });
}

#[test]
fn the_services_own_label_limits_the_wait_during_a_move() {
    with_local_volumes(&WORKERS, |swarm| {
        let first = deploy(
            swarm,
            &spec("db", 1, &["data"], &[("skep.lost-after", "1m")]),
        );
        swarm.drain(first);
        swarm.run_for(1);
        swarm.power_off(first);
        swarm.run_for(50);
        assert_eq!(node_of(swarm, "db.1"), None);
        swarm.run_for(30);
        assert!(node_of(swarm, "db.1").is_some());
        assert_eq!(
            problems(swarm),
            [format!("db has started without volume data on {first}")]
        );
    });
}

#[test]
fn replicas_that_a_drain_has_crowded_spread_again() {
    with_local_volumes(&WORKERS, |swarm| {
        deploy(swarm, &spec("web", 3, &["/srv/uploads"], &[]));
        swarm.drain("w1");
        swarm.run_for(SETTLE_SECONDS);
        swarm.set_availability("w1", Availability::Active);
        change(swarm, "web", force);
        let mut nodes = Vec::from_iter(swarm.running().iter().map(|container| container.node));
        nodes.sort_unstable();
        assert_eq!(nodes, WORKERS);
    });
}

#[test]
fn a_cache_that_every_node_has_does_not_keep_data_from_moving() {
    with_local_volumes(&WORKERS, |swarm| {
        deploy(swarm, &spec("web", 3, &["assets"], &[]));
        let first = deploy(swarm, &spec("db", 1, &["data", "assets:ro"], &[]));
        swarm.drain(first);
        swarm.run_for(SETTLE_SECONDS);
        assert_ne!(node_of(swarm, "db.1"), Some(first));
        assert_runs_with_its_data(swarm, "db.1");
    });
}

#[test]
fn after_a_restore_a_moved_database_waits_for_the_node_that_is_off() {
    with_local_volumes(&WORKERS, |swarm| {
        deploy_on_small_node(swarm, &["data"], &[("skep.lost-after", "never")]);
        let backup = swarm.view();
        swarm.move_service("db", "w2", false).unwrap();
        swarm.run_for(SETTLE_SECONDS);
        swarm.power_off("w2");
        swarm.return_to(&backup, false);
        swarm.run_for(350);
        assert_eq!(node_of(swarm, "db.1"), None);
        swarm.power_on("w2");
        swarm.run_for(SETTLE_SECONDS);
        assert_runs_with_its_data(swarm, "db.1");
        assert_eq!(problems(swarm), [""; 0]);
    });
}

#[test]
fn the_copy_of_a_move_whose_target_died_at_the_end_is_not_data() {
    with_local_volumes(&WORKERS, |swarm| {
        deploy_on_small_node(swarm, &["data"], &[]);
        swarm.move_service("db", "w2", false).unwrap();
        swarm.until(|swarm| node_of(swarm, "db.1").is_none());
        swarm.until(|swarm| swarm.has_volume("w2", "data"));
        // The source cannot tell the managers that the copy is complete.
        swarm.stop_leader();
        swarm.power_off("w1");
        swarm.power_off("w2");
        swarm.elect();
        swarm.power_on("w1");
        swarm.run_for(120);
        swarm.power_on("w2");
        swarm.run_for(SETTLE_SECONDS);
        assert!(
            !problems(swarm)
                .iter()
                .any(|text| text.contains("started without"))
        );
        swarm.move_service("db", "w2", false).unwrap();
        swarm.run_for(SETTLE_SECONDS);
        assert_eq!(node_of(swarm, "db.1"), Some("w2"));
        assert_runs_with_its_data(swarm, "db.1");
        assert_eq!(problems(swarm), [""; 0]);
    });
}

#[test]
fn a_jump_of_the_clock_does_not_end_the_wait_for_a_node() {
    with_local_volumes(&WORKERS, |swarm| {
        let first = deploy(swarm, &spec("db", 1, &["data"], &WAITS_5M));
        swarm.power_off(first);
        swarm.run_for(30);
        swarm.shift_clocks([3600; 3]);
        swarm.set_availability(other_than(first), Availability::Active);
        change(swarm, "db", |spec| scale(spec, 1));
        swarm.run_for(200);
        assert_eq!(node_of(swarm, "db.1"), None);
        swarm.run_for(50);
        assert!(node_of(swarm, "db.1").is_some());
    });
}

#[test]
fn a_task_that_crashes_after_a_refused_constraint_restarts_with_its_data() {
    with_local_volumes(&WORKERS, |swarm| {
        let first = deploy(swarm, &spec("db", 1, &["data"], &[]));
        change(swarm, "db", |spec| constrain(spec, "node.id==none"));
        swarm.power_off(first);
        swarm.power_on(first);
        swarm.run_for(SETTLE_SECONDS);
        assert_runs_with_its_data(swarm, "db.1");
    });
}

#[test]
fn a_task_waits_if_one_of_its_volumes_has_vanished() {
    for lost in ["data", "wal"] {
        with_local_volumes(&WORKERS, |swarm| {
            let first = deploy(swarm, &spec("db", 1, &["data", "wal"], &[]));
            change(swarm, "db", |spec| scale(spec, 0));
            swarm.volumes_of(first).volumes.remove(lost).unwrap();
            swarm.run_for(SETTLE_SECONDS);
            change(swarm, "db", |spec| scale(spec, 1));
            assert_eq!(node_of(swarm, "db.1"), None);
        });
    }
}
