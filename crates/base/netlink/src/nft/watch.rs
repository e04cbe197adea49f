//! Receives the kernel's notifications about changes to the tables of a namespace.

use socket2::{SockFilter, SockRef};
use tokio::io::unix::AsyncFd;

use super::existing_rules::comment;
use super::{DELCHAIN, DELRULE, DELTABLE, Family, NEWCHAIN, NEWGEN, NEWRULE, Table};
use crate::{NetlinkError, Reply, Socket, Subsystem};

/// `NFNLGRP_NFTABLES`.
const GROUP: u32 = 7;
/// Number of the forward hook.
const FORWARD: u32 = 2;

/// A change of the tables of a namespace.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Event {
    /// A table is gone.
    TableGone(Table),
    /// A rule with a comment is gone.
    RuleGone { comment: String },
    /// A chain drops by policy what is forwarded.
    ForwardDropped,
    /// Rules or chains have changed.
    Changed,
    /// The end of a transaction.
    Committed {
        /// The name of the program that committed it.
        program: String,
    },
    /// Notifications were lost, so the changes are unknown.
    Missed,
}

/// An event, and the socket that caused it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ObservedEvent {
    /// Port of the socket ([`NftSocket::port`](super::NftSocket::port)).
    pub by: u32,
    pub event: Event,
}

/// Hears of changes.
#[derive(Debug)]
pub struct NftWatch {
    socket: AsyncFd<Socket>,
}

impl NftWatch {
    /// Listens in the calling thread's network namespace. Must run inside a tokio runtime. Changes by the socket with
    /// the port `ignored` do not wake the listener, if the kernel allows a filter.
    pub fn open(ignored: u32) -> Result<NftWatch, NetlinkError> {
        let socket = Socket::open_in(Subsystem::Netfilter, 1 << (GROUP - 1))?;
        let _ = SockRef::from(&socket).attach_filter(&all_but(ignored));
        // Its replacement is unsafe because some types change their descriptor, which a `Socket` does not.
        #[allow(deprecated, reason = "sound for a Socket")]
        let socket = AsyncFd::new(socket).map_err(NetlinkError::Socket)?;
        Ok(NftWatch { socket })
    }

    /// Waits for an event. Returns all events that have arrived by then.
    pub async fn next(&mut self) -> Result<Vec<ObservedEvent>, NetlinkError> {
        loop {
            let mut ready = self.socket.readable().await.map_err(NetlinkError::Socket)?;
            let heard = drain(ready.get_inner())?;
            ready.clear_ready();
            if !heard.is_empty() {
                return Ok(heard);
            }
        }
    }
}

/// A classic BPF program that drops this port's datagrams. A datagram has the messages of one transaction.
fn all_but(port: u32) -> [SockFilter; 4] {
    const LOAD_BIG_ENDIAN: u16 = 0x20;
    const JUMP_IF_EQUAL: u16 = 0x15;
    const RETURN: u16 = 0x06;
    /// Of `nlmsg_pid`.
    const OFFSET: u32 = 12;
    [
        SockFilter::new(LOAD_BIG_ENDIAN, 0, 0, OFFSET),
        SockFilter::new(JUMP_IF_EQUAL, 0, 1, port.to_be()),
        SockFilter::new(RETURN, 0, 0, 0),
        SockFilter::new(RETURN, 0, 0, u32::MAX),
    ]
}

fn drain(socket: &Socket) -> Result<Vec<ObservedEvent>, NetlinkError> {
    let mut out = Vec::new();
    loop {
        match socket.receive_now() {
            Ok(Some(replies)) => out.extend(replies.iter().filter_map(heard)),
            Ok(None) => return Ok(out),
            Err(error) if error.is_overrun() => out.push(ObservedEvent {
                by: 0,
                event: Event::Missed,
            }),
            Err(error) => return Err(error),
        }
    }
}

/// The event in a message, if it is relevant.
pub(crate) fn heard(reply: &Reply) -> Option<ObservedEvent> {
    let attrs = reply.attrs(4);
    let event = match reply.kind {
        DELTABLE => {
            let family = Family::from_number(reply.u8_at(0)?)?;
            Event::TableGone(Table::new(family, attrs.find(1)?.string()))
        }
        DELRULE => {
            let comment = comment(attrs).unwrap_or_default();
            Event::RuleGone { comment }
        }
        NEWCHAIN => {
            let hook = attrs.find(4).and_then(|a| a.nested().find(1)?.u32_be());
            let policy = attrs.find(5).and_then(|a| a.u32_be());
            match (hook, policy) {
                (Some(FORWARD), Some(0)) => Event::ForwardDropped,
                _ => Event::Changed,
            }
        }
        NEWRULE | DELCHAIN => Event::Changed,
        NEWGEN => Event::Committed {
            program: attrs.find(3)?.string(),
        },
        _ => return None,
    };
    let by = reply.port;
    Some(ObservedEvent { by, event })
}
