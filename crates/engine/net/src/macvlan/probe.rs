//! Finds out whether an IPv4 address is free on a parent's network, by ARP probes
//! ([RFC 5227](https://www.rfc-editor.org/rfc/rfc5227)).
//!
//! Nodes that start tasks together probe the same address. A probe has a random rank in its unused target hardware
//! address, and the lowest wins. The winner goes on with rank 0 until its container can answer for itself.

use std::io::{self, Read as _};
use std::net::Ipv4Addr;
use std::os::fd::AsRawFd as _;
use std::time::{Duration, Instant};

use socket2::{Domain, Protocol, Socket, Type};

const ARP: u16 = 0x0806;
/// ARP for Ethernet and IPv4, a request.
const HEADER: [u8; 8] = [0, 1, 8, 0, 6, 4, 0, 1];
const FRAME_BYTES: usize = 42;
const PROBE_PERIOD: Duration = Duration::from_millis(50);
const PROBES: u32 = 6;
const PROBES_OF_WINNER: u32 = 60;

type Rank = [u8; 6];

#[derive(Debug)]
pub(crate) struct Prober {
    socket: Socket,
    mac: [u8; 6],
    /// The host's addresses. It does not answer its own probes.
    own: Vec<Ipv4Addr>,
}

impl Prober {
    /// For an interface of the calling thread's namespace.
    pub fn open(interface: &str) -> io::Result<Self> {
        let all: Vec<_> = nix::ifaddrs::getifaddrs()?.collect();
        let own = all
            .iter()
            .filter_map(|it| Some(it.address?.as_sockaddr_in()?.ip()));
        let own = own.collect();
        let mut named = all.iter().filter(|it| it.interface_name == interface);
        let link = named.find_map(|it| it.address?.as_link_addr().copied());
        let link = link.ok_or(io::ErrorKind::NotFound)?;
        let protocol = Protocol::from(i32::from(ARP.to_be()));
        let socket = Socket::new(Domain::PACKET, Type::RAW, Some(protocol))?;
        nix::sys::socket::bind(socket.as_raw_fd(), &link)?;
        socket.set_read_timeout(Some(PROBE_PERIOD))?;
        let mac = link.addr().unwrap_or_default();
        Ok(Self { socket, mac, own })
    }

    /// Whether the address is free. If so, it is claimed for some seconds.
    pub fn claim(self, ip: Ipv4Addr) -> io::Result<bool> {
        if self.own.contains(&ip) {
            return Ok(false);
        }
        let rank: Rank = rand::random();
        for _ in 0..PROBES {
            self.send(ip, rank)?;
            let (sent, mut frame) = (Instant::now(), [0; FRAME_BYTES]);
            while sent.elapsed() < PROBE_PERIOD {
                match (&self.socket).read(&mut frame) {
                    Ok(FRAME_BYTES) if is_conflict(&frame, ip, rank) => return Ok(false),
                    Ok(_) => {}
                    Err(e)
                        if matches!(
                            e.kind(),
                            io::ErrorKind::WouldBlock | io::ErrorKind::Interrupted
                        ) => {}
                    Err(error) => return Err(error),
                }
            }
        }
        std::thread::Builder::new().spawn(move || {
            for _ in 0..PROBES_OF_WINNER {
                let _ = self.send(ip, Rank::default());
                std::thread::park_timeout(PROBE_PERIOD);
            }
        })?;
        Ok(true)
    }

    fn send(&self, ip: Ipv4Addr, rank: Rank) -> io::Result<()> {
        let ethernet = [&[0xff; 6][..], &self.mac, &ARP.to_be_bytes()].concat();
        let frame = [
            &ethernet[..],
            &HEADER,
            &self.mac,
            &[0; 4],
            &rank,
            &ip.octets(),
        ];
        self.socket.send(&frame.concat()).map(drop)
    }
}

/// Whether the frame's sender has the address, or probes it with a better rank.
fn is_conflict(frame: &[u8; FRAME_BYTES], ip: Ipv4Addr, rank: Rank) -> bool {
    let (sender, their_rank, target) = (&frame[28..32], &frame[32..38], &frame[38..]);
    sender == ip.octets() || sender == [0; 4] && target == ip.octets() && *their_rank < rank[..]
}
