//! Volumes move before their tasks do.

use skep_objects::DATA_LABEL;
use skep_objects::swarmkit::node_spec::Availability::{Active, Drain};
use skep_objects::swarmkit::node_status::State::{Down, Ready};
use skep_objects::swarmkit::update_status::UpdateState;

use super::*;

fn update_state(sim: &Sim) -> Option<UpdateState> {
    Some(sim.view().service("db")?.update_status.as_ref()?.state())
}

fn fail_move(sim: &mut Sim) {
    sim.settle();
    report(
        sim,
        moves(sim).remove(0),
        Progress::Failed("disk full".into()),
    );
    sim.advance(MINUTE);
}

#[test]
fn the_task_runs_during_the_copy_whatever_sends_it_away() {
    let causes: [fn(&Sim); 4] = [
        |it| it.set_availability("n1", Drain),
        |it| it.set_label("n1", "old", "yes"),
        |it| it.update_service("db", |it| constrain(it, "node.id==n2")),
        |it| request(it, "n2", false).unwrap(),
    ];
    for cause in causes {
        let mut sim = database(|it| constrain(it, "node.labels.old!=yes"));
        let before = sim.live_ids("db");
        cause(&sim);
        sim.advance(MINUTE);
        assert_eq!((sim.live_ids("db"), &*nodes(&sim, "db")), (before, "n1"));
        complete_move(&mut sim);
        assert_eq!((&*nodes(&sim, "db"), sim.tasks("db").len()), ("n2", 2));
        assert_eq!(located(&sim)[0].left_on.len(), 0);
        assert!(matches!(
            update_state(&sim),
            None | Some(UpdateState::Completed)
        ));
    }
}

#[test]
fn a_drain_also_moves_the_volume_of_a_stopped_service() {
    let mut sim = database(|_| ());
    sim.update_service("db", |it| scale(it, 0));
    sim.advance(MINUTE);
    sim.set_availability("n1", Drain);
    complete_move(&mut sim);
    assert_eq!(located(&sim)[0].node_id, "n2");
}

#[test]
fn a_failure_after_the_stop_restarts_the_task_on_its_drained_node() {
    let mut sim = database(|_| ());
    sim.set_availability("n1", Drain);
    sim.settle();
    report(&sim, moves(&sim).remove(0), Progress::Synced);
    sim.settle();
    assert_eq!(nodes(&sim, "db"), "");
    fail_move(&mut sim);
    assert_eq!(nodes(&sim, "db"), "n1");
    complete_move(&mut sim);
    assert_eq!(nodes(&sim, "db"), "n3");
}

#[test]
fn a_node_that_is_turned_off_during_its_drain_is_waited_for() {
    let mut sim = database(|_| ());
    sim.set_availability("n1", Drain);
    sim.settle();
    sim.set_node_state("n1", Down);
    sim.advance(30 * MINUTE);
    assert!(located(&sim)[0].move_status.contains("n1 is down"));
    sim.set_node_state("n1", Ready);
    sim.set_availability("n1", Active);
    sim.advance(MINUTE);
    assert_eq!((&*nodes(&sim, "db"), moves(&sim)), ("n1", vec![]));
}

#[test]
fn repeated_failures_pause_an_update_and_end_a_request() {
    for is_requested in [false, true] {
        let mut sim = database(|_| ());
        let before = sim.live_ids("db");
        match is_requested {
            true => request(&sim, "n2", false).unwrap(),
            false => sim.update_service("db", |it| constrain(it, "node.id==n2")),
        }
        (0..3).for_each(|_| fail_move(&mut sim));
        assert!(located(&sim)[0].move_failed);
        assert_eq!(sim.live_ids("db"), before);
        assert_eq!(moves(&sim)[0].phase == Phase::Failed, is_requested);
        assert_eq!(
            update_state(&sim),
            (!is_requested).then_some(UpdateState::Paused)
        );
    }
}

#[test]
fn a_task_that_no_other_node_may_run_stops_and_waits_as_in_docker() {
    let mut sim = database(|it| constrain(it, "node.id==n1"));
    sim.set_availability("n1", Drain);
    sim.settle();
    assert_eq!(nodes(&sim, "db"), "");
    assert!(located(&sim)[0].is_stopped);
    sim.set_availability("n1", Active);
    sim.settle();
    assert_eq!((&*nodes(&sim, "db"), moves(&sim)), ("n1", vec![]));
}

#[test]
fn services_that_share_a_volume_move_to_a_node_that_suits_all() {
    let mut sim = database(|it| label(it, DATA_LABEL, "data"));
    create(&mut sim, "web", "data", |it| {
        label(it, DATA_LABEL, "data");
        constrain(it, "node.id==n3");
        scale(it, 2);
    });
    assert_eq!(nodes(&sim, "web"), "");
    complete_move(&mut sim);
    assert_eq!([nodes(&sim, "db"), nodes(&sim, "web")], ["n3"; 2]);
    assert!(
        request(&sim, "n2", false)
            .unwrap_err()
            .contains("web cannot run there")
    );
}

#[test]
fn the_volume_of_another_service_is_never_replaced() {
    let mut sim = database(|_| ());
    create(&mut sim, "other", "data", |it| constrain(it, "node.id==n2"));
    report_volume(&sim, "n2", 1);
    sim.write(|tx| tx.remove_service("other"));
    sim.advance(MINUTE);
    assert!(
        request(&sim, "n2", false)
            .unwrap_err()
            .contains("other has its own volume data")
    );
}

#[test]
fn a_move_without_a_copy_reports_the_volumes_that_the_target_lacks() {
    let mut sim = database(|_| ());
    for left_on in ["n1", ""] {
        request(&sim, "n2", true).unwrap();
        sim.settle();
        assert_eq!(
            (&*nodes(&sim, "db"), &*located(&sim)[0].left_on.concat()),
            ("n2", left_on)
        );
    }
}

#[test]
fn the_move_of_a_drain_is_shown_before_the_data_mover_has_run() {
    let sim = database(|_| ());
    sim.set_availability("n1", Drain);
    assert_eq!(moves(&sim), []);
    assert_ne!(located(&sim)[0].move_status, "");
}
