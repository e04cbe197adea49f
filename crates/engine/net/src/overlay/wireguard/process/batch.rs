//! Sends and receives datagrams in batches. The kernel splits one long buffer into datagrams of equal
//! size (`UDP_SEGMENT`) and joins incoming datagrams of one sender (`UDP_GRO`):
//! [udp(7)](https://man7.org/linux/man-pages/man7/udp.7.html). This avoids one system call for each
//! packet, the largest cost of a tunnel in userspace.

use std::io::{self, IoSlice, IoSliceMut};
use std::net::{SocketAddr, SocketAddrV4, SocketAddrV6, UdpSocket};
use std::os::fd::AsRawFd;

use nix::sys::socket::{
    ControlMessage, ControlMessageOwned, MsgFlags, SockaddrStorage, recvmsg, sendmsg, setsockopt,
    sockopt,
};

/// What the kernel cuts one buffer into at most, and how long it may be.
const SEGMENTS: usize = 64;
const BYTES: usize = 65_000;
/// A datagram is at most this much longer than its packet. A handshake in its place fits too.
const MAX_OVERHEAD_BYTES: usize = 256;

/// Datagrams that wait to be sent.
#[derive(Debug)]
pub(super) struct Batch {
    /// It has room for one packet of any size beyond `BYTES`.
    buffer: Vec<u8>,
    used: usize,
    datagrams: Vec<(SocketAddr, usize)>,
}

/// Consecutive datagrams to one address, all of one size but the last, which may be shorter.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct DatagramRun {
    to: SocketAddr,
    start: usize,
    len: usize,
    size: usize,
}

impl Default for Batch {
    fn default() -> Self {
        Self {
            buffer: vec![0; 2 * BYTES],
            used: 0,
            datagrams: Vec::new(),
        }
    }
}

impl Batch {
    /// Where the next datagram is to be written.
    pub fn free_space(&mut self) -> &mut [u8] {
        &mut self.buffer[self.used..]
    }

    /// Adds the datagram that was written there.
    pub fn push(&mut self, to: SocketAddr, length: usize) {
        self.used += length;
        self.datagrams.push((to, length));
    }

    /// Whether it has to be sent before a packet of this length is added.
    pub fn is_full(&self, next_length: usize) -> bool {
        self.datagrams.len() >= SEGMENTS || self.used + next_length + MAX_OVERHEAD_BYTES > BYTES
    }

    pub fn send(&mut self, socket: &UdpSocket) {
        for run in runs(&self.datagrams) {
            let bytes = &self.buffer[run.start..run.start + run.len];
            // The kernel refuses to split a buffer into datagrams that need fragments, and so do some interfaces.
            if run.len == run.size || send_segmented(socket, bytes, run).is_err() {
                for datagram in bytes.chunks(run.size.max(1)) {
                    send_datagram(socket, datagram, run.to);
                }
            }
        }
        self.used = 0;
        self.datagrams.clear();
    }
}

/// It never waits, so that a slow path does not hold up the others. The protocols inside the tunnel repeat what is lost.
pub(super) fn send_datagram(socket: &UdpSocket, datagram: &[u8], to: SocketAddr) {
    let _ = rustix::net::sendto(socket, datagram, rustix::net::SendFlags::DONTWAIT, &to);
}

fn runs(datagrams: &[(SocketAddr, usize)]) -> Vec<DatagramRun> {
    let mut runs: Vec<DatagramRun> = Vec::new();
    let mut start = 0;
    for (to, len) in datagrams {
        match runs.last_mut() {
            // Only as long as every datagram so far has the full size.
            Some(run)
                if run.to == *to
                    && run.size != 0
                    && run.len % run.size == 0
                    && *len <= run.size
                    && *len != 0 =>
            {
                run.len += len;
            }
            _ => runs.push(DatagramRun {
                to: *to,
                start,
                len: *len,
                size: *len,
            }),
        }
        start += len;
    }
    runs
}

fn send_segmented(socket: &UdpSocket, bytes: &[u8], run: DatagramRun) -> io::Result<usize> {
    let size = u16::try_from(run.size).map_err(io::Error::other)?;
    let to = SockaddrStorage::from(run.to);
    let slices = [IoSlice::new(bytes)];
    let control = [ControlMessage::UdpGsoSegments(&size)];
    let flags = MsgFlags::MSG_DONTWAIT;
    Ok(sendmsg(
        socket.as_raw_fd(),
        &slices,
        &control,
        flags,
        Some(&to),
    )?)
}

/// Has the kernel join datagrams that come in; without that they come one by one.
pub(super) fn join_incoming(socket: &UdpSocket) {
    let _ = setsockopt(socket, sockopt::UdpGroSegment, &true);
}

/// Datagrams that came in together.
#[derive(Debug, Clone, Copy)]
pub(super) struct ReceivedBatch {
    pub len: usize,
    /// Size of each but the last.
    pub size: usize,
    pub from: SocketAddr,
}

/// Takes datagrams of one sender.
pub(super) fn receive(socket: &UdpSocket, buffer: &mut [u8]) -> io::Result<ReceivedBatch> {
    let mut slices = [IoSliceMut::new(buffer)];
    let mut control = nix::cmsg_space!(i32);
    let (fd, flags) = (socket.as_raw_fd(), MsgFlags::empty());
    let message = recvmsg::<SockaddrStorage>(fd, &mut slices, Some(&mut control), flags)?;
    let from = message.address.as_ref().and_then(address);
    let from = from.ok_or_else(|| io::Error::other("a datagram without an IP address"))?;
    let size = message.cmsgs()?.find_map(|control| match control {
        ControlMessageOwned::UdpGroSegments(size) => usize::try_from(size).ok(),
        _ => None,
    });
    let len = message.bytes;
    let size = size.filter(|size| *size != 0).unwrap_or(len.max(1));
    Ok(ReceivedBatch { len, size, from })
}

fn address(storage: &SockaddrStorage) -> Option<SocketAddr> {
    let v4 = storage
        .as_sockaddr_in()
        .map(|a| SocketAddrV4::from(*a).into());
    v4.or_else(|| {
        storage
            .as_sockaddr_in6()
            .map(|a| SocketAddrV6::from(*a).into())
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn to(last: u8) -> SocketAddr {
        ([192, 0, 2, last], 4790).into()
    }

    #[test]
    fn datagrams_of_one_size_go_together_and_a_shorter_one_ends_them() {
        let sent = [
            (to(1), 1400),
            (to(1), 1400),
            (to(1), 60),
            (to(1), 60),
            (to(2), 60),
            (to(2), 1400),
        ];
        let runs: Vec<_> = runs(&sent)
            .iter()
            .map(|r| (r.start, r.len, r.size))
            .collect();
        assert_eq!(
            runs,
            [
                (0, 2860, 1400),
                (2860, 60, 60),
                (2920, 60, 60),
                (2980, 1400, 1400)
            ]
        );
    }

    #[test]
    fn a_batch_arrives_whole() {
        let near = UdpSocket::bind("127.0.0.1:0").unwrap();
        let far = UdpSocket::bind("127.0.0.1:0").unwrap();
        join_incoming(&far);
        let to = far.local_addr().unwrap();
        let mut batch = Batch::default();
        let sizes = [1000, 1000, 1000, 10, 500];
        for (n, size) in (0_u8..).zip(sizes) {
            batch.free_space()[..size].fill(n);
            batch.push(to, size);
        }
        batch.send(&near);
        let (mut got, mut buffer) = (Vec::new(), vec![0; 65536]);
        while got.len() < sizes.len() {
            let received = receive(&far, &mut buffer).unwrap();
            assert_eq!(received.from, near.local_addr().unwrap());
            for datagram in buffer[..received.len].chunks(received.size) {
                got.push((datagram[0], datagram.len()));
            }
        }
        let sent: Vec<_> = (0_u8..).zip(sizes).collect();
        assert_eq!(got, sent);
    }
}
