//! Hooks and scheduled runs whose tasks are rejected before they start.

use super::{assert_has, await_text, runs, sh, start};

#[test]
fn a_rejected_task_is_retried_on_another_node_and_runs_once() {
    let cluster = start();
    let host = &cluster.hosts[0];
    // Each worker has the bind mount of one job and one hook, so whichever is chosen first rejects the others.
    let script = r#"docker swarm update --task-history-limit 1
        for name in host4 host5 nowhere; do
          mkdir -p $name/$name
          flags="-d --constraint node.role==worker --mount type=bind,src=$PWD/$name/{{.Node.Hostname}},dst=/own"
          docker $job $flags --name job-$name --restart-condition none -l skep.schedule=@yearly box:1 sh -c 'echo job >>/own/log'
          docker service update -d --force job-$name
          docker $create $flags --name hook-$name --replicas 0 -l 'skep.pre-deploy=sh -c "echo hook >>/own/log"' box:1 true
        done"#;
    sh(host, script).ok();
    for (name, result) in [
        ("host4", "succeeded"),
        ("host5", "succeeded"),
        ("nowhere", "failed"),
    ] {
        for service in [format!("job-{name}"), format!("hook-{name}")] {
            await_text(host, &format!("skep service history {service}"), result);
            assert_eq!(runs(host, &service).len(), 1, "{service}");
        }
    }
    assert_eq!(
        sh(host, "sort host?/host?/log | xargs").ok(),
        "hook hook job job"
    );
    let nodes = sh(host, "docker service ps --format {{.Node}} job-nowhere").ok();
    assert_eq!(nodes.lines().count(), 5, "{nodes}");
    assert_has(&nodes, "host4");
    assert_has(&nodes, "host5");
    let hook = runs(host, "hook-nowhere").remove(0);
    assert_has(&hook["Message"].to_string(), "does not exist");
    let seconds = hook["Finished"].as_i64().unwrap() - hook["Started"].as_i64().unwrap();
    assert!(seconds >= 20, "fewer than four retries: {hook}");
}
