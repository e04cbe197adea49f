//! Throughput and latency between containers on two nodes: directly, through a service address and through the mesh.
//! Both ends are threads of this program in the containers' network namespaces.

use std::fs::File;
use std::io::{Read as _, Write as _};
use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream};
use std::os::fd::AsFd as _;
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, anyhow, ensure};
use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};
use skep_bench::{Times, ask};
use skep_testkit::Host;

use crate::row;
use crate::swarm::{IMAGE, NETWORK, Swarm};

const PORT: u16 = 9000;
const ROUNDS: usize = 101;
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
const CHUNK_BYTES: usize = 128 << 10;
/// The first byte of a connection whose bytes are sent back.
const ECHO: u8 = 1;

fn namespace_of(host: &Host, container: &str) -> Result<File> {
    let state = ask(host, "GET", &format!("/containers/{container}/json"), None)?;
    Ok(File::open(format!(
        "/proc/{}/ns/net",
        state["State"]["Pid"]
    ))?)
}

/// Runs a closure in a network namespace.
fn inside<T: Send>(namespace: &File, work: impl FnOnce() -> Result<T> + Send) -> Result<T> {
    let enter = || {
        move_into_link_name_space(namespace.as_fd(), Some(LinkNameSpaceType::Network))?;
        work()
    };
    std::thread::scope(|scope| scope.spawn(enter).join())
        .map_err(|_| anyhow!("a thread panicked"))?
}

pub fn measure(swarm: &mut Swarm, period: Duration) -> Result<()> {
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
    let sink = namespace_of(far, task.trim())?;
    let listener = inside(&sink, || {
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
        paths.push((client, namespace_of(near, client)?, address));
    }
    compare(&paths, period)?;
    let addresses = run(
        far,
        format!("exec {} ip -4 -o address show eth0", task.trim()),
    );
    let ingress = word_after(&addresses, "inet ")?;
    // The daemons would restore their rules.
    swarm.cluster.hosts.iter_mut().for_each(Host::kill);
    inside(&sink, || shell(Command::new("sh"), "nft flush ruleset"))?;
    minimize_mesh(&swarm.cluster.hosts[0], ingress)?;
    println!(
        "  without skep's rules in the task and on the client's host, where one DNAT and one SNAT rule are the mesh:"
    );
    compare(&paths, period)
}

fn word_after<'a>(text: &'a str, start: &str) -> Result<&'a str> {
    let rest = text
        .split_once(start)
        .with_context(|| format!("no {start:?} in {text}"))?
        .1;
    Ok(rest.split(['/', '"', '\n']).next().unwrap_or_default())
}

fn shell(mut shell: Command, script: &str) -> Result<String> {
    let output = shell.args(["-ec", script]).output()?;
    ensure!(output.status.success(), "{script}: {output:?}");
    Ok(String::from_utf8(output.stdout)?)
}

/// Leaves the least that the kernel needs to forward the port to this ingress address.
fn minimize_mesh(host: &Host, task: &str) -> Result<()> {
    let rules = shell(host.inside("sh"), "nft list ruleset ip")?;
    let (own, instance) = (
        word_after(&rules, "snat to ")?,
        word_after(&rules, "\"ing-")?,
    );
    let script = format!(
        "ip route add {task} dev ing-{instance}
        nft 'flush ruleset; table ip mesh {{
            chain in {{ type nat hook prerouting priority -100; tcp dport {PORT} dnat to {task}; }}
            chain out {{ type nat hook postrouting priority 100; ip daddr {task} snat to {own}; }}
        }}'"
    );
    shell(host.inside("sh"), &script).map(drop)
}

/// Measures the paths in turns. Each has a name, a client's namespace and a destination. The first is the base.
fn compare(paths: &[(&str, File, SocketAddr)], period: Duration) -> Result<()> {
    let mut results: Vec<[Times; 2]> = paths.iter().map(|_| Default::default()).collect();
    for _ in 0..ROUNDS {
        for ((_, client, address), [rates, latencies]) in paths.iter().zip(&mut results) {
            let connect = || {
                inside(client, || {
                    Ok(TcpStream::connect_timeout(address, CONNECT_TIMEOUT)?)
                })
            };
            rates.add(throughput(connect()?, period)?);
            latencies.add(latency(connect()?, period / 4)?);
        }
    }
    for (kind, (what, unit)) in [("throughput", "Gbit/s"), ("round trip", "µs")]
        .into_iter()
        .enumerate()
    {
        for (path, (name, ..)) in paths.iter().enumerate() {
            let ratio = results[path][kind].ratio_to(&results[0][kind]);
            row(
                &format!("{what}, {name}"),
                results[path][kind].median(),
                &format!("{unit:<7} {ratio}"),
            );
        }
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
