//! Sockets that reserve published ports against other processes.

use std::io;
use std::net::SocketAddr;
use std::os::fd::OwnedFd;

use skep_netlink::Protocol;
use socket2::{Domain, Socket, Type};

/// A held port; `None` inside where the kernel has no such protocol (SCTP), or the host has no such
/// family.
#[derive(Debug)]
pub(crate) struct HeldPort(Option<OwnedFd>);

impl HeldPort {
    /// The socket, for the relay that serves it.
    pub fn socket(&self) -> io::Result<OwnedFd> {
        match &self.0 {
            Some(socket) => socket.try_clone(),
            None => Err(io::ErrorKind::Unsupported.into()),
        }
    }
}

/// Connections that wait to be accepted.
const BACKLOG: i32 = 1024;

/// Binds a port that will be served.
pub(crate) fn hold_to_serve(protocol: Protocol, address: SocketAddr) -> io::Result<HeldPort> {
    bind(protocol, address, protocol == Protocol::Tcp)
}

/// Binds a port, so that no other process can.
pub(crate) fn hold(protocol: Protocol, address: SocketAddr) -> io::Result<HeldPort> {
    match bind(protocol, address, false) {
        Err(e) if e.kind() == io::ErrorKind::AddrInUse && protocol == Protocol::Tcp => {
            // Only connections in TIME-WAIT? Then a listening socket may be had.
            bind(protocol, address, true).map_err(|_| e)
        }
        other => other,
    }
}

fn bind(protocol: Protocol, address: SocketAddr, listen: bool) -> io::Result<HeldPort> {
    let (kind, number) = match protocol {
        Protocol::Tcp => (Type::STREAM, None),
        Protocol::Udp => (Type::DGRAM, None),
        Protocol::Sctp => (Type::STREAM, Some(i32::from(protocol.number()).into())),
    };
    let socket = match Socket::new(Domain::for_address(address), kind, number) {
        Ok(socket) => socket,
        Err(e) => {
            let absent = [
                libc::EPROTONOSUPPORT,
                libc::EAFNOSUPPORT,
                libc::ESOCKTNOSUPPORT,
            ];
            return match e.raw_os_error() {
                Some(code) if absent.contains(&code) => Ok(HeldPort(None)),
                _ => Err(e),
            };
        }
    };
    if address.is_ipv6() {
        socket.set_only_v6(true)?;
    }
    socket.set_reuse_address(listen)?;
    socket.bind(&address.into())?;
    if listen {
        socket.listen(BACKLOG)?;
    }
    Ok(HeldPort(Some(socket.into())))
}
