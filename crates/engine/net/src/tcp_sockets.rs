//! The TCP sockets of a container.

use std::net::SocketAddr;
use std::path::PathBuf;

use skep_netlink::Netns;
use skep_netlink::diag::DiagSocket;

/// Lists the sockets in one network namespace, as often as needed. The lists are `None` if the kernel lacks the module
/// `tcp_diag`.
#[derive(Debug)]
pub struct TcpSockets {
    diag: DiagSocket,
    pid: i32,
}

impl TcpSockets {
    /// For the namespace of a process. `None` if that has ended.
    pub fn of_process(pid: i32) -> Option<TcpSockets> {
        let netns = Netns::open(&PathBuf::from(format!("/proc/{pid}/ns/net"))).ok()??;
        let diag = netns.run(DiagSocket::open).ok()?.ok()?;
        Some(TcpSockets { diag, pid })
    }

    /// The addresses that are listened on.
    pub fn listeners(&mut self) -> Option<Vec<SocketAddr>> {
        self.diag.listeners().ok()
    }

    /// The local addresses of open connections, at least of all that other hosts made. This takes milliseconds, unless
    /// the namespace has never sent a segment.
    pub fn connections(&mut self) -> Option<Vec<SocketAddr>> {
        let counters = std::fs::read_to_string(format!("/proc/{}/net/snmp", self.pid));
        match sent_segments(&counters.unwrap_or_default()) {
            Some(0) => Some(Vec::new()),
            _ => self.diag.connections().ok(),
        }
    }
}

/// Of both address families, including answers to a SYN.
fn sent_segments(snmp: &str) -> Option<u64> {
    let mut lines = snmp.lines().filter(|line| line.starts_with("Tcp:"));
    let mut counters = lines.next()?.split(' ').zip(lines.next()?.split(' '));
    counters
        .find(|(name, _)| *name == "OutSegs")?
        .1
        .parse()
        .ok()
}

#[cfg(test)]
mod tests {
    use std::net::{TcpListener, TcpStream};

    use super::*;

    #[test]
    fn a_handshake_counts_as_sent_segments() {
        let sent =
            || sent_segments(&std::fs::read_to_string("/proc/self/net/snmp").unwrap()).unwrap();
        let (before, listener) = (sent(), TcpListener::bind("127.0.0.1:0").unwrap());
        let _client = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        assert!(sent() >= before + 3);
        assert_eq!(sent_segments(""), None);
    }
}
