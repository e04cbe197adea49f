//! The open TCP sockets in a container: whether it listens, and whether it has connections.
//!
//! They come from netlink, or on kernels without `tcp_diag` from `/proc/PID/net/tcp`
//! ([proc_pid_net(5)](https://man7.org/linux/man-pages/man5/proc_pid_net.5.html)).

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::time::Duration;

use skep_engine::TcpSockets;
use skep_rpc::Backoff;

const ESTABLISHED: u8 = 0x01;
const SYN_RECEIVED: u8 = 0x03;
const CLOSE_WAIT: u8 = 0x08;
const LISTEN: u8 = 0x0a;

/// The TCP sockets of a network namespace, without those on loopback.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Sockets {
    listening: BTreeSet<u16>,
    /// Local ports of open connections.
    connected: Vec<u16>,
}

impl Sockets {
    /// Reads the sockets in the network namespace of this process. Empty if the process has ended.
    async fn read_proc(pid: i32) -> Self {
        let mut sockets = Self::default();
        for file in ["tcp", "tcp6"] {
            let path = format!("/proc/{pid}/net/{file}");
            let text = tokio::fs::read_to_string(path).await.unwrap_or_default();
            text.lines().skip(1).for_each(|line| sockets.add(line));
        }
        sockets
    }

    /// The same from netlink.
    fn read_netlink(source: &mut TcpSockets, scope: Scope) -> Option<Self> {
        let ports = |found: Vec<SocketAddr>| {
            let reachable = found.into_iter().filter(|it| !it.ip().is_loopback());
            reachable.map(|it| it.port())
        };
        let mut sockets = Self {
            listening: ports(source.listeners()?).collect(),
            connected: Vec::new(),
        };
        if scope == Scope::All && !sockets.listening.is_empty() {
            sockets.connected.extend(ports(source.connections()?));
        }
        Some(sockets)
    }

    fn add(&mut self, line: &str) {
        let Some((address, port, state)) = parse(line) else {
            return;
        };
        match state {
            LISTEN if !is_loopback(address) => drop(self.listening.insert(port)),
            ESTABLISHED | SYN_RECEIVED | CLOSE_WAIT if !is_loopback(address) => {
                self.connected.push(port);
            }
            _ => {}
        }
    }

    /// Whether there is a listener on each of these ports.
    pub fn listen_on(&self, ports: &BTreeSet<u16>) -> bool {
        ports.is_subset(&self.listening)
    }

    /// Whether there is a listener on one of these ports.
    pub fn listen_on_some(&self, ports: &BTreeSet<u16>) -> bool {
        !ports.is_disjoint(&self.listening)
    }

    /// Whether a listener has an open connection.
    pub fn serve(&self) -> bool {
        self.served() > 0
    }

    /// The number of open connections to listeners.
    fn served(&self) -> usize {
        let listens = |port: &&u16| self.listening.contains(port);
        self.connected.iter().filter(listens).count()
    }
}

/// Which sockets are needed. Listeners are much cheaper to read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Scope {
    Listeners,
    All,
}

/// Reads the sockets in the network namespace of a process.
struct Reader {
    pid: i32,
    netlink: Option<TcpSockets>,
}

impl Reader {
    fn new(pid: i32) -> Self {
        Self { pid, netlink: None }
    }

    async fn read(&mut self, scope: Scope) -> Sockets {
        let (pid, netlink) = (self.pid, self.netlink.take());
        let read = skep_async::spawn_blocking(move || {
            let mut netlink = netlink.or_else(|| TcpSockets::of_process(pid))?;
            Some((Sockets::read_netlink(&mut netlink, scope)?, netlink))
        });
        let Ok(Some((sockets, netlink))) = read.await else {
            return Sockets::read_proc(pid).await;
        };
        self.netlink = Some(netlink);
        sockets
    }
}

/// The number of open connections to listeners in the network namespace of this process.
pub(super) async fn connections(pid: i32) -> u64 {
    Reader::new(pid).read(Scope::All).await.served() as u64
}

/// Whether something listens on a TCP port, other than on loopback, in the network namespace of this process.
pub async fn is_listening(pid: i32, port: u16) -> bool {
    let sockets = Reader::new(pid).read(Scope::Listeners).await;
    sockets.listening.contains(&port)
}

/// The same for any port.
pub(super) async fn has_listener(pid: i32) -> bool {
    let sockets = Reader::new(pid).read(Scope::Listeners).await;
    !sockets.listening.is_empty()
}

/// Parses a line: local address, local port and state.
fn parse(line: &str) -> Option<(&str, u16, u8)> {
    let mut words = line.split_ascii_whitespace().skip(1);
    let (address, port) = words.next()?.split_once(':')?;
    let state = words.nth(1)?;
    let port = u16::from_str_radix(port, 16).ok()?;
    Some((address, port, u8::from_str_radix(state, 16).ok()?))
}

/// Whether the address is a loopback address. The kernel prints addresses as words in the machine's
/// byte order.
fn is_loopback(address: &str) -> bool {
    let v4 = |word: &str| {
        let word = u32::from_str_radix(word, 16).unwrap_or_default();
        word.to_ne_bytes()[0] == 127
    };
    match address.len() {
        8 => v4(address),
        32 if address.starts_with("0000000000000000FFFF0000") => v4(&address[24..]),
        32 => address == "00000000000000000000000001000000",
        _ => false,
    }
}

/// Waits until the sockets satisfy `wanted`, or the limit has passed. It polls, because the kernel
/// has no event for this.
pub(super) async fn wait_until(
    pid: i32,
    scope: Scope,
    limit: Duration,
    wanted: impl Fn(&Sockets) -> bool,
) {
    let poll = async {
        let mut reader = Reader::new(pid);
        let mut pauses = Backoff::polling(Duration::from_millis(2), Duration::from_millis(50));
        while !wanted(&reader.read(scope).await) {
            tokio::time::sleep(pauses.next_delay()).await;
        }
    };
    let _ = tokio::time::timeout(limit, poll).await;
}

#[cfg(test)]
mod tests {
    use super::*;

    #[cfg(target_endian = "little")]
    #[test]
    fn listeners_and_those_they_serve_are_distinguished_from_the_rest() {
        let lines = [
            "   0: 00000000:0050 00000000:0000 0A 00000000:00000000 00:00000000 00000000 0 0 1",
            "   1: 0B00007F:A3D1 00000000:0000 0A 00000000:00000000 00:00000000 00000000 0 0 2",
            "   2: 0300000A:0050 0A0A0A0A:C001 01 00000000:00000000 00:00000000 00000000 0 0 3",
            "   3: 0300000A:D431 0B0B0B0B:0050 01 00000000:00000000 00:00000000 00000000 0 0 4",
            "nonsense",
        ];
        let mut sockets = Sockets::default();
        lines.iter().for_each(|line| sockets.add(line));
        assert_eq!(sockets.listening, [80].into());
        assert_eq!(sockets.connected, [80, 54321]);
        assert!(sockets.serve() && sockets.listen_on(&[80].into()));
        sockets.connected.remove(0);
        assert!(!sockets.serve() && !sockets.listen_on(&[80, 81].into()));
        assert!(sockets.listen_on_some(&[80, 81].into()) && !sockets.listen_on_some(&[81].into()));
    }

    #[cfg(target_endian = "little")]
    #[test]
    fn loopback_is_known_in_both_families() {
        for address in [
            "0100007F",
            "00000000000000000000000001000000",
            "0000000000000000FFFF00000100007F",
        ] {
            assert!(is_loopback(address), "{address}");
        }
        assert!(!is_loopback("00000000000000000000000000000000"));
        assert!(!is_loopback("0300000A"));
    }
}
