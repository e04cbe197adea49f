//! IPsec in the kernel, over netlink's family `xfrm`: which packets between two hosts are encrypted, and with which keys.

mod message;
#[cfg(test)]
mod tests;

use std::fmt;
use std::net::IpAddr;

use super::{NetlinkError, Socket, Subsystem};

/// Addresses reserved for documentation, between which nothing is ever sent.
const NOBODY: [IpAddr; 2] = [
    IpAddr::V4(std::net::Ipv4Addr::new(192, 0, 2, 1)),
    IpAddr::V4(std::net::Ipv4Addr::new(192, 0, 2, 2)),
];

/// A key for packets of one direction between two hosts, in transport mode: ESP with AES-128-GCM and a check value of 64
/// bits (`rfc4106(gcm(aes))`).
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct State {
    pub source: IpAddr,
    pub destination: IpAddr,
    /// The SPI, by which the receiver finds the key (RFC 4303).
    pub spi: u32,
    /// The key, and the salt of four bytes.
    pub secret: [u8; 20],
}

impl fmt::Debug for State {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (source, destination) = (self.source, self.destination);
        write!(f, "{source} > {destination} {:#010x}", self.spi)
    }
}

/// A policy that encrypts marked UDP packets to a port of another host, with a given state.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Policy {
    pub source: IpAddr,
    pub destination: IpAddr,
    pub port: u16,
    pub mark: u32,
    pub spi: u32,
}

/// The kernel's IPsec in the namespace that it was opened in. Everything that it creates is tagged with
/// `request_id`, so that it can be found again.
#[derive(Debug)]
pub struct XfrmSocket {
    socket: Socket,
    request_id: u32,
}

impl XfrmSocket {
    /// Opens a socket in the calling thread's namespace; none where the kernel cannot do what a [`State`] asks for.
    pub fn open(request_id: u32) -> Result<Option<Self>, NetlinkError> {
        let socket = match Socket::open(Subsystem::Xfrm) {
            Err(NetlinkError::Socket(e)) if e.raw_os_error() == Some(libc::EPROTONOSUPPORT) => {
                return Ok(None);
            }
            socket => socket?,
        };
        let mut xfrm = Self { socket, request_id };
        let [source, destination] = NOBODY;
        let trial = State {
            source,
            destination,
            spi: 0x1000,
            secret: [0; 20],
        };
        match xfrm.set_state(&trial) {
            Ok(()) => xfrm.remove_state(&trial)?,
            Err(e)
                if [libc::EPROTONOSUPPORT, libc::ENOSYS]
                    .iter()
                    .any(|n| e.is(*n)) =>
            {
                return Ok(None);
            }
            Err(e) => return Err(e),
        }
        Ok(Some(xfrm))
    }

    /// Sets a state, replacing the one with the same SPI.
    pub fn set_state(&mut self, state: &State) -> Result<(), NetlinkError> {
        match self
            .socket
            .request(message::new_state(state, self.request_id))
        {
            Err(e) if e.exists() => {
                self.remove_state(state)?;
                self.socket
                    .request(message::new_state(state, self.request_id))
            }
            done => done,
        }
    }

    /// Removes a state, if it is there.
    pub fn remove_state(&mut self, state: &State) -> Result<(), NetlinkError> {
        present(self.socket.request(message::state_gone(state)))
    }

    /// Sets a policy, replacing the one for the same packets.
    pub fn set_policy(&mut self, policy: &Policy) -> Result<(), NetlinkError> {
        self.socket
            .request(message::new_policy(policy, self.request_id))
    }

    /// Removes the policy for these packets, if there is one.
    pub fn remove_policy(&mut self, policy: &Policy) -> Result<(), NetlinkError> {
        present(self.socket.request(message::policy_gone(policy)))
    }

    /// Removes all that has this socket's request id, as an earlier process may have left it.
    pub fn remove_all(&mut self) -> Result<(), NetlinkError> {
        let policies = self.socket.dump(message::all_policies())?;
        let states = self.socket.dump(message::all_states())?;
        let policies = policies
            .iter()
            .filter_map(|reply| message::removal_of_policy(reply, self.request_id));
        let states = states
            .iter()
            .filter_map(|reply| message::removal_of_state(reply, self.request_id));
        let removals = policies.chain(states).collect();
        self.socket
            .requests(removals)
            .into_iter()
            .try_for_each(present)
    }
}

/// What is not there needs no removal.
fn present(removed: Result<(), NetlinkError>) -> Result<(), NetlinkError> {
    match removed {
        Err(e) if e.missing() => Ok(()),
        removed => removed,
    }
}
