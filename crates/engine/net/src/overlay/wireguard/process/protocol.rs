//! The messages between the daemon and the tunnel process. Each connection has one request and one response.
//!
//! ```text
//! message:  length u32, little-endian | protobuf
//! ```
//! A daemon replaces the process of another release, so only `Status` and `Stop` have to stay compatible.

use std::collections::BTreeMap;
use std::io::{self, IoSlice, IoSliceMut, Read as _, Write as _};
use std::mem::MaybeUninit;
use std::os::fd::{BorrowedFd, OwnedFd};
use std::os::unix::net::UnixStream;
use std::time::Duration;

use prost::{Message, Oneof};
use rustix::net::{
    RecvAncillaryBuffer, RecvAncillaryMessage, RecvFlags, SendAncillaryBuffer,
    SendAncillaryMessage, SendFlags, recvmsg, sendmsg,
};

/// How long one side waits for the other. A busy host may take seconds to start a process.
const TIMEOUT: Duration = Duration::from_secs(5);
const MAX_MESSAGE_BYTES: u32 = 16 << 20;

#[derive(Message)]
pub(super) struct Request {
    #[prost(oneof = "Command", tags = "1, 2, 3, 4, 5, 6, 7, 8")]
    pub command: Option<Command>,
}

#[derive(Oneof)]
pub(super) enum Command {
    #[prost(message, tag = "1")]
    Status(()),
    /// The response comes when the device and the port are free.
    #[prost(message, tag = "2")]
    Stop(()),
    /// It comes with the descriptors of the device and of the socket.
    #[prost(message, tag = "3")]
    Start(Start),
    #[prost(message, tag = "4")]
    SetPeers(PeerList),
    #[prost(message, tag = "5")]
    Reconnect(Reconnect),
    /// Begins to use this private key, unless it is the newest already.
    #[prost(bytes, tag = "6")]
    AddKey(Vec<u8>),
    #[prost(message, tag = "7")]
    RetireKeys(()),
    /// The process keeps the connection open, so that the daemon notices its exit.
    #[prost(message, tag = "8")]
    Watch(()),
}

#[derive(Message)]
pub(super) struct Start {
    #[prost(bytes, tag = "1")]
    pub private_key: Vec<u8>,
    /// What [`Response::identity`] repeats.
    #[prost(string, tag = "2")]
    pub identity: String,
}

#[derive(Message)]
pub(super) struct PeerList {
    #[prost(message, repeated, tag = "1")]
    pub peers: Vec<PeerEntry>,
}

#[derive(Message)]
pub(super) struct PeerEntry {
    #[prost(string, tag = "1")]
    pub address: String,
    #[prost(bytes, tag = "2")]
    pub key: Vec<u8>,
    #[prost(string, tag = "3")]
    pub advertised: String,
    #[prost(string, repeated, tag = "4")]
    pub allowed: Vec<String>,
    #[prost(uint32, tag = "5")]
    pub keepalive_seconds: u32,
}

#[derive(Message)]
pub(super) struct Reconnect {
    #[prost(string, tag = "1")]
    pub address: String,
    #[prost(string, tag = "2")]
    pub endpoint: String,
}

/// Only the response to `Status` has content.
#[derive(Message)]
pub(super) struct Response {
    /// The program and the socket address that the process was started with.
    #[prost(string, tag = "1")]
    pub identity: String,
    /// By the peers' addresses in the tunnel.
    #[prost(btree_map = "string, string", tag = "2")]
    pub endpoints: BTreeMap<String, String>,
}

pub(super) fn send(
    mut stream: &UnixStream,
    message: &impl Message,
    descriptors: &[BorrowedFd<'_>],
) -> io::Result<()> {
    stream.set_write_timeout(Some(TIMEOUT))?;
    let body = message.encode_to_vec();
    let length = u32::try_from(body.len()).map_err(io::Error::other)?;
    let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(2))];
    let mut control = SendAncillaryBuffer::new(&mut space);
    if !descriptors.is_empty() {
        control.push(SendAncillaryMessage::ScmRights(descriptors));
    }
    let header = length.to_le_bytes();
    sendmsg(
        stream,
        &[IoSlice::new(&header)],
        &mut control,
        SendFlags::NOSIGNAL,
    )?;
    stream.write_all(&body)
}

pub(super) fn receive<T: Message + Default>(
    mut stream: &UnixStream,
) -> io::Result<(T, Vec<OwnedFd>)> {
    stream.set_read_timeout(Some(TIMEOUT))?;
    let mut header = [0; 4];
    let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(2))];
    let mut control = RecvAncillaryBuffer::new(&mut space);
    // With a timeout, a signal ends the call even if its handler asks for a restart.
    let received = rustix::io::retry_on_intr(|| {
        let mut slices = [IoSliceMut::new(&mut header)];
        recvmsg(stream, &mut slices, &mut control, RecvFlags::CMSG_CLOEXEC)
    })?;
    let mut descriptors = Vec::new();
    for message in control.drain() {
        if let RecvAncillaryMessage::ScmRights(passed) = message {
            descriptors.extend(passed);
        }
    }
    stream.read_exact(&mut header[received.bytes..])?;
    let length = u32::from_le_bytes(header);
    if length > MAX_MESSAGE_BYTES {
        return Err(io::Error::other("the message is too long"));
    }
    let mut body = vec![0; length as usize];
    stream.read_exact(&mut body)?;
    Ok((T::decode(&body[..]).map_err(io::Error::other)?, descriptors))
}
