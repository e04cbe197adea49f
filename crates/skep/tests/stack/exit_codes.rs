//! Commands that wait for services end, and say by their exit code whether the deployment has succeeded.

use skep_testkit::{Cluster, Host, Output, images};

use crate::command_line::skep;

fn deploy(host: &Host, command: &str) -> Output {
    let file = host.dir.join("stack.yml");
    let stack = format!(
        "services:
  web:
    image: box
    command: {command}
    stop_signal: KILL
    deploy:
      update_config: {{failure_action: rollback, monitor: 2s}}
      rollback_config: {{monitor: 1ms}}
  migrate:
    image: box
    command: 'true'
    deploy: {{restart_policy: {{condition: on-failure}}}}
"
    );
    std::fs::write(&file, stack).unwrap();
    skep(
        host,
        &format!("stack deploy --detach=false -c {} s", file.display()),
    )
}

#[test]
fn a_rollback_and_a_failed_job_are_errors_and_a_completed_service_is_none() {
    let cluster = Cluster::standard()
        .start(env!("CARGO_BIN_EXE_skep"))
        .unwrap();
    let host = &cluster.hosts[0];
    host.docker_with_input(&["import", "-", "box"], &images::busybox().unwrap())
        .ok();
    let printed = deploy(host, "sleep 1000").ok();
    assert!(printed.contains("Service s_migrate completed"), "{printed}");
    let by_update = || skep(host, "service update -q --args false s_web");
    for refused in [deploy(host, "'false'").refused(), by_update().refused()] {
        assert!(refused.contains("service update rolled back"), "{refused}");
    }
    // The rollback before it is not this deployment's.
    deploy(host, "sleep 1000").ok();
    skep(host, "service update -q --label-add a=b s_web").ok();
    skep(host, "service rollback -q s_web").ok();

    let pausing = "service create -q --name paused --update-monitor 2s --restart-delay 100ms --stop-signal KILL box sleep 1000";
    skep(host, pausing).ok();
    for why in ["service update paused", "service paused keeps failing"] {
        let refused = skep(host, "service update -q --args false paused").refused();
        assert!(refused.contains(why), "{refused}");
    }
    skep(host, "service rm paused").ok();

    for mode in ["replicated", "replicated-job", "global-job"] {
        let line = format!("service create -q --mode {mode} --restart-condition none box false");
        let refused = skep(host, &line).refused();
        assert!(
            refused.contains("is not restarted: task: non-zero exit (1)"),
            "{mode}: {refused}"
        );
    }
    let doctor = skep(host, "swarm doctor").stdout;
    let failed = doctor
        .lines()
        .filter(|line| line.starts_with("problem   services"));
    assert_eq!(failed.count(), 3, "{doctor}");
}
