//! Every task that waits for data is released by the command that it prints, and no update stops a task only to wait.

use skep_manager::local_data::Replacement;
use skep_objects::recovery::LostNode;
use skep_objects::swarmkit::UpdateConfig;
use skep_objects::swarmkit::node_spec::Availability;
use skep_objects::swarmkit::update_config::FailureAction;
use skep_store::records::NamedRecord as _;

use super::*;
use crate::swarm::{Files, WORKERS, with_local_volumes};

const NEVER: (&str, &str) = ("skep.lost-after", "never");
const SHARED: (&str, &str) = ("skep.data", "data");

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Loss {
    Down,
    DownAndDrained,
    DownDuringMove,
    Removed,
    Replaced,
    Vanished,
    VanishedAndPaused,
}

/// Another service with the volume `data`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Sharer {
    Absent,
    Free,
    PinnedToLostNode,
}

/// Returns what the volume `data` held.
fn lose(swarm: &mut Swarm, node: &'static str, loss: Loss) -> Files {
    if loss == Loss::DownDuringMove {
        swarm.drain(node);
        swarm.run_for(1);
    }
    swarm.power_off(node);
    swarm.run_for(20);
    let files = swarm.volumes_of(node).volumes["data"].clone();
    match loss {
        Loss::Down => {
            // Only a new task is pending.
            let spec = swarm.service("db").spec.unwrap();
            swarm.remove_service("db");
            swarm.create(&spec);
        }
        Loss::DownAndDrained => swarm.drain(node),
        Loss::DownDuringMove => {}
        Loss::Removed => swarm.write(move |tx| tx.remove_node(node).map(drop)),
        Loss::Replaced => swarm.write(move |tx| {
            let lost = LostNode {
                id: node.to_owned(),
                hostname: node.to_owned(),
                ..LostNode::default()
            };
            Replacement(lost).put(tx)?;
            tx.remove_node(node).map(drop)
        }),
        Loss::Vanished | Loss::VanishedAndPaused => {
            swarm.volumes_of(node).volumes.remove("data");
            if loss == Loss::VanishedAndPaused {
                swarm.set_availability(node, Availability::Pause);
            }
            swarm.power_on(node);
        }
    }
    swarm.run_for(SETTLE_SECONDS);
    files
}

fn restore(swarm: &mut Swarm, node: &str, files: Files) {
    let now = swarm.now();
    swarm.volumes_of(node).restore("data", files, now);
    swarm.run_for(SETTLE_SECONDS);
}

/// Runs the only command that the service's waiting task prints.
#[track_caller]
fn follow_advice(swarm: &mut Swarm, free_choice: &str) {
    let [reason] = reasons(swarm, "db").try_into().unwrap();
    let [words] = advised_moves(&reason).try_into().expect(&reason);
    run_advice(swarm, &words, free_choice).expect(&reason);
}

#[track_caller]
fn assert_continues(swarm: &Swarm, volume: &str) {
    assert!(node_of(swarm, "db.1").is_some(), "db does not run");
    let all = containers(swarm, "db.1");
    let last = all.last().unwrap();
    assert_eq!(last.found[volume].origin, all[0].written[volume].origin);
}

fn check_release(mounts: &[&str], sharer: Sharer, loss: Loss, has_backup: bool) {
    eprintln!("{mounts:?}, {sharer:?}, {loss:?}, backup: {has_backup}");
    with_local_volumes(&WORKERS, |swarm| {
        let labels: &[_] = if sharer == Sharer::Absent {
            &[NEVER]
        } else {
            &[NEVER, SHARED]
        };
        let first = deploy(swarm, &spec("db", 1, mounts, labels));
        if sharer != Sharer::Absent {
            let mut web = spec("web", 1, &["data"], labels);
            if sharer == Sharer::PinnedToLostNode {
                constrain(&mut web, &format!("node.id=={first}"));
            }
            deploy(swarm, &web);
        }
        let files = lose(swarm, first, loss);
        let successor = other_than(first);
        if has_backup {
            restore(swarm, successor, files);
        }
        if node_of(swarm, "db.1").is_none() {
            // With a backup, the command has to name the node that has it.
            let mut others = WORKERS.into_iter();
            let third = others.find(|node| ![first, successor].contains(node));
            follow_advice(swarm, third.unwrap());
        } else {
            assert!(has_backup, "db has not waited");
        }
        assert!(node_of(swarm, "db.1").is_some(), "db still waits");
        if has_backup {
            assert_continues(swarm, "data");
        }
        if sharer == Sharer::Free {
            assert_eq!(node_of(swarm, "web.1"), node_of(swarm, "db.1"));
        }
    });
}

fn check_all_shapes(losses: &[Loss], has_backup: bool) {
    let all_mounts: [&[&str]; 4] = [
        &["data"],
        &["data", "extra"],
        &["extra", "data"],
        &["data", "/srv/db"],
    ];
    for mounts in all_mounts {
        for sharer in [Sharer::Absent, Sharer::Free, Sharer::PinnedToLostNode] {
            for loss in losses {
                check_release(mounts, sharer, *loss, has_backup);
            }
        }
    }
}

#[test]
fn the_printed_command_ends_every_wait_for_a_node_that_is_down() {
    let losses = [Loss::Down, Loss::DownAndDrained, Loss::DownDuringMove];
    check_all_shapes(&losses, false);
}

#[test]
fn the_printed_command_ends_every_wait_for_data_that_is_gone() {
    let losses = [
        Loss::Removed,
        Loss::Replaced,
        Loss::Vanished,
        Loss::VanishedAndPaused,
    ];
    check_all_shapes(&losses, false);
}

#[test]
fn the_printed_command_keeps_the_part_of_the_data_that_was_restored() {
    check_all_shapes(&[Loss::Removed, Loss::Replaced], true);
}

#[test]
fn a_rival_copy_can_be_chosen_on_a_node_that_takes_no_new_tasks() {
    for availability in [Availability::Pause, Availability::Drain] {
        with_local_volumes(&WORKERS, |swarm| {
            let other = other_than(deploy(swarm, &spec("db", 1, &["data"], &[])));
            let backup = swarm.view();
            swarm.move_service("db", other, true).unwrap();
            swarm.run_for(SETTLE_SECONDS);
            swarm.return_to(&backup, false);
            swarm.run_for(SETTLE_SECONDS);
            swarm.set_availability(other, availability);
            let [reason] = reasons(swarm, "db").try_into().unwrap();
            run_advice(swarm, &advised_moves(&reason)[0], "").unwrap();
            let all = containers(swarm, "db.1");
            assert!(continues(all[1], all[2]));
        });
    }
}

#[test]
fn a_message_tells_a_lost_node_from_its_successor() {
    with_local_volumes(&WORKERS, |swarm| {
        let first = deploy(swarm, &spec("db", 1, &["data"], &[NEVER]));
        lose(swarm, first, Loss::Replaced);
        swarm.write(move |tx| {
            let renamed = tx.edit_node(other_than(first), |node| {
                first.clone_into(&mut node.description.as_mut().unwrap().hostname);
            });
            renamed.map(drop)
        });
        swarm.run_for(1);
        let [reason] = reasons(swarm, "db").try_into().unwrap();
        let expected = format!("waiting for the former {first}, which has volume data");
        assert!(reason.starts_with(&expected), "{reason}");
    });
}

#[test]
fn an_update_does_not_stop_a_task_whose_successor_would_wait_for_data() {
    for action in [FailureAction::Pause, FailureAction::Rollback] {
        with_local_volumes(&WORKERS, |swarm| {
            let mut both = spec("db", 1, &["data", "extra"], &[NEVER]);
            both.update = Some(UpdateConfig {
                failure_action: action.into(),
                ..UpdateConfig::default()
            });
            let first = deploy(swarm, &both);
            let files = lose(swarm, first, Loss::Replaced);
            restore(swarm, other_than(first), files);
            change(swarm, "db", |spec| container_of(spec).mounts.truncate(1));
            assert_continues(swarm, "data");
            let started = containers(swarm, "db.1").len();

            change(swarm, "db", |spec| spec.clone_from(&both));
            assert_continues(swarm, "data");
            assert_eq!(containers(swarm, "db.1").len(), started);
            if action == FailureAction::Pause {
                let message = swarm.service("db").update_status.unwrap().message;
                let [words] = advised_moves(&message).try_into().expect(&message);
                assert_eq!(words, ["--no-copy", "db", other_than(first)]);
            }

            swarm.move_service("db", other_than(first), true).unwrap();
            change(swarm, "db", |spec| spec.clone_from(&both));
            assert_continues(swarm, "data");
            let last = containers(swarm, "db.1").pop().unwrap();
            assert!(last.found.contains_key("extra"));
        });
    }
}

#[test]
fn a_task_that_gives_up_one_volume_stays_with_its_others() {
    with_local_volumes(&WORKERS, |swarm| {
        let first = deploy(swarm, &spec("db", 1, &["data", "extra"], &WAITS_5M));
        // Any other node has fewer tasks.
        let mut busy = spec("busy", 3, &[], &[]);
        constrain(&mut busy, &format!("node.id=={first}"));
        swarm.create(&busy);
        lose(swarm, first, Loss::Vanished);
        swarm.run_for(300);
        assert_continues(swarm, "extra");
    });
}

#[test]
fn releasing_a_reader_does_not_take_the_restored_data_from_its_writer() {
    with_local_volumes(&WORKERS, |swarm| {
        let first = deploy(swarm, &spec("app", 1, &["data"], &[NEVER]));
        let reader = spec("db", 1, &["spool", "data:ro"], &[NEVER]);
        assert_eq!(deploy(swarm, &reader), first);
        let files = lose(swarm, first, Loss::Replaced);
        let successor = other_than(first);
        restore(swarm, successor, files);
        assert_eq!(node_of(swarm, "app.1"), Some(successor));
        let started = containers(swarm, "app.1").len();
        let mut others = WORKERS.into_iter();
        let third = others
            .find(|node| ![first, successor].contains(node))
            .unwrap();
        // Whether or not this is accepted, the writer stays on its data.
        if swarm.move_service("db", third, true).is_err() {
            follow_advice(swarm, third);
        }
        swarm.run_for(SETTLE_SECONDS);
        assert!(node_of(swarm, "db.1").is_some(), "db still waits");
        assert_eq!(node_of(swarm, "app.1"), Some(successor));
        assert_eq!(containers(swarm, "app.1").len(), started);
    });
}

#[test]
fn an_update_that_adds_a_volume_of_a_lost_node_is_released_by_its_command() {
    with_local_volumes(&WORKERS, |swarm| {
        let lost = deploy(swarm, &spec("old", 1, &["data"], &[]));
        swarm.remove_service("old");
        let mut db = spec("db", 1, &["own"], &[NEVER]);
        constrain(&mut db, &format!("node.id=={}", other_than(lost)));
        deploy(swarm, &db);
        swarm.power_off(lost);
        swarm.run_for(SETTLE_SECONDS);
        let both = spec("db", 1, &["own", "data"], &[NEVER]);
        change(swarm, "db", |spec| spec.clone_from(&both));
        let message = swarm.service("db").update_status.unwrap().message;
        let [words] = advised_moves(&message).try_into().expect(&message);
        run_advice(swarm, &words, "").expect(&message);
        change(swarm, "db", force);
        assert_continues(swarm, "own");
        let last = containers(swarm, "db.1").pop().unwrap();
        assert!(last.found.contains_key("data"));
    });
}
