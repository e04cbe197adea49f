//! The network between the hosts. The seed chooses it.

use std::process::Command;

use skep_testkit::Host;

use crate::soak::peers::run;
use crate::soak::site::{old_program, words};

/// Configures a host's interface before its daemon starts.
pub fn configure(host: &Host, seed: u64) {
    let ip = |line: &str| run(host.inside("ip").args(words(line)));
    // The earlier release needs the same MTU of 1500 everywhere.
    let set_mtu = |mtu: u32| {
        if old_program().is_none() {
            ip(&format!("link set eth0 mtu {mtu}"));
        }
    };
    match seed % 4 {
        1 => set_mtu(1280),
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
