//! The TCP sockets of a container.

use std::net::SocketAddr;
use std::path::PathBuf;

use skep_netlink::Netns;
use skep_netlink::diag::DiagSocket;

/// Lists the sockets in one network namespace, as often as needed. The lists are `None` if the kernel lacks the module
/// `tcp_diag`.
#[derive(Debug)]
pub struct TcpSockets(DiagSocket);

impl TcpSockets {
    /// For the namespace of a process. `None` if that has ended.
    pub fn of_process(pid: i32) -> Option<TcpSockets> {
        let netns = Netns::open(&PathBuf::from(format!("/proc/{pid}/ns/net"))).ok()??;
        netns.run(DiagSocket::open).ok()?.ok().map(TcpSockets)
    }

    /// The addresses that are listened on.
    pub fn listeners(&mut self) -> Option<Vec<SocketAddr>> {
        self.0.listeners().ok()
    }

    /// The local addresses of open connections, at least of all that other hosts made. This takes about a millisecond.
    pub fn connections(&mut self) -> Option<Vec<SocketAddr>> {
        self.0.connections().ok()
    }
}
