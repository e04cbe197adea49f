//! Services created in a second with the tag of an image that no registry has. One client asks a follower of three managers,
//! each of which has imported the image. The hosts cannot reach Docker Hub.

use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use skep_testkit::images;

use crate::client::Client;
use crate::{Maker, founded, join, row, service, sized};

const IMAGE: &str = "box:local";
const SPAN: Duration = Duration::from_secs(5);

pub fn run(program: &PathBuf) -> Result<()> {
    let mut peer_rate = None;
    for maker in Maker::all() {
        let rate = measure(program, maker)?;
        let beside = peer_rate.map(|peer: f64| format!("{:.1} times dockerd's", rate / peer));
        row(
            &format!("{maker:?}: creates with a local tag, 3 managers"),
            &format!("{rate:.0}/s"),
            &beside.unwrap_or_default(),
        );
        peer_rate = Some(rate);
    }
    Ok(())
}

fn measure(program: &PathBuf, maker: Maker) -> Result<f64> {
    let lab = founded(program, 3, false, maker)?;
    join(&lab, 1)?;
    join(&lab, 2)?;
    let archive = images::busybox()?;
    for host in &lab.hosts {
        host.docker_with_input(&["import", "-", IMAGE], &archive)
            .ok();
    }
    let mut client = Client::connect(&lab.hosts[1].socket(), Duration::from_secs(30))?;
    // The first requests compress the image, and learn that Docker Hub does not answer.
    creates_per_second(&mut client, "first")?;
    creates_per_second(&mut client, "measured")
}

fn creates_per_second(client: &mut Client, prefix: &str) -> Result<f64> {
    let begun = Instant::now();
    let mut count = 0;
    while begun.elapsed() < sized(SPAN, SPAN / 10) {
        let mut spec = service(&format!("{prefix}-{count}"));
        spec["TaskTemplate"]["ContainerSpec"]["Image"] = IMAGE.into();
        let status = client.post("/services/create", &spec)?;
        ensure!(status == 201, "create: {status}");
        count += 1;
    }
    Ok(f64::from(count) / begun.elapsed().as_secs_f64())
}
