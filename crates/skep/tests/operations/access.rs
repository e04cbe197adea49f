//! `service exec`, `cp`, `port-forward` and `run`.

use skep_testkit::{Cluster, Host, eventually, ssh};

use super::{
    PROGRAM, assert_has, await_text, change_leader, contexts, secret_variables, sh, start,
};

#[test]
fn tasks_on_any_node_are_reached_from_a_follower() {
    let mut cluster = start();
    let follower = &cluster.hosts[0];
    sh(follower, "skep network create -d overlay back
        skep $create -q --name web --replicas 2 --network back --constraint node.role==worker -e 'SLOT={{.Task.Slot}}' \\
          box:1 sh -c 'echo $SLOT >/tmp/slot; exec httpd -f -p 127.0.0.1:80 -h /tmp'").ok();
    exec_and_cp_pass_bytes_and_exit_codes(follower);
    each_forwarded_connection_gets_a_live_task(follower);
    a_one_off_task_is_attached_and_then_removed(follower);
    let audit = follower.api("GET", "/system/audit", None).unwrap().text();
    for event in [
        "ran a command in the container web.2",
        "copied files from",
        "connected to port 80",
        "ran a one-off task",
        "uid 0",
    ] {
        assert_has(&audit, event);
    }
    a_reset_connection_does_not_count_as_a_killed_client(&cluster);
    contexts::the_first_manager_that_answers_is_used(&cluster);
    contexts::a_plain_ssh_host_has_retries_and_a_keepalive(&cluster);
    secret_variables::reach_only_the_processes_of_a_task(&mut cluster);
    output_that_is_cut_off_is_an_error(&mut cluster);
    a_one_off_task_outlives_the_manager_of_its_client(&mut cluster);
    a_killed_client_leaves_no_task_unnoticed(&mut cluster);
}

fn exec_and_cp_pass_bytes_and_exit_codes(host: &Host) {
    let output = sh(
        host,
        "skep service exec --slot 2 web sh -c 'echo $SLOT; echo bad >&2; exit 7'",
    );
    assert_eq!(
        (&*output.stdout, &*output.stderr, output.code),
        ("2\n", "bad\n", 7)
    );
    sh(host, "head -c 3000000 /dev/urandom >blob; skep service exec --node host5 web cat <blob | cmp - blob
        skep service cp blob web:/tmp/; skep service cp web:/tmp/blob back; cmp blob back").ok();
    assert_eq!(
        sh(host, "echo 'echo $SLOT' | skep service exec web").ok(),
        "1"
    );
    assert_has(
        &sh(host, "skep service exec -t -i=false web tty").ok(),
        "/dev/pts/",
    );
    let unread = "for verb in exec exec exec exec run; do skep service $verb web sh -c 'head -1 >&2; exit 3' < <(yes) 2>&1 || echo $?; done | grep -v ^Waiting";
    assert_eq!(sh(host, unread).stdout, "y\n3\n".repeat(5));
    sh(
        host,
        "skep service exec web sh -c 'trap \"echo hangup >/out/signal; exit\" HUP; while sleep 0.1; do echo; done' | head -1",
    );
    await_text(host, "cat signal", "hangup");
    assert_eq!(
        sh(host, "skep service exec --slot 3 web true").refused(),
        "service web has no running task in slot 3"
    );
}

fn each_forwarded_connection_gets_a_live_task(host: &Host) {
    let script = format!(
        "{PROGRAM} service port-forward web 9000:80 >forwarding & trap \"kill $!\" EXIT
        until [ -s forwarding ]; do sleep 0.1; done
        ask() {{ for i in 1 2; do curl -sS http://127.0.0.1:9000/slot; done | sort | xargs; }}
        ask; skep service update -q --force --replicas 1 web >/dev/null; ask"
    );
    assert_eq!(sh(host, &script).ok(), "1 2\n1 1");
}

fn a_one_off_task_is_attached_and_then_removed(host: &Host) {
    let output = sh(
        host,
        "echo in | skep service run -e A=b web sh -c 'cat; echo $A; ping -c1 tasks.web >/dev/null && exit 4'",
    );
    assert_eq!(
        (&*output.stdout, output.code),
        ("in\nb\n", 4),
        "{}",
        output.stderr
    );
    let in_terminal = format!(
        "script -qec 'stty rows 40 cols 132; {PROGRAM} service run -i=false web busybox stty size' typescript"
    );
    assert_has(&sh(host, &in_terminal).ok(), "40 132");
    assert_eq!(sh(host, "skep service run web missing").code, 127);
    assert_has(
        &sh(host, "skep service run --entrypoint '' web").refused(),
        "no command specified",
    );
    assert_eq!(sh(host, "skep service ls --format {{.Name}}").ok(), "web");
    // As process 1, the shell ignores the stop signal.
    let terminated = format!(
        "skep $create -d --name slow --replicas 0 --constraint node.hostname==host1 --stop-signal TERM --stop-grace-period 2s box:1 true >/dev/null
        {PROGRAM} service run slow sh -c 'touch /out/runs; sleep 999' & until [ -e runs ]; do sleep 0.1; done
        kill $!; wait $! || echo $?; skep ps -qf name=slow-run; skep service ls -qf name=slow-run; skep service rm slow"
    );
    assert_eq!(sh(host, &terminated).ok(), "143\nslow");
}

/// The remote client cannot reconnect until the job of a killed local one is removed.
fn a_reset_connection_does_not_count_as_a_killed_client(cluster: &Cluster) {
    let path = ssh::install(cluster.dir(), PROGRAM.as_ref()).unwrap();
    let script = format!(
        "{path}; command='echo half; until [ -e /out/end ]; do sleep 0.2; done'
        setsid {PROGRAM} -H ssh://host2/run/skep/skep.sock service run web sh -c \"$command\" >reset.log 2>&1 &
        until grep -qs half reset.log; do sleep 0.1; done
        echo $! >reset.pid; kill -STOP $!; calls=$(pgrep -d, -P $!); kill -9 $(pgrep -P $calls) ${{calls//,/ }} || true
        {PROGRAM} service run web sh -c \"$command\" >killed.log 2>&1 &
        until grep -qs half killed.log; do sleep 0.1; done; kill -9 $!"
    );
    let host = &cluster.hosts[0];
    sh(host, &script).ok();
    let jobs = "skep service ls -qf name=web-run | wc -l";
    await_text(host, jobs, "1");
    await_text(host, "skep swarm doctor", "has lost its client");
    sh(host, "kill -CONT $(cat reset.pid)").ok();
    await_text(
        host,
        "skep swarm doctor | grep -c 'has lost its client'",
        "0",
    );
    await_text(host, "touch end; cat reset.log", "exited with 0, but");
    await_text(host, jobs, "0");
    assert!(!sh(host, "cat reset.log").ok().contains("Check the address"));
}

/// `service exec db pg_dump >file` must not succeed with half a dump.
fn output_that_is_cut_off_is_an_error(cluster: &mut Cluster) {
    let script = "for verb in exec run exec,-t run,-t; do
          (skep service ${verb/,/ -i=false } web sh -c 'echo half; until [ -e /out/go ]; do sleep 0.2; done' || echo code $?) >$verb.log 2>&1 &
          until grep -qs half $verb.log; do sleep 0.1; done
        done";
    let follower = (cluster.leader().unwrap() + 1) % 3;
    sh(&cluster.hosts[follower], script).ok();
    change_leader(cluster);
    let host = &cluster.hosts[0];
    await_text(host, "cat exec.log", "code 125");
    await_text(
        host,
        "cat *,-t.log | grep -c 'output may be incomplete'",
        "2",
    );
    await_text(host, "cat *,-t.log | grep -c 'code 125'", "2");
    await_text(
        host,
        "touch go; cat run.log",
        "exited with 0, but its input or output is incomplete\ncode 125",
    );
}

fn a_one_off_task_outlives_the_manager_of_its_client(cluster: &mut Cluster) {
    let host = &mut cluster.hosts[0];
    let script = format!(
        "rm go; for pair in ignore:go default:never; do file=${{pair#*:}}
          env --${{pair%:*}}-signal=HUP {PROGRAM} service run web sh -c \"echo half; until [ -e /out/$file ]; do sleep 0.2; done\" >$file.log 2>&1 &
          echo $! >$file.pid
        done"
    );
    sh(host, &script).ok();
    await_text(host, "cat go.log never.log | grep -c half", "2");
    host.stop();
    host.start().unwrap();
    await_text(
        host,
        "cat go.log never.log | grep -c 'Ctrl-C stops it'",
        "2",
    );
    sh(host, "kill -HUP $(cat go.pid never.pid)").ok();
    await_text(host, "touch go; cat go.log", "exited with 0");
    await_text(host, "skep service ls -qf name=web-run | wc -l", "0");
}

/// One client is killed while its manager is down, and one after the restart.
fn a_killed_client_leaves_no_task_unnoticed(cluster: &mut Cluster) {
    let [host, other, ..] = &mut cluster.hosts[..] else {
        unreachable!()
    };
    let script = format!(
        "for name in late early; do
          {PROGRAM} service run web sh -c 'echo half; exec sleep 999' >$name.log 2>&1 &
          echo $! >$name.pid; until grep -qs half $name.log; do sleep 0.1; done
        done"
    );
    sh(host, &script).ok();
    host.kill();
    sh(host, "kill -9 $(cat early.pid)").ok();
    host.start().unwrap();
    let attached = eventually("the client has attached again", || {
        let jobs = host
            .api("GET", "/swarm/attached-jobs", None)
            .unwrap()
            .json();
        jobs["Attached"][0]
            .as_str()
            .map(str::to_owned)
            .ok_or(jobs.to_string())
    });
    let orphan = format!(
        "skep service ls -f name=web-run --format '{{{{.ID}}}} {{{{.Name}}}}' | grep -v {attached:.12} | cut -d ' ' -f 2"
    );
    let orphan = sh(other, &orphan).ok();
    let reported = "echo \"<$(skep swarm doctor | grep -o 'service rm web-run-[a-z0-9]*')>\"";
    await_text(other, reported, &format!("<service rm {orphan}>"));

    sh(host, "kill -9 $(cat late.pid)").ok();
    let jobs = "echo \"<$(skep service ls -f name=web-run --format {{.Name}})>\"";
    await_text(other, jobs, &format!("<{orphan}>"));
    // Closing the response would remove the service.
    assert_eq!(
        host.api("POST", "/services/web/attach", None)
            .unwrap()
            .status,
        400
    );
}
