//! Throughput and latency between containers on two nodes: directly, through a service address and through the mesh.
//! Both ends are threads of this program in the containers' network namespaces.

use std::fs::File;
use std::io::{Read as _, Write as _};
use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream};
use std::os::fd::AsFd as _;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, anyhow};
use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};
use skep_bench::{Times, ask};
use skep_testkit::Host;

use crate::swarm::{IMAGE, NETWORK, Swarm};
use crate::{ratio_row, row};

const PORT: u16 = 9000;
const ROUNDS: usize = 9;
const CHUNK_BYTES: usize = 128 << 10;
/// The first byte of a connection whose bytes are sent back.
const ECHO: u8 = 1;

/// Runs a closure in a container's network namespace.
fn inside<T: Send>(
    host: &Host,
    container: &str,
    work: impl FnOnce() -> Result<T> + Send,
) -> Result<T> {
    let state = ask(host, "GET", &format!("/containers/{container}/json"), None)?;
    let namespace = File::open(format!("/proc/{}/ns/net", state["State"]["Pid"]))?;
    let enter = || {
        move_into_link_name_space(namespace.as_fd(), Some(LinkNameSpaceType::Network))?;
        work()
    };
    std::thread::scope(|scope| scope.spawn(enter).join())
        .map_err(|_| anyhow!("a thread panicked"))?
}

pub fn measure(swarm: &Swarm, period: Duration) -> Result<()> {
    let (near, far) = (&swarm.cluster.hosts[0], &swarm.cluster.hosts[2]);
    let run = |host: &Host, line: String| host.docker(&line.split(' ').collect::<Vec<_>>()).ok();
    let there = format!(
        "--constraint node.hostname=={} --network {NETWORK} -p {PORT}:{PORT}",
        far.name
    );
    run(
        near,
        format!("service create -d --no-resolve-image --name sink {there} {IMAGE} sleep 1000"),
    );
    swarm.await_running()?;
    let task = run(far, "ps -q".to_owned());
    let listener = inside(far, task.trim(), || {
        Ok(TcpListener::bind((Ipv4Addr::UNSPECIFIED, PORT))?)
    })?;
    // It ends with the program.
    std::thread::spawn(move || listener.incoming().flatten().for_each(|it| drop(serve(it))));
    // A container that has used a service address is routed to that task directly too, so each path has its own.
    let mut paths = Vec::new();
    for (client, name) in [
        ("direct", "tasks.sink"),
        ("service", "sink"),
        ("mesh", &near.address.to_string()),
    ] {
        run(
            near,
            format!("run -d --name {client} --network {NETWORK} {IMAGE} sleep 1000"),
        );
        let pinged = run(near, format!("exec {client} ping -c 1 {name}"));
        let address = pinged
            .split(['(', ')'])
            .nth(1)
            .context("no address in ping's output")?;
        let address = SocketAddr::new(address.parse()?, PORT);
        paths.push((client, address, Times::default(), Times::default()));
    }
    for _ in 0..ROUNDS {
        for (client, address, rates, latencies) in &mut paths {
            let connect = || inside(near, client, || Ok(TcpStream::connect(*address)?));
            rates.add(throughput(connect()?, period)?);
            latencies.add(latency(connect()?, period / 4)?);
        }
    }
    let medians: Vec<_> = paths
        .iter_mut()
        .map(|it| (it.2.median(), it.3.median()))
        .collect();
    let (rate, round_trip) = medians[0];
    row("throughput, direct", rate, "Gbit/s");
    row("round trip, direct", round_trip, "µs");
    for (path, medians) in ["service address", "mesh"].into_iter().zip(&medians[1..]) {
        ratio_row(&format!("throughput, {path}"), medians.0, "Gbit/s", rate);
        ratio_row(&format!("round trip, {path}"), medians.1, "µs", round_trip);
    }
    Ok(())
}

fn serve(mut stream: TcpStream) -> Result<()> {
    stream.set_nodelay(true)?;
    let mut buffer = vec![0; CHUNK_BYTES];
    while stream.read(&mut buffer)? > 0 {
        if buffer[0] == ECHO {
            stream.write_all(&[ECHO])?;
        }
    }
    Ok(())
}

/// In Gbit/s.
fn throughput(mut stream: TcpStream, period: Duration) -> Result<f64> {
    let (chunk, begin, mut bytes) = (vec![0; CHUNK_BYTES], Instant::now(), 0);
    while begin.elapsed() < period {
        stream.write_all(&chunk)?;
        bytes += CHUNK_BYTES;
    }
    Ok(bytes as f64 * 8e-9 / begin.elapsed().as_secs_f64())
}

/// The mean round trip of one byte, in microseconds.
fn latency(mut stream: TcpStream, period: Duration) -> Result<f64> {
    stream.set_nodelay(true)?;
    let (begin, mut round_trips) = (Instant::now(), 0_u32);
    while begin.elapsed() < period {
        stream.write_all(&[ECHO])?;
        stream.read_exact(&mut [0])?;
        round_trips += 1;
    }
    Ok(begin.elapsed().as_secs_f64() * 1e6 / f64::from(round_trips))
}
