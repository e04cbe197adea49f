//! Replicated volumes: placement and failover. The fixture checks after each step that no volume has two primaries.

use skep_lease::{DRIVER, ReplicaSet, VolumeRecord as _};
use skep_manager::support::Feasibility;
use skep_objects::swarmkit::{
    Driver, Mount, PortConfig, ServiceSpec, mount, port_config::PublishMode,
};

use crate::swarm::{Swarm, container_of, service, simulate, with_elections};

fn replica_sets(swarm: &Swarm) -> Vec<ReplicaSet> {
    let view = swarm.view();
    view.volumes()
        .map(|it| ReplicaSet::of(it).unwrap().unwrap())
        .collect()
}

/// A service whose volumes are each stored on two nodes.
fn database(volumes: &[&str]) -> ServiceSpec {
    let mut spec = service("db", &[]);
    for name in volumes {
        let mut mount = Mount {
            r#type: mount::Type::Volume.into(),
            source: name.to_string(),
            target: format!("/{name}"),
            ..Mount::default()
        };
        mount.volume_options.get_or_insert_default().driver_config = Some(Driver {
            name: DRIVER.to_owned(),
            options: [
                ("copies".into(), "2".into()),
                ("sync".into(), "false".into()),
            ]
            .into(),
        });
        container_of(&mut spec).mounts.push(mount);
    }
    spec
}

/// Returns the primary and the standby.
fn deploy(swarm: &mut Swarm, volumes: &[&str]) -> (String, String) {
    swarm.create(&database(volumes));
    await_standby(swarm)
}

/// Waits until all volumes are on the same two nodes, and returns the primary and the standby.
#[track_caller]
fn await_standby(swarm: &mut Swarm) -> (String, String) {
    swarm.until(|swarm| {
        let sets = replica_sets(swarm);
        sets[0].standby().is_some()
            && sets
                .iter()
                .all(|it| it.members.len() == 2 && it.standby() == sets[0].standby())
    });
    let lease = replica_sets(swarm).remove(0).lease.unwrap();
    (lease.primary, lease.standby.unwrap())
}

/// Checks that containers ran on these nodes, one after the other, and that the last one still runs.
#[track_caller]
fn check_nodes(swarm: &Swarm, nodes: &[&str]) {
    let all = swarm.containers();
    assert_eq!(all.iter().map(|it| it.node).collect::<Vec<_>>(), nodes);
    assert!(all.is_sorted_by(|a, b| a.ended_before(b)));
    assert_eq!(swarm.running().len(), 1);
}

#[test]
fn the_volumes_of_a_task_are_placed_on_its_node_and_one_other() {
    with_elections(|swarm| {
        swarm.begin_elections();
        let (primary, _) = deploy(swarm, &["data", "wal"]);
        check_nodes(swarm, &[&primary]);
    });
}

#[test]
fn the_volumes_of_a_lost_primary_fail_over_in_one_write() {
    with_elections(|swarm| {
        let (primary, standby) = deploy(swarm, &["data", "wal"]);
        swarm.begin_elections();
        swarm.set_reachable(&primary, false, false);
        swarm.until(|swarm| {
            let sets = replica_sets(swarm);
            assert_eq!(sets[0].primary(), sets[1].primary());
            swarm.containers().len() == 2
        });
        check_nodes(swarm, &[&primary, &standby]);
    });
}

#[test]
fn a_primary_that_returns_after_a_failover_becomes_the_standby() {
    with_elections(|swarm| {
        let (old, new) = deploy(swarm, &["data"]);
        swarm.set_reachable(&old, false, false);
        swarm.until(|it| it.containers().len() == 2);
        swarm.begin_elections();
        swarm.set_reachable(&old, true, true);
        assert_eq!(await_standby(swarm), (new.clone(), old.clone()));
        check_nodes(swarm, &[&old, &new]);
    });
}

#[test]
fn a_primary_that_is_down_but_reaches_its_standby_stays_the_only_writer() {
    with_elections(|swarm| {
        let (primary, _) = deploy(swarm, &["data"]);
        swarm.begin_elections();
        swarm.set_reachable(&primary, false, true);
        swarm.run_for(20);
        check_nodes(swarm, &[&primary]);
    });
}

#[test]
fn a_new_leader_does_not_fail_over_from_a_primary_that_is_reconnecting() {
    simulate(None, |swarm| {
        let (primary, _) = deploy(swarm, &["data"]);
        swarm.run_for(1);
        swarm.stop_leader();
        swarm.set_reachable(&primary, false, false);
        swarm.run_for(7);
        swarm.elect();
        swarm.run_for(2);
        swarm.set_reachable(&primary, true, true);
        swarm.until(|it| it.containers().len() == 2);
        assert_eq!(replica_sets(swarm)[0].failover, None);
        check_nodes(swarm, &[&primary, &primary]);
    });
}

#[test]
fn a_drained_primary_hands_the_volume_over_without_a_failover() {
    with_elections(|swarm| {
        let (primary, standby) = deploy(swarm, &["data"]);
        swarm.begin_elections();
        swarm.drain(&primary);
        swarm.until(|it| it.containers().len() == 2);
        assert_eq!(replica_sets(swarm)[0].failover, None);
        check_nodes(swarm, &[&primary, &standby]);
    });
}

#[test]
fn a_lost_replica_is_replaced_after_five_minutes() {
    simulate(None, |swarm| {
        let (primary, lost) = deploy(swarm, &["data"]);
        swarm.set_reachable(&lost, false, false);
        swarm.run_for(5);
        swarm.elect();
        swarm.run_for(290);
        assert_eq!(replica_sets(swarm)[0].members.len(), 2);
        swarm.run_for(20);
        let set = replica_sets(swarm).remove(0);
        assert!(set.standby().is_some() && !set.has(&lost), "{set:?}");
        check_nodes(swarm, &[&primary]);
    });
}

#[test]
fn a_volume_does_not_fail_over_while_its_task_gets_no_other_node() {
    let with_host_port = |mut spec: ServiceSpec| {
        spec.endpoint
            .get_or_insert_default()
            .ports
            .push(PortConfig {
                target_port: 5432,
                published_port: 5432,
                publish_mode: PublishMode::Host.into(),
                ..PortConfig::default()
            });
        spec
    };
    simulate(None, |swarm| {
        swarm.create(&with_host_port(database(&["data"])));
        let (primary, _) = await_standby(swarm);
        let obstacle = |swarm: &Swarm| {
            let (view, service) = (swarm.view(), swarm.inspect());
            Feasibility::of(&view, &service).obstacle(view.nodes().filter(|it| it.id != primary))
        };
        assert_eq!(obstacle(swarm), None);
        for name in ["one", "two"] {
            let mut other = with_host_port(service("other", &[]));
            other.annotations.as_mut().unwrap().name = name.to_owned();
            swarm.create(&other);
        }
        swarm.until(|it| it.running().len() == 3);
        assert!(
            obstacle(swarm)
                .unwrap()
                .contains("port already in use on 2 nodes")
        );

        swarm.set_reachable(&primary, false, false);
        swarm.run_for(25);
        assert_eq!(swarm.running().len(), 2);
        swarm.set_reachable(&primary, true, true);
        swarm.until(|it| it.running().len() == 3);
        assert_eq!(replica_sets(swarm)[0].failover, None);
    });
}

#[test]
fn a_task_leaves_a_primary_that_keeps_rejecting_it() {
    simulate(None, |swarm| {
        let (primary, standby) = deploy(swarm, &["data"]);
        swarm.reject_tasks_on(&standby);
        swarm.drain(&primary);
        swarm.until(|it| it.containers().len() == 2);
        assert_eq!(replica_sets(swarm)[0].failover, None);
    });
}

#[test]
fn a_command_that_keeps_failing_does_not_move_its_volume() {
    simulate(None, |swarm| {
        let mut spec = database(&["data"]);
        container_of(&mut spec).args = vec!["1".into(), "1".into()];
        swarm.create(&spec);
        swarm.until(|it| it.containers().len() == 8);
        let all = swarm.containers();
        assert!(all.iter().all(|it| it.node == all[0].node));
    });
}

#[test]
fn a_hook_that_cannot_have_the_volume_is_refused() {
    simulate(None, |swarm| {
        let (primary, _) = deploy(swarm, &["data"]);
        let mut spec = database(&["data"]);
        spec.annotations = service("db", &[(skep_objects::PRE_DEPLOY_LABEL, "1 0")]).annotations;
        let refused = swarm.try_update(&swarm.inspect(), &spec).unwrap_err();
        assert!(
            refused.message().contains("cannot mount the volume data"),
            "{refused}"
        );
        swarm.run_for(5);
        check_nodes(swarm, &[&primary]);
    });
}
