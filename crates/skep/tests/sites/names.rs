//! Which addresses a name has for which task.

use super::*;

/// Passes once the task knows all five members, by their host names and as tasks of its service.
const FINDS_PEERS: &str = "for~n~in~1~2~3~4~5;do~ping~-c1~-W1~mq-$n||exit~1;done;\
    [~$(nslookup~-type=a~tasks.mq|grep~-c~10.77.0.)~=~5~]";

pub fn members_find_each_other_while_they_start(cluster: &Cluster) {
    let manager = &cluster.hosts[0];
    docker(
        manager,
        "network create -d overlay --subnet 10.77.0.0/24 shared",
    );
    let flags = format!(
        "--network shared --replicas 5 --hostname mq-{{{{.Task.Slot}}}} --health-cmd {FINDS_PEERS} \
         --health-interval 1s --health-retries 100"
    );
    create(manager, "mq", &flags, "sleep 1000");
    await_replicas(manager, "mq", "5/5");
    docker(manager, "service rm mq");
}

pub fn a_stack_finds_its_own_services_first(cluster: &Cluster) {
    let manager = &cluster.hosts[0];
    let deploy = |stack: &str, services: &str| {
        let file =
            format!("{{services: {{{services}}}, networks: {{shared: {{external: true}}}}}}");
        let line = ["stack", "deploy", "--resolve-image=never", "-c", "-", stack];
        manager.docker_with_input(&line, file.as_bytes()).ok();
    };
    let run = format!("image: '{IMAGE}', stop_grace_period: 1s, command: sleep 1000");
    deploy(
        "other",
        &format!("db: {{{run}, networks: {{shared: {{aliases: [store]}}}}}}"),
    );
    let here = "deploy: {placement: {constraints: [node.hostname==host1]}}";
    let app = format!("app: {{{run}, {here}, networks: [shared, default]}}");
    deploy(
        "zz",
        &format!("{app}, db: {{{run}, networks: {{default: {{aliases: [store]}}}}}}"),
    );
    for service in ["other_db", "zz_db", "zz_app"] {
        await_replicas(manager, service, "1/1");
    }
    let app = docker(manager, "ps -q --filter name=zz_app");
    let lookup =
        |name: &str| format!("exec {app} sh -c nslookup~-type=a~{name}|grep~-o~'10[.].*';true");
    let own = docker(
        manager,
        "service inspect zz_db --format {{(index~.Endpoint.VirtualIPs~0).Addr}}",
    );
    let own = own.split('/').next().unwrap();
    for name in ["db", "store"] {
        await_output(manager, &lookup(name), own);
    }
    docker(manager, "service scale -d zz_db=0");
    await_output(manager, &lookup("tasks.db"), "");
    await_output(
        manager,
        "service ps zz_db --format {{slice~.CurrentState~0~8}}",
        "Shutdown",
    );
    for name in ["db", "store"] {
        assert_eq!(docker(manager, &lookup(name)), own);
    }
    assert!(docker(manager, &lookup("other_db")).starts_with("10.77.0."));
}

pub fn no_query_fails_while_the_daemon_restarts(cluster: &mut Cluster) {
    let host = &mut cluster.hosts[0];
    let ask =
        "while~:;do~nslookup~-type=a~other_db>/dev/null&&echo~found||echo~failed;sleep~0.05;done";
    create(
        host,
        "asker",
        "--network shared --constraint node.hostname==host1",
        &format!("sh -c {ask}"),
    );
    await_replicas(host, "asker", "1/1");
    let logs = format!("logs {}", docker(host, "ps -q --filter name=asker"));
    for end in [Host::stop, Host::kill] {
        end(host);
        host.start().unwrap();
        let before = docker(host, &logs).len();
        eventually("queries go on", || {
            let said = docker(host, &logs);
            assert!(!said.contains("failed"), "{said}");
            if said.len() > before + 20 {
                Ok(())
            } else {
                Err(said)
            }
        });
    }
    eventually("the manager is back", || {
        let said = host.docker(&["service", "rm", "asker"]);
        if said.stdout.contains("asker") {
            Ok(())
        } else {
            Err(said.stderr)
        }
    });
}
