//! A task runs where its data is, or its start without the data is recorded.

use skep_manager::local_data::{Claim, PathSearch};
use skep_objects::swarmkit::node_spec::Availability;
use skep_objects::swarmkit::node_status::State::{Down, Ready};
use skep_objects::swarmkit::{
    PortConfig, TaskState, port_config::PublishMode, update_config::UpdateOrder,
};
use skep_objects::{DATA_LABEL, LOST_AFTER_LABEL};

use super::*;

/// All nodes answer, and only this one has the path.
fn answer_search(sim: &mut Sim, has_it: &str) {
    let mut search = PathSearch::all(&sim.view()).next().unwrap().unwrap();
    search.pending.clear();
    search.answers = NODES
        .map(|it| (it.into(), (it == has_it).then(|| content(1))))
        .into();
    sim.write(|tx| search.put(tx));
    sim.settle();
}

#[test]
fn each_slot_returns_to_its_node_after_a_stop_and_a_new_deployment() {
    for source in ["data", "data-{{.Task.Slot}}"] {
        let mut sim = swarm();
        create(&mut sim, "db", source, |it| scale(it, 2));
        let before = located(&sim);
        add_load(&mut sim, &before[0].node_id);
        let changes: [fn(&mut ServiceSpec); 3] = [force, |it| scale(it, 0), |it| scale(it, 2)];
        for change in changes {
            sim.update_service("db", change);
            sim.advance(MINUTE);
        }
        sim.write(|tx| tx.remove_service("db"));
        sim.advance(MINUTE);
        create(&mut sim, "db", source, |it| scale(it, 2));
        assert_eq!((located(&sim), sim.count_running("db")), (before, 2));
    }
}

#[test]
fn a_leader_learns_the_nodes_from_the_tasks_of_an_older_one() {
    let mut sim = database(|_| ());
    report_volume(&sim, "n2", 2);
    let claim = Claim::all(&sim.view()).next().unwrap().unwrap();
    sim.write(|tx| claim.remove(tx));
    sim.change_leader();
    sim.update_service("db", force);
    sim.advance(MINUTE);
    assert_eq!(
        (&*nodes(&sim, "db"), located(&sim)[0].left_on.len()),
        ("n1", 0)
    );
}

#[test]
fn of_several_existing_volumes_the_newest_is_used_and_the_others_are_reported() {
    let mut sim = swarm();
    report_volume(&sim, "n1", 1);
    report_volume(&sim, "n3", 2);
    create(&mut sim, "db", "data", |_| ());
    assert_eq!(nodes(&sim, "db"), "n3");
    assert_eq!(located(&sim)[0].left_on, ["n1"]);
}

#[test]
fn a_cache_and_a_volume_on_a_file_server_are_placed_as_in_docker() {
    for is_remote in [false, true] {
        let mut sim = swarm();
        let volume = NodeVolume {
            is_awaited: false,
            volume: "data".into(),
            node: "n1".into(),
            content: Content {
                is_remote,
                ..content(1)
            },
        };
        sim.write(|tx| volume.put(tx));
        create(&mut sim, "db", "data", |it| {
            label(it, LOST_AFTER_LABEL, if is_remote { "" } else { "0s" })
        });
        let first = nodes(&sim, "db");
        sim.set_availability(&first, Availability::Drain);
        sim.settle();
        assert_ne!(nodes(&sim, "db"), first);
        assert_eq!((sim.count_running("db"), located(&sim)), (1, vec![]));
    }
}

#[test]
fn a_start_without_the_data_is_recorded_until_an_operator_chooses() {
    for returns in [true, false] {
        let mut sim = database(|spec| label(spec, LOST_AFTER_LABEL, "5m"));
        sim.set_node_state("n1", Down);
        sim.advance(6 * MINUTE);
        sim.set_node_state("n1", Ready);
        sim.update_service("db", force);
        sim.advance(MINUTE);
        assert_eq!(located(&sim)[0].left_on, ["n1"]);
        // The empty volume would take the place of the real one.
        assert!(
            request(&sim, "n1", false)
                .unwrap_err()
                .contains("has started without")
        );
        let chosen = if returns {
            "n1".into()
        } else {
            nodes(&sim, "db")
        };
        request(&sim, &chosen, true).unwrap();
        sim.advance(MINUTE);
        assert_eq!(
            (nodes(&sim, "db"), located(&sim)[0].left_on.len()),
            (chosen, 0)
        );
    }
}

#[test]
fn never_outlasts_a_drain_and_a_removal_until_the_host_joins_again() {
    let mut sim = database(|it| label(it, LOST_AFTER_LABEL, "never"));
    sim.set_node_state("n1", Down);
    sim.advance(3 * 24 * 60 * MINUTE);
    sim.set_availability("n1", Availability::Drain);
    sim.advance(MINUTE);
    sim.write(|tx| tx.remove_node("n1"));
    sim.advance(10 * MINUTE);
    let status = sim.live("db")[0].status.clone().unwrap();
    assert!(
        status
            .err
            .starts_with("waiting for n1, which has volume data"),
        "{status:?}"
    );
    let mut again = crate::loops::sim::node("n1");
    again.id = "n4".into();
    sim.write(|tx| tx.create_node(again));
    report_volume(&sim, "n4", 1);
    sim.settle();
    assert_eq!(
        (&*nodes(&sim, "db"), located(&sim)[0].left_on.len()),
        ("n4", 0)
    );
}

#[test]
fn a_node_that_rejects_the_first_task_does_not_get_the_slot() {
    let mut sim = swarm();
    sim.silent = NODES.map(String::from).into();
    create(&mut sim, "db", "data", |_| ());
    let first = sim.live("db")[0].clone();
    report_volume(&sim, &first.node_id, 1);
    add_load(&mut sim, &first.node_id);
    sim.write(|tx| {
        tx.edit_task(&first.id, |it| {
            let status = it.status.get_or_insert_default();
            status.set_state(TaskState::Failed);
            status.err = "starting container failed: no such device".into();
        })
    });
    sim.silent.clear();
    sim.advance(MINUTE);
    assert_ne!(first.node_id, *nodes(&sim, "db"));
    assert_eq!(
        (sim.count_running("db"), located(&sim)[0].left_on.len()),
        (1, 0)
    );
}

fn start_first(spec: &mut ServiceSpec, readonly: bool) {
    spec.update
        .get_or_insert_default()
        .set_order(UpdateOrder::StartFirst);
    let task = spec.task.as_mut().unwrap();
    task.container_spec_mut().unwrap().mounts[0].readonly = readonly;
}

#[test]
fn data_with_a_single_writer_is_recognised() {
    for (source, replicas, readonly, expected) in [
        ("data", 1, false, true),
        // Not before it has been written to.
        ("/srv/data", 1, false, false),
        ("data-{{.Task.Slot}}", 2, false, true),
        ("data", 2, false, false),
        ("data", 1, true, false),
        ("/var/run/docker.sock", 1, false, false),
    ] {
        let mut sim = swarm();
        create(&mut sim, "db", source, |it| {
            start_first(it, readonly);
            scale(it, replicas);
        });
        let view = sim.view();
        let found = local_data::single_writer_source(&view, view.service("db").unwrap());
        assert_eq!(found.is_some(), expected, "{source} {replicas} {readonly}");
    }
}

#[test]
fn start_first_stops_first_if_both_tasks_do_not_fit_on_the_node() {
    let mut sim = database(|spec| {
        start_first(spec, false);
        let mut port = PortConfig {
            target_port: 1,
            published_port: 1,
            ..PortConfig::default()
        };
        port.set_publish_mode(PublishMode::Host);
        spec.endpoint.get_or_insert_default().ports.push(port);
    });
    let before = sim.live_ids("db");
    sim.update_service("db", force);
    sim.advance(MINUTE);
    assert!(sim.live_ids("db").is_disjoint(&before));
    assert_eq!(nodes(&sim, "db"), "n1");
}

#[test]
fn a_listed_directory_holds_all_its_users_through_a_drain() {
    let mut sim = swarm();
    for (name, replicas) in [("db", 1), ("web", 2)] {
        create(&mut sim, name, "/srv/data", |it| {
            label(it, DATA_LABEL, "/srv/data");
            scale(it, replicas);
        });
    }
    assert_eq!(nodes(&sim, "db"), "");
    answer_search(&mut sim, "n3");
    sim.set_availability("n3", Availability::Drain);
    sim.advance(10 * MINUTE);
    assert_eq!([nodes(&sim, "db"), nodes(&sim, "web")], ["n3"; 2]);
    assert!(located(&sim)[0].move_status.contains("is never copied"));
}

#[test]
fn a_bind_mount_prefers_its_node_and_is_not_created_on_another() {
    let mut sim = swarm();
    add_load(&mut sim, "n3");
    create(&mut sim, "db", "/srv/data", |_| ());
    answer_search(&mut sim, "n3");
    sim.update_service("db", force);
    sim.advance(MINUTE);
    assert_eq!(nodes(&sim, "db"), "n3");
    sim.set_availability("n3", Availability::Drain);
    sim.settle();
    let spec = sim.live("db")[0].spec.clone().unwrap();
    assert!(
        !spec.container_spec().unwrap().mounts[0]
            .bind_options
            .as_ref()
            .unwrap()
            .createmountpoint
    );
}

#[test]
fn a_task_does_not_start_while_the_previous_one_stops() {
    let mut sim = database(|_| ());
    sim.silent.insert("n1".into());
    for replicas in [0, 1] {
        sim.update_service("db", |it| scale(it, replicas));
        sim.settle();
    }
    assert_eq!(sim.live("db")[0].observed_state(), TaskState::Pending);
    sim.silent.clear();
    sim.settle();
    assert_eq!(nodes(&sim, "db"), "n1");
}

#[test]
fn a_volume_that_is_named_after_its_node_is_not_left_behind() {
    let mut sim = swarm();
    create(&mut sim, "db", "data-{{.Node.Hostname}}", |_| ());
    let first = nodes(&sim, "db");
    sim.set_availability(&first, Availability::Drain);
    sim.advance(MINUTE);
    assert_ne!(nodes(&sim, "db"), first);
    assert_eq!(located(&sim), []);
}

#[test]
fn a_group_leaves_a_lost_node_for_one_that_suits_all_whichever_task_is_placed_first() {
    // The constraints of the two members. Only n3 meets both, although n2 has less load.
    let cases = [
        (Some("node.id!=n2"), None),
        (None, Some("node.id!=n2")),
        (Some("node.id!=n2"), Some("node.id!=n9")),
        (Some("node.id!=n9"), Some("node.id!=n2")),
    ];
    for (of_db, of_web) in cases {
        let member = |constraint: Option<&'static str>| {
            move |spec: &mut ServiceSpec| {
                label(spec, DATA_LABEL, "data");
                label(spec, LOST_AFTER_LABEL, "5m");
                if let Some(constraint) = constraint {
                    constrain(spec, constraint);
                }
            }
        };
        let mut sim = database(member(of_db));
        create(&mut sim, "web", "data", member(of_web));
        add_load(&mut sim, "n3");
        sim.set_node_state("n1", Down);
        sim.advance(6 * MINUTE);
        let placed = [nodes(&sim, "db"), nodes(&sim, "web")];
        assert_eq!(placed, ["n3"; 2], "db: {of_db:?}, web: {of_web:?}");
    }
}
