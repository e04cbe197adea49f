//! Outages of the bucket, the CA and the registry, while the swarm needs them.

use std::time::Duration;

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use skep_testkit::database::IMAGE;
use skep_testkit::{eventually_within, inside};

use crate::soak::peers::{self, Peers};
use crate::soak::schedule::{Client, Outage, Peer};
use crate::soak::site::Site;
use crate::soak::{actions, faults};

const NONSENSE_PORT: u16 = 9999;
/// An order that has failed is repeated after a minute, and then after two.
const CERTIFICATE_DEADLINE: Duration = Duration::from_secs(150);

pub fn run(site: &mut Site, peer: Peer, outage: Outage, duration: Duration) {
    site.serial += 1;
    let client = Client::Skep(0);
    let heal = inject(&site.peers, peer, outage);
    match peer {
        // The database's schedule uses it.
        Peer::Bucket => {}
        Peer::Ca => {
            let domain = format!("site{}.example.com:80", site.serial);
            let create = "service create -d --name site --stop-signal KILL --http";
            site.run(client, &format!("{create} {domain} {IMAGE} sleep 1000"))
                .ok();
        }
        Peer::Registry => actions::deploy_unchanged(site, Client::Docker(1)),
    }
    faults::hold(site, None, duration);
    heal();
    if peer == Peer::Ca {
        eventually_within(CERTIFICATE_DEADLINE, "the domain has a certificate", || {
            let shown = site.run(client, "service inspect --pretty site").stdout;
            shown.contains("Pebble").then_some(()).ok_or(shown)
        });
        site.run(client, "service rm site").ok();
    }
}

/// The server keeps running behind firewall rules, because Pebble would forget its root. Returns what ends the outage.
fn inject(peers: &Peers, peer: Peer, outage: Outage) -> Box<dyn FnOnce() + '_> {
    let (process, port) = peers.server(peer);
    if outage == Outage::Hangs {
        let pid = Pid::from_raw(process.0.id().cast_signed());
        kill(pid, Signal::SIGSTOP).unwrap();
        return Box::new(move || kill(pid, Signal::SIGCONT).unwrap());
    }
    let nft = |command: &str| _ = peers::run(inside(&peers.namespace, "nft").arg(command));
    nft(&format!(
        "table ip outage {{ chain input {{ type filter hook input priority 0; \
         tcp dport {port} reject with tcp reset; }}; }}"
    ));
    let server = (outage == Outage::Nonsense).then(|| {
        nft(&format!(
            "table ip outage {{ chain prerouting {{ type nat hook prerouting priority -100; \
             tcp dport {port} redirect to :{NONSENSE_PORT}; }}; }}"
        ));
        let mut server = inside(&peers.namespace, "python3");
        server.args([
            "-c",
            include_str!("nonsense.py"),
            &NONSENSE_PORT.to_string(),
        ]);
        if peer == Peer::Ca {
            server.args(["pebble.pem", "pebble.key"].map(|name| peers.dir.join(name)));
        }
        peers::spawn(&mut server, &peers.dir.join("nonsense.log"))
    });
    Box::new(move || {
        nft("delete table ip outage");
        drop(server);
    })
}
