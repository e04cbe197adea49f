//! An application with a database, a migration and a worker, deployed as releases.

use std::fs;

use skep_testkit::{Cluster, Host};

use super::{assert_has, await_text, change_leader, sh, start};

/// Each task and hook appends its role, version and password to `log`.
const FILES: &str = r#"mkdir app; printf key-1 >key
printf 'FROM box:1\nARG V\nENV V=$V\nCOPY main /\n' >app/Dockerfile
cat >app/main <<'END'
echo $1 $V $KEY | tee -a /out/log
case $1-$V in
hook-badsql | worker-crash) exit 3 ;;
hook-*) while [ -e /out/wait ]; do sleep 0.1; done ;;
*) exec sleep 999 ;;
esac
END
cat >stack.yml <<END
x-all: &all
  stop_signal: KILL
  volumes: ['$PWD:/out']
  environment: [KEY=secret://key]
  deploy: &deploy {update_config: {monitor: 1s}}
services:
  db: {<<: *all, build: app, command: sh /main db}
  web:
    <<: *all
    build: &app {context: app, args: [V]}
    command: sh /main web
    depends_on: [db]
    deploy: {<<: *deploy, labels: {skep.pre-deploy: sh /main hook}}
  worker: {<<: *all, build: *app, command: sh /main worker}
secrets: {key: {file: key}}
END"#;
const DEPLOY: &str = "skep stack deploy -q --build --detach=false -c stack.yml";

/// The lines of `log` since the last call. `web` and `worker` start in any order, so both are called `app`.
fn started(host: &Host) -> String {
    sh(host, "sed 's/^web\\|^worker/app/' log | paste -sd,; : >log").ok()
}

#[test]
fn an_application_is_released_as_a_whole() {
    let mut cluster = start();
    let host = &cluster.hosts[0];
    sh(host, FILES).ok();
    an_invalid_file_changes_nothing(host);
    sh(host, &format!("V=1 {DEPLOY} shop")).ok();
    assert_eq!(
        started(host),
        "db key-1,hook 1 key-1,app 1 key-1,app 1 key-1"
    );

    let broken = "mkdir z; printf 'FROM box:1\\nRUN false' >z/Dockerfile; echo 'services: {z: {build: z}}' >z.yml";
    sh(host, &format!("{broken}; V=half {DEPLOY} -c z.yml shop")).refused();
    sh(host, "skep service update -q --force shop_worker").ok();
    assert_eq!(started(host), "app 1 key-1");

    let refusal = sh(host, &format!("V=badsql {DEPLOY} shop")).refused();
    assert_has(
        &refusal,
        "service shop_web: the pre-deploy hook failed: task: non-zero exit (3)\nhook badsql ***",
    );
    sh(host, "skep service update -q --force shop_worker; printf key-2 | tee key | skep secret update shop_key -").ok();
    assert_eq!(
        started(host),
        "hook badsql key-1,app 1 key-1,db key-2,hook 1 key-2,app 1 key-2,app 1 key-2"
    );

    assert_has(
        &sh(host, "skep stack rollback shop").refused(),
        "would replace the secret shop_key.v2",
    );

    let refusal = sh(host, &format!("V=crash {DEPLOY} --atomic shop")).refused();
    assert_has(&refusal, "worker crash ***");
    assert_has(&refusal, "It was rolled back.");
    assert!(started(host).ends_with("app 1 key-2,app 1 key-2"));

    a_release_survives_its_client_and_the_leader(&mut cluster);
    let host = &cluster.hosts[0];
    for node in &cluster.hosts {
        sh(node, "skep container prune -f; skep image prune -af").ok();
    }
    assert_has(
        &sh(host, "skep stack rollback shop 1").ok(),
        "Secret of shop_db: shop_key.v2 -> shop_key",
    );
    assert_eq!(started(host).matches("app 1 key-1").count(), 2);
    let names = "docker $create -d --name new --replicas 0 -e K=secret://shop_key box:1 true >&2
        docker service inspect -f '{{range .Spec.TaskTemplate.ContainerSpec.Secrets}}{{.SecretName}}{{end}}' new
        docker service rm new >&2";
    assert_eq!(sh(host, names).ok(), "shop_key");
    sh(host, "skep secret update shop_key key").ok();
    assert_eq!(
        started(host),
        "db key-2,hook 1 key-2,app 1 key-2,app 1 key-2"
    );

    sh(host, "docker stack rm shop").ok();
    assert_has(
        &sh(host, "skep stack history shop").refused(),
        "has no releases",
    );
}

#[test]
fn an_atomic_rollback_past_a_failed_release_keeps_the_new_password() {
    let cluster = start();
    let host = &cluster.hosts[0];
    sh(
        host,
        &format!("{FILES}\nV=1 {DEPLOY} shop; printf key-2 >key"),
    )
    .ok();
    sh(host, &format!("V=crash {DEPLOY} shop")).refused();
    started(host);
    let refusal = sh(host, &format!("V=badsql {DEPLOY} --atomic shop")).refused();
    assert_has(&refusal, "It was rolled back.");
    let log = started(host);
    assert!(
        log.contains("app 1 key-2") && !log.contains("key-1"),
        "{log}"
    );
}

fn an_invalid_file_changes_nothing(host: &Host) {
    for (keys, cause) in [
        (
            "environment: [A=secret://nosuch]",
            "secret not found: nosuch",
        ),
        ("deploy: {labels: [skep.pre-deploy=a && b]}", "sh -c"),
        ("ports: ['8080:80']", "already in use"),
    ] {
        let file =
            format!("services: {{db: {{ports: ['8080:80']}}, z: {{image: 'box:1', {keys}}}}}");
        fs::write(host.dir.with_file_name("out").join("bad.yml"), file).unwrap();
        for flag in ["", "--dry-run"] {
            assert_has(
                &sh(host, &format!("{DEPLOY} -c bad.yml {flag} shop")).refused(),
                cause,
            );
        }
    }
    assert_eq!(
        sh(
            host,
            "skep service ls -q; skep secret ls -q; skep network ls -qf name=shop"
        )
        .ok(),
        ""
    );
}

fn a_release_survives_its_client_and_the_leader(cluster: &mut Cluster) {
    let deploy = DEPLOY.replacen("skep", super::PROGRAM, 1);
    sh(
        &cluster.hosts[0],
        &format!("touch wait; V=2 {deploy} shop </dev/null >client 2>&1 & echo $! >pid"),
    )
    .ok();
    await_text(&cluster.hosts[0], "cat log client", "hook 2");
    sh(&cluster.hosts[0], "kill -9 $(cat pid)").ok();
    change_leader(cluster);
    await_text(
        &cluster.hosts[0],
        "rm -f wait; skep stack history shop | sed -n 2p",
        "succeeded",
    );
    assert_eq!(
        started(&cluster.hosts[0]),
        "hook 2 key-2,app 2 key-2,app 2 key-2"
    );
}
