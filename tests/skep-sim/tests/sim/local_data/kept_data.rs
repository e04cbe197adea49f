//! Layouts whose data is easy to lose by a wrong classification.

use skep_objects::swarmkit::node_spec::Availability;

use super::*;
use crate::swarm::{WORKERS, with_local_volumes};

#[test]
fn a_database_that_is_scaled_to_two_and_back() {
    with_local_volumes(&WORKERS, |swarm| {
        let first = deploy(swarm, &spec("db", 1, &["data"], &[]));
        change(swarm, "db", |spec| scale(spec, 2));
        // Its volume is still data, so it waits for a reboot and moves with a drain.
        swarm.power_off(first);
        swarm.run_for(120);
        assert_eq!(node_of(swarm, "db.1"), None);
        swarm.power_on(first);
        swarm.run_for(5);
        swarm.drain(first);
        swarm.run_for(SETTLE_SECONDS);
        change(swarm, "db", |spec| scale(spec, 1));
        change(swarm, "db", force);
        assert_ne!(node_of(swarm, "db.1"), Some(first));
        assert_runs_with_its_data(swarm, "db.1");
    });
}

#[test]
fn two_writers_and_a_reader_of_one_volume_move_together() {
    with_local_volumes(&WORKERS, |swarm| {
        let first = deploy(swarm, &spec("app", 1, &["data"], &[]));
        assert_eq!(deploy(swarm, &spec("worker", 1, &["data"], &[])), first);
        assert_eq!(deploy(swarm, &spec("reader", 1, &["data:ro"], &[])), first);
        swarm.drain(first);
        swarm.run_for(SETTLE_SECONDS);
        for name in ["app", "worker", "reader"] {
            change(swarm, name, force);
        }
        let second = node_of(swarm, "app.1");
        assert_ne!(second, Some(first));
        assert_eq!(
            [node_of(swarm, "worker.1"), node_of(swarm, "reader.1")],
            [second; 2]
        );
        assert_runs_with_its_data(swarm, "app.1");
        assert_runs_with_its_data(swarm, "worker.1");
        assert_eq!(problems(swarm), [""; 0]);
    });
}

#[test]
fn a_reader_does_not_wait_for_a_node_and_returns_to_its_writer() {
    with_local_volumes(&WORKERS, |swarm| {
        let first = deploy(swarm, &spec("app", 1, &["data"], &[]));
        deploy(swarm, &spec("reader", 1, &["data:ro"], &[]));
        swarm.power_off(first);
        swarm.run_for(20);
        assert!(node_of(swarm, "reader.1").is_some());
        swarm.power_on(first);
        swarm.run_for(SETTLE_SECONDS);
        assert_eq!(
            problems(swarm),
            ["The tasks of app and reader do not share volume data"]
        );
        change(swarm, "reader", force);
        assert_eq!(node_of(swarm, "reader.1"), Some(first));
        assert_runs_with_its_data(swarm, "app.1");
    });
}

#[test]
fn three_members_with_one_volume_name_through_rolling_updates() {
    with_local_volumes(&["w1", "w2", "w3", "w4", "w5"], |swarm| {
        deploy(swarm, &spec("etcd", 3, &["data"], &[]));
        for _ in 0..3 {
            change(swarm, "etcd", force);
        }
        for slot in ["etcd.1", "etcd.2", "etcd.3"] {
            assert_eq!(containers(swarm, slot).len(), 4);
            assert_runs_with_its_data(swarm, slot);
        }
    });
}

#[test]
fn a_database_on_a_bind_mount_leaves_only_after_three_failed_starts() {
    with_local_volumes(&WORKERS, |swarm| {
        let first = deploy(swarm, &spec("db", 1, &["/srv/db"], &[]));
        for _ in 0..4 {
            swarm.power_off(first);
            swarm.run_for(1);
            swarm.power_on(first);
            swarm.run_for(60);
            assert_eq!(node_of(swarm, "db.1"), Some(first));
        }
        swarm.set_broken(first, true);
        let before = containers(swarm, "db.1").len();
        change(swarm, "db", force);
        let nodes = Vec::from_iter(
            containers(swarm, "db.1")[before..]
                .iter()
                .map(|container| container.node),
        );
        assert_eq!(nodes[..3], [first; 3]);
        assert!(nodes.len() == 4 && nodes[3] != first, "{nodes:?}");
        assert_eq!(
            problems(swarm),
            [format!(
                "db has started without directory /srv/db on {first}"
            )]
        );
    });
}

#[test]
fn a_program_that_fails_everywhere_ends_up_on_its_own_node() {
    with_local_volumes(&WORKERS, |swarm| {
        let first = deploy(swarm, &spec("db", 1, &["/srv/db"], &[]));
        let crash = |spec: &mut ServiceSpec| container_of(spec).args = vec!["1".into(), "1".into()];
        change(swarm, "db", crash);
        swarm.run_for(100);
        change(swarm, "db", |spec| container_of(spec).args.clear());
        assert_eq!(node_of(swarm, "db.1"), Some(first));
        assert_eq!(problems(swarm), [""; 0]);
    });
}

#[test]
fn a_drain_that_is_followed_by_a_reboot() {
    for seconds_before_reboot in [1, 5, 6, 8] {
        with_local_volumes(&WORKERS, |swarm| {
            let first = deploy(swarm, &spec("db", 1, &["data"], &[]));
            swarm.drain(first);
            swarm.run_for(seconds_before_reboot);
            swarm.power_off(first);
            swarm.run_for(350);
            swarm.power_on(first);
            swarm.run_for(2 * SETTLE_SECONDS);
            assert_runs_with_its_data(swarm, "db.1");
            swarm.set_availability(first, Availability::Active);
            swarm.run_for(SETTLE_SECONDS);
            assert_ne!(node_of(swarm, "db.1"), Some(first));
            assert_eq!(problems(swarm), [""; 0]);
        });
    }
}

#[test]
fn only_removing_the_volume_gives_a_fresh_start() {
    with_local_volumes(&WORKERS, |swarm| {
        let db = spec("db", 1, &["data"], &[("skep.lost-after", "never")]);
        let first = deploy(swarm, &db);
        swarm.remove_service("db");
        swarm.run_for(5);
        assert_eq!(deploy(swarm, &db), first);
        assert_runs_with_its_data(swarm, "db.1");
        swarm.remove_service("db");
        swarm.run_for(5);
        swarm.volumes_of(first).remove("data").unwrap();
        swarm.run_for(1);
        deploy(swarm, &db);
        assert_eq!(
            containers(swarm, "db.1").pop().unwrap().found["data"].origin,
            ""
        );
        assert_eq!(problems(swarm), [""; 0]);
    });
}
