//! A swarm whose managers share the cores and the disk with all other hosts, and that gets all its services at once.

use std::time::{Duration, Instant};

use anyhow::Result;
use serde_json::json;
use skep_bench::ask;

use crate::swarm::{IMAGE, REPLICAS, Swarm};
use crate::{cpu, row};

pub fn measure(nodes: usize, period: Duration) -> Result<()> {
    println!(
        "{nodes} nodes, {} tasks at once, managers without priority",
        nodes * REPLICAS
    );
    let mut swarm = Swarm::start_with(nodes, false)?;
    let load_row = |what| row(what, cpu::load(period) * 100.0, "% of a core");
    load_row("CPU of the machine before");
    let start = Instant::now();
    for (name, mode) in [
        ("global", json!({"Global": {}})),
        ("plain", json!({"Replicated": {"Replicas": nodes * 2 / 3}})),
    ] {
        let container = json!({"Image": IMAGE, "Command": ["sleep", "100000"]});
        let spec =
            json!({"Name": name, "Mode": mode, "TaskTemplate": {"ContainerSpec": container}});
        ask(swarm.follower(), "POST", "/services/create", Some(&spec))?;
    }
    (0..nodes).try_for_each(|number| swarm.create(number, true))?;
    swarm.await_running()?;
    row("until all tasks run", start.elapsed().as_secs_f64(), "s");
    row(
        "nodes wrongly declared down",
        swarm.wrongly_down(nodes)? as f64,
        "",
    );
    let start = Instant::now();
    let left = swarm.cut_a_tenth()?;
    swarm.replace_leader()?;
    row(
        "the same after losing a tenth, and the leader",
        start.elapsed().as_secs_f64(),
        "s",
    );
    std::thread::sleep(period);
    load_row("CPU of the machine afterwards");
    row(
        "nodes wrongly declared down",
        swarm.wrongly_down(left)? as f64,
        "",
    );
    let (failed, asked) = swarm.ask_all(left)?;
    row("failed requests", failed as f64, &format!("of {asked}"));
    Ok(())
}
