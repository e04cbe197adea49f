//! What networks cost as a swarm grows: real daemons, three managers, default settings. All services share one overlay
//! network and publish a port. Arguments are numbers of nodes, each with ten tasks; 3 measures memory and traffic instead. `SKEP_BENCH_QUICK=1` only shows that
//! it runs. The largest swarm is also overloaded; with the argument `overload`, only that is done.

mod cpu;
mod floor;
mod overload;
mod swarm;
mod traffic;

use std::ops::Range;
use std::time::Duration;

use anyhow::Result;
use skep_bench::{Disk, Times, anonymous_mb, daemons, pss_mb};
use swarm::{REPLICAS, Swarm};

const NODES: [usize; 3] = [3, 15, 150];
/// How often each operation is measured.
const ROUNDS: usize = 5;
/// Services that are created or removed at once. With many more, all hosts together starve the managers of CPU.
const WAVE: usize = 15;

fn main() -> Result<()> {
    let quick = std::env::var_os("SKEP_BENCH_QUICK").is_some();
    let (overload, chosen): (Vec<_>, Vec<_>) =
        std::env::args().skip(1).partition(|it| it == "overload");
    let chosen = chosen.iter().map(|it| it.parse());
    let sizes = match chosen.collect::<Result<Vec<usize>, _>>()? {
        chosen if !chosen.is_empty() => chosen,
        _ if quick => vec![3, 4],
        _ => NODES.to_vec(),
    };
    let period = Duration::from_secs(if quick { 1 } else { 60 });
    std::sync::LazyLock::force(&cpu::UNRELATED);
    let _disk = Disk::mount()?;
    for &nodes in sizes.iter().filter(|_| overload.is_empty()) {
        if nodes <= 3 {
            one_daemon(period)?;
            println!("3 nodes");
            traffic::measure(&mut Swarm::start(3)?, period / 600)?;
            continue;
        }
        println!("{nodes} nodes, {} tasks", nodes * REPLICAS);
        skep_bench::await_rest();
        load_rows(
            "CPU of bare TCP heartbeats, without skep",
            floor::heartbeats(nodes, period / 3)?,
        );
        measure(&mut Swarm::start(nodes)?, period)?;
    }
    let largest = sizes.into_iter().max().filter(|it| *it > 3);
    largest.map_or(Ok(()), |nodes| overload::measure(nodes, period / 6))
}

fn row(what: &str, value: f64, unit: &str) {
    println!("  {what:<56} {value:>9.2} {unit}");
}

fn ratio_row(what: &str, value: f64, unit: &str, base: f64) {
    row(what, value, &format!("{unit:<7} {:.2}x", value / base));
}

fn load_rows(what: &str, (processes, machine): (f64, f64)) {
    row(what, processes * 100.0, "% of a core");
    row("  the whole machine", machine * 100.0, "% of a core");
}

/// Alone, because daemons on one machine share the pages of their program.
fn one_daemon(period: Duration) -> Result<()> {
    println!("1 node");
    let cluster = skep_testkit::Cluster::managers(1).start(skep_bench::program()?)?;
    std::thread::sleep(period);
    let pids = daemons(&cluster.hosts[0]);
    row("memory of an idle manager (PSS)", pss_mb(&pids), "MB");
    row("  of which anonymous", anonymous_mb(&pids), "MB");
    Ok(())
}

/// Creates these services. Returns the CPU time per task.
fn start(swarm: &Swarm, services: Range<usize>, has_networks: bool) -> Result<f64> {
    let cost = cpu::cost(|| {
        services.clone().step_by(WAVE).try_for_each(|first| {
            let mut wave = first..services.end.min(first + WAVE);
            wave.try_for_each(|number| swarm.create(number, has_networks))?;
            swarm.await_running()
        })
    })?;
    Ok(cost / (services.len() * REPLICAS) as f64)
}

/// Removes these services. Returns the CPU time per task.
fn remove(swarm: &Swarm, services: Range<usize>) -> Result<f64> {
    let tasks = services.len() * REPLICAS;
    Ok(cpu::cost(|| swarm.remove(services))? / tasks as f64)
}

/// The last wave of services is measured, with and without networks, while all others run. So both kinds meet the same
/// kernel, whose costs grow with the containers of all hosts.
fn measure(swarm: &mut Swarm, period: Duration) -> Result<()> {
    let services = swarm.cluster.hosts.len();
    let last = services.saturating_sub(WAVE)..services;
    // The first containers of a host also create its bridges and unpack the image.
    for has_networks in [false, true].into_iter().filter(|_| last.start == 0) {
        start(swarm, last.clone(), has_networks)?;
        remove(swarm, last.clone())?;
    }
    start(swarm, 0..last.start, true)?;
    waves(swarm, &last)?;
    start(swarm, last.clone(), true)?;
    let pids: Vec<u32> = swarm
        .cluster
        .hosts
        .iter()
        .filter_map(skep_testkit::Host::pid)
        .collect();
    load_rows("idle CPU of all daemons", cpu::load_of(&pids, period));
    one_service(swarm, services, false)?;
    one_service(swarm, services, true)?;
    let election = cpu::cost(|| swarm.replace_leader())? / services as f64;
    row("CPU per node for a change of leader", election, "ms");
    let left = swarm.cut_a_tenth()?;
    let (failed, asked) = swarm.ask_all(left)?;
    row(
        "failed requests after a failover",
        failed as f64,
        &format!("of {asked}"),
    );
    row(
        "nodes wrongly declared down",
        swarm.wrongly_down(left)? as f64,
        "",
    );
    Ok(())
}

/// Starts and removes these services, without networks and with them in turns.
fn waves(swarm: &Swarm, services: &Range<usize>) -> Result<()> {
    let [mut starts, mut removals]: [[Times; 2]; 2] = Default::default();
    for has_networks in [false, true].repeat(ROUNDS) {
        let kind = usize::from(has_networks);
        starts[kind].add(start(swarm, services.clone(), has_networks)?);
        removals[kind].add(remove(swarm, services.clone())?);
    }
    for (what, [mut plain, mut networked]) in [("started", starts), ("removed", removals)] {
        row(
            &format!("CPU per task {what}, without networks"),
            plain.median(),
            "ms",
        );
        ratio_row(
            &format!("CPU per task {what}"),
            networked.median(),
            "ms",
            plain.median(),
        );
    }
    Ok(())
}

/// Starts and updates one more service, beside all others.
fn one_service(swarm: &Swarm, number: usize, has_networks: bool) -> Result<()> {
    let (mut starts, mut updates) = (Times::default(), Times::default());
    for _ in 0..ROUNDS {
        starts.add(cpu::cost(|| {
            swarm.create(number, has_networks)?;
            swarm.await_service(number)
        })?);
        updates.add(cpu::cost(|| swarm.update(number))?);
        cpu::cost(|| swarm.remove(number..number + 1))?;
    }
    let start = starts.median();
    let kind = if has_networks {
        ""
    } else {
        ", without networks"
    };
    row(&format!("CPU for starting 10 tasks{kind}"), start, "ms");
    ratio_row(
        &format!("CPU for a rolling update of 10 tasks{kind}"),
        updates.median(),
        "ms",
        start,
    );
    Ok(())
}
