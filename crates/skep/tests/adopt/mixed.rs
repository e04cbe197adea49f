//! What has to hold while only some hosts of a swarm are migrated.

use std::process::Stdio;

use skep_testkit::eventually;

use crate::adopt::swarm_hosts::SwarmHosts;

const EVENTS: &str = "--format '{{.Actor.Attributes.name}} {{.TimeNano}}'";

/// One manager, because these tests are about which engine leads.
fn manager_and_workers(workers: usize) -> SwarmHosts {
    let swarm = SwarmHosts::start(1 + workers, &skep_testkit::newest_dockerd().unwrap());
    swarm.init("");
    for host in 1..=workers {
        swarm.join(host, "worker");
    }
    swarm
}

fn await_waiting(swarm: &SwarmHosts, service: &str) {
    eventually("the task says what it waits for", || {
        let said = swarm.docker(0, &format!("service ps --no-trunc {service}"));
        said.contains("may be on a node that runs Docker")
            .then_some(())
            .ok_or(said)
    });
}

#[test]
fn a_stopped_service_starts_on_the_copy_that_was_changed_last_or_waits_for_a_dockerd_node() {
    let mut swarm = manager_and_workers(1);
    let hosts = [("here", [1, 0]), ("there", [0, 1]), ("chosen", [0, 1])];
    for (service, hosts) in hosts {
        swarm.create_database(service);
        for host in hosts {
            swarm.reschedule(service, host);
            swarm.write_row(service, &format!("on{host}"));
        }
        swarm.scale_to_zero(service);
    }
    let plan = swarm.adopt(0);
    assert!(plan.contains("Service there has no running task"), "{plan}");
    swarm.docker(0, "service scale -d here=1 there=1 chosen=1");
    for service in ["here", "there"] {
        await_waiting(&swarm, service);
    }
    let said = swarm.skep(
        0,
        &format!("service move --no-copy chosen {}", swarm.host(1).name),
    );
    assert_eq!(swarm.write_row("chosen", "new"), "on1\nnew", "{said}");
    swarm.adopt(1);
    assert_eq!(swarm.write_row("here", "new"), "on0\nnew");
    assert_eq!(swarm.write_row("there", "new"), "on1\nnew");
}

#[test]
fn a_stopped_service_waits_for_a_dockerd_node_that_is_down() {
    let mut swarm = manager_and_workers(1);
    swarm.create_database("db");
    for host in [0, 1] {
        swarm.reschedule("db", host);
        swarm.write_row("db", &format!("on{host}"));
    }
    swarm.scale_to_zero("db");
    swarm.adopt(0);
    swarm.script(1, "iptables -I OUTPUT -p tcp --dport 2377 -j DROP");
    eventually("the dockerd node is down", || {
        let states = swarm.docker(0, "node ls --format {{.Status}}");
        states.contains("Down").then_some(()).ok_or(states)
    });
    swarm.docker(0, "service scale -d db=1");
    await_waiting(&swarm, "db");
}

#[test]
fn an_agent_leaves_a_dockerd_follower_once_it_reaches_a_skep_manager() {
    let mut swarm = manager_and_workers(2);
    swarm.adopt(0);
    swarm.adopt(2);
    swarm.docker(0, &format!("node promote {}", swarm.host(1).name));
    eventually("the dockerd follows", || {
        let states = swarm.docker(0, "node ls --format {{.ManagerStatus}}");
        states.contains("Reachable").then_some(()).ok_or(states)
    });
    let await_manager = |is_skep: bool| {
        eventually("the session is with the other manager", || {
            let session = swarm.get(2, "/swarm/session");
            let is_done = session["HasSkepLeader"] == is_skep;
            is_done.then_some(()).ok_or(session.to_string())
        });
    };
    let leader = swarm.docker(0, "info -f {{.Swarm.NodeAddr}}");
    let rule = format!("OUTPUT -d {leader} -p tcp --dport 2377 -j REJECT --reject-with tcp-reset");
    await_manager(true);
    swarm.script(2, &format!("iptables -I {rule}"));
    await_manager(false);
    swarm.script(2, &format!("iptables -D {rule}"));
    await_manager(true);
}

#[test]
fn containers_on_an_overlay_start_and_resolve_on_a_drained_node_while_dockerd_leads() {
    let mut swarm = manager_and_workers(1);
    swarm.docker(
        0,
        "network create -d overlay --attachable --subnet 10.88.0.0/24 shared",
    );
    let run = "docker run -d --stop-signal KILL --network shared";
    swarm.script(0, &format!("{run} --name client $IMAGE sleep 9999"));
    swarm.script(
        1,
        &format!(
            "{run} --name app --restart unless-stopped --network-alias api $IMAGE sleep 9999
             {run} --name fixed --ip 10.88.0.77 $IMAGE sleep 9999"
        ),
    );
    swarm.docker(
        0,
        &format!("node update --availability drain {}", swarm.host(1).name),
    );
    for host in [1, 0] {
        swarm.adopt(host);
        for name in ["app", "api", "fixed", "10.88.0.77"] {
            swarm.await_name(0, "client", name);
        }
        swarm.await_name(1, "app", "client");
    }
}

#[test]
fn a_replica_leaves_only_once_its_replacement_runs() {
    let mut swarm = manager_and_workers(2);
    let archive = swarm.lab.dir().join("rare.tar").display().to_string();
    swarm.script(0, &format!("docker create --name base $IMAGE true; docker commit base rare:1; docker save -o {archive} rare:1"));
    swarm.script(1, &format!("docker load -i {archive}"));
    let third = swarm.host(2).name.clone();
    swarm.script(
        0,
        &format!(
            "docker node update --availability pause {third}
             create() {{ docker service create -q --name $1 --replicas 2 --replicas-max-per-node $2 $3 sh -c \"$IDLE\"; }}
             create common 2 $IMAGE & create rare 1 rare:1; wait
             docker node update --availability active {third}"
        ),
    );
    // It ends with dockerd.
    let mut stops = swarm.command_of(
        "sh",
        0,
        &[
            "-c",
            &format!("docker events --since 0 -f event=kill {EVENTS}"),
        ],
    );
    let stops = stops.stdout(Stdio::piped()).spawn().unwrap();
    let said = swarm.adopt(0);
    assert!(said.contains("Service rare stays on its node"), "{said}");
    assert_eq!(
        swarm.docker(0, "service ls --format {{.Replicas}}"),
        "2/2 (max 2 per node)\n2/2 (max 1 per node)"
    );
    assert!(
        swarm
            .docker(0, "ps --format {{.Names}}")
            .starts_with("rare.")
    );
    let labels = swarm.docker(
        0,
        "service inspect -f {{.Spec.Labels}}{{.PreviousSpec.Labels}} common rare",
    );
    assert!(!labels.contains("skep.adopt"), "{labels}");
    let started = format!("docker events --since 0 --until $(date +%s) -f event=start {EVENTS}");
    let started = [1, 2].map(|host| swarm.script(host, &started)).join("\n");
    let stopped = String::from_utf8(stops.wait_with_output().unwrap().stdout).unwrap();
    let time = |events: &str, name: &str| {
        let event = events.lines().find(|line| line.starts_with(name));
        event
            .unwrap()
            .split(' ')
            .nth(1)
            .unwrap()
            .parse::<u64>()
            .unwrap()
    };
    assert!(time(&started, "common.3.") < time(&stopped, "common."));
}

#[test]
fn a_worker_does_not_roll_back_a_task_with_data_while_dockerd_leads() {
    let mut swarm = manager_and_workers(1);
    swarm.create_database("db");
    swarm.reschedule("db", 1);
    swarm.write_row("db", "old");
    swarm.docker(
        0,
        &format!("node update --availability pause {}", swarm.host(0).name),
    );
    swarm.adopt(1);
    let (_, container) = swarm.find_task("db");
    let refused = swarm.adoption(1, &["--undo"]).output().unwrap();
    let said = String::from_utf8_lossy(&refused.stderr);
    assert!(
        said.contains("task db.1 could start on another node"),
        "{refused:?}"
    );
    assert_eq!(swarm.find_task("db"), (1, container));

    // skep's leader keeps the task with its data.
    swarm.adopt(0);
    swarm.docker(
        0,
        &format!("node update --availability active {}", swarm.host(0).name),
    );
    eventually("the worker has found the new leader", || {
        let leader = swarm.get(1, "/swarm/session");
        (leader["HasSkepLeader"] == true)
            .then_some(())
            .ok_or(leader.to_string())
    });
    swarm.roll_back(1);
    assert_eq!(swarm.write_row("db", "new"), "old\nnew");
}

#[test]
fn a_locked_manager_keeps_its_gateway_bridge_and_its_containers_and_finishes_without_leftovers() {
    let mut swarm = SwarmHosts::start(1, &skep_testkit::newest_dockerd().unwrap());
    swarm.docker(0, "network create --subnet 10.123.0.0/24 -o com.docker.network.driver.mtu=1400 docker_gwbridge");
    swarm.init(" --autolock");
    swarm.script(
        0,
        "docker network create -d overlay --attachable shared
         docker run -d --stop-signal KILL --name app --restart unless-stopped --network shared $IMAGE sleep 9999",
    );
    let gateway = "docker exec app sh -c 'ip route | grep default | cut -d\\  -f3; cat /sys/class/net/*/mtu | sort'";
    let before = swarm.script(0, gateway);
    assert!(before.starts_with("10.123.0.1\n1400"), "{before}");
    for change in [SwarmHosts::adopt, SwarmHosts::roll_back, SwarmHosts::adopt] {
        change(&mut swarm, 0);
        assert_eq!(swarm.script(0, gateway), before);
    }
    let finished = swarm
        .adoption(0, &["--finish", "--force"])
        .output()
        .unwrap();
    assert!(finished.status.success(), "{finished:?}");
    assert!(
        !String::from_utf8_lossy(&finished.stdout).contains("Kept"),
        "{finished:?}"
    );
}

#[test]
fn a_completed_global_job_stays_completed_when_the_only_manager_is_migrated_and_rolled_back() {
    let mut swarm = manager_and_workers(1);
    swarm.script(
        0,
        "docker service create -q --name job --mode global-job $IMAGE true",
    );
    // It has the manager drained.
    swarm.create_database("db");
    swarm.reschedule("db", 0);
    let tasks = swarm.task_ids("job");
    for change in [SwarmHosts::adopt, SwarmHosts::roll_back] {
        change(&mut swarm, 0);
        assert_eq!(
            swarm.task_ids("job"),
            tasks,
            "{}",
            swarm.docker(0, "service ps job")
        );
    }
}

#[test]
fn a_completed_global_job_stays_completed_when_the_leader_is_migrated_first() {
    let mut swarm = SwarmHosts::start(3, &skep_testkit::newest_dockerd().unwrap());
    swarm.init("");
    swarm.join(1, "manager");
    swarm.join(2, "manager");
    swarm.script(
        0,
        "docker service create -q --name job --mode global-job $IMAGE true",
    );
    swarm.create_database("db");
    swarm.reschedule("db", 0);
    swarm.adopt(0);
    // A dockerd runs a job again whose desired state is any other.
    let states = swarm.docker(1, "service ps --format {{.DesiredState}} job");
    assert_eq!(states, ["Complete"; 3].join("\n"));
}

#[test]
fn a_swarm_that_skep_has_created_returns_to_docker_once_nothing_is_in_the_way() {
    let mut swarm = SwarmHosts::start(1, &skep_testkit::newest_dockerd().unwrap());
    swarm.adopt(0);
    swarm.init("");
    let node = swarm.host(0).name.clone();
    swarm.script(
        0,
        &format!(
            "docker network create -d overlay --attachable --subnet 10.88.0.0/24 shared
             docker run -d --stop-signal KILL --name free --network shared $IMAGE sleep 9999
             docker run -d --stop-signal KILL --name fixed --network shared --ip 10.88.0.77 $IMAGE sleep 9999
             docker service create -q --name web --replicas 3 --network shared $IMAGE sh -c \"$IDLE\"
             docker node update --availability pause {node}"
        ),
    );
    swarm.skep(0, "swarm update --encrypt");
    let refused = swarm.adoption(0, &["--undo"]).output().unwrap();
    let said = String::from_utf8_lossy(&refused.stderr);
    for obstacle in [
        "dockerd cannot be a node of an encrypted swarm",
        "IPv6 subnet of the network ingress",
        "container free could not join shared",
    ] {
        assert!(said.contains(obstacle), "{refused:?}");
    }
    swarm.skep(0, "swarm update --encrypt=false");
    swarm.script(
        0,
        &format!(
            "docker node update --availability active {node}; echo y | docker network rm ingress"
        ),
    );
    eventually("the old network is gone", || {
        let said = swarm.try_docker(0, "network create -d overlay --ingress ingress");
        (!said.contains("Error")).then_some(()).ok_or(said)
    });
    swarm.roll_back(0);
    assert!(swarm.skep(0, "info").contains("Swarm: inactive"));
    swarm.await_name(0, "free", "10.88.0.77");
    swarm.script(
        0,
        "timeout 60 docker service create -q --name port -p 8080:80 $IMAGE sh -c \"$IDLE\"",
    );
    swarm.adopt(0);
}

#[test]
fn a_rollback_starts_a_container_whose_first_attachment_timed_out() {
    let mut swarm = SwarmHosts::start(1, &skep_testkit::dockerd().unwrap());
    swarm.init("");
    swarm.script(
        0,
        "docker network create -d overlay --attachable shared
         docker run -d --stop-signal KILL --name app --network shared $IMAGE sleep 9999",
    );
    swarm.adopt(0);
    // dockerd leaves an attachment pending on a paused node.
    let node = swarm.host(0).name.clone();
    swarm.docker(0, &format!("node update --availability pause {node}"));
    let mut rollback = swarm.adoption(0, &["--undo", "--force"]);
    let rollback = rollback.stdout(Stdio::null()).stderr(Stdio::piped());
    let rollback = rollback.spawn().unwrap();
    swarm.moved.remove(&0);
    eventually("dockerd refuses the start after the timeout", || {
        let said = swarm.try_docker(0, "container inspect -f {{.State.Error}} app");
        let is_refused = said.starts_with("network ") && said.contains("not found");
        is_refused.then_some(()).ok_or(said)
    });
    swarm.docker(0, &format!("node update --availability active {node}"));
    let rollback = rollback.wait_with_output().unwrap();
    assert!(rollback.status.success(), "{rollback:?}");
    assert_eq!(swarm.docker(0, "ps --format {{.Names}}"), "app");
}
