//! Pre-deploy hooks: each runs once, alone, and before any task of its spec.

use skep_objects::jobs::RunResult::{self, Failed, Succeeded};
use skep_objects::swarmkit::service_spec::Mode;
use skep_objects::swarmkit::{ReplicatedService, ServiceSpec};
use skep_objects::{PRE_DEPLOY_LABEL, PRE_DEPLOY_TIMEOUT_LABEL};

use crate::swarm::{Container, LAST_LINES, Swarm, service, simulate, with_elections};

const SUCCEEDS: &str = "2 0";
const FAILS: &str = "2 1";
const HANGS: &str = "hang";

fn with_hook(image: &str, command: &str) -> ServiceSpec {
    service(
        image,
        &[
            (PRE_DEPLOY_LABEL, command),
            (PRE_DEPLOY_TIMEOUT_LABEL, "5s"),
        ],
    )
}

fn deploy_v1(swarm: &mut Swarm) {
    swarm.create(&service("v1", &[]));
    swarm.run_for(1);
}

/// Returns the hook's node.
fn start_hook_of_v2(swarm: &mut Swarm, command: &str) -> &'static str {
    deploy_v1(swarm);
    swarm.update(&with_hook("v2", command));
    swarm.until(|it| it.running().len() == 2);
    swarm.running()[1].node
}

/// Waits until no hook has a job. Checks all containers that were started, and the results of the hooks.
#[track_caller]
fn check(swarm: &mut Swarm, started: &[&str], results: &[RunResult]) {
    swarm.until(|it| it.view().services().count() == 1);
    swarm.until(|it| it.containers().len() >= started.len());
    swarm.run_for(2);
    let name = |it: &&Container| format!("{}{}", if it.is_hook { "hook " } else { "" }, it.image);
    let all = swarm.containers();
    assert_eq!(all.iter().map(name).collect::<Vec<_>>(), started);
    assert!(all.is_sorted_by(|a, b| !a.is_hook || a.ended_before(b)));
    let running: Vec<_> = swarm.running().iter().map(|it| it.is_hook).collect();
    assert_eq!(running, [false]);
    let found: Vec<_> = swarm.runs().iter().map(|it| it.result).collect();
    assert_eq!(found, results);
}

#[track_caller]
fn check_message(swarm: &Swarm, part: &str) {
    let message = swarm.inspect().update_status.unwrap().message;
    assert!(message.contains(part), "{message}");
}

#[test]
fn a_new_service_starts_after_one_run_of_its_hook() {
    with_elections(|swarm| {
        swarm.begin_elections();
        swarm.create(&with_hook("v1", SUCCEEDS));
        check(swarm, &["hook v1", "v1"], &[Succeeded]);
    });
}

#[test]
fn an_update_is_applied_after_one_run_of_its_hook() {
    with_elections(|swarm| {
        deploy_v1(swarm);
        swarm.begin_elections();
        swarm.update(&with_hook("v2", SUCCEEDS));
        check(swarm, &["v1", "hook v2", "v2"], &[Succeeded]);
    });
}

#[test]
fn a_failed_hook_is_not_repeated_and_leaves_the_old_task_running() {
    with_elections(|swarm| {
        start_hook_of_v2(swarm, FAILS);
        swarm.begin_elections();
        check(swarm, &["v1", "hook v2"], &[Failed]);
        check_message(swarm, LAST_LINES);
    });
}

#[test]
fn a_scaling_during_a_hook_stays_when_the_hook_fails() {
    with_elections(|swarm| {
        start_hook_of_v2(swarm, HANGS);
        let mut scaled = with_hook("v2", HANGS);
        scaled.mode = Some(Mode::Replicated(ReplicatedService { replicas: 2 }));
        swarm.update(&scaled);
        swarm.begin_elections();
        swarm.until(|it| it.runs()[0].result == Failed);
        swarm.until(|it| it.running().iter().filter(|it| it.image == "v1").count() == 2);
        assert_eq!(swarm.inspect().spec.unwrap().mode, scaled.mode);
    });
}

#[test]
fn an_election_does_not_extend_the_timeout_of_a_hook() {
    with_elections(|swarm| {
        start_hook_of_v2(swarm, HANGS);
        swarm.run_for(3);
        swarm.elect();
        swarm.begin_elections();
        swarm.run_for(4);
        assert_eq!(swarm.running().len(), 1);
        check(swarm, &["v1", "hook v2"], &[Failed]);
        check_message(swarm, "timed out after 5s");
    });
}

#[test]
fn a_hook_that_succeeded_without_a_leader_has_not_timed_out() {
    simulate(None, |swarm| {
        start_hook_of_v2(swarm, SUCCEEDS);
        swarm.run_for(1);
        swarm.stop_leader();
        swarm.run_for(10);
        swarm.elect();
        check(swarm, &["v1", "hook v2", "v2"], &[Succeeded]);
    });
}

#[test]
fn an_update_during_a_hook_waits_for_it_and_supersedes_its_spec() {
    with_elections(|swarm| {
        start_hook_of_v2(swarm, SUCCEEDS);
        swarm.begin_elections();
        swarm.update(&with_hook("v3", SUCCEEDS));
        check(swarm, &["v1", "hook v2", "hook v3", "v3"], &[Succeeded; 2]);
    });
}

#[test]
fn a_new_leader_refuses_a_client_that_has_not_seen_the_pending_spec() {
    simulate(None, |swarm| {
        deploy_v1(swarm);
        let read = swarm.inspect();
        swarm.update(&with_hook("v2", SUCCEEDS));
        swarm.elect();
        let refusal = swarm.try_update(&read, &with_hook("v3", SUCCEEDS));
        assert_eq!(refusal.unwrap_err().message(), "update out of sequence");
        check(swarm, &["v1", "hook v2", "v2"], &[Succeeded]);
    });
}

#[test]
fn no_hook_starts_while_one_may_still_run_on_an_unreachable_node() {
    with_elections(|swarm| {
        let node = start_hook_of_v2(swarm, HANGS);
        swarm.begin_elections();
        swarm.set_reachable(node, false, false);
        swarm.until(|it| it.runs()[0].result == Failed);
        let refusal = swarm.try_update(&swarm.inspect(), &with_hook("v3", SUCCEEDS));
        assert!(refusal.unwrap_err().message().contains("may still run"));
        swarm.set_reachable(node, true, true);
        check(swarm, &["v1", "hook v2"], &[Failed]);
    });
}
