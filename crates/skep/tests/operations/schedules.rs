//! Scheduled jobs and restarts.

use skep_testkit::{Cluster, Host, eventually};

use super::{assert_has, await_text, runs, sh, start};

const JOB: &str = "docker $job --constraint node.role==worker";

fn await_results(host: &Host, service: &str, wanted: &[&str]) {
    eventually(&format!("{service} has the runs {wanted:?}"), || {
        let results: Vec<_> = runs(host, service)
            .iter()
            .map(|it| it["Result"].clone())
            .collect();
        (results == wanted)
            .then_some(())
            .ok_or(format!("{results:?}"))
    });
}

#[test]
fn services_run_by_the_clock() {
    let mut cluster = start();
    let host = &cluster.hosts[0];
    for label in [
        "skep.schedule=daily",
        "skep.schedule.timezone=Mars",
        "skep.schedule.overlap=queue",
    ] {
        assert_has(
            &sh(host, &format!("{JOB} -l {label} box:1 true")).refused(),
            "invalid value",
        );
    }
    a_deployment_runs_nothing_and_a_failure_is_not_retried(host);
    runs_never_overlap(host);
    each_run_finds_the_local_volume_of_the_last(host);
    services_restart_and_cronjob_labels_apply_when_switched_on(host);
    a_tick_without_a_leader_is_made_up(&mut cluster);
}

fn a_deployment_runs_nothing_and_a_failure_is_not_retried(host: &Host) {
    sh(host, &format!("{JOB} --name report -l skep.schedule=@yearly box:1 sh -c 'echo $CODE >>/out/report; exit $CODE'")).ok();
    assert_has(
        &sh(host, "skep service update --env-add CODE=3 report").ok(),
        "the next run is at",
    );
    assert_has(
        &sh(host, "skep service update --force report").refused(),
        "non-zero exit (3)",
    );
    sh(
        host,
        "docker service rollback report; docker service rollback report",
    )
    .ok();
    await_results(host, "report", &["failed"]);
    assert_has(
        &sh(host, "skep swarm doctor").stdout,
        "The last scheduled run of report failed",
    );
    sh(
        host,
        "docker service update --force --constraint-add node.labels.a==b report",
    )
    .ok();
    await_text(host, "docker service ps report", "no suitable node");
    sh(
        host,
        "docker service update --constraint-rm node.labels.a==b --env-add CODE=0 report",
    )
    .ok();
    await_results(host, "report", &["failed", "succeeded"]);
    assert_eq!(sh(host, "xargs <report").ok(), "3 0");
    assert!(!sh(host, "skep swarm doctor").stdout.contains("report"));
}

fn each_run_finds_the_local_volume_of_the_last(host: &Host) {
    let script = format!(
        "{JOB} --name dump -l skep.schedule=@yearly --mount src=dumps,dst=/d box:1 sh -c 'echo run >>/d/log; cat /d/log >/out/dump'
        skep service update --force dump
        skep service update --force --constraint-add node.hostname!=$(docker service ps --format '{{{{.Node}}}}' dump) dump"
    );
    sh(host, &script).ok();
    assert_eq!(sh(host, "xargs <dump").ok(), "run run");
}

fn runs_never_overlap(host: &Host) {
    let cases = [
        ("skip", ["running", "skipped"], ["succeeded", "skipped"]),
        ("wait", ["running", "waiting"], ["succeeded", "succeeded"]),
        (
            "replace",
            ["replaced", "running"],
            ["replaced", "succeeded"],
        ),
    ];
    for (name, during, after) in cases {
        // Runs are ordered by the second at which they were due.
        sh(host, &format!(
            "{JOB} --name {name} -l skep.schedule=@yearly -l skep.schedule.overlap={name} \\
              box:1 sh -c 'touch /out/{name}; until [ -s /out/{name} ]; do sleep 0.2; done'
            docker service update --force {name}; until [ -e {name} ]; do sleep 0.1; done; sleep 1; docker service update --force {name}"
        )).ok();
        await_results(host, name, &during);
        if name == "replace" {
            await_text(
                host,
                "skep swarm doctor",
                "The last run of replace did not finish",
            );
        }
        sh(host, &format!("echo >{name}")).ok();
        await_results(host, name, &after);
    }
}

fn services_restart_and_cronjob_labels_apply_when_switched_on(host: &Host) {
    sh(host, "cron='-d -l swarm.cronjob.enable=true -l swarm.cronjob.skip-running=true --restart-condition none'
        docker $create $cron --name old --replicas 0 -l 'swarm.cronjob.schedule=*/4 * * * * *' -l swarm.cronjob.replicas=2 box:1 true
        docker $create -d --name web -l 'skep.schedule=every 4s' box:1 sh -c 'echo start >>/out/web; sleep 999'").ok();
    await_text(host, "skep service history web", "succeeded");
    await_text(host, "xargs <web", "start start");
    assert_has(
        &sh(host, "skep service inspect -f {{.PreviousSpec}} web").ok(),
        "nil",
    );
    assert_eq!(sh(host, "docker service ps -q old").ok(), "");
    // Until then, a job with these labels is retried like any other.
    sh(host, "docker $job -d --name retried --restart-delay 1s -l swarm.cronjob.enable=true -l swarm.cronjob.schedule=@yearly \\
        box:1 sh -c '! mkdir /out/retried'").ok();
    await_text(host, "docker service ls -f name=retried", "1/1 completed");
    sh(host, "docker service rm web; skep swarm update --schedule-labels swarm-cronjob
        docker $create --name all --mode global --restart-condition none -l swarm.cronjob.enable=true \\
          -l swarm.cronjob.schedule=@yearly box:1 sh -c 'echo >>/out/all'
        docker service update --force all").ok();
    await_results(host, "all", &["succeeded"]);
    assert_eq!(sh(host, "wc -l <all").ok(), "5");
    await_text(host, "skep service history old", "succeeded");
    await_text(host, "docker service ps old", "old.1");
    sh(host, "docker service rm old").ok();
}

fn a_tick_without_a_leader_is_made_up(cluster: &mut Cluster) {
    let due = time::OffsetDateTime::now_utc() + time::Duration::seconds(8);
    let schedule = format!("{} {} * * * *", due.second(), due.minute());
    sh(
        &cluster.hosts[0],
        &format!(
            "{JOB} -d --name late -l 'skep.schedule={schedule}' box:1 sh -c 'echo ran >>/out/late'"
        ),
    )
    .ok();
    cluster.hosts[..3].iter_mut().for_each(Host::kill);
    std::thread::sleep(
        (due - time::OffsetDateTime::now_utc())
            .try_into()
            .unwrap_or_default(),
    );
    cluster.hosts[..3]
        .iter_mut()
        .for_each(|it| it.start().unwrap());
    await_results(&cluster.hosts[0], "late", &["succeeded"]);
    assert_eq!(sh(&cluster.hosts[0], "cat late").ok(), "ran");
}
