//! A netlink socket. The kernel handles a request while it is being sent, so acknowledgements are
//! in the receive buffer when `send` returns and nothing here ever waits for another process.

use std::cell::RefCell;
use std::io;
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, OwnedFd, RawFd};

use rustix::buffer::spare_capacity;
use rustix::io::Errno;
use rustix::net::netlink::{self, SocketAddrNetlink};
use rustix::net::sockopt::{
    set_socket_recv_buffer_size, set_socket_recv_buffer_size_force, set_socket_send_buffer_size,
    set_socket_send_buffer_size_force,
};
use rustix::net::{
    AddressFamily, RecvFlags, SendFlags, SocketFlags, SocketType, bind, getsockname, recv, send,
    socket_with,
};

use super::NetlinkError;
use super::wire::{Message, Reply, flag, split};

/// Message types of the protocol itself.
const ERROR: u16 = 2;
const DONE: u16 = 3;
/// The kernel never sends more in one datagram.
const MAX_DATAGRAM: usize = 256 << 10;
/// A transaction is one datagram, and must fit this.
const SEND_BUFFER: usize = 32 << 20;
const RECEIVE_BUFFER: usize = 4 << 20;
/// How often a dump starts again because the table changed under it.
const MAX_DUMP_ATTEMPTS: usize = 8;

thread_local! {
    /// This thread's receive buffer. Most replies touch only one page of it, and allocating so much for each
    /// reply would make the allocator consolidate the heap every time.
    static ANSWER: RefCell<Vec<u8>> = const { RefCell::new(Vec::new()) };
}

/// Which part of the kernel a socket talks to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Subsystem {
    /// Links, addresses, routes, neighbours.
    Route,
    /// nf_tables and conntrack.
    Netfilter,
    /// Families by name (WireGuard).
    Generic,
    /// IPsec.
    Xfrm,
    /// Sockets.
    Diag,
}

/// A netlink socket of the namespace it was opened in.
#[derive(Debug)]
pub struct Socket {
    fd: OwnedFd,
    seq: u32,
    is_diag: bool,
}

fn broken(e: Errno) -> NetlinkError {
    NetlinkError::Socket(io::Error::from(e))
}

impl Socket {
    /// Opens a socket in the calling thread's network namespace.
    pub fn open(subsystem: Subsystem) -> Result<Socket, NetlinkError> {
        Socket::open_in(subsystem, 0)
    }

    /// The same for a socket that also receives the notifications of these groups: a bit for each.
    pub(super) fn open_in(subsystem: Subsystem, groups: u32) -> Result<Socket, NetlinkError> {
        let protocol = match subsystem {
            // Its number is 0.
            Subsystem::Route => None,
            Subsystem::Netfilter => Some(netlink::NETFILTER),
            Subsystem::Generic => Some(netlink::GENERIC),
            Subsystem::Xfrm => Some(netlink::XFRM),
            Subsystem::Diag => Some(netlink::SOCK_DIAG),
        };
        let (family, kind) = (AddressFamily::NETLINK, SocketType::RAW);
        let fd = socket_with(family, kind, SocketFlags::CLOEXEC, protocol).map_err(broken)?;
        bind(&fd, &SocketAddrNetlink::new(0, groups)).map_err(broken)?;
        if subsystem == Subsystem::Netfilter {
            // Without the privilege, as in a user namespace, the kernel gives what `wmem_max` allows.
            let _ = set_socket_send_buffer_size_force(&fd, SEND_BUFFER)
                .or_else(|_| set_socket_send_buffer_size(&fd, SEND_BUFFER));
        }
        let _ = set_socket_recv_buffer_size_force(&fd, RECEIVE_BUFFER)
            .or_else(|_| set_socket_recv_buffer_size(&fd, RECEIVE_BUFFER));
        Ok(Socket {
            fd,
            seq: 0,
            is_diag: subsystem == Subsystem::Diag,
        })
    }

    /// The port id by which the kernel identifies this socket.
    pub(super) fn port(&self) -> Result<u32, NetlinkError> {
        let own = getsockname(&self.fd).and_then(SocketAddrNetlink::try_from);
        Ok(own.map_err(broken)?.pid())
    }

    /// Unsolicited messages that have arrived; `None` if there are none.
    pub(super) fn receive_now(&self) -> Result<Option<Vec<Reply>>, NetlinkError> {
        self.receive(RecvFlags::DONTWAIT)
    }

    fn next_seq(&mut self) -> u32 {
        self.seq = self.seq.wrapping_add(1).max(1);
        self.seq
    }

    /// Sends one request and waits for the kernel's acknowledgement or error.
    pub fn request(&mut self, message: Message) -> Result<(), NetlinkError> {
        self.requests(vec![message])
            .pop()
            .unwrap_or(Err(NetlinkError::Malformed))
    }

    /// Sends many independent requests with few system calls. Returns a result for each, in order.
    pub fn requests(&mut self, messages: Vec<Message>) -> Vec<Result<(), NetlinkError>> {
        let mut out = Vec::with_capacity(messages.len());
        for chunk in messages.chunks(64) {
            out.extend(self.send_requests(chunk.to_vec()));
        }
        out
    }

    fn send_requests(&mut self, messages: Vec<Message>) -> Vec<Result<(), NetlinkError>> {
        let count = messages.len();
        match self.send_numbered(messages) {
            Err(e) => {
                let mut out: Vec<_> = (1..count).map(|_| Err(NetlinkError::Malformed)).collect();
                out.insert(0, Err(e));
                out
            }
            Ok((first, replies)) => (0..count)
                .map(|i| verdict(&replies, first.wrapping_add(u32::try_from(i).unwrap_or(0))))
                .collect(),
        }
    }

    fn send_numbered(&mut self, messages: Vec<Message>) -> Result<(u32, Vec<Reply>), NetlinkError> {
        let mut bytes = Vec::new();
        let mut first = None;
        for mut message in messages {
            message.add_flags(flag::ACK);
            let seq = self.next_seq();
            first.get_or_insert(seq);
            bytes.extend(message.finish(seq)?);
        }
        self.send_bytes(&bytes)?;
        Ok((first.unwrap_or(0), self.drain()?))
    }

    /// Sends messages as one datagram, as nf_tables wants a transaction; the first refusal is the
    /// answer. Only the last message asks for an acknowledgement.
    pub(super) fn datagram(&mut self, messages: Vec<Message>) -> Result<(), NetlinkError> {
        let mut bytes = Vec::new();
        for message in messages {
            let seq = self.next_seq();
            bytes.extend(message.finish(seq)?);
        }
        self.send_bytes(&bytes)?;
        let mut acknowledged = false;
        for reply in self.drain()? {
            if reply.kind == ERROR {
                check(&reply)?;
                acknowledged = true;
            }
        }
        if acknowledged {
            Ok(())
        } else {
            Err(NetlinkError::Malformed)
        }
    }

    fn send_bytes(&self, bytes: &[u8]) -> Result<(), NetlinkError> {
        loop {
            match send(&self.fd, bytes, SendFlags::empty()) {
                Ok(_) => return Ok(()),
                Err(Errno::INTR) => {}
                Err(e) => return Err(broken(e)),
            }
        }
    }

    fn receive(&self, flags: RecvFlags) -> Result<Option<Vec<Reply>>, NetlinkError> {
        ANSWER.with_borrow_mut(|answer| {
            answer.clear();
            answer.reserve(MAX_DATAGRAM);
            loop {
                match recv(&self.fd, spare_capacity(answer), flags) {
                    Ok(_) => return split(answer).map(Some),
                    Err(Errno::INTR) => {}
                    Err(Errno::AGAIN) => return Ok(None),
                    Err(e) => return Err(broken(e)),
                }
            }
        })
    }

    fn drain(&self) -> Result<Vec<Reply>, NetlinkError> {
        let mut out = Vec::new();
        while let Some(replies) = self.receive(RecvFlags::DONTWAIT)? {
            out.extend(replies);
        }
        Ok(out)
    }

    /// Asks for one object.
    pub fn get(&mut self, message: Message) -> Result<Reply, NetlinkError> {
        let seq = self.next_seq();
        let bytes = message.finish(seq)?;
        self.send_bytes(&bytes)?;
        for reply in self.drain()?.into_iter().filter(|r| r.seq == seq) {
            if reply.kind != ERROR {
                return Ok(reply);
            }
            check(&reply)?;
        }
        Err(NetlinkError::Malformed)
    }

    /// Asks for a whole table; starts again if it changed meanwhile.
    pub fn dump(&mut self, mut message: Message) -> Result<Vec<Reply>, NetlinkError> {
        message.add_flags(flag::DUMP);
        let mut last = Err(NetlinkError::Malformed);
        for _ in 0..MAX_DUMP_ATTEMPTS {
            match self.dump_once(message.clone()) {
                Ok((replies, true)) => last = Ok(replies),
                Ok((replies, false)) => return Ok(replies),
                Err(e) => return Err(e),
            }
        }
        // The table keeps changing: the last dump is as good as any.
        last
    }

    fn dump_once(&mut self, message: Message) -> Result<(Vec<Reply>, bool), NetlinkError> {
        let seq = self.next_seq();
        let bytes = message.finish(seq)?;
        self.send_bytes(&bytes)?;
        let mut out = Vec::new();
        let mut interrupted = false;
        loop {
            let replies = self
                .receive(RecvFlags::empty())?
                .ok_or(NetlinkError::Malformed)?;
            for reply in replies.into_iter().filter(|r| r.seq == seq) {
                interrupted |= reply.flags & flag::DUMP_INTR != 0;
                match reply.kind {
                    // A subsystem whose module is missing reports that here.
                    DONE if self.is_diag => return check(&reply).map(|()| (out, interrupted)),
                    DONE => return Ok((out, interrupted)),
                    ERROR => {
                        check(&reply)?;
                        return Ok((out, interrupted));
                    }
                    _ => out.push(reply),
                }
            }
        }
    }
}

impl AsRawFd for Socket {
    fn as_raw_fd(&self) -> RawFd {
        self.fd.as_raw_fd()
    }
}

impl AsFd for Socket {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.fd.as_fd()
    }
}

fn check(reply: &Reply) -> Result<(), NetlinkError> {
    let code = reply
        .u32_at(0)
        .ok_or(NetlinkError::Malformed)?
        .cast_signed();
    if code == 0 {
        Ok(())
    } else {
        Err(NetlinkError::Refused { errno: -code })
    }
}

fn verdict(replies: &[Reply], seq: u32) -> Result<(), NetlinkError> {
    let mine = replies.iter().find(|r| r.seq == seq && r.kind == ERROR);
    mine.map_or(Err(NetlinkError::Malformed), check)
}
