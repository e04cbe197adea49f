//! Schedules, hooks, access to tasks, setup over SSH, and upgrades of the whole swarm.

use std::fs;
use std::time::Duration;

use skep_testkit::database::IMAGE;
use skep_testkit::{Host, Output, eventually, eventually_within, ssh};
use time::OffsetDateTime;

use crate::soak::schedule::Client;
use crate::soak::site::{self, MANAGERS, Site, get};
use crate::soak::stack::WEB;

const UPGRADE_DEADLINE: Duration = Duration::from_secs(400);

/// Runs a script in the lab's folder.
fn sh(site: &Site, host: &Host, script: &str) -> Output {
    let (dir, skep) = (site.cluster.dir().display(), site::program());
    host.run_client(
        "bash",
        &[
            "-ec",
            &format!("cd {dir}; skep={}\n{script}", skep.display()),
        ],
    )
}

/// The job and the hook may be placed on the leader itself. Each appends a line to its file.
pub fn kill_leader_at_tick(site: &mut Site, delay_ms: u64) {
    let leader = site.cluster.leader().unwrap();
    let follower = (leader + 1) % MANAGERS;
    let tick = OffsetDateTime::now_utc().replace_nanosecond(0).unwrap() + Duration::from_secs(12);
    sh(site, site.host(follower), &format!(
        "rm -rf runs; mkdir -m 777 runs; create=\"docker service create -d --stop-signal KILL --mount type=bind,src=$PWD/runs,dst=/runs\"
        $create --name tick --mode replicated-job -l 'skep.schedule={} {} * * * *' {IMAGE} busybox sh -c 'echo ran >>/runs/tick'
        $create --name hook {IMAGE} busybox sleep 1000",
        tick.second(), tick.minute()
    )).ok();
    let sleep_until = |time: OffsetDateTime| {
        std::thread::sleep(
            (time - OffsetDateTime::now_utc())
                .try_into()
                .unwrap_or_default(),
        )
    };
    let mut service = get(site.host(follower), "/services/hook").unwrap();
    service["Spec"]["Labels"]["skep.pre-deploy"] = "busybox sh -c 'echo ran >>/runs/hook'".into();
    sleep_until(tick - Duration::from_millis(100));
    let path = format!(
        "/services/hook/update?version={}",
        service["Version"]["Index"]
    );
    let answer = site
        .host(follower)
        .api("POST", &path, Some(&service["Spec"]))
        .unwrap();
    assert_eq!(answer.status, 200, "{}", answer.text());
    sleep_until(tick + Duration::from_millis(delay_ms));
    site.cluster.hosts[leader].kill();
    eprintln!(
        "  killed {:.3} after the tick",
        OffsetDateTime::now_utc() - tick
    );
    eventually("another manager leads", || {
        get(site.host(follower), "/nodes")
    });
    site::start_daemon(&mut site.cluster.hosts[leader]);
    for name in ["tick", "hook"] {
        eventually(&format!("the {name} has one run"), || {
            let runs = get(site.host(follower), &format!("/services/{name}/runs"))?["Runs"].take();
            (runs[0]["Result"] == "succeeded" && runs[1].is_null())
                .then_some(())
                .ok_or(runs.to_string())
        });
    }
    assert_eq!(
        sh(site, site.host(follower), "cat runs/tick runs/hook").ok(),
        "ran\nran"
    );
    site.run(Client::Docker(follower), "service rm tick hook")
        .ok();
}

pub fn reach_tasks(site: &Site, manager: usize) {
    let script = format!(
        "$skep service exec {WEB} busybox cat /usr/share/nginx/html/index.html
        $skep service cp {WEB}:/usr/share/nginx/html/index.html page; cat page
        $skep secret create page page >/dev/null
        $skep service run -e PAGE=secret://page {WEB} busybox sh -c 'printf $PAGE'
        $skep secret rm page >/dev/null"
    );
    let page = site.stack.build.to_string();
    assert_eq!(sh(site, site.host(manager), &script).ok(), page.repeat(3));
    let script = format!(
        "$skep service port-forward {WEB} 9000:80 >/dev/null & trap \"kill $!\" EXIT
        curl -s --retry 10 --retry-delay 1 --retry-connrefused http://127.0.0.1:9000/"
    );
    assert_eq!(sh(site, site.host(manager), &script).ok(), page);
}

/// The command is repeated, which must keep the node.
pub fn add_node(site: &Site, index: usize, manager: usize) {
    let path = ssh::install(site.cluster.dir(), &site::program()).unwrap();
    let (name, is_manager) = (&site.host(index).name, index < MANAGERS);
    let add = format!("{path}; $skep node add --manager={is_manager} ssh://{name}");
    let node = || get(site.host(manager), &format!("/nodes/{name}")).unwrap();
    // Its exit code is that of the doctor, and the node's tasks and replicas may not be back yet.
    let first = sh(site, site.host(manager), &add);
    assert!(
        first.stdout.contains("Running the doctor"),
        "{}{}",
        first.stdout,
        first.stderr
    );
    let added = node();
    assert_eq!(added["ManagerStatus"].is_object(), is_manager);
    crate::soak::invariants::await_service(site);
    crate::soak::invariants::await_quiet_doctor(site);
    sh(site, site.host(manager), &add).ok();
    assert_eq!(node()["ID"], added["ID"]);
}

pub fn upgrade_swarm(site: &mut Site, manager: usize) {
    let before = crate::soak::invariants::task_ids(site);
    let broken = r#"printf '#!/bin/sh\ncase "$*" in *--v*) exec %s "$@" ;; esac\n' $skep >broken; $skep swarm upgrade broken"#;
    let refused = sh(site, site.host(manager), broken).refused();
    assert!(refused.contains("rolled back"), "{refused}");
    let next = "{ cat $skep; date; } >next; ($skep swarm upgrade --monitor 2s next || echo failed; echo end) >upgrade.log 2>&1 &";
    sh(site, site.host(manager), next).ok();
    let log = eventually_within(UPGRADE_DEADLINE, "the upgrade ends", || {
        let log = fs::read_to_string(site.cluster.dir().join("upgrade.log")).unwrap_or_default();
        if log.ends_with("end\n") {
            Ok(log)
        } else {
            Err(log)
        }
    });
    assert!(log.ends_with("Nodes upgraded: 6\nend\n"), "{log}");
    site.cluster
        .hosts
        .iter_mut()
        .for_each(|it| it.adopt_upgraded_daemon().unwrap());
    assert_eq!(
        crate::soak::invariants::task_ids(site),
        before,
        "the upgrade has replaced tasks"
    );
}
