//! Measures the time until a new service's domain is served, in a swarm of two hosts on this machine.

use std::path::Path;
use std::time::Instant;

use anyhow::{Context as _, Result, anyhow, ensure};
use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};
use serde_json::json;
use skep_testkit::{Cluster, Host, images};

use crate::tls;

/// Seconds from the request that creates a service to the first answer with its certificate, on a node that does not
/// run it: for the first service, which starts the reverse proxies, and for `count` more. The image is there.
pub fn until_served(program: &Path, count: usize) -> Result<(f64, Vec<f64>)> {
    let cluster = Cluster::managers(1).workers(1).start(program)?;
    let (manager, worker) = (&cluster.hosts[0], &cluster.hosts[1]);
    let import = "/images/create?fromSrc=-&repo=shop&changes=EXPOSE%2080";
    let imported = manager.upload(import, &images::nginx()?)?;
    ensure!(imported.status == 200, "no image: {imported:?}");
    // The first service of an image packs it for other nodes, which is no part of this.
    let idle = json!({
        "Name": "idle",
        "Mode": {"Replicated": {"Replicas": 0}},
        "TaskTemplate": {"ContainerSpec": {"Image": "shop"}},
    });
    manager.api("POST", "/services/create", Some(&idle))?;
    let time = |number: usize| {
        let name = format!("shop{number}.test");
        let service = json!({
            "Name": format!("shop{number}"),
            "Labels": {"skep.http": name},
            "TaskTemplate": {
                "ContainerSpec": {"Image": "shop", "Command": ["nginx"]},
                "Placement": {"Constraints": ["node.role==manager"]},
            },
        });
        let started = Instant::now();
        let created = manager.api("POST", "/services/create", Some(&service))?;
        ensure!(created.status == 201, "no service: {created:?}");
        await_name(worker, &name)?;
        Ok(started.elapsed().as_secs_f64())
    };
    Ok((time(0)?, (1..=count).map(time).collect::<Result<_>>()?))
}

fn await_name(host: &Host, name: &str) -> Result<()> {
    let ask = || {
        let namespace = std::fs::File::open(&host.namespace)?;
        let network = Some(LinkNameSpaceType::Network);
        move_into_link_name_space(std::os::fd::AsFd::as_fd(&namespace), network)?;
        tls::await_answer((host.address, 443).into(), name)
    };
    let asked = std::thread::scope(|scope| scope.spawn(ask).join());
    let asked = asked.map_err(|_| anyhow!("the client has crashed"))?;
    asked.with_context(|| format!("ask for {name}"))
}
