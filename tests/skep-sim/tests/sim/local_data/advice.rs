//! Each problem ends by each command that it advises. The commands are taken from the problem's text.

use skep_objects::swarmkit::node_spec::Availability;

use super::*;
use crate::swarm::{WORKERS, with_local_volumes};

const NEVER: [(&str, &str); 1] = [("skep.lost-after", "never")];

/// `cause` returns the node that stands for `NODE`. The only problem has to contain `text`, and advise `count` moves.
fn check_moves(text: &str, count: usize, cause: impl Fn(&mut Swarm) -> &'static str) {
    for index in 0..count {
        with_local_volumes(&WORKERS, |swarm| {
            let node = cause(swarm);
            let [problem] = swarm.data_problems().try_into().unwrap();
            assert!(problem.text.contains(text), "{problem:?}");
            let moves = advised_moves(&problem.advice);
            assert_eq!(moves.len(), count, "{problem:?}");
            run_advice(swarm, &moves[index], node).unwrap();
            assert_resolved(swarm);
        });
    }
}

#[track_caller]
fn assert_resolved(swarm: &mut Swarm) {
    swarm.run_for(SETTLE_SECONDS);
    assert_eq!(problems(swarm), [""; 0]);
    assert!(node_of(swarm, "db.1").is_some());
}

/// Returns the node and what the volume held.
fn vanish(swarm: &mut Swarm, labels: &[(&str, &str)]) -> (&'static str, crate::swarm::Files) {
    let node = deploy(swarm, &spec("db", 1, &["data"], labels));
    swarm.power_off(node);
    swarm.run_for(20);
    let files = swarm.volumes_of(node).volumes.remove("data").unwrap();
    swarm.power_on(node);
    swarm.run_for(SETTLE_SECONDS);
    assert_eq!(node_of(swarm, "db.1"), None);
    (node, files)
}

#[test]
fn a_start_without_data() {
    check_moves("started without volume data", 2, |swarm| {
        let first = deploy(swarm, &spec("db", 1, &["data"], &WAITS_5M));
        swarm.power_off(first);
        swarm.run_for(350);
        swarm.power_on(first);
        swarm.run_for(5);
        first
    });
}

#[test]
fn a_vanished_volume() {
    check_moves("has vanished", 1, |swarm| vanish(swarm, &NEVER).0);
    for is_restored_elsewhere in [false, true] {
        with_local_volumes(&WORKERS, |swarm| {
            let (node, files) = vanish(swarm, &NEVER);
            assert!(
                swarm.data_problems()[0]
                    .advice
                    .contains("`skep volume restore data REPOSITORY`")
            );
            let target = if is_restored_elsewhere {
                other_than(node)
            } else {
                node
            };
            let now = swarm.now();
            swarm.volumes_of(target).restore("data", files, now);
            assert_resolved(swarm);
            assert_runs_with_its_data(swarm, "db.1");
        });
    }
}

#[test]
fn a_vanished_volume_whose_name_a_second_replica_has_used() {
    check_moves("has vanished", 1, |swarm| {
        let (node, _) = vanish(swarm, &NEVER);
        change(swarm, "db", |spec| scale(spec, 2));
        change(swarm, "db", |spec| scale(spec, 1));
        assert_eq!(node_of(swarm, "db.1"), None);
        node
    });
}

#[test]
fn a_restore_that_has_forgotten_a_move_without_a_copy() {
    for (index, keeps_newer) in [true, false].into_iter().enumerate() {
        with_local_volumes(&WORKERS, |swarm| {
            let first = deploy(swarm, &spec("db", 1, &["data"], &[]));
            let backup = swarm.view();
            swarm.move_service("db", other_than(first), true).unwrap();
            swarm.run_for(SETTLE_SECONDS);
            // A later change of the old copy proves nothing.
            let now = swarm.now();
            swarm
                .volumes_of(first)
                .volumes
                .get_mut("data")
                .unwrap()
                .write("", now);
            swarm.return_to(&backup, false);
            swarm.run_for(350);
            assert_eq!(containers(swarm, "db.1").len(), 2);
            assert_eq!(problems(swarm), [""; 0]);
            assert!(swarm.move_service("db", "w2", false).is_err());
            assert!(swarm.claimed_volumes(other_than(first)).contains("data"));
            let [reason] = reasons(swarm, "db").try_into().unwrap();
            run_advice(swarm, &advised_moves(&reason)[index], "").unwrap();
            let all = containers(swarm, "db.1");
            assert!(continues(all[usize::from(keeps_newer)], all[2]));
        });
    }
}

#[test]
fn a_copy_on_a_node_that_was_off_during_a_restore() {
    check_moves("started without volume data", 2, |swarm| {
        let other = other_than(deploy(swarm, &spec("db", 1, &["data"], &WAITS_5M)));
        let backup = swarm.view();
        swarm.move_service("db", other, true).unwrap();
        swarm.run_for(SETTLE_SECONDS);
        swarm.power_off(other);
        swarm.return_to(&backup, false);
        swarm.run_for(2 * SETTLE_SECONDS);
        swarm.power_on(other);
        swarm.run_for(SETTLE_SECONDS);
        other
    });
}

#[test]
fn a_start_after_the_wait_for_a_vanished_volume() {
    check_moves("started without volume data", 1, |swarm| {
        let (node, _) = vanish(swarm, &WAITS_5M);
        swarm.run_for(300);
        node
    });
}

#[test]
fn a_deployment_that_replaces_a_volume() {
    let rename = |name: &'static str| {
        move |spec: &mut ServiceSpec| container_of(spec).mounts[0].source = name.into()
    };
    let cause = |swarm: &mut Swarm| {
        let node = deploy(swarm, &spec("db", 1, &["data"], &[]));
        change(swarm, "db", rename("pg"));
        node
    };
    check_moves("started without volume data", 1, cause);
    with_local_volumes(&WORKERS, |swarm| {
        cause(swarm);
        assert!(
            swarm.data_problems()[0]
                .advice
                .starts_with("mount data again")
        );
        change(swarm, "db", rename("data"));
        assert_resolved(swarm);
        let all = containers(swarm, "db.1");
        assert!(continues(all[0], all[2]));
    });
}

#[test]
fn a_drain_of_fixed_data() {
    let cause = |swarm: &mut Swarm| {
        let first = deploy(swarm, &spec("db", 1, &["/srv/db"], &NEVER));
        swarm.drain(first);
        swarm.run_for(SETTLE_SECONDS);
        assert_eq!(node_of(swarm, "db.1"), Some(first));
        first
    };
    check_moves("is still on", 1, |swarm| other_than(cause(swarm)));
    with_local_volumes(&WORKERS, |swarm| {
        let first = cause(swarm);
        assert!(
            swarm.data_problems()[0]
                .advice
                .contains("undoing the drain")
        );
        swarm.set_availability(first, Availability::Active);
        assert_resolved(swarm);
    });
}

#[test]
fn a_requested_move_that_keeps_failing() {
    check_moves("is still on", 2, |swarm| {
        let first = deploy(swarm, &spec("db", 1, &["data"], &[]));
        let target = other_than(first);
        swarm.set_reachable(target, true, false);
        swarm.move_service("db", target, false).unwrap();
        swarm.run_for(SETTLE_SECONDS);
        swarm.set_reachable(target, true, true);
        target
    });
}

#[test]
fn services_that_do_not_share_their_volume() {
    with_local_volumes(&WORKERS, |swarm| {
        let first = deploy(swarm, &spec("app", 1, &["data"], &[]));
        let mut db = spec("db", 1, &["data"], &[]);
        constrain(&mut db, &format!("node.id!={first}"));
        let second = deploy(swarm, &db);
        let [problem] = swarm.data_problems().try_into().unwrap();
        let [mut words] = advised_moves(&problem.advice).try_into().unwrap();
        words[1] = words[1].replace("SERVICE", "app");
        run_advice(swarm, &words, second).unwrap();
        assert_resolved(swarm);
    });
}

#[test]
fn a_stray_volume() {
    with_local_volumes(&WORKERS, |swarm| {
        let other = other_than(deploy(swarm, &spec("db", 1, &["data"], &[])));
        let now = swarm.now();
        swarm
            .volumes_of(other)
            .restore("data", Default::default(), now);
        swarm.run_for(1);
        assert!(
            swarm.data_problems()[0]
                .advice
                .contains(&format!("Removing the volume on {other}"))
        );
        swarm.volumes_of(other).remove("data");
        assert_resolved(swarm);
    });
}

#[test]
fn a_task_that_waits_for_a_drained_node_that_is_down() {
    with_local_volumes(&WORKERS, |swarm| {
        let first = deploy(swarm, &spec("db", 1, &["data"], &[]));
        swarm.drain(first);
        swarm.run_for(1);
        swarm.power_off(first);
        swarm.run_for(SETTLE_SECONDS);
        let [reason] = reasons(swarm, "db").try_into().unwrap();
        run_advice(swarm, &advised_moves(&reason)[0], other_than(first)).unwrap();
        assert!(node_of(swarm, "db.1").is_some());
    });
}
