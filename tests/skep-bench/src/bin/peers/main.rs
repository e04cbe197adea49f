//! One host with skep beside Podman and Nomad, which run in a network namespace that has only a loopback.
//! `SKEP_BENCH_QUICK=1` only shows that it runs.

mod nomad;

use std::process::Command;
use std::time::Duration;

use anyhow::{Result, ensure};
use serde_json::json;
use skep_bench::{Disk, Figures, Times, Unit, anonymous_mb, ask, await_rest, daemons, pss_mb};
use skep_testkit::{Cluster, Host, Lab, LabSpec, Registry, eventually, images, tool};

use crate::nomad::Nomad;

const TASKS: u64 = 50;
const RUN: [&str; 6] = [
    "run",
    "--rm",
    "--network=none",
    "--pull=never",
    "box",
    "true",
];

fn main() -> Result<()> {
    let quick = std::env::var_os("SKEP_BENCH_QUICK").is_some();
    let (rounds, rest) = if quick { (1, 1) } else { (5, 30) };
    let rest = Duration::from_secs(rest);
    let _disk = Disk::mount()?;
    let cluster = Cluster::managers(1)
        .daemon_flag("--insecure-registry=198.18.0.0/24")
        .start(skep_bench::program()?)?;
    let lab = Lab::new(&LabSpec::new(skep_bench::program()?, 1))?;
    let (ours, theirs) = (&cluster.hosts[0], &lab.hosts[0]);
    run(theirs.inside("ip").args(["link", "delete", "eth0"]))?;
    beside_nomad(&cluster, theirs, rounds, rest)?;
    beside_podman(ours, theirs, rounds * 10)
}

fn run(command: &mut Command) -> Result<Vec<u8>> {
    let output = command.output()?;
    let errors = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "{command:?}: {errors}");
    Ok(output.stdout)
}

fn beside_nomad(cluster: &Cluster, theirs: &Host, rounds: usize, rest: Duration) -> Result<()> {
    let (ours, nomad) = (&cluster.hosts[0], Nomad::start(theirs)?);
    std::thread::sleep(rest);
    let mut figures = [Figures::of("skep"), Figures::of("Nomad")];
    for (figures, pids) in figures.iter_mut().zip([daemons(ours), vec![nomad.pid()]]) {
        figures.add("idle manager (PSS)", pss_mb(&pids), Unit::Mb);
        figures.add("  of which anonymous", anonymous_mb(&pids), Unit::Mb);
    }
    // A name without a registry would measure the timeout of Docker Hub, which these hosts cannot reach.
    let (client, address) = cluster.make_client()?;
    let registry = Registry::start(&client, &address.to_string(), cluster.dir())?;
    let image = skep_bench::publish(ours, &registry)?;
    let mut times = [Times::default(), Times::default()];
    for round in 0..rounds {
        let name = format!("round{round}");
        await_rest();
        times[0].time(|| start_service(ours, &name, &image))?;
        ask(ours, "DELETE", &format!("/services/{name}"), None)?;
        await_rest();
        times[1].time(|| nomad.start_job(&name, TASKS))?;
        nomad.stop_job(&name)?;
    }
    for (figures, times) in figures.iter_mut().zip(&mut times) {
        let what = format!("{TASKS} tasks, POST to all running");
        figures.add(&what, times.median() / 1000.0, Unit::Seconds);
    }
    skep_bench::print(&figures[0], Ok(&figures[1]));
    Ok(())
}

fn start_service(host: &Host, name: &str, image: &str) -> Result<()> {
    let container = json!({"Image": image, "Command": ["sleep", "1000"], "StopGracePeriod": 0});
    let spec = json!({
        "Name": name,
        "TaskTemplate": {"ContainerSpec": container},
        "Mode": {"Replicated": {"Replicas": TASKS}},
    });
    ask(host, "POST", "/services/create", Some(&spec))?;
    eventually("all tasks run", || {
        let all = ask(host, "GET", "/services?status=true", None).map_err(|it| it.to_string())?;
        let running = &all[0]["ServiceStatus"]["RunningTasks"];
        (*running == TASKS).then_some(()).ok_or(running.to_string())
    });
    Ok(())
}

/// Both use their own command lines, in turns.
fn beside_podman(ours: &Host, theirs: &Host, rounds: usize) -> Result<()> {
    let (dir, programs) = (&theirs.dir, tool("peers/bin"));
    let podman = || {
        let mut podman = theirs.inside(&programs.join("podman").to_string_lossy());
        podman.args(["--cgroup-manager=cgroupfs", "--events-backend=none"]);
        podman.env("PATH", format!("{}:/usr/bin:/bin", programs.display()));
        for flag in ["root", "runroot", "tmpdir", "network-config-dir"] {
            podman.arg(format!("--{flag}")).arg(dir.join(flag));
        }
        podman
    };
    let (image, policy) = (dir.join("image.tar"), dir.join("policy.json"));
    let archive = images::busybox()?;
    ours.docker_with_input(&["import", "-", "box"], &archive)
        .ok();
    std::fs::write(&image, archive)?;
    std::fs::write(
        &policy,
        r#"{"default": [{"type": "insecureAcceptAnything"}]}"#,
    )?;
    let import = ["import", "--signature-policy"];
    run(podman().args(import).args([policy, image]).arg("box"))?;
    let cgroup = format!("--cgroup-parent={}", theirs.cgroup());
    let skep = || {
        let mut skep = ours.inside(&ours.program.to_string_lossy());
        run(skep.env("DOCKER_HOST", ours.docker_host()).args(RUN))
    };
    let mut times = [Times::default(), Times::default()];
    await_rest();
    for _ in 0..rounds {
        times[0].time(skep)?;
        // Its default limits need CAP_SYS_RESOURCE.
        let flags = ["run", "--ulimit=host", &cgroup];
        times[1].time(|| run(podman().args(flags).args(&RUN[1..])))?;
    }
    let mut figures = [Figures::of("skep"), Figures::of("Podman")];
    for (figures, times) in figures.iter_mut().zip(&mut times) {
        figures.add("run --rm true, with the CLI", times.median(), Unit::Ms);
    }
    skep_bench::print(&figures[0], Ok(&figures[1]));
    Ok(())
}
