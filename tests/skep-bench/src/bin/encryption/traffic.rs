//! Traffic between two nodes. The sides take turns, so that a change of the machine's speed affects both.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use anyhow::{Context as _, Result, ensure};
use serde_json::Value;
use skep_bench::Times;
use skep_testkit::{ChildGuard, Cluster, Host, eventually, images, inside, tool};

use crate::{MANAGERS, set_encryption};

const ROUNDS: usize = 5;
const DOMAIN: &str = "bench.test";
/// The addresses of the two hosts inside wireguard-go's tunnel.
const PEER_ADDRESSES: [&str; 2] = ["10.99.0.1", "10.99.0.2"];

/// Each measurement takes this number of seconds.
pub fn measure(seconds: u32) -> Result<()> {
    let cluster = Cluster::managers(MANAGERS)
        .in_plain_text()
        .start(skep_bench::program()?)?;
    let (client, _) = cluster.make_client()?;
    let [near, far, _] = &cluster.hosts[..] else {
        anyhow::bail!("the cluster has three hosts");
    };
    let [sender, receiver] = deploy(near, far)?;
    let receiver_address = docker(
        far,
        "inspect -f {{.NetworkSettings.Networks.shared.IPAddress}} end",
    );
    let _peers = start_wireguard_go([near, far], cluster.dir())?;
    let _servers = [serve_iperf(&receiver)?, serve_iperf(&far.namespace)?];
    let mut results: [Times; 4] = Default::default();
    let [tunnel, peer, encrypted, plain] = &mut results;
    for _ in 0..ROUNDS {
        set_encryption(near, true);
        tunnel.add(megabytes_per_second(&sender, &receiver_address, seconds)?);
        encrypted.add(requests_per_second(&client, near, seconds)?);
        set_encryption(near, false);
        peer.add(megabytes_per_second(
            &near.namespace,
            PEER_ADDRESSES[1],
            seconds,
        )?);
        plain.add(requests_per_second(&client, near, seconds)?);
    }
    let [tunnel, peer, encrypted, plain] = results.map(|mut values| values.median());
    println!(
        "TCP between containers: {tunnel:.0} MB/s; wireguard-go between their hosts: {peer:.0} MB/s; ratio {:.2}",
        tunnel / peer
    );
    println!(
        "requests through the proxy to another node: {encrypted:.0}/s encrypted, {plain:.0}/s plain; ratio {:.2}",
        encrypted / plain
    );
    Ok(())
}

fn docker(host: &Host, line: &str) -> String {
    host.docker(&Vec::from_iter(line.split(' '))).ok()
}

/// Starts nginx on the far host, and a container on each. Returns the network namespaces of the two containers.
fn deploy(near: &Host, far: &Host) -> Result<[PathBuf; 2]> {
    for host in [near, far] {
        host.docker_with_input(&["import", "-", "web"], &images::nginx()?)
            .ok();
    }
    docker(near, "network create -d overlay --attachable shared");
    let labels = format!("-l skep.http={DOMAIN}:80 -l skep.http.plain=only");
    let place = format!("--constraint node.hostname=={}", far.name);
    docker(
        near,
        &format!(
            "service create -q --no-resolve-image --log-driver none {labels} {place} web nginx"
        ),
    );
    Ok([near, far].map(|host| {
        docker(host, "run -d --name end --network shared web sleep 9999");
        docker(host, "inspect -f {{.NetworkSettings.SandboxKey}} end").into()
    }))
}

/// A program that only this benchmark uses.
fn command(namespace: &Path, program: &str) -> Command {
    let root = tool("tunnel-bench");
    let mut command = inside(
        namespace,
        &root.join("usr/bin").join(program).to_string_lossy(),
    );
    command.env("LD_LIBRARY_PATH", root.join("usr/lib/x86_64-linux-gnu"));
    command
}

fn output(command: &mut Command) -> Result<String> {
    let output = command.output()?;
    ensure!(output.status.success(), "{command:?}: {output:?}");
    Ok(String::from_utf8(output.stdout)?.trim().to_owned())
}

fn start_wireguard_go(hosts: [&Host; 2], dir: &Path) -> Result<Vec<ChildGuard>> {
    let key_file = |host: &Host| dir.join(format!("{}.key", host.name));
    for host in hosts {
        std::fs::write(
            key_file(host),
            output(command(&host.namespace, "wg").arg("genkey"))?,
        )?;
    }
    let mut processes = Vec::new();
    for (own, other) in [(0, 1), (1, 0)] {
        let (host, peer) = (hosts[own], hosts[other]);
        let wg = || command(&host.namespace, "wg");
        let device = format!("peer{own}");
        let mut process = command(&host.namespace, "wireguard-go");
        process
            .args(["--foreground", &device])
            .stdout(Stdio::null())
            .stderr(Stdio::null());
        processes.push(ChildGuard(process.spawn()?));
        let public_key = output(
            wg().arg("pubkey")
                .stdin(std::fs::File::open(key_file(peer))?),
        )?;
        let settings = format!(
            "set {device} listen-port 51820 private-key {} peer {public_key} endpoint {}:51820 allowed-ips {}",
            key_file(host).display(),
            peer.address,
            PEER_ADDRESSES[other]
        );
        eventually("wireguard-go runs", || {
            output(wg().args(settings.split(' '))).map_err(|error| error.to_string())
        });
        let script = format!(
            "ip address add {}/24 dev {device}; ip link set {device} up",
            PEER_ADDRESSES[own]
        );
        output(host.inside("sh").args(["-ec", &script]))?;
    }
    Ok(processes)
}

fn serve_iperf(namespace: &Path) -> Result<ChildGuard> {
    Ok(ChildGuard(
        command(namespace, "iperf3")
            .arg("-s")
            .stdout(Stdio::null())
            .spawn()?,
    ))
}

fn megabytes_per_second(namespace: &Path, address: &str, seconds: u32) -> Result<f64> {
    let json = output(command(namespace, "iperf3").args([
        "-J",
        "-c",
        address,
        "-t",
        &seconds.to_string(),
    ]))?;
    let report: Value = serde_json::from_str(&json)?;
    let bits = report["end"]["sum_received"]["bits_per_second"].as_f64();
    Ok(bits.with_context(|| json.clone())? / 8e6)
}

fn requests_per_second(namespace: &Path, node: &Host, seconds: u32) -> Result<f64> {
    let mut wrk = command(namespace, "wrk");
    wrk.args([
        "-t1",
        "-c64",
        &format!("-d{seconds}s"),
        "-H",
        &format!("Host: {DOMAIN}"),
    ]);
    let report = output(wrk.arg(format!("http://{}/", node.address)))?;
    ensure!(
        !report.contains("Non-2xx") && !report.contains("Socket errors"),
        "{report}"
    );
    let rate = report
        .lines()
        .find_map(|line| line.strip_prefix("Requests/sec:"));
    Ok(rate.with_context(|| report.clone())?.trim().parse()?)
}
