//! Injects a fault, keeps it for some seconds, and heals it.

use std::fs;
use std::time::{Duration, Instant};

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use skep_testkit::{Host, conditions, eventually};

use crate::soak::peers::run as run_command;
use crate::soak::schedule::{Fault, Interruption, Process, Target};
use crate::soak::site::{HOSTS, MANAGERS, Site, start_daemon};
use crate::soak::{clock, disks, invariants, local_data, outages, probes};

/// Undoes a fault of one host.
pub type Heal = Box<dyn FnOnce(&mut Site, usize)>;

pub fn run(site: &mut Site, fault: Fault, seconds: u64) {
    let duration = Duration::from_secs(seconds);
    let mut on_host = |target: Target, inject: &dyn Fn(&mut Site, usize) -> Heal| {
        let index = site.resolve(target);
        eprintln!("  on {}", site.host(index).name);
        let heal = inject(site, index);
        hold(site, Some(index), duration);
        heal(site, index);
    };
    match fault {
        Fault::KillDaemon(target) => on_host(target, &|site, at| end_daemon(site, at, Host::kill)),
        Fault::StopDaemon(target) => on_host(target, &|site, at| end_daemon(site, at, Host::stop)),
        Fault::PauseDaemon(target) => on_host(target, &pause_daemon),
        Fault::Kill(process, target) => on_host(target, &|site, at| {
            hit(site.host(at), process, Signal::SIGKILL)
        }),
        Fault::Pause(process, target) => on_host(target, &|site, at| {
            hit(site.host(at), process, Signal::SIGSTOP)
        }),
        Fault::PowerLoss(target) => on_host(target, &lose_power),
        Fault::Partition(target) => on_host(target, &partition),
        Fault::OneWayPartition(target) => on_host(target, &drop_incoming),
        Fault::Stall(target) => on_host(target, &|site, at| {
            heal_by(conditions::stall(site.host(at)))
        }),
        Fault::PacketLoss(target) => on_host(target, &|site, at| {
            heal_by(conditions::lose_packets(site.host(at), 5))
        }),
        Fault::LateInterface(target) => on_host(target, &start_without_address),
        Fault::SlowDisks => {
            let ends = Vec::from_iter(
                site.cluster.hosts[..MANAGERS]
                    .iter()
                    .map(conditions::slow_disk),
            );
            std::thread::sleep(duration);
            ends.into_iter().for_each(|end| end());
        }
        Fault::FullDisk(target) => on_host(target, &disks::fill),
        Fault::DiskHangs(target) => on_host(target, &disks::freeze),
        Fault::DiskFails(target) => on_host(target, &disks::fail),
        Fault::ClockJump(target, by) => on_host(target, &|site, at| shift_clock(site.host(at), by)),
        Fault::PortTaken(target) => on_host(target, &take_port),
        Fault::PowerLossOfAll => {
            disks::lose_power(&mut site.cluster.hosts);
            std::thread::sleep(duration);
            (0..HOSTS).for_each(|index| site.power_on(index));
            // The probes have failed since before any doctor could run.
            invariants::await_service(site);
        }
        Fault::Outage(peer, outage) => outages::run(site, peer, outage, duration),
        Fault::DuringMove(interruption) => interrupt_move(site, interruption, duration),
    }
}

/// The move has to complete without another request.
fn interrupt_move(site: &mut Site, interruption: Interruption, duration: Duration) {
    let (victim, target) = local_data::begin_move(site, interruption);
    eprintln!("  on {}", site.host(victim).name);
    let heal = match interruption.is_power_loss {
        true => lose_power(site, victim),
        false => end_daemon(site, victim, Host::kill),
    };
    hold(site, Some(victim), duration);
    heal(site, victim);
    local_data::await_move(site, target);
}

/// Meanwhile the doctor is asked at a manager without the fault.
pub fn hold(site: &Site, faulty: Option<usize>, duration: Duration) {
    let (end, manager) = (Instant::now() + duration, usize::from(faulty == Some(0)));
    let mut is_checked = false;
    while Instant::now() < end {
        if faulty.is_some_and(|index| is_paused(site.host(index))) {
            site.probes.excuse_calls();
        }
        is_checked = is_checked || invariants::check_honesty(site, manager, faulty);
        std::thread::sleep(Duration::from_millis(250));
    }
}

fn is_paused(host: &Host) -> bool {
    let status = host
        .pid()
        .and_then(|pid| fs::read_to_string(format!("/proc/{pid}/status")).ok());
    status.is_some_and(|status| status.contains("(stopped)"))
}

fn end_daemon(site: &mut Site, index: usize, end: fn(&mut Host)) -> Heal {
    end(&mut site.cluster.hosts[index]);
    Box::new(|site, index| start_daemon(&mut site.cluster.hosts[index]))
}

fn heal_by(end: conditions::End) -> Heal {
    Box::new(|_, _| end())
}

fn start_without_address(site: &mut Site, index: usize) -> Heal {
    let host = &mut site.cluster.hosts[index];
    host.kill();
    let end = conditions::hide_address(host);
    start_daemon(host);
    heal_by(end)
}

fn pause_daemon(site: &mut Site, index: usize) -> Heal {
    site.host(index).signal(Signal::SIGSTOP);
    Box::new(|site, index| site.host(index).signal(Signal::SIGCONT))
}

/// A process that was killed is for the daemon to replace.
fn hit(host: &Host, process: Process, signal: Signal) -> Heal {
    if process == Process::BackupWorker {
        eventually("a scheduled backup runs", || {
            (send(host, process, signal) > 0)
                .then_some(())
                .ok_or(String::new())
        });
    } else {
        eprintln!("  {signal} to {} processes", send(host, process, signal));
    }
    Box::new(move |site, index| _ = send(site.host(index), process, Signal::SIGCONT))
}

/// Signals all of a host's helper processes of one kind. Returns their number.
fn send(host: &Host, process: Process, signal: Signal) -> usize {
    let pids = processes(host, process).into_iter();
    pids.filter(|pid| kill(*pid, signal).is_ok()).count()
}

fn processes(host: &Host, process: Process) -> Vec<Pid> {
    let role = match process {
        Process::Proxy => "front-door",
        Process::Watchdog => "volume-guard",
        Process::Shim => "shim",
        Process::BackupWorker => "backup-worker",
    };
    let (folder, parent) = (
        format!("{}/", host.dir.display()),
        format!("PPid:\t{}\n", host.pid().unwrap()),
    );
    let entries = fs::read_dir("/proc").unwrap().flatten();
    let meant = entries.filter(|entry| {
        let read = |name| fs::read_to_string(entry.path().join(name)).unwrap_or_default();
        let command = read("cmdline");
        command.split('\0').nth(1) == Some(role)
            && (command.contains(&folder) || read("status").contains(&parent))
    });
    let pids = meant.filter_map(|entry| entry.file_name().to_str()?.parse().ok());
    pids.map(Pid::from_raw).collect()
}

fn lose_power(site: &mut Site, index: usize) -> Heal {
    disks::lose_power(&mut site.cluster.hosts[index..=index]);
    Box::new(Site::power_on)
}

fn partition(site: &mut Site, index: usize) -> Heal {
    site.cluster.disconnect(index).unwrap();
    Box::new(|site, index| site.cluster.reconnect(index).unwrap())
}

fn drop_incoming(site: &mut Site, index: usize) -> Heal {
    let addresses: Vec<String> = site
        .cluster
        .hosts
        .iter()
        .map(|it| it.address.to_string())
        .collect();
    let rules = format!(
        "table ip fault {{ chain input {{ type filter hook prerouting priority -400; \
         iifname eth0 ip saddr {{ {} }} drop; }}; }}",
        addresses.join(", ")
    );
    run_command(site.host(index).inside("nft").arg(rules));
    Box::new(|site, index| {
        _ = run_command(site.host(index).inside("nft").arg("delete table ip fault"))
    })
}

fn shift_clock(host: &Host, seconds: i32) -> Heal {
    let helpers = [Process::Proxy, Process::Watchdog].map(|it| processes(host, it));
    let daemon = Pid::from_raw(host.pid().unwrap().cast_signed());
    let pids: Vec<Pid> = helpers.into_iter().flatten().chain([daemon]).collect();
    pids.iter().for_each(|pid| clock::shift(*pid, seconds));
    clock::check(host, seconds);
    Box::new(move |_, _| pids.iter().for_each(|pid| clock::shift(*pid, 0)))
}

fn take_port(site: &mut Site, index: usize) -> Heal {
    let host = site.host(index);
    // The daemon would be faster.
    host.signal(Signal::SIGSTOP);
    send(host, Process::Proxy, Signal::SIGKILL);
    let listener = probes::listen_in(&host.namespace, 443);
    host.signal(Signal::SIGCONT);
    Box::new(|_, _| drop(listener))
}
