//! A NAT router of nftables on a lab's switch, with a LAN behind it. It forwards no port.

use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::process::Command;

use skep_lab::{Host, inside};

/// How a router chooses the source ports of outgoing flows.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Nat {
    /// It keeps the port if that is free, like most home routers.
    KeepsPorts,
    /// Each flow gets a random port, so that no other host can use the mapping.
    RandomPorts,
}

/// The lab removes it.
#[derive(Debug)]
pub struct Router {
    pub namespace: PathBuf,
    /// Its address on the switch.
    pub address: Ipv4Addr,
    name: String,
    switch: String,
    number: u8,
}

impl Router {
    /// Adds the router with this number, from 1 to 9, to the switch that `host` is on. All routers have the same LAN.
    pub fn new(host: &Host, number: u8, nat: Nat) -> Self {
        let host_namespace = host
            .namespace
            .file_name()
            .unwrap_or_default()
            .to_string_lossy();
        let name = host_namespace.replace(&host.name, &format!("router{number}"));
        let switch = host_namespace.replace(&host.name, "switch");
        let [a, b, c, _] = host.address.octets();
        let address = Ipv4Addr::new(a, b, c, 230 + number);
        let cable = format!(
            "ip netns add {name}
             ip -n {switch} link add r{number} type veth peer name wan netns {name}
             ip -n {switch} link set r{number} master br0 up"
        );
        run(Command::new("sh").args(["-ec", &cable]));
        let router = Self {
            namespace: PathBuf::from("/var/run/netns").join(&name),
            address,
            name,
            switch,
            number,
        };
        let flags = if nat == Nat::RandomPorts {
            "fully-random"
        } else {
            ""
        };
        router.run(&format!(
            "ip link add lan type bridge; ip address add 192.168.{c}.1/24 dev lan; ip link set lan up
             ip address add {address}/24 dev wan; ip link set wan up; ip route add default via {a}.{b}.{c}.1
             echo 1 >/proc/sys/net/ipv4/ip_forward
             nft 'table ip router {{
                 chain outgoing {{ type nat hook postrouting priority 100; oifname wan masquerade {flags}; }}
                 chain own {{ type filter hook input priority 0; iifname wan drop; }}
                 chain through {{ type filter hook forward priority 0; iifname wan ct state new drop; }}
             }}'"
        ));
        router
    }

    /// Moves a host from the switch to the LAN, before its daemon is in a swarm.
    pub fn connect(&self, host: &mut Host) {
        let port = port_of(host);
        run(Command::new("ip").args([
            "-n",
            &self.switch,
            "link",
            "set",
            &port,
            "netns",
            &self.name,
        ]));
        self.run(&format!("ip link set {port} master lan up"));
        let [_, _, c, d] = host.address.octets();
        host.address = Ipv4Addr::new(192, 168, c, d);
        let script = format!(
            "ip -4 address flush dev eth0; ip address add {}/24 dev eth0; ip route add default via 192.168.{c}.1",
            host.address
        );
        run(host.inside("sh").args(["-ec", &script]));
    }

    /// Gives the router's port on the switch the name that this host's had, so that the lab can disconnect it.
    pub fn take_port_of(&self, host: &Host) {
        let switch = &self.switch;
        let own = format!("r{}", self.number);
        let port = port_of(host);
        let script = format!(
            "ip -n {switch} link set {own} down; ip -n {switch} link set {own} name {port} up"
        );
        run(Command::new("sh").args(["-ec", &script]));
    }

    /// Drops the packets above this size to and from `host`, and all fragments, without an ICMP error.
    pub fn drop_large_packets(&self, host: &Host, mtu: u32) {
        // A veth would pass many packets as one.
        let own = format!("r{}", self.number);
        run(Command::new("ip").args([
            "-n",
            &self.switch,
            "link",
            "set",
            &own,
            "gso_max_segs",
            "1",
        ]));
        run(host
            .inside("ip")
            .args(["link", "set", "eth0", "gso_max_segs", "1"]));
        self.run(&format!(
            "nft 'table ip narrow {{ chain in {{ type filter hook prerouting priority -450; \
             ip length > {mtu} drop; ip frag-off & 0x3fff != 0 drop; }}; }}'"
        ));
    }

    /// Lets UDP mappings expire after this time without a packet.
    pub fn expire_mappings_after(&self, seconds: u32) {
        self.run(&format!(
            "cd /proc/sys/net/netfilter; echo {seconds} | tee nf_conntrack_udp_timeout nf_conntrack_udp_timeout_stream"
        ));
    }

    /// Gives the router another outside address, as a provider does. Its mappings end.
    pub fn change_address(&mut self) {
        let [a, b, c, _] = self.address.octets();
        self.address = Ipv4Addr::new(a, b, c, 240 + self.number);
        self.run(&format!(
            "ip -4 address flush dev wan; ip address add {}/24 dev wan; ip route add default via {a}.{b}.{c}.1",
            self.address
        ));
    }

    /// Runs a shell script in the router's namespace.
    pub fn run(&self, script: &str) {
        run(inside(&self.namespace, "sh").args(["-ec", script]));
    }
}

fn port_of(host: &Host) -> String {
    host.name.replace("host", "p")
}

fn run(command: &mut Command) {
    let output = command.output().expect("the program is installed");
    assert!(output.status.success(), "{command:?}: {output:?}");
}
