//! What protects the data of a service without labels.

use skep_manager::local_data::refuse_empty_source;
use skep_objects::swarmkit::UpdateConfig;
use skep_objects::swarmkit::update_config::UpdateOrder;
use skep_objects::volume_moves::PathFinding;

use super::*;
use crate::swarm::{WORKERS, with_local_volumes};

#[test]
fn a_task_waits_for_its_data_also_if_the_node_is_drained() {
    with_local_volumes(&WORKERS, |swarm| {
        let node = deploy(swarm, &spec("db", 1, &["data"], &[]));
        swarm.power_off(node);
        swarm.run_for(350);
        swarm.drain(node);
        swarm.run_for(350);
        assert_eq!(containers(swarm, "db.1").len(), 1);
        let reason = reasons(swarm, "db").concat();
        assert!(reason.contains("move --no-copy db"), "{reason}");
        swarm.power_on(node);
        swarm.run_for(3 * SETTLE_SECONDS);
        assert_runs_with_its_data(swarm, "db.1");
    });
}

#[test]
fn after_a_restore_a_task_waits_for_a_node_that_may_have_newer_data() {
    with_local_volumes(&WORKERS, |swarm| {
        let first = deploy(swarm, &spec("db", 1, &["data"], &[]));
        let backup = swarm.view();
        let second = WORKERS.into_iter().find(|node| *node != first).unwrap();
        swarm.move_service("db", second, true).unwrap();
        swarm.run_for(SETTLE_SECONDS);
        swarm.power_off(second);
        swarm.return_to(&backup, false);
        swarm.run_for(350);
        assert_eq!(node_of(swarm, "db.1"), None);
        let reason = reasons(swarm, "db").concat();
        assert!(reason.contains("may have a newer volume data"), "{reason}");
        swarm.move_service("db", first, true).unwrap();
        swarm.run_for(SETTLE_SECONDS);
        assert_eq!(node_of(swarm, "db.1"), Some(first));
    });
}

#[test]
fn a_restore_that_the_task_has_outlasted_delays_no_later_start() {
    with_local_volumes(&WORKERS, |swarm| {
        let node = deploy(swarm, &spec("db", 1, &["data"], &[]));
        let backup = swarm.view();
        swarm.return_to(&backup, false);
        // The leader confirms claims every ten minutes.
        (0..2).for_each(|_| swarm.run_for(350));
        let other = WORKERS.into_iter().find(|other| *other != node).unwrap();
        swarm.power_off(other);
        swarm.power_off(node);
        swarm.run_for(SETTLE_SECONDS);
        swarm.power_on(node);
        swarm.run_for(SETTLE_SECONDS);
        assert_runs_with_its_data(swarm, "db.1");
    });
}

#[test]
fn start_first_gives_data_a_second_writer_only_with_the_label() {
    let overlap = [("skep.data.overlap", "true")];
    for (mount, labels, overlaps) in [
        ("data", &[][..], false),
        ("/srv/db", &[], false),
        ("/srv/web", &[], true),
        ("/srv/web:ro", &[], true),
        ("data", &overlap, true),
    ] {
        with_local_volumes(&WORKERS, |swarm| {
            for node in WORKERS {
                swarm.volumes_of(node).path_findings = [("/srv/db", PathFinding::Written)].into();
            }
            let mut db = spec("db", 1, &[mount], labels);
            db.update = Some(UpdateConfig {
                order: UpdateOrder::StartFirst.into(),
                ..UpdateConfig::default()
            });
            deploy(swarm, &db);
            change(swarm, "db", force);
            let [old, new] = containers(swarm, "db.1")[..] else {
                panic!("{mount}: the task was not replaced once");
            };
            assert_eq!(new.started < old.ended.unwrap(), overlaps, "{mount}");
        });
    }
}

#[test]
fn only_a_written_path_of_one_host_holds_its_task() {
    for (finding, labels, waits) in [
        (Some(PathFinding::Written), &[][..], true),
        (Some(PathFinding::Written), &[("skep.data", "")], false),
        (Some(PathFinding::Shared), &[], false),
        (None, &[], false),
    ] {
        with_local_volumes(&WORKERS, |swarm| {
            for node in WORKERS {
                swarm
                    .volumes_of(node)
                    .path_findings
                    .extend(finding.map(|it| ("/srv/db", it)));
            }
            let node = deploy(swarm, &spec("db", 1, &["/srv/db"], labels));
            swarm.power_off(node);
            swarm.run_for(350);
            assert_eq!(
                containers(swarm, "db.1").len() == 1,
                waits,
                "{finding:?} {labels:?}"
            );
        });
    }
}

#[test]
fn data_is_replaced_only_by_a_source_with_files_or_with_the_label() {
    with_local_volumes(&WORKERS, |swarm| {
        deploy(swarm, &spec("other", 1, &["filled"], &[]));
        deploy(swarm, &spec("db", 1, &["data", "/srv/logs"], &[]));
        let leave = [("skep.data.leave", "data")];
        for (mounts, labels, is_refused) in [
            (&["new", "/srv/logs"][..], &[][..], true),
            (&["/srv/db", "/srv/logs"], &[], true),
            (&["", "/srv/logs"], &[], true),
            (&["new", "/srv/logs"], &leave, false),
            (&["filled", "/srv/logs"], &[], false),
            (&["data", "/srv/other-logs"], &[], false),
            (&[], &[], false),
        ] {
            let refusal = refuse_empty_source(&swarm.view(), &spec("db", 1, mounts, labels));
            assert_eq!(refusal.is_err(), is_refused, "{mounts:?}");
        }
    });
}
