//! `stack deploy --detach=false` of 20 services with default update settings on three hosts: skep's command line on
//! skep, and Docker's on dockerd. Every host has the image before timing starts. `SKEP_BENCH_QUICK=1` uses two services.

use anyhow::{Result, ensure};
use skep_bench::{Disk, Figures, Times, Unit, await_rest};
use skep_testkit::{Cluster, ClusterBuilder, Host, TestCluster as _};

const SERVICES: usize = 20;
/// dockerd gets one round, which takes minutes.
const ROUNDS: usize = 3;
/// Docker needs longer than `Host::docker` waits.
const DEPLOY_TIMEOUT: &str = "15m";

fn main() -> Result<()> {
    let quick = std::env::var_os("SKEP_BENCH_QUICK").is_some();
    let (services, rounds) = if quick { (2, 1) } else { (SERVICES, ROUNDS) };
    let _disk = Disk::mount()?;
    let hosts = || Cluster::managers(1).workers(2);
    let skep = skep_bench::program()?.display().to_string();
    let ours = measure("skep", hosts(), &skep, services, rounds)?;
    let missing = skep_bench::peer_is_missing();
    let peer = match missing {
        Some(_) => None,
        None => Some(measure(
            "dockerd",
            hosts().dockerd(),
            "docker",
            services,
            1,
        )?),
    };
    skep_bench::print(&ours, peer.as_ref().ok_or(missing.unwrap_or_default()));
    Ok(())
}

fn measure(
    side: &'static str,
    hosts: ClusterBuilder,
    client: &str,
    services: usize,
    rounds: usize,
) -> Result<Figures> {
    let site = hosts.with_busybox(skep_bench::program()?)?;
    let (manager, image) = (&site.cluster.hosts[0], site.image.as_str());
    for host in &site.cluster.hosts {
        host.docker(&["pull", "-q", image]).ok();
    }
    let service = |number| {
        format!("  s{number}: {{image: '{image}', command: sleep 100000, stop_signal: KILL}}\n")
    };
    let list: String = (0..services).map(service).collect();
    std::fs::write(
        manager.dir.join("stack.yml"),
        format!("version: '3.8'\nservices:\n{list}"),
    )?;

    let (mut first, mut unchanged) = (Times::default(), Times::default());
    for round in 0..rounds {
        let stack = format!("bench{round}");
        for times in [&mut first, &mut unchanged] {
            await_rest();
            times.time(|| deploy(manager, client, &stack))?;
            let states = manager
                .docker(&["stack", "ps", "--format={{.CurrentState}}", &stack])
                .ok();
            ensure!(
                states.matches("Running").count() == services,
                "{side}: not all tasks run: {states}"
            );
        }
        manager.docker(&["stack", "rm", &stack]).ok();
    }
    let mut figures = Figures::of(side);
    for (what, mut times) in [("first deployment", first), ("unchanged", unchanged)] {
        figures.add(
            &format!("stack of {services} services, {what}"),
            times.median() / 1000.0,
            Unit::Seconds,
        );
    }
    Ok(figures)
}

fn deploy(manager: &Host, client: &str, stack: &str) -> Result<()> {
    let output = manager
        .inside("timeout")
        .args([
            DEPLOY_TIMEOUT,
            client,
            "stack",
            "deploy",
            "--detach=false",
            "-c",
        ])
        .arg(manager.dir.join("stack.yml"))
        .arg(stack)
        .env("DOCKER_HOST", manager.docker_host())
        .env("DOCKER_CONFIG", manager.dir.join("docker"))
        .output()?;
    ensure!(
        output.status.success(),
        "{client} stack deploy: {}: {}",
        output.status,
        String::from_utf8_lossy(&output.stderr)
    );
    Ok(())
}
