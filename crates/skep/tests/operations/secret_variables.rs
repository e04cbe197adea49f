//! Variables with the value `secret://NAME`.

use skep_testkit::Cluster;

use super::{assert_has, await_text, sh, start};

pub fn reach_only_the_processes_of_a_task(cluster: &mut Cluster) {
    let host = &cluster.hosts[0];
    let create = "docker $create -q --name db --constraint node.hostname==host4 -e PASSWORD=secret://password --log-opt env=PASSWORD \
        --health-cmd '[ ${#PASSWORD} = 9 ]' --health-interval 1s box:1 sh -c 'echo up; echo $PASSWORD >/out/seen; sleep 999'";
    assert_has(
        &sh(host, create).refused(),
        "variable PASSWORD: secret not found: password",
    );
    assert_eq!(sh(host, &format!("{{ echo first-key | docker secret create password -; {create}; }} >/dev/null; cat seen")).ok(), "first-key");
    assert_has(&sh(host, "docker secret rm password").refused(), "in use");
    let binary = "printf 'a\\0b' | docker secret create binary -; docker service update --env-add B=secret://binary db";
    assert_has(
        &sh(host, binary).refused(),
        "secret binary cannot be a variable",
    );

    let specs = sh(
        host,
        "docker inspect db $(docker service ps -q db); docker service logs --details db",
    )
    .ok();
    let container = sh(
        &cluster.hosts[3],
        "docker inspect $(docker ps -qf name=db); skep debug dump dump.tar; cat dump.tar",
    )
    .ok();
    assert!(!(specs + &container).contains("first-key"));
    assert_eq!(
        sh(
            host,
            "grep -rls first-key ../host*/data ../host*/daemon.log || true"
        )
        .ok(),
        ""
    );

    cluster.hosts[3].kill();
    cluster.hosts[3].start().unwrap();
    let host = &cluster.hosts[0];
    await_text(host, "skep service exec db env", "PASSWORD=first-key\n");
    assert_eq!(
        sh(
            host,
            "skep service run db sh -c 'touch /out/busy; while [ -e /out/busy ]; do sleep 0.2; done' &
            until [ -e busy ]; do sleep 0.1; done; trap 'rm busy; wait' EXIT
            echo other-key | skep secret update -q password - >/dev/null; cat seen"
        )
        .ok(),
        "other-key"
    );
    assert_has(
        &sh(host, "skep service run db env").ok(),
        "PASSWORD=other-key",
    );
    let literal = "docker service update -d --label-add skep.secret-variables=false db; skep service run db env; docker service rm db";
    assert_has(&sh(host, literal).ok(), "PASSWORD=secret://password");
}

#[test]
fn a_task_gets_its_secret_and_network_although_the_daemon_restarts_before_its_start() {
    let mut cluster = start();
    // The first task fails, and the container of the second waits for the restart delay.
    let create = "echo key | docker secret create password -; docker network create -d overlay back
        docker $job -d --name late --network back --constraint node.hostname==host4 -e PASSWORD=secret://password --restart-delay 8s \
          box:1 sh -c 'echo $PASSWORD >>/out/seen; ! mkdir /out/first'";
    sh(&cluster.hosts[0], create).ok();
    await_text(&cluster.hosts[3], "docker ps -aq | wc -l", "2");
    cluster.hosts[3].kill();
    cluster.hosts[3].start().unwrap();
    await_text(&cluster.hosts[0], "xargs <seen", "key key");
    let tasks = sh(&cluster.hosts[0], "docker service ps --no-trunc late").ok();
    assert!(!tasks.contains("starting container failed"), "{tasks}");
}
