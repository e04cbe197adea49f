//! Pings addresses inside the tunnel. The other node's kernel answers, so a path can be tested while its daemon is down.

use std::collections::BTreeMap;
use std::io;
use std::net::Ipv6Addr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU16, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use skep_net::Netns;
use socket2::{Domain, Protocol, Socket, Type};
use tokio::net::UdpSocket;
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep, timeout};
use tokio_util::task::AbortOnDropHandle;

/// How long a probe waits for an answer.
pub(crate) const PROBE_TIMEOUT: Duration = Duration::from_secs(1);
/// After this time a probe sends a second ping, because the first may be lost.
const REPEAT_DELAY: Duration = Duration::from_millis(400);
/// The smallest ping, with its headers.
pub(crate) const MIN_PACKET_BYTES: u32 = 48;
const IPV6_HEADER_BYTES: u32 = 40;
const ECHO_REQUEST: u8 = 128;
/// Where the sequence number is in the header. The kernel sets the identifier and the checksum.
const SEQUENCE: std::ops::Range<usize> = 6..8;

/// The pings that wait for an answer, by sequence number.
type Pending = Mutex<BTreeMap<u16, oneshot::Sender<()>>>;

#[derive(Debug)]
pub(crate) struct Pinger {
    socket: Arc<UdpSocket>,
    pending: Arc<Pending>,
    next_sequence: AtomicU16,
    _reader: AbortOnDropHandle<()>,
}

/// Takes a ping off the list when its future is dropped.
struct PendingPing<'a>(&'a Pending, u16);

impl Pinger {
    pub fn open(netns: &Netns) -> io::Result<Self> {
        let opened = netns.run(|| -> io::Result<Socket> {
            // Unlike a raw socket, a ping socket is not woken by the pings of other nodes. Its group must be allowed.
            let group = rustix::process::getegid().as_raw();
            std::fs::write(
                "/proc/sys/net/ipv4/ping_group_range",
                format!("{group} {group}"),
            )?;
            Socket::new(
                Domain::IPV6,
                Type::DGRAM.nonblocking(),
                Some(Protocol::ICMPV6),
            )
        });
        let socket = Arc::new(UdpSocket::from_std(
            opened.map_err(io::Error::other)??.into(),
        )?);
        let pending = Arc::<Pending>::default();
        let reader = skep_async::spawn(read_answers(Arc::clone(&socket), Arc::clone(&pending)));
        Ok(Self {
            socket,
            pending,
            next_sequence: AtomicU16::new(0),
            _reader: AbortOnDropHandle::new(reader),
        })
    }

    /// The round-trip time of a packet of this size, or `None` if it is not answered in time.
    pub async fn probe(&self, address: Ipv6Addr, packet_bytes: u32) -> Option<Duration> {
        let repeated = async {
            sleep(REPEAT_DELAY).await;
            self.ping(address, packet_bytes).await
        };
        let first_answer = async {
            tokio::select! {
                time = self.ping(address, packet_bytes) => time,
                time = repeated => time,
            }
        };
        timeout(PROBE_TIMEOUT, first_answer).await.ok()
    }

    /// Returns only if there is an answer.
    async fn ping(&self, address: Ipv6Addr, packet_bytes: u32) -> Duration {
        let sequence = self.next_sequence.fetch_add(1, Ordering::Relaxed);
        let (sender, answer) = oneshot::channel();
        self.pending.lock().insert(sequence, sender);
        let _pending = PendingPing(&self.pending, sequence);
        let mut packet = vec![0; (packet_bytes.max(MIN_PACKET_BYTES) - IPV6_HEADER_BYTES) as usize];
        packet[0] = ECHO_REQUEST;
        packet[SEQUENCE].copy_from_slice(&sequence.to_be_bytes());
        let sent = Instant::now();
        // A ping that cannot be sent counts as lost.
        let _ = self.socket.send_to(&packet, (address, 0)).await;
        if answer.await.is_err() {
            std::future::pending::<()>().await;
        }
        sent.elapsed()
    }
}

impl Drop for PendingPing<'_> {
    fn drop(&mut self) {
        self.0.lock().remove(&self.1);
    }
}

async fn read_answers(socket: Arc<UdpSocket>, pending: Arc<Pending>) {
    let mut header = [0; SEQUENCE.end];
    loop {
        if socket.recv(&mut header).await.is_ok() {
            let sequence = u16::from_be_bytes([header[SEQUENCE.start], header[SEQUENCE.start + 1]]);
            if let Some(waiter) = pending.lock().remove(&sequence) {
                let _ = waiter.send(());
            }
        }
    }
}
