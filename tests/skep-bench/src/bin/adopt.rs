//! A host moves in from Docker, with ten containers: how long that takes, and how long they stand still. Beside it stand
//! `docker save | docker load` of the same images, and a plain copy of Docker's layers.
//!
//! 50 images of 20 GB together, or of as many as `SKEP_BENCH_GB` says; it needs half as much again of the disk.
//! `SKEP_BENCH_QUICK=1` only shows that it runs.

use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Instant;

use anyhow::{Context as _, Result, ensure};
use skep_bench::{Disk, Figures, Unit};
use skep_testkit::{Host, Lab, LabSpec, images, start_dockerd_beside};

/// Layers of each image.
const LAYERS: usize = 2;
const CONTAINERS: usize = 10;
/// Of these are the files in layers.
const FILE_BYTES: u64 = 100_000;

/// Images of the host that moves.
struct Load {
    images: usize,
    /// Files of each layer.
    files: usize,
}

impl Load {
    fn of(images: usize, bytes: u64) -> Result<Self> {
        let layers = u64::try_from(images * LAYERS)?;
        let files = usize::try_from(bytes / layers / FILE_BYTES)?;
        Ok(Self { images, files })
    }
}

fn main() -> Result<()> {
    let gigabytes = match std::env::var("SKEP_BENCH_GB") {
        Ok(text) => text.parse().context("SKEP_BENCH_GB is no number")?,
        Err(_) => 20_u64,
    };
    let load = match std::env::var_os("SKEP_BENCH_QUICK") {
        Some(_) => Load::of(2, 2_000_000)?,
        None => Load::of(50, gigabytes * 1_000_000_000)?,
    };
    let Ok(dockerd) = skep_testkit::dockerd() else {
        println!("dockerd: not installed (Debian: docker.io)");
        return Ok(());
    };
    let _disk = Disk::with_room((gigabytes * 5 / 4 + 3) << 30)?;
    let mut lab = Lab::new(&LabSpec::new(skep_bench::program()?, 2))?;
    for host in &mut lab.hosts {
        host.start()?;
    }
    let [host, other] = &lab.hosts[..] else {
        anyhow::bail!("two hosts");
    };
    let command = host.inside(&dockerd.to_string_lossy());
    start_dockerd_beside(host, command, &dockerd, &[])?;
    let names = (0..load.images)
        .map(|number| make(host, number, load.files))
        .collect::<Result<Vec<_>>>()?;
    start_containers(host)?;

    let loaded = save_and_load(host, other, &names)?;
    let copied = copy_layers(host)?;
    let ours = adopt(host)?;
    let all = host.docker(&["images", "-q"]).ok().lines().count();
    ensure!(all > load.images, "{all} images have come");
    println!("beside docker save | docker load:");
    skep_bench::print(&ours, Ok(&loaded));
    println!("beside cp -a of Docker's layers:");
    skep_bench::print(&ours, Ok(&copied));
    Ok(())
}

fn save_and_load(host: &Host, other: &Host, names: &[String]) -> Result<Figures> {
    let mut cost = Cost::default();
    for names in in_parts(names) {
        let (from, to) = (docker_host(host), other.docker_host());
        let names = names.join(" ");
        let pipe = format!("docker -H {from} save {names} | docker -H {to} load -q >/dev/null");
        cost.add(&host.dir, || run(Command::new("sh").args(["-c", &pipe])))?;
        other.docker(&["image", "prune", "--all", "--force"]).ok();
    }
    Ok(cost.figures("docker save | docker load"))
}

fn copy_layers(host: &Host) -> Result<Figures> {
    let layers = std::fs::read_dir(host.dir.join("docker/overlay2"))?;
    let layers = layers.map(|layer| Ok(layer?.path()));
    let layers = layers.collect::<Result<Vec<_>>>()?;
    let (mut cost, copy) = (Cost::default(), host.dir.join("copy"));
    for layers in in_parts(&layers) {
        std::fs::create_dir(&copy)?;
        let mut command = Command::new("cp");
        cost.add(&host.dir, || run(command.arg("-a").args(layers).arg(&copy)))?;
        std::fs::remove_dir_all(&copy)?;
    }
    Ok(cost.figures("cp -a"))
}

/// Copies are made a tenth at a time and removed again, so that the disk need not hold them all.
fn in_parts<T>(all: &[T]) -> impl Iterator<Item = &[T]> {
    all.chunks(all.len().div_ceil(10))
}

/// The whole move, as the command line does it.
fn adopt(host: &Host) -> Result<Figures> {
    let (mut cost, mut said) = (Cost::default(), String::new());
    cost.add(&host.dir, || {
        let mut command = host.inside(&skep_bench::program()?.to_string_lossy());
        command
            .args(["adopt", "--docker-host", &docker_host(host)])
            .env("DOCKER_HOST", host.docker_host());
        let output = command.stderr(Stdio::inherit()).output()?;
        said = String::from_utf8_lossy(&output.stdout).into_owned();
        ensure!(output.status.success(), "{said}");
        Ok(())
    })?;
    let pause = said
        .split("were down for up to ")
        .nth(1)
        .and_then(|rest| rest.split(' ').next());
    let pause = pause.with_context(|| format!("no pause in {said}"))?;
    let mut ours = cost.figures("skep adopt");
    ours.add("containers stand still", pause.parse()?, Unit::Seconds);
    let running = host.docker(&["ps", "-q"]).ok().lines().count();
    ensure!(running == CONTAINERS, "{running} containers run");
    Ok(ours)
}

fn docker_host(host: &Host) -> String {
    format!("unix://{}", host.dir.join("docker.sock").display())
}

/// A command line of Docker's for dockerd, with something to read.
fn docker(host: &Host, args: &[&str], input: &[u8]) -> Result<String> {
    let mut command = host.inside("docker");
    command.args(args).env("DOCKER_HOST", docker_host(host));
    let mut child = command
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()?;
    if let Some(mut stdin) = child.stdin.take() {
        std::io::Write::write_all(&mut stdin, input)?;
    }
    let output = child.wait_with_output()?;
    ensure!(output.status.success(), "docker {args:?}");
    Ok(String::from_utf8_lossy(&output.stdout).trim().to_owned())
}

/// An image with layers of its own; gives its name.
fn make(host: &Host, number: usize, files: usize) -> Result<String> {
    let name = format!("bulk:{number}");
    for layer in 0..LAYERS {
        let files = images::bulk(number * LAYERS + layer, files)?;
        if layer == 0 {
            docker(host, &["import", "-", &name], &files)?;
            continue;
        }
        let container = docker(host, &["create", "--network", "none", &name, "true"], b"")?;
        docker(host, &["cp", "-", &format!("{container}:/")], &files)?;
        docker(host, &["commit", &container, &name], b"")?;
        docker(host, &["rm", &container], b"")?;
    }
    Ok(name)
}

/// Containers that end at their stop signal, each with a volume and something written.
fn start_containers(host: &Host) -> Result<()> {
    docker(host, &["import", "-", "box"], &images::busybox()?)?;
    let script = "trap 'exit 0' TERM; echo > /written; echo > /data/written; sleep 99999 & wait";
    for _ in 0..CONTAINERS {
        let run = ["run", "-d", "-v", "/data", "box", "sh", "-c", script];
        docker(host, &run, b"")?;
    }
    Ok(())
}

/// How long something takes, and how much disk.
#[derive(Default)]
struct Cost {
    seconds: f64,
    disk_mb: f64,
}

impl Cost {
    fn add(&mut self, disk: &Path, work: impl FnOnce() -> Result<()>) -> Result<()> {
        let used_mb = || -> Result<f64> {
            rustix::fs::sync();
            let disk = rustix::fs::statvfs(disk)?;
            let used_kb = (disk.f_blocks - disk.f_bfree) * disk.f_frsize / 1000;
            Ok(f64::from(u32::try_from(used_kb)?) / 1000.0)
        };
        let before = used_mb()?;
        let begun = Instant::now();
        work()?;
        self.seconds += begun.elapsed().as_secs_f64();
        // Something else may have been removed meanwhile.
        self.disk_mb += (used_mb()? - before).max(0.0);
        Ok(())
    }

    fn figures(&self, of: &'static str) -> Figures {
        let mut figures = Figures::of(of);
        figures.add("time", self.seconds, Unit::Seconds);
        figures.add("disk", self.disk_mb, Unit::Mb);
        figures
    }
}

fn run(command: &mut Command) -> Result<()> {
    let status = command
        .status()
        .with_context(|| format!("start {command:?}"))?;
    ensure!(status.success(), "{command:?} ended with {status}");
    Ok(())
}
