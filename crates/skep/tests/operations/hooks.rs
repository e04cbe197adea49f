//! Pre-deploy hooks.

use std::fs;

use skep_testkit::{Cluster, Host, images};

use super::{assert_has, await_text, change_leader, runs, sh, start};

/// Writes its start and its end to a log. It waits while the file `wait` exists.
const HOOK: &str = "echo start $V >>/out/log; while [ -e /out/wait ]; do sleep 0.2; done; echo end $V >>/out/log; echo table $V; [ $V != bad ]";
const LOG: &str = "xargs <log";

#[test]
fn a_hook_runs_once_before_any_task_changes() {
    let mut cluster = start();
    let host = &cluster.hosts[0];
    sh(host, &format!("echo '{HOOK}' >hook")).ok();
    let create = "docker $create --name web --constraint node.role==worker -l 'skep.pre-deploy=sh /out/hook' -e V=bad \
        box:1 sh -c 'echo task $V >>/out/log; sleep 999'";
    assert_has(&sh(host, create).refused(), "non-zero exit (1)\ntable bad");
    sh(host, "docker service update --env-add V=1 web").ok();
    assert_has(
        &sh(host, "docker service rollback web").refused(),
        "does not have a previous spec",
    );
    sh(host, "docker service update --label-add a=b web").ok();
    assert_eq!(sh(host, LOG).ok(), "start bad end bad start 1 end 1 task 1");
    a_failure_changes_nothing(host);
    a_hook_runs_with_the_volume_before_a_constraint_moves_it(host);
    hooks_follow_each_other_across_a_failover(&mut cluster);
    a_stack_is_built_and_migrated_once(&cluster.hosts[0]);
    no_hook_starts_while_one_may_run_on_a_lost_node(&mut cluster);
    hooks_run_in_a_restored_swarm(&cluster);
}

fn a_failure_changes_nothing(host: &Host) {
    let state = "docker service inspect -f '{{json .Spec}}' web; docker service ps -q web; docker service ls -q";
    let before = sh(host, state).ok();
    assert_has(
        &sh(host, "skep service update --env-add V=bad --replicas 3 web").refused(),
        "table bad",
    );
    assert_has(
        &sh(host, "skep swarm doctor").stdout,
        "The last deployment of web was not applied",
    );
    // Longer than the time after which Docker's CLI takes unchanged tasks for a success.
    let late = "touch wait; docker service update --env-add V=2 --label-add skep.pre-deploy.timeout=3s web";
    assert_has(&sh(host, late).refused(), "timed out after 3s");
    assert_has(
        &sh(
            host,
            "docker service update --label-add 'skep.pre-deploy=a && b' web",
        )
        .refused(),
        "sh -c",
    );
    sh(host, "docker service rollback web").ok();
    assert_eq!(sh(host, state).ok(), before);
}

fn a_hook_runs_with_the_volume_before_a_constraint_moves_it(host: &Host) {
    let script = "docker $create --name db --mount src=data,dst=/data --constraint node.hostname==host4 -e 'N={{.Node.Hostname}}' \\
          -l skep.pre-deploy.timeout=20s -l 'skep.pre-deploy=sh -c \"echo $N >>/data/hooks\"' \\
          box:1 sh -c 'echo $N: $(cat /data/hooks) >/out/nodes; sleep 999'
        docker service update --force --constraint-rm node.hostname==host4 --constraint-add node.hostname==host5 db
        docker service rm db";
    sh(host, script).ok();
    assert_eq!(sh(host, "xargs <nodes").ok(), "host5: host4 host4");
}

fn hooks_follow_each_other_across_a_failover(cluster: &mut Cluster) {
    let host = &cluster.hosts[0];
    sh(host, "rm log; docker service update -d --env-add V=2 web").ok();
    await_text(host, LOG, "start 2");
    // A new replica and the replacement of a failed task have the old spec.
    sh(
        host,
        "docker service update -d --env-add V=3 web; docker service scale -d web=2",
    )
    .ok();
    for worker in &cluster.hosts[3..] {
        sh(worker, "docker ps -qf name=web.1 | xargs -r docker kill").ok();
    }
    await_text(host, LOG, "task 1 task 1");
    change_leader(cluster);
    await_text(
        &cluster.hosts[0],
        "rm -f wait; xargs <log",
        "start 2 task 1 task 1 end 2 start 3 end 3 task 3 task 3",
    );
}

fn a_stack_is_built_and_migrated_once(host: &Host) {
    fs::write(
        host.dir.with_file_name("out").join("root.tar"),
        images::busybox().unwrap(),
    )
    .unwrap();
    let files = r#"mkdir app; mv root.tar app; echo s3cret >key
printf 'FROM scratch\nARG V\nENV V=$V\nADD root.tar /\nCMD sleep 999\n' >app/Dockerfile
cat >stack.yml <<'END'
services:
  app:
    build: {context: app, args: [V]}
    stop_signal: KILL
    environment: [KEY=secret://key]
    deploy: {labels: {skep.pre-deploy: "sh -c 'echo $$V $$KEY'"}, update_config: {monitor: 1s}}
secrets: {key: {file: key}}
END
for v in 1 1 2; do V=$v skep stack deploy --build --prune --detach=false -c stack.yml shop; done"#;
    sh(host, files).ok();
    let outputs: Vec<_> = runs(host, "shop_app")
        .iter()
        .map(|it| it["Message"].clone())
        .collect();
    assert_eq!(outputs, ["\n1 ***", "\n2 ***"]);
    assert!(
        !sh(
            host,
            "skep stack deploy --build --dry-run -c stack.yml shop"
        )
        .ok()
        .contains("Secrets")
    );
}

fn no_hook_starts_while_one_may_run_on_a_lost_node(cluster: &mut Cluster) {
    let update = "touch wait; docker service update -d --env-add V=4 --constraint-add node.hostname==host5 --label-add skep.pre-deploy.timeout=12s web";
    sh(&cluster.hosts[0], update).ok();
    await_text(&cluster.hosts[0], LOG, "start 4");
    cluster.hosts[4].kill();
    let host = &cluster.hosts[0];
    await_text(host, "skep service history web", "its node host5 is down");
    let again = "docker service update -d --env-add V=5 web";
    assert_has(&sh(host, again).refused(), "may still run on host5");
    sh(host, "docker node update --availability drain host5").ok();
    await_text(host, again, "web");
    await_text(host, LOG, "start 5");
    assert_eq!(
        sh(
            host,
            "docker service rm web >/dev/null; docker service ls --format {{.Name}}"
        )
        .ok(),
        "shop_app"
    );
}

fn hooks_run_in_a_restored_swarm(cluster: &Cluster) {
    sh(
        &cluster.hosts[0],
        "skep swarm backup swarm.bak 2>&1 | grep -o 'SWMKEY[^ ]*' >backup.key",
    )
    .ok();
    let host = &cluster.hosts[3];
    let script =
        format!(
        "skep swarm leave; skep swarm restore --key-file backup.key --advertise-addr {} swarm.bak
        skep service update -d --image box:1 --env-add V=3 shop_app", host.address);
    sh(host, &script).ok();
    await_text(host, "skep service history shop_app", "3 ***");
}
