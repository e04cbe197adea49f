use super::*;

const NOW: i64 = 10_000_000;

fn service(name: &str, replicas: u64) -> ServiceFacts {
    ServiceFacts {
        id: name.to_owned(),
        name: name.to_owned(),
        replicas: Some(replicas),
        ..ServiceFacts::default()
    }
}

/// A task that got its state some seconds ago.
fn task(service: &str, slot: u64, state: &str, seconds: i64) -> TaskRow {
    let is_over = matches!(state, "failed" | "rejected");
    TaskRow {
        id: format!("{service}.{slot}.{state}{seconds}"),
        service: service.to_owned(),
        node: if state == "pending" { "" } else { "n1" }.to_owned(),
        slot,
        state: state.to_owned(),
        desired: if is_over { "shutdown" } else { "running" }.to_owned(),
        at: NOW - seconds * 1000,
        created: NOW - seconds * 1000 - 4000,
        err: if is_over || state == "pending" {
            "x"
        } else {
            ""
        }
        .to_owned(),
        why: if is_over || state == "pending" {
            "says why"
        } else {
            ""
        }
        .to_owned(),
        ..TaskRow::default()
    }
}

#[track_caller]
fn check(services: &[ServiceFacts], tasks: &[TaskRow], wanted: &[(&str, &str)]) -> Vec<Problem> {
    let found = problems(&[], services, tasks, NOW);
    let texts: Vec<_> = found
        .iter()
        .map(|problem| (problem.text.as_str(), problem.why.as_str()))
        .collect();
    assert_eq!(texts, wanted);
    found
}

#[test]
fn what_failed_just_now_is_not_well_until_it_has_run_for_a_while() {
    let web = [service("web", 1)];
    let again = [task("web", 1, "failed", 20), task("web", 1, "failed", 10)];
    let says = [("web has failed", "says why (2 times)")];
    check(&web, &again, &says);
    let with = |seconds| [&again[..], &[task("web", 1, "running", seconds)]].concat();
    check(&web, &with(3), &says);
    check(&web, &with(31), &[]);
    // Another one's failure is not its own.
    let two = [service("web", 2)];
    let mut tasks = with(3);
    tasks.push(task("web", 2, "running", 3));
    check(
        &two,
        &tasks,
        &[("web has 1 of 2 tasks", "says why (2 times)")],
    );
}

#[test]
fn the_loss_of_a_host_is_no_failure_of_its_service() {
    let lost = |seconds| TaskRow {
        err: format!("exit (255): {ENDED_WITH_HOST}"),
        ..task("db", 1, "failed", seconds)
    };
    let db = [service("db", 1)];
    check(&db, &[lost(60), lost(30), task("db", 1, "running", 5)], &[]);
    // Its restart policy does not replace it.
    check(&db, &[lost(60)], &[("db has failed", "says why")]);
    let stuck = TaskRow {
        err: "its volume is missing".into(),
        ..task("db", 1, "preparing", 40)
    };
    check(
        &db,
        &[lost(60), stuck],
        &[("db is not running", "its volume is missing")],
    );
}

#[test]
fn fencing_is_a_failure_of_a_service_only_if_it_repeats() {
    let fenced = |seconds| TaskRow {
        err: format!("task: non-zero exit (137): {FENCED}"),
        ..task("db", 1, "failed", seconds)
    };
    let db = [service("db", 1)];
    let with_first = |seconds| {
        [
            fenced(seconds),
            fenced(60),
            fenced(10),
            task("db", 1, "running", 5),
        ]
    };
    check(&db, &with_first(700), &[]);
    check(
        &db,
        &with_first(120),
        &[("db has failed", "says why (3 times)")],
    );
}

#[test]
fn a_planned_replacement_does_not_repeat_an_old_failure() {
    let stopped = TaskRow {
        desired: "shutdown".to_owned(),
        ..task("db", 1, "shutdown", 3)
    };
    for next in ["preparing", "running"] {
        let tasks = [
            task("db", 1, "failed", 90),
            stopped.clone(),
            task("db", 1, next, 1),
        ];
        check(&[service("db", 1)], &tasks, &[]);
    }
}

#[test]
fn a_move_by_node_labels_is_a_problem_only_without_a_successor() {
    let evicted = TaskRow {
        err: crate::explain::CONSTRAINTS_UNMET.to_owned(),
        ..task("web", 1, "rejected", 10)
    };
    let web = [service("web", 1)];
    check(&web, &[evicted.clone(), task("web", 1, "running", 3)], &[]);
    check(&web, &[evicted], &[("web has failed", "says why")]);
}

#[test]
fn a_job_is_judged_by_its_current_run() {
    let done = TaskRow {
        desired: "complete".to_owned(),
        iteration: 1,
        ..task("job", 0, "complete", 60)
    };
    let failed = TaskRow {
        iteration: 2,
        ..task("job", 0, "failed", 10)
    };
    for replicas in [Some(1), None] {
        let run = |iteration| {
            [ServiceFacts {
                is_job: true,
                replicas,
                iteration,
                ..service("job", 1)
            }]
        };
        let tasks = [done.clone(), failed.clone()];
        check(&run(1), &tasks, &[]);
        check(&run(2), &tasks, &[("A task of job failed", "says why")]);
    }
}

#[test]
fn what_ends_after_a_minute_has_to_run_for_two() {
    let web = [service("web", 1)];
    let mut failed = task("web", 1, "failed", 60);
    failed.created = failed.at - 60_000;
    let tasks = [failed, task("web", 1, "running", 59)];
    check(&web, &tasks, &[("web has failed", "says why")]);
}

#[test]
fn one_reason_has_one_line() {
    let services: Vec<_> = (0..53).map(|n| service(&format!("s{n}"), 2)).collect();
    let tasks: Vec<_> = services
        .iter()
        .map(|s| task(&s.id, 1, "pending", 5))
        .collect();
    let found = check(
        &services,
        &tasks,
        &[("53 services are not running", "says why")],
    );
    assert_eq!(found[0].about.len(), 53);
}

#[test]
fn what_is_on_its_way_is_no_problem_unless_it_is_slow() {
    let web = [service("web", 1)];
    check(&web, &[task("web", 1, "preparing", 5)], &[]);
    let slow = [task("web", 1, "preparing", 31)];
    let found = check(
        &web,
        &slow,
        &[("web is not running", "pulling its image is slow")],
    );
    assert_eq!(found[0].level, Level::Odd);
    let updated = ServiceFacts {
        update: "updating".to_owned(),
        ..web[0].clone()
    };
    check(&[updated], &slow, &[]);
    check(&[service("idle", 0)], &[], &[]);
}

#[test]
fn jobs_and_stopped_updates_say_what_failed() {
    let job = ServiceFacts {
        is_job: true,
        ..service("job", 1)
    };
    check(
        std::slice::from_ref(&job),
        &[task("job", 0, "failed", 900)],
        &[("A task of job failed", "says why")],
    );
    let mut done = task("job", 0, "complete", 900);
    done.desired = "complete".to_owned();
    check(&[job], &[done], &[]);
    let stopped = ServiceFacts {
        update: "rollback_paused".to_owned(),
        ..service("web", 1)
    };
    check(
        &[stopped],
        &[task("web", 1, "failed", 9), task("web", 1, "running", 900)],
        &[("The rollback of web has stopped", "says why")],
    );
}

#[test]
fn nodes_that_are_gone_or_full_are_named() {
    let node = |name: &str, state: &str, is_reachable, disk_used_percent| NodeFacts {
        id: name.to_owned(),
        name: name.to_owned(),
        state: state.to_owned(),
        message: String::new(),
        is_reachable,
        disk_used_percent,
        largest_disk_user: "volume db (9 MiB)".to_owned(),
    };
    let nodes = [
        node("m1", "ready", Some(true), 95),
        node("m2", "ready", Some(true), 10),
        node("m3", "down", Some(false), 0),
        node("w1", "down", None, 0),
    ];
    let found = problems(&nodes, &[], &[], NOW);
    let texts: Vec<_> = found.iter().map(|problem| problem.text.as_str()).collect();
    assert_eq!(
        texts,
        [
            "The manager m3 does not answer",
            "w1 is down",
            "The disk of m1 is 95 % full"
        ]
    );
    assert!(
        found[0].why.contains("if one more is lost"),
        "{}",
        found[0].why
    );
    assert!(found[2].line().ends_with("is volume db (9 MiB)"));
    let two_lost = [
        nodes[0].clone(),
        node("m2", "down", Some(false), 0),
        nodes[2].clone(),
    ];
    let why = &problems(&two_lost, &[], &[], NOW)[0].why;
    assert!(why.starts_with("the quorum is lost"), "{why}");
    let one_still_votes = [
        nodes[0].clone(),
        node("m2", "down", Some(true), 0),
        nodes[2].clone(),
    ];
    let why = &problems(&one_still_votes, &[], &[], NOW)[0].why;
    assert!(why.starts_with("if one more is lost"), "{why}");
}

#[test]
fn a_task_that_waits_for_minutes_is_reported_also_during_an_update() {
    let db = [ServiceFacts {
        update: "updating".into(),
        ..service("db", 1)
    }];
    let waiting = |state, seconds: i64, err: &str| TaskRow {
        created: NOW - seconds * 1000,
        err: err.into(),
        why: err.into(),
        ..task("db", 1, state, 1)
    };
    let why = "waiting for volume";
    check(&db, &[waiting("preparing", 60, why)], &[]);
    let found = check(
        &db,
        &[waiting("preparing", 130, why)],
        &[("db is not running", why)],
    );
    assert_eq!(found[0].level, Level::Bad);
    check(&db, &[waiting("pending", 5, VOLUME_IN_USE)], &[]);
    check(
        &db,
        &[waiting("pending", 40, VOLUME_IN_USE)],
        &[("db is not running", VOLUME_IN_USE)],
    );
}

#[test]
fn a_server_that_keeps_exiting_with_0_has_failed() {
    let found = |exits: usize, change: fn(&mut TaskRow), has_next: bool| {
        let mut tasks = Vec::new();
        for seconds in [2, 8, 14].into_iter().take(exits) {
            let mut exited = task("web", 1, "complete", seconds);
            exited.desired = "shutdown".to_owned();
            change(&mut exited);
            tasks.push(exited);
        }
        tasks.extend(has_next.then(|| task("web", 1, "ready", 1)));
        problems(&[], &[service("web", 1)], &tasks, NOW)
    };
    let [problem] = found(3, |_| (), true).try_into().unwrap();
    assert!(problem.needs_operator());
    let line = problem.line();
    assert!(
        line.starts_with("web has failed: it keeps exiting"),
        "{line}"
    );

    assert_eq!(found(2, |_| (), true), [], "not often enough");
    assert_eq!(found(3, |_| (), false), [], "no longer restarted");
    let periodic: fn(&mut TaskRow) = |task| task.created -= 60_000;
    assert_eq!(found(3, periodic, true), []);
    let updated: fn(&mut TaskRow) = |task| task.version = task.id.clone();
    assert_eq!(found(3, updated, true), []);
}
