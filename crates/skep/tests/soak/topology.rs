//! The network between the hosts. The seed chooses it.

use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering};

use skep_testkit::{Host, Nat, Router};

use crate::soak::peers::run;
use crate::soak::site::words;

/// The worker that is behind NAT in an encrypted swarm.
const NAT_HOST: &str = "host5";

/// Each test has its own process.
static HAS_NAT: AtomicBool = AtomicBool::new(false);

/// Call it before the hosts boot.
pub fn use_nat() {
    HAS_NAT.store(true, Ordering::Relaxed);
}

/// Lets the clients' namespace reach the host behind the router, which other hosts cannot.
pub fn route_to_lan(client: &std::path::Path, host: &Host) {
    let [a, b, c, _] = host.address.octets();
    let route = format!("route add 192.168.{c}.0/24 via {a}.{b}.{c}.231");
    run(skep_testkit::inside(client, "ip").args(words(&route)));
}

fn put_behind_nat(host: &mut Host) {
    let router = Router::new(host, 1, Nat::RandomPorts);
    router.connect(host);
    router.take_port_of(host);
    let client = crate::soak::peers::address_near(host);
    router.run(&format!(
        "nft insert rule ip router through ip saddr {client} accept"
    ));
}

/// Configures a host's interface before its daemon starts.
pub fn configure(host: &mut Host, seed: u64) {
    if HAS_NAT.load(Ordering::Relaxed) && host.name == NAT_HOST {
        // The router outlasts the host's power cuts.
        if !host.address.is_private() {
            put_behind_nat(host);
        }
        return;
    }
    let ip = |line: &str| run(host.inside("ip").args(words(line)));
    let set_mtu = |mtu: u32| ip(&format!("link set eth0 mtu {mtu}"));
    match seed % 4 {
        1 => {
            set_mtu(1280);
        }
        3 => {
            // Each host is alone in its subnet, so all packets pass the router.
            let [a, b, c, _] = host.address.octets();
            ip(&format!("route replace {a}.{b}.{c}.1/32 dev eth0"));
            ip(&format!("route replace {a}.{b}.{c}.0/24 via {a}.{b}.{c}.1"));
            let switch = host
                .namespace
                .to_string_lossy()
                .replace(&*host.name, "switch");
            let settings =
                "cd /proc/sys/net/ipv4; echo 1 >ip_forward; echo 0 | tee conf/*/send_redirects";
            run(Command::new("nsenter").args([&format!("--net={switch}"), "sh", "-c", settings]));
            if matches!(&*host.name, "host2" | "host5") {
                set_mtu(1400);
            }
        }
        _ => {}
    }
}
