//! Setup over SSH, and its context of several managers. A script stands in for `ssh`.

use skep_testkit::{Cluster, Host, Lab, LabSpec, Output, ssh};

use super::{PROGRAM, assert_has, await_text, sh};

pub fn the_first_manager_that_answers_is_used(cluster: &Cluster) {
    // One does not answer, one is a worker, and one is not the node that it was.
    let servers = [
        ("off", "host1"),
        ("host4", "host4"),
        ("host3", "host5"),
        ("host2", "host2"),
    ]
    .map(|(host, node)| {
        let id = cluster.hosts[0]
            .docker(&["node", "inspect", "-f", "{{.ID}}", node])
            .ok();
        format!(r#"{{"Url":"ssh://{host}","Node":"{id}","IsManager":true,"HasFirewall":false}}"#)
    });
    let path = ssh::install(cluster.dir(), PROGRAM.as_ref()).unwrap();
    let script = format!(
        r#"{path}
        skep context create all --docker host=ssh://off/run/skep/skep.sock >/dev/null
        sed -i 's|"Metadata":{{[^}}]*|"Metadata":{{"Servers":[{}]|' $DOCKER_CONFIG/contexts/meta/*/meta.json
        docker context inspect all >/dev/null
        skep --context all service ls --format '{{{{.Name}}}}'"#,
        servers.join(",")
    );
    let output = sh(&cluster.hosts[0], &script);
    assert_has(&output.stderr, "Using the manager ssh://host2");
    assert_eq!(output.ok(), "web");
    let info = format!("{path}; skep --context all info --format {{{{.Name}}}}");
    assert_eq!(sh(&cluster.hosts[0], &info).ok(), "host2");

    let calls = format!(
        "{path}; rm ../ssh/ssh.log
        skep -H ssh://host2/run/skep/skep.sock node inspect host{{1..5}} host{{1..5}} >/dev/null; wc -l <../ssh/ssh.log"
    );
    assert_eq!(sh(&cluster.hosts[0], &calls).ok(), "1");
}

pub fn a_plain_ssh_host_has_retries_and_a_keepalive(cluster: &Cluster) {
    let path = ssh::install(cluster.dir(), PROGRAM.as_ref()).unwrap();
    let run = |line: &str| {
        sh(
            &cluster.hosts[0],
            &format!("{path}; rm -f ../ssh/ssh.log; {line}"),
        )
    };
    // With a fixed version, the first request is the one with a body.
    let create = "echo a | DOCKER_API_VERSION=1.50 DROPPED_LOGINS=3 skep -H ssh://host2/run/skep/skep.sock config create once - >/dev/null
        skep config rm once";
    assert_eq!(run(create).ok(), "once");
    // The server's `docker` would reach host1, by the inherited DOCKER_HOST.
    let name = "skep -H ssh://host2 info --format {{.Name}}";
    assert_eq!(run(name).ok(), "host2");
    assert_has(&run("skep -H ssh://off ps").refused(), "off/skep.sock");
    for (interval, call) in [
        (0, "[ssh -oServerAliveInterval=10 "),
        (60, "[ssh -o ConnectTimeout=30 -T --"),
    ] {
        let line = format!("ALIVE_INTERVAL={interval} skep -H ssh://off/run/skep/skep.sock ps");
        assert_has(&run(&line).refused(), call);
    }
}

#[test]
fn setup_prints_the_unlock_key_and_keeps_the_context_of_another_swarm() {
    let mut lab = Lab::new(&LabSpec::new(PROGRAM, 2)).unwrap();
    lab.hosts.iter_mut().for_each(|it| it.start().unwrap());
    let path = ssh::install(lab.dir(), PROGRAM.as_ref()).unwrap();
    let first = &lab.hosts[0];
    let run = |line: &str| sh(first, &format!("{path}; unset DOCKER_HOST; {line}"));
    let init = format!(
        "skep swarm init --advertise-addr {} ssh://host1",
        first.address
    );
    assert_has(
        &run(&format!("MAIN_PID=0 {init}")).refused(),
        "was not started by systemd",
    );
    let created = run(&format!("{init} --autolock")).ok();
    assert_has(&created, "To switch back: skep context use default");
    let (before_context, _) = created.split_once("Current context").unwrap();
    assert_has(before_context, &run("skep swarm unlock-key -q").ok());
    assert_has(
        &run("skep node add ssh://host2").ok(),
        "it is the worker host2",
    );
    assert_has(
        &run("skep node add ssh://host2").ok(),
        "its addresses are kept",
    );
    let repeated = run(&format!(
        "skep swarm update --autolock=false; {init} --autolock"
    ))
    .ok();
    assert_has(&repeated, "it is a manager already");
    assert_has(&repeated, "autolock stays off");

    let context = run("skep context inspect").ok();
    first.docker(&["swarm", "leave", "--force"]).ok();
    assert_has(
        &run(&init).refused(),
        "it is not a manager of the swarm of the context",
    );
    assert_eq!(run("skep context inspect").ok(), context);
    assert_eq!(
        first
            .docker(&["info", "-f", "{{.Swarm.LocalNodeState}}"])
            .ok(),
        "inactive"
    );
}

#[test]
fn a_context_retries_dropped_logins_and_unlocks_all_managers() {
    let mut cluster = Cluster::standard().start(PROGRAM).unwrap();
    let path = ssh::install(cluster.dir(), PROGRAM.as_ref()).unwrap();
    let run = |cluster: &Cluster, line: &str| {
        sh(
            &cluster.hosts[0],
            &format!("{path}; unset DOCKER_HOST; {line}"),
        )
    };
    let setup = "DROPPED_LOGINS=1 skep swarm init ssh://host1; skep node add ssh://host2; skep node add ssh://host3
        skep swarm update --autolock; skep swarm unlock-key -q >key";
    run(&cluster, setup).ok();
    let dropped =
        "rm ../ssh/ssh.log; DROPPED_LOGINS=1 skep info >/dev/null; head -2 ../ssh/ssh.log | xargs";
    assert_eq!(run(&cluster, dropped).ok(), "host1 host1");
    for (server, is_shared) in [("sshd", true), ("dropbear", false)] {
        let line = format!(
            "export HOME=$(mktemp -d -p /tmp); trap \"rm -r $HOME\" EXIT; mkdir $HOME/.ssh; : >../ssh/ssh.unshared
            SSH_SERVER={server} skep info >/dev/null; cat ../ssh/ssh.unshared"
        );
        assert_eq!(run(&cluster, &line).ok().is_empty(), is_shared, "{server}");
    }
    a_volume_is_removed_only_on_the_first_manager(&cluster, |line| run(&cluster, line));

    let lock = |host: &mut Host| {
        let key = host.data_root().join("swarm/certificates/swarm-node.key");
        await_text(
            host,
            &format!("grep -o ENCRYPTED {}", key.display()),
            "ENCRYPTED",
        );
        host.stop();
        host.start().unwrap();
    };
    lock(&mut cluster.hosts[2]);
    await_text(&cluster.hosts[0], "skep service ls", "NAME");
    for command in ["swarm init", "node add"] {
        let refusal = run(&cluster, &format!("skep {command} ssh://host3")).refused();
        assert_has(&refusal, "it is a locked manager");
    }
    lock(&mut cluster.hosts[1]);
    let unlocked = run(&cluster, "skep swarm unlock <key").ok();
    assert_has(&unlocked, "Unlocked ssh://host2");
    assert_has(&unlocked, "Unlocked ssh://host3");
    await_text(&cluster.hosts[2], "skep service ls", "NAME");
}

fn a_volume_is_removed_only_on_the_first_manager(cluster: &Cluster, run: impl Fn(&str) -> Output) {
    let (first, second) = (&cluster.hosts[0], &cluster.hosts[1]);
    for host in [first, second] {
        host.docker(&["volume", "create", "data"]).ok();
    }
    assert_eq!(run("SLOW_HOST=host1 skep volume rm data").ok(), "data");
    assert_eq!(first.docker(&["volume", "ls", "-q"]).ok(), "");

    let without_first = |line: &str| {
        run(&format!(
            "cd ../host1; mv skep.sock away; trap 'mv away skep.sock' EXIT; {line}"
        ))
    };
    assert_eq!(without_first("skep volume ls -q").ok(), "data");
    for line in [
        "skep volume rm data",
        "skep volume prune -af",
        "skep swarm leave -f",
    ] {
        assert_has(
            &without_first(line).refused(),
            "To use another: -H ssh://host2/",
        );
    }
    assert_eq!(second.docker(&["volume", "ls", "-q"]).ok(), "data");
}
