//! What cheap servers do to a swarm: stalls, packet loss, slow disks, late interfaces. Each function starts one, and
//! returns what ends it.

use std::process::Command;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::Duration;

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use skep_lab::Host;

use crate::own_disk::{FrozenDisk, disk_of};

/// How long a write to a slow disk takes.
const SLOW_WRITE: Duration = Duration::from_secs(2);

/// Ends a condition.
pub type End = Box<dyn FnOnce() + Send>;

fn run(command: &mut Command) {
    let output = command.output();
    assert!(
        output.as_ref().is_ok_and(|it| it.status.success()),
        "{command:?}: {output:?}"
    );
}

fn run_until_end(host: &Host, start: &str, end: &str) -> End {
    run(host.inside("sh").args(["-ec", start]));
    let mut command = host.inside("sh");
    command.args(["-ec", end]);
    Box::new(move || run(&mut command))
}

/// Drops this share of the packets that arrive at the host.
pub fn lose_packets(host: &Host, percent: u8) -> End {
    let start = format!(
        "nft 'table inet loss {{ chain in {{ type filter hook prerouting priority -400; \
         iifname eth0 numgen random mod 100 <= {} drop; }}; }}'",
        percent - 1
    );
    run_until_end(host, &start, "nft delete table inet loss")
}

/// Resets the connections from a client's host to a manager's port.
pub fn refuse_connections(manager: &Host, client: &Host) -> End {
    let start = format!(
        "nft 'table inet refusal {{ chain in {{ type filter hook input priority -400; \
         ip saddr {} tcp dport 2377 reject with tcp reset; }}; }}'",
        client.address
    );
    run_until_end(manager, &start, "nft delete table inet refusal")
}

/// Stops the daemon, and lets the host receive nothing, as during a snapshot of a virtual machine.
pub fn stall(host: &Host) -> End {
    let pid = Pid::from_raw(host.pid().expect("the daemon runs").cast_signed());
    host.signal(Signal::SIGSTOP);
    let end_loss = lose_packets(host, 100);
    Box::new(move || {
        end_loss();
        let _ = kill(pid, Signal::SIGCONT);
    })
}

/// Lets writes to the host's own disk pass only every two seconds.
pub fn slow_disk(host: &Host) -> End {
    let (disk, (end, ended)) = (disk_of(host), mpsc::channel::<()>());
    let thread = std::thread::spawn(move || {
        let lasts = |time| ended.recv_timeout(time) == Err(RecvTimeoutError::Timeout);
        while lasts(SLOW_WRITE / 100) {
            let _frozen = FrozenDisk::at(disk.clone()).expect("the host has its own disk");
            lasts(SLOW_WRITE);
        }
    });
    Box::new(move || {
        drop(end);
        assert!(thread.join().is_ok());
    })
}

/// Takes the host's address away, and gives it one on another interface, as before a VPN is up.
pub fn hide_address(host: &Host) -> End {
    let (address, [a, b, c, _]) = (host.address, host.address.octets());
    run_until_end(
        host,
        "ip -4 addr flush dev eth0; ip tuntap add public mode tun; ip addr add 203.0.113.1/24 dev public; ip link set public up; ip route replace default dev public",
        &format!(
            "ip link del public; ip addr add {address}/24 dev eth0; ip route replace default via {a}.{b}.{c}.1"
        ),
    )
}
