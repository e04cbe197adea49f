//! Watches the frames on a lab's switch, as somebody between the hosts would.

use std::collections::BTreeMap;
use std::fs::File;
use std::net::Ipv4Addr;
use std::os::fd::AsRawFd as _;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::SystemTime;

use nix::sched::{CloneFlags, setns};
use nix::sys::socket::{
    AddressFamily, MsgFlags, SockFlag, SockProtocol, SockType, recv, setsockopt, socket, sockopt,
};
use nix::sys::time::TimeVal;
use skep_lab::Lab;

const ETHERNET_HEADER_BYTES: usize = 14;
const TCP: u8 = 6;
const UDP: u8 = 17;
/// The ports that a swarm may use between its nodes.
const SWARM_PORTS: [u16; 4] = [2377, 4789, 4790, 7946];
/// Routers have the addresses from this one on.
const FIRST_ROUTER: u8 = 231;

/// It ends when it is dropped.
#[derive(Debug)]
pub struct Capture {
    stop: Arc<AtomicBool>,
    thread: Option<JoinHandle<Captured>>,
}

/// What has passed between the hosts.
#[derive(Debug, Default)]
pub struct Captured {
    /// The number of TCP and UDP packets by their port, such as `4790/udp`: the swarm's if one of the two is, else the lower.
    pub ports: BTreeMap<String, u64>,
    /// The number of frames that have the marker.
    pub marked: u64,
    /// When each port was last used, and by which hosts.
    pub last_uses: BTreeMap<String, (SystemTime, [Ipv4Addr; 2])>,
}

impl Capture {
    /// Leaves out the packets from and to `client`, and those to name servers and registries outside the lab.
    pub fn start(lab: &Lab, client: Ipv4Addr, marker: &str) -> Self {
        let switch = File::open(format!("/var/run/netns/{}-switch", lab.name()))
            .expect("the lab has a switch");
        let open = move || {
            setns(switch, CloneFlags::CLONE_NEWNET)?;
            let socket = socket(
                AddressFamily::Packet,
                SockType::Raw,
                SockFlag::SOCK_CLOEXEC,
                SockProtocol::EthAll,
            )?;
            setsockopt(&socket, sockopt::ReceiveTimeout, &TimeVal::new(0, 100_000))?;
            setsockopt(&socket, sockopt::RcvBufForce, &(32 << 20))?;
            nix::Result::Ok(socket)
        };
        let socket = std::thread::spawn(open)
            .join()
            .expect("it does not panic")
            .expect("root may capture");
        let stop = Arc::new(AtomicBool::new(false));
        let is_stopped = Arc::clone(&stop);
        let marker = memchr::memmem::Finder::new(marker).into_owned();
        let thread = std::thread::spawn(move || {
            let mut captured = Captured::default();
            let mut frame = vec![0; 1 << 17];
            while !is_stopped.load(Ordering::Relaxed) {
                let length = recv(socket.as_raw_fd(), &mut frame, MsgFlags::empty()).unwrap_or(0);
                let frame = &frame[..length];
                let packet = Ipv4Packet::parse(frame);
                if packet
                    .as_ref()
                    .is_some_and(|packet| !packet.is_between_hosts(client))
                {
                    continue;
                }
                captured.marked += u64::from(marker.find(frame).is_some());
                if let Some(Ipv4Packet {
                    addresses,
                    port: Some(port),
                }) = packet
                {
                    captured
                        .last_uses
                        .insert(port.clone(), (SystemTime::now(), addresses));
                    *captured.ports.entry(port).or_default() += 1;
                }
            }
            captured
        });
        Self {
            stop,
            thread: Some(thread),
        }
    }

    pub fn finish(mut self) -> Captured {
        self.stop.store(true, Ordering::Relaxed);
        let thread = self.thread.take().expect("it is finished once");
        thread.join().expect("it does not panic")
    }
}

impl Drop for Capture {
    fn drop(&mut self) {
        self.stop.store(true, Ordering::Relaxed);
    }
}

impl Captured {
    /// Panics unless there was traffic, all of it was on the two ports of an encrypted swarm, and none had the marker.
    #[track_caller]
    pub fn assert_encrypted(&self) {
        assert_eq!(
            // Nodes that choose their ports are greeted on both.
            Vec::from_iter(self.ports.keys().filter(|it| *it != "7946/udp")),
            ["2377/tcp", "4790/udp"],
            "{self:?}"
        );
        assert_eq!(self.marked, 0, "{self:?}");
    }
}

struct Ipv4Packet {
    addresses: [Ipv4Addr; 2],
    /// `None` for other protocols, and for later fragments.
    port: Option<String>,
}

impl Ipv4Packet {
    fn is_between_hosts(&self, client: Ipv4Addr) -> bool {
        let is_host = |address: &Ipv4Addr| {
            matches!(
                address.octets(),
                [198, 18, _, 2..=255] | [192, 168, _, 2..=255]
            )
        };
        !self.addresses.contains(&client) && self.addresses.iter().all(is_host)
    }

    fn parse(frame: &[u8]) -> Option<Self> {
        let (ethernet, packet) = frame.split_at_checked(ETHERNET_HEADER_BYTES)?;
        let header = packet
            .first_chunk::<20>()
            .filter(|_| ethernet.ends_with(&[8, 0]))?;
        let address =
            |at: usize| Ipv4Addr::new(header[at], header[at + 1], header[at + 2], header[at + 3]);
        let is_first_fragment = u16::from_be_bytes([header[6], header[7]]) & 0x1fff == 0;
        let protocol = match header[9] {
            TCP if is_first_fragment => Some("tcp"),
            UDP if is_first_fragment => Some("udp"),
            _ => None,
        };
        let payload = packet.get(usize::from(header[0] & 0xf) * 4..)?;
        let port = protocol
            .zip(payload.first_chunk::<4>())
            .map(|(protocol, [a, b, c, d])| {
                let ports = [u16::from_be_bytes([*a, *b]), u16::from_be_bytes([*c, *d])];
                let known = ports.into_iter().find(|port| SWARM_PORTS.contains(port));
                // Between two routers, both of the tunnel's ports are translated.
                let is_translated =
                    protocol == "udp" && header[15] >= FIRST_ROUTER && header[19] >= FIRST_ROUTER;
                let is_wireguard = matches!(payload.get(8..12), Some([1..=4, 0, 0, 0]));
                let known = known.or((is_translated && is_wireguard).then_some(4790));
                format!("{}/{protocol}", known.unwrap_or(ports[0].min(ports[1])))
            });
        Some(Self {
            addresses: [address(12), address(16)],
            port,
        })
    }
}
