//! Tasks with local data stay on their node during a migration, and get their whole grace period. What stays down is reported.

use skep_testkit::eventually;

use crate::adopt::swarm_hosts::SwarmHosts;

/// It needs longer to stop than dockerd waits at its shutdown.
const STORE: &str = "trap 'sleep 12; echo closed >>/data/log; exit' TERM; echo opened >>/data/log; sleep 9999 & wait";

#[test]
fn a_database_on_a_worker_closes_its_files_and_returns_to_its_volume() {
    let mut swarm = SwarmHosts::start(2, &skep_testkit::dockerd().unwrap());
    swarm.init(" --availability pause");
    swarm.join(1, "worker");
    let flags = "--stop-grace-period 60s --restart-condition on-failure --mount src=data,dst=/data --mount dst=/cache";
    let line = format!("service create -d --name db {flags} {} sh -c", swarm.image);
    swarm.docker_with_stdin(&line.split(' ').chain([STORE]).collect::<Vec<_>>(), b"");
    swarm.await_tasks(0);
    swarm.docker(
        0,
        &format!("node update --availability active {}", swarm.host(0).name),
    );

    assert!(!swarm.adopt_all(&[]).status.success());
    let said = swarm.adopt_all(&["--accept-loss=db"]);
    assert!(said.status.success(), "{said:?}");
    let text = String::from_utf8_lossy(&said.stdout);
    assert!(text.contains("in its anonymous volume at /cache"), "{text}");
    swarm.moved.extend([0, 1]);
    eventually("it has opened its files again", || {
        let log = std::fs::read_to_string(swarm.host(1).data_root().join("volumes/data/_data/log"))
            .unwrap();
        log.starts_with("opened\nclosed\nopened\n")
            .then_some(())
            .ok_or(log)
    });
    assert_eq!(swarm.docker(0, "volume ls -q"), "");
    assert_eq!(
        swarm.docker(0, "node ls --format {{.Availability}}"),
        "Active\nActive"
    );
}

#[test]
fn a_task_that_keeps_failing_and_a_port_that_stays_closed_fail_the_migration() {
    let swarm = SwarmHosts::start(1, &skep_testkit::dockerd().unwrap());
    swarm.init("");
    for (create, second_start) in [
        ("service create --name db", "sleep 0.5"),
        ("run --name web -p 8080:80", "sleep 9999"),
    ] {
        let script =
            format!("[ -e /data/$0 ] && exec {second_start}; touch /data/$0; exec httpd -f");
        let line = format!(
            "{create} -d --init --mount src=data,dst=/data {} sh -c",
            swarm.image
        );
        swarm.docker_with_stdin(
            &line
                .split(' ')
                .chain([&script, &create[..3]])
                .collect::<Vec<_>>(),
            b"",
        );
    }
    swarm.await_tasks(0);
    let said = swarm.adoption(0, &[]).output().unwrap();
    let text = String::from_utf8_lossy(&said.stdout);
    assert_eq!(said.status.code(), Some(1), "{said:?}");
    for problem in ["task db.1 does not run", "container web does not listen"] {
        assert!(text.contains(problem), "{said:?}");
    }
}

#[test]
fn a_task_with_a_volume_gets_its_stop_signal_once() {
    let mut swarm = SwarmHosts::start(1, &skep_testkit::dockerd().unwrap());
    swarm.init("");
    let script =
        "trap 'echo signal >>/data/log' TERM; touch /data/log; while :; do sleep 9 & wait; done";
    let line = format!(
        "service create -d --stop-grace-period 3s --mount src=data,dst=/data {} sh -c",
        swarm.image
    );
    swarm.docker_with_stdin(&line.split(' ').chain([script]).collect::<Vec<_>>(), b"");
    swarm.await_tasks(0);
    let said = swarm.adoption(0, &[]).output().unwrap();
    assert!(said.status.success(), "{said:?}");
    swarm.moved.extend([0]);
    let log = swarm.host(0).data_root().join("volumes/data/_data/log");
    assert_eq!(std::fs::read_to_string(log).unwrap(), "signal\n");
}
