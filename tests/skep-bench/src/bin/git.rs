//! Stacks that follow a repository of a Gitea, on three managers: the time from a webhook to the new version, and what idle stacks cost.
//! `SKEP_BENCH_QUICK=1` uses three stacks.

use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use serde_json::json;
use skep_bench::{Disk, Times, await_rest};
use skep_testkit::{Cluster, Gitea, Host, Repository, Site, TestCluster as _, get_in};

const ROUNDS: usize = 7;
const IDLE_STACKS: usize = 100;
/// Each stack is checked twice.
const IDLE_PERIOD: Duration = Duration::from_secs(120);
const SERVE_TIMEOUT: Duration = Duration::from_secs(50);
/// The unit of CPU times in `/proc`.
const TICKS_PER_SECOND: f64 = 100.0;

fn main() -> Result<()> {
    let is_quick = std::env::var_os("SKEP_BENCH_QUICK").is_some();
    let _disk = Disk::mount()?;
    let builder = Cluster::standard()
        .daemon_flag("--dashboard=:8443")
        .started_by(|host, flags| {
            Gitea::trusted_by(host)?;
            host.start_with(flags)
        });
    let site = builder.with_busybox(skep_bench::program()?)?;
    // Webhooks are served once the dashboard has a user or a key.
    site.cluster.hosts[0]
        .skep(&["dashboard", "key", "create", "monitor"])
        .ok();
    let (address, _) = site.registry.name.split_once(':').context("an address")?;
    let gitea = Gitea::start(&site.client, address.parse()?, site.cluster.dir())?;
    measure_push(&site, &gitea.create_repository("shop", false)?)?;
    measure_idle(&site, &gitea, if is_quick { 3 } else { IDLE_STACKS })
}

/// Two stacks get the same change in turns: one by a webhook, and one by the command line.
fn measure_push(site: &Site, repository: &Repository) -> Result<()> {
    let manager = &site.cluster.hosts[0];
    let web = json!({
        "build": ".",
        "command": ["httpd", "-f", "-h", "/www"],
        "ports": ["${PORT:-8080}:80"],
        "stop_grace_period": "1s",
        "healthcheck": {"test": "wget -q -O- 127.0.0.1", "interval": "300ms"},
        "deploy": {"update_config": {"order": "start-first"}},
    });
    let files = [
        (
            "compose.yaml",
            &*json!({"services": {"web": web}}).to_string(),
        ),
        (
            "Dockerfile",
            &format!("FROM {}\nCOPY index.html /www/\n", site.image),
        ),
        ("index.html", "first"),
    ];
    repository.push("First", &files)?;
    let by_hand = format!(
        "PORT=8081 {} -H {} stack deploy --build --detach=true -c compose.yaml manual",
        manager.program.display(),
        manager.docker_host()
    );
    repository.shell(&by_hand)?;
    manager
        .skep(&["stack", "deploy", "--git", &repository.https, "shop"])
        .ok();
    let printed = manager.skep(&["stack", "webhook", "shop"]).ok();
    let secret = printed.split_whitespace().last().context("a secret")?;
    let webhook = format!(
        "curl -skf -d '' -H 'X-Gitlab-Token: {secret}' https://{}:8443/webhooks/shop",
        manager.address
    );

    let [mut pushed, mut manual] = [Times::default(), Times::default()];
    for round in 0..ROUNDS {
        for (times, port, script) in [(&mut pushed, 8080, &webhook), (&mut manual, 8081, &by_hand)]
        {
            // Each side gets a page of its own, so that neither finds its build in the cache.
            let page = format!("{round} at {port}");
            std::thread::sleep(Duration::from_secs(8));
            await_rest();
            if port == 8080 {
                repository.push("Next", &[("index.html", &page)])?;
            } else {
                std::fs::write(repository.dir.join("index.html"), &page)?;
            }
            times.time(|| {
                repository
                    .shell(script)
                    .and_then(|_| await_page(site, port, &page))
            })?;
        }
    }
    println!(
        "from the webhook until the new version serves: {:.0} ms",
        pushed.median()
    );
    println!(
        "from `stack deploy --build` until it serves: {:.0} ms",
        manual.median()
    );
    manager.skep(&["stack", "rm", "shop", "manual"]).ok();
    Ok(())
}

fn await_page(site: &Site, port: u16, page: &str) -> Result<()> {
    let address = (site.cluster.hosts[3].address, port).into();
    let began = Instant::now();
    while !get_in(&site.client, address, "/").is_ok_and(|answer| answer.text() == page) {
        ensure!(began.elapsed() < SERVE_TIMEOUT, "{page} is not served");
        std::thread::sleep(Duration::from_millis(20));
    }
    Ok(())
}

/// Compares the leader while the stacks are paused and while they are followed.
fn measure_idle(site: &Site, gitea: &Gitea, count: usize) -> Result<()> {
    let leader = &site.cluster.hosts[site.cluster.leader()?];
    let repository = gitea.create_repository("idle", true)?;
    let web = json!({"image": site.image, "deploy": {"replicas": 0}});
    repository.push(
        "First",
        &[(
            "compose.yaml",
            &json!({"services": {"web": web}}).to_string(),
        )],
    )?;
    leader
        .docker_with_input(
            &["secret", "create", "token", "-"],
            gitea.token("idle")?.as_bytes(),
        )
        .ok();
    let stacks = Vec::from_iter((0..count).map(|number| format!("idle{number}")));
    for stack in &stacks {
        leader
            .skep(&[
                "stack",
                "deploy",
                "--git",
                &repository.https,
                "--git-secret",
                "token",
                stack,
            ])
            .ok();
    }
    for (verb, state) in [("resume", "followed"), ("pause", "paused")] {
        for stack in &stacks {
            leader.skep(&["stack", verb, stack]).ok();
        }
        await_rest();
        let index = raft_index(leader, &format!("before-{verb}"))?;
        let cpu = cpu_seconds(leader)?;
        std::thread::sleep(IDLE_PERIOD);
        let share = (cpu_seconds(leader)? - cpu) / IDLE_PERIOD.as_secs_f64();
        let writes = raft_index(leader, &format!("after-{verb}"))? - index - 1;
        println!(
            "{count} {state} stacks: {:.2} % of a core on the leader, {writes} Raft writes",
            share * 100.0
        );
    }
    Ok(())
}

/// Writes a config, whose version is the index of that write.
fn raft_index(manager: &Host, name: &str) -> Result<u64> {
    manager
        .docker_with_input(&["config", "create", name, "-"], b"x")
        .ok();
    let version = manager
        .docker(&["config", "inspect", "-f", "{{.Version.Index}}", name])
        .ok();
    Ok(version.trim().parse()?)
}

/// Of the daemon and of its child processes that have ended.
fn cpu_seconds(host: &Host) -> Result<f64> {
    let stat = std::fs::read_to_string(format!("/proc/{}/stat", host.pid().context("a daemon")?))?;
    let (_, fields) = stat.rsplit_once(')').context("the fields of a process")?;
    let ticks = fields
        .split_whitespace()
        .skip(11)
        .take(4)
        .map(str::parse::<f64>);
    Ok(ticks.sum::<Result<f64, _>>()? / TICKS_PER_SECOND)
}
