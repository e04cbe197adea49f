//! Waits for changes of the host's addresses.

use std::io;
use std::os::fd::AsRawFd;
use std::time::Duration;

use nix::sys::socket::{NetlinkAddr, bind};
use socket2::{Domain, Socket, Type};
use tokio::net::UdpSocket;

/// Changes come in bursts: an interface gets its addresses, then its MTU and routes.
const SETTLE_TIME: Duration = Duration::from_millis(500);

/// A subscription to rtnetlink. If the kernel refuses it, the caller polls.
#[derive(Debug)]
pub(crate) struct AddressEvents(Option<UdpSocket>);

impl AddressEvents {
    pub(crate) fn subscribe() -> Self {
        Self(open().ok())
    }

    /// Returns when the addresses may have changed since the last call.
    pub(crate) async fn changed(&self) {
        let Some(socket) = &self.0 else {
            return tokio::time::sleep(SETTLE_TIME).await;
        };
        let mut ignored = [0; 1];
        // An error means that events were dropped.
        let _ = socket.recv(&mut ignored).await;
        tokio::time::sleep(SETTLE_TIME).await;
        while socket.try_recv(&mut ignored).is_ok() {}
    }
}

fn open() -> io::Result<UdpSocket> {
    let socket = Socket::new(
        Domain::from(libc::AF_NETLINK),
        Type::DGRAM.nonblocking(),
        None,
    )?;
    let groups = (libc::RTMGRP_IPV4_IFADDR | libc::RTMGRP_IPV6_IFADDR).cast_unsigned();
    bind(socket.as_raw_fd(), &NetlinkAddr::new(0, groups))?;
    // tokio has no type for netlink, and `recv` is the same for all datagram sockets.
    UdpSocket::from_std(socket.into())
}
