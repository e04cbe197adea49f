//! Logs outlive their tasks, within their limits.

use std::io::{BufRead as _, BufReader};
use std::process::Stdio;
use std::time::Duration;

use skep_testkit::{ChildGuard, Host, Site, eventually, eventually_within};

use super::app::site;
use crate::command_line::{checked, docker, skep};
use crate::operations::{assert_has, await_text};

/// Nodes get their policy twice a minute.
const POLICY_DEADLINE: Duration = Duration::from_secs(90);

/// The task prints `$WORD` to its output, and `failed $WORD` to its errors.
fn create(site: &Site, name: &str, flags: &str) {
    let script = "echo~$WORD;echo~failed~$WORD>&2;exec~sleep~1000";
    let fast = "--stop-signal KILL --update-monitor 100ms --constraint node.role==worker";
    let line = format!(
        "service create -d --name {name} {fast} --env WORD=v1 {flags} {} sh -c {script}",
        site.image
    );
    let manager = &site.cluster.hosts[0];
    checked::docker(manager, "swarm update --task-history-limit 1");
    checked::docker(manager, &line);
    await_text(manager, &format!("skep service logs --raw {name}"), "v1");
}

/// Returns when the logs of the earlier tasks are gone from Docker's `service logs`.
fn update(manager: &Host, name: &str, word: &str) {
    checked::docker(
        manager,
        &format!("service update -d --env-add WORD={word} {name}"),
    );
    eventually(&format!("only {word} is in the task history"), || {
        let printed = skep(manager, &format!("service logs --raw {name}")).stdout;
        (printed.trim() == word).then_some(()).ok_or(printed)
    });
}

/// The sizes of the files that the hosts keep of a service.
fn kept_files(site: &Site, service: &str) -> Vec<u64> {
    let dirs = site
        .cluster
        .hosts
        .iter()
        .map(|host| host.data_root().join("kept-logs").join(service));
    let files = dirs.flat_map(std::fs::read_dir).flatten().flatten();
    files
        .filter_map(|file| Some(file.metadata().ok()?.len()))
        .collect()
}

fn id_of(manager: &Host, service: &str) -> String {
    checked::docker(
        manager,
        &format!("service inspect -f {{{{.ID}}}} {service}"),
    )
}

#[test]
fn the_lines_of_removed_tasks_are_found_by_both_clients() {
    let site = site();
    let manager = &site.cluster.hosts[0];
    let logs = |flags: &str| skep(manager, &format!("service logs --raw {flags} shop_web"));
    create(&site, "shop_web", "--label com.docker.stack.namespace=shop");
    let first_task = checked::docker(manager, "service ps -q --no-trunc shop_web");
    update(manager, "shop_web", "v2");
    update(manager, "shop_web", "v3");

    let all = logs("--all");
    assert_eq!(all.stdout, "v1\nv2\nv3\n");
    assert_has(
        &all.stderr,
        "failed v1\nfailed v2\nfailed v3\nThe oldest line that the nodes have is from 20",
    );
    assert_eq!(logs("--grep ^v[13]").ok(), "v1\nv3");
    assert_has(&logs("--grep (").refused(), "invalid pattern");
    let stamped = logs("-t --grep ^v2").ok();
    let (time, _) = stamped.split_once(' ').unwrap();
    assert_eq!(logs(&format!("--until {time}")).ok(), "v1\nv2");
    assert_eq!(logs(&format!("--since {time}")).ok(), "v2\nv3");
    assert_has(
        &checked::skep(manager, "stack logs --grep ^v1 shop"),
        &format!("shop_web.1.{first_task:.12}@host"),
    );

    // Another manager, which has not yet sent a line of these tasks.
    let other = &site.cluster.hosts[1];
    let by_docker = checked::docker(other, "service logs --since 1h shop_web");
    assert!(
        by_docker.starts_with(&format!("shop_web.1.{first_task:.12}@host")),
        "{by_docker}"
    );
    assert_eq!(by_docker.lines().count(), 3);
    assert_eq!(
        checked::docker(
            other,
            &format!("service logs --raw --since 1h {first_task}")
        ),
        "v1"
    );

    let mut follow = manager.inside(env!("CARGO_BIN_EXE_skep"));
    follow.args([
        "-H",
        &manager.docker_host(),
        "service",
        "logs",
        "-f",
        "--raw",
        "--grep",
        "^v[134]",
        "shop_web",
    ]);
    let mut follow = ChildGuard(follow.stdout(Stdio::piped()).spawn().unwrap());
    let mut followed = BufReader::new(follow.0.stdout.take().unwrap())
        .lines()
        .map(Result::unwrap);
    assert_eq!(Vec::from_iter(followed.by_ref().take(2)), ["v1", "v3"]);
    update(manager, "shop_web", "v4");
    assert_eq!(followed.next().unwrap(), "v4");

    checked::skep(manager, "service purge-logs shop_web");
    assert_eq!(kept_files(&site, &id_of(manager, "shop_web")), [0; 0]);
    update(manager, "shop_web", "v5");
    eventually("the purge covers the task that ran then", || {
        let printed = logs("--all").stdout;
        (printed == "v5\n").then_some(()).ok_or(printed)
    });
}

#[test]
fn a_node_that_is_away_is_named_and_purges_when_it_returns() {
    let mut site = site();
    for name in ["purged", "removed", "other"] {
        create(&site, name, "--constraint node.hostname==host4");
        update(&site.cluster.hosts[0], name, "v2");
    }
    let manager = &site.cluster.hosts[0];
    let ids = ["purged", "removed"].map(|name| id_of(manager, name));
    checked::docker(
        manager,
        "service update -d --constraint-rm node.hostname==host4 --constraint-add node.hostname==host5 --env-add WORD=v3 other",
    );
    await_text(manager, "skep service logs --raw other", "v3");
    eventually("host4 has no task of it", || {
        let nodes = checked::docker(manager, "service ps --format {{.Node}} other");
        (nodes == "host5").then_some(()).ok_or(nodes)
    });
    site.cluster.hosts[3].lose_power();

    let manager = &site.cluster.hosts[0];
    await_text(
        manager,
        "skep node inspect -f {{.Status.State}} host4",
        "down",
    );
    let partial = skep(manager, "service logs --raw --all other");
    assert_has(
        &partial.stderr,
        "the logs that host4 keeps are missing: it is down",
    );
    assert_eq!(partial.ok(), "v3");
    assert_eq!(
        checked::docker(manager, "service logs --raw --since 1h other"),
        "v3"
    );
    assert_has(
        &docker(manager, "service logs --since 1h purged").stderr,
        "is not available",
    );
    assert_has(
        &skep(manager, "service purge-logs purged").stderr,
        "host4 was not reached",
    );
    checked::docker(manager, "service rm removed");
    assert!(ids.iter().all(|id| !kept_files(&site, id).is_empty()));

    site.cluster.hosts[3].start().unwrap();
    await_text(
        &site.cluster.hosts[0],
        "skep service logs --raw --all other",
        "v1\nv2\nv3",
    );
    eventually_within(POLICY_DEADLINE, "the logs are purged", || {
        let left = Vec::from_iter(ids.iter().flat_map(|id| kept_files(&site, id)));
        left.is_empty().then_some(()).ok_or(format!("{left:?}"))
    });
}

#[test]
fn rotated_lines_are_kept_and_a_noisy_service_displaces_only_its_own() {
    let site = site();
    let manager = &site.cluster.hosts[0];
    let on_host4 = "--constraint node.hostname==host4";
    create(&site, "quiet", on_host4);
    update(manager, "quiet", "v2");
    create(&site, "unkept", "--label skep.logs.keep=off");
    update(manager, "unkept", "v2");
    for (name, options) in [
        ("plain", "--log-opt max-file=1"),
        ("gzip", "--log-opt max-file=2 --log-opt compress=true"),
    ] {
        let script = "for~n~in~$(seq~0~29);do~seq~${n}000~${n}999;sleep~0.2;done;exec~sleep~1000";
        let logging = format!("--log-driver json-file --log-opt max-size=100k {options}");
        checked::docker(
            manager,
            &format!(
                "service create -d --name {name} {on_host4} {logging} {} sh -c {script}",
                site.image
            ),
        );
    }
    for name in ["plain", "gzip"] {
        await_text(
            manager,
            &format!("skep service logs --raw --tail 1 {name}"),
            "29999",
        );
        let all = checked::skep(manager, &format!("service logs --raw --all {name}"));
        assert!(
            all.lines()
                .map(|line| line.parse::<u32>().unwrap())
                .eq(0..30_000),
            "{name}: {} lines",
            all.lines().count()
        );
        assert_eq!(
            checked::skep(
                manager,
                &format!("service logs --raw --all --tail 5000 {name}")
            )
            .lines()
            .next(),
            Some("25000")
        );
    }
    let limited = skep(manager, "service logs --raw --grep . plain");
    assert_eq!(limited.stdout.lines().count(), 10_000);
    assert_has(&limited.refused(), "To continue, add: --since 20");

    assert_has(
        &skep(manager, "swarm update --logs-max-disk lots").refused(),
        "must be from 1%",
    );
    checked::skep(manager, "swarm update --logs-max-disk 1m");
    let noise = "head~-c~9000000~/dev/urandom|base64;exec~sleep~1000";
    checked::docker(
        manager,
        &format!(
            "service create -d --name noisy {on_host4} --log-driver local --log-opt max-size=300k {} sh -c {noise}",
            site.image
        ),
    );
    let (noisy, unkept) = (id_of(manager, "noisy"), id_of(manager, "unkept"));
    eventually("the noise is kept", || {
        (!kept_files(&site, &noisy).is_empty())
            .then_some(())
            .ok_or(String::new())
    });
    eventually_within(POLICY_DEADLINE, "the limits hold", || {
        let sizes = [&noisy, &unkept].map(|id| kept_files(&site, id).iter().sum::<u64>());
        (sizes[0] < 1 << 20 && sizes[1] == 0)
            .then_some(())
            .ok_or(format!("{sizes:?}"))
    });
    assert_eq!(
        checked::skep(manager, "service logs --raw --all quiet"),
        "v1\nv2"
    );
}
