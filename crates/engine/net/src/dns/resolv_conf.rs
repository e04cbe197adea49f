//! `resolv.conf`: the host's, and what containers get in its place.

use std::fmt;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::path::Path;

use super::EMBEDDED;

/// The address of systemd-resolved, which only the host itself reaches.
const STUB: Ipv4Addr = Ipv4Addr::new(127, 0, 0, 53);

/// Asked where the host names no server that a container could reach, as Docker does.
const GOOGLE: [Ipv4Addr; 2] = [Ipv4Addr::new(8, 8, 8, 8), Ipv4Addr::new(8, 8, 4, 4)];
const GOOGLE_V6: [Ipv6Addr; 2] = [
    Ipv6Addr::new(0x2001, 0x4860, 0x4860, 0, 0, 0, 0, 0x8888),
    Ipv6Addr::new(0x2001, 0x4860, 0x4860, 0, 0, 0, 0, 0x8844),
];

/// A `nameserver`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NameServer {
    pub address: IpAddr,
    /// The interface of a link-local address: `eth0` of `fe80::1%eth0`.
    pub zone: Option<String>,
}

impl NameServer {
    fn parse(text: &str) -> Option<Self> {
        let (address, zone) = match text.split_once('%') {
            Some((address, zone)) => (address, Some(zone.to_owned())),
            None => (text, None),
        };
        Some(Self {
            address: address.parse().ok()?,
            zone,
        })
    }

    /// Whether a container on a bridge reaches it: not loopback addresses, and not those that belong to one link
    /// of the host.
    fn is_for_bridge(&self, has_ipv6: bool) -> bool {
        let is_of_link = matches!(self.address, IpAddr::V6(ip) if ip.is_unicast_link_local());
        !self.address.is_loopback() && !is_of_link && (self.address.is_ipv4() || has_ipv6)
    }
}

impl From<IpAddr> for NameServer {
    fn from(address: IpAddr) -> Self {
        Self {
            address,
            zone: None,
        }
    }
}

impl fmt::Display for NameServer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.zone {
            Some(zone) => write!(f, "{}%{zone}", self.address),
            None => write!(f, "{}", self.address),
        }
    }
}

/// The text of an `/etc/resolv.conf`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ResolvConf {
    /// `nameserver` lines.
    pub nameservers: Vec<NameServer>,
    /// `search` list.
    pub search: Vec<String>,
    /// `options` list.
    pub options: Vec<String>,
}

impl ResolvConf {
    /// What a container on user-defined or swarm networks gets: the embedded server with
    /// `ndots:0`, the given search list, and the given options.
    pub fn embedded(search: &[String], options: &[String]) -> ResolvConf {
        let mut all = vec!["ndots:0".to_owned()];
        all.extend(options.iter().filter(|o| !o.starts_with("ndots:")).cloned());
        if let Some(ndots) = options.iter().find(|o| o.starts_with("ndots:")) {
            all[0].clone_from(ndots);
        }
        ResolvConf {
            nameservers: vec![IpAddr::V4(EMBEDDED).into()],
            search: search.to_vec(),
            options: all,
        }
    }

    /// The host's own file; `root` is `/` but in tests.
    pub fn of_host(root: &Path) -> ResolvConf {
        let text = std::fs::read_to_string(root.join("etc/resolv.conf"));
        Self::parse(&text.unwrap_or_default())
    }

    /// The same for containers, which do not reach the host's loopback: where the stub of systemd-resolved is the only
    /// server, the file that names the servers behind it (systemd-resolved.service(8), `/etc/resolv.conf`).
    pub fn behind_stub(root: &Path) -> ResolvConf {
        let conf = Self::of_host(root);
        if conf.nameservers != [IpAddr::V4(STUB).into()] {
            return conf;
        }
        match std::fs::read_to_string(root.join("run/systemd/resolve/resolv.conf")) {
            Ok(text) => Self::parse(&text),
            Err(_) => conf,
        }
    }

    /// Reads a `resolv.conf`; lines that are not understood are skipped, as the C library does.
    pub fn parse(text: &str) -> ResolvConf {
        let mut conf = ResolvConf::default();
        for line in text.lines() {
            let line = line.split(['#', ';']).next().unwrap_or_default();
            let mut words = line.split_whitespace();
            match words.next() {
                Some("nameserver") => conf
                    .nameservers
                    .extend(words.next().and_then(NameServer::parse)),
                Some("search" | "domain") => conf.search = words.map(str::to_owned).collect(),
                Some("options") => conf.options.extend(words.map(str::to_owned)),
                _ => {}
            }
        }
        conf
    }

    /// The same without name servers that a container on a bridge cannot reach. When none remains, Google's,
    /// as Docker does.
    pub fn for_bridge(mut self, has_ipv6: bool) -> ResolvConf {
        self.nameservers
            .retain(|server| server.is_for_bridge(has_ipv6));
        if self.nameservers.is_empty() {
            let v6 = GOOGLE_V6.into_iter().filter(|_| has_ipv6);
            let all = GOOGLE.map(IpAddr::V4).into_iter().chain(v6.map(IpAddr::V6));
            self.nameservers = all.map(NameServer::from).collect();
        }
        self
    }
}

impl fmt::Display for ResolvConf {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for server in &self.nameservers {
            writeln!(f, "nameserver {server}")?;
        }
        if !self.search.is_empty() {
            writeln!(f, "search {}", self.search.join(" "))?;
        }
        if !self.options.is_empty() {
            writeln!(f, "options {}", self.options.join(" "))?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn embedded_points_to_the_container_s_own_server() {
        let text = ResolvConf::embedded(&["example.org".into()], &[]).to_string();
        assert_eq!(
            text,
            "nameserver 127.0.0.11\nsearch example.org\noptions ndots:0\n"
        );
    }

    #[test]
    fn user_s_ndots_wins() {
        let conf = ResolvConf::embedded(&[], &["timeout:2".into(), "ndots:3".into()]);
        assert_eq!(conf.options, ["ndots:3", "timeout:2"]);
    }

    #[test]
    fn host_s_file_is_read_leniently() {
        let conf = ResolvConf::parse(
            "# c\nnameserver 127.0.0.53\nnameserver fe80::1%eth0\nnameserver x\nsearch a b\nbogus\n",
        );
        let text = "nameserver 127.0.0.53\nnameserver fe80::1%eth0\nsearch a b\n";
        assert_eq!(conf.to_string(), text);
    }

    #[test]
    fn a_container_on_a_bridge_gets_the_servers_that_it_reaches() {
        let check = |servers: &str, has_ipv6: bool, expect: &str| {
            let text = servers.split(' ').map(|ip| format!("nameserver {ip}\n"));
            let conf = ResolvConf::parse(&text.collect::<String>()).for_bridge(has_ipv6);
            let kept = conf.nameservers.iter().map(ToString::to_string);
            assert_eq!(kept.collect::<Vec<_>>().join(" "), expect, "{servers}");
        };
        check("127.0.0.1 10.0.0.1", false, "10.0.0.1");
        check("fd00::1 10.0.0.1", false, "10.0.0.1");
        check("fd00::1 10.0.0.1", true, "fd00::1 10.0.0.1");
        // An address of a link of the host's means another link in the container.
        check("fe80::1%eth0", false, "8.8.8.8 8.8.4.4");
        check(
            "fe80::1%eth0",
            true,
            "8.8.8.8 8.8.4.4 2001:4860:4860::8888 2001:4860:4860::8844",
        );
    }

    #[test]
    fn behind_the_stub_of_systemd_are_the_servers_that_it_asks() {
        let root = tempfile::tempdir().unwrap();
        let write = |path: &str, text: &str| {
            let path = root.path().join(path);
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(path, text).unwrap();
        };
        let found = || ResolvConf::behind_stub(root.path()).to_string();
        let stub = "nameserver 127.0.0.53\noptions edns0 trust-ad\nsearch lan\n";
        write("etc/resolv.conf", stub);
        assert!(found().starts_with("nameserver 127.0.0.53\n"));
        let real = "nameserver 192.0.2.1\nsearch lan\n";
        write("run/systemd/resolve/resolv.conf", real);
        assert_eq!(found(), real);
        assert!(
            ResolvConf::of_host(root.path())
                .to_string()
                .contains("127.0.0.53")
        );
        // Whoever names others beside it has chosen them.
        write(
            "etc/resolv.conf",
            "nameserver 127.0.0.53\nnameserver 192.0.2.9\n",
        );
        assert!(found().contains("192.0.2.9"));
    }
}
