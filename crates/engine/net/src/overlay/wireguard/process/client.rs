//! The daemon's side of the tunnel process: starts it or takes it over, configures it, and notices its end.

use std::io;
use std::net::{Ipv6Addr, SocketAddr, UdpSocket};
use std::os::fd::{AsFd as _, BorrowedFd, OwnedFd};
use std::os::unix::net::UnixStream;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use nix::sys::socket::{setsockopt, sockopt};
use skep_async::boxed;
use skep_netlink::Netns;
use tokio::io::AsyncReadExt as _;
use tokio::runtime::Handle;
use tokio::sync::Notify;
use tokio_util::task::AbortOnDropHandle;
use tun_rs::DeviceBuilder;

use super::protocol::{self, Command, PeerEntry, PeerList, Reconnect, Request, Response, Start};
use crate::config::TunnelLauncher;
use crate::error::NetError;
use crate::overlay::wireguard::TunnelPlace;
use crate::overlay::wireguard::key::NodeKey;
use crate::overlay::wireguard::setup::{PeerEndpoints, WantedPeers};

/// The kernel's defaults hold less than a millisecond of a fast link.
const SOCKET_BUFFER_BYTES: usize = 4 << 20;
const DEVICE_QUEUE_PACKETS: u32 = 2000;

/// How the process is started and reached, whether or not it runs.
#[derive(Debug, Clone)]
pub(crate) struct ProcessControl {
    pub socket: PathBuf,
    pub launcher: TunnelLauncher,
    pub runtime: Handle,
    /// Is notified when a process has ended or hangs.
    pub on_loss: Arc<Notify>,
}

/// A running process. It keeps running when this is dropped.
pub(crate) struct TunnelProcess {
    control: ProcessControl,
    is_lost: Arc<AtomicBool>,
    /// The endpoints that the replaced process had learned.
    inherited: PeerEndpoints,
    _watcher: AbortOnDropHandle<()>,
}

impl ProcessControl {
    /// Ends the process, if there is one.
    pub fn stop(&self) {
        let stopped = self.call(Command::Stop(()), &[]);
        if stopped.is_err_and(|error| error.kind() == io::ErrorKind::WouldBlock) {
            (self.launcher.kill)(&self.socket);
        }
        let _ = std::fs::remove_file(&self.socket);
    }

    fn call(
        &self,
        command: Command,
        descriptors: &[BorrowedFd<'_>],
    ) -> io::Result<(Response, UnixStream)> {
        let stream = UnixStream::connect(&self.socket)?;
        let request = Request {
            command: Some(command),
        };
        protocol::send(&stream, &request, descriptors)?;
        let (response, _) = protocol::receive(&stream)?;
        Ok((response, stream))
    }

    fn start(&self, place: &TunnelPlace<'_>, start: Start, host: &Netns) -> Result<(), NetError> {
        let (address, interface) = (place.address, place.interface);
        let socket = host.run(|| open_socket(address))?;
        let socket = socket.map_err(failed(format!("bind {address}/udp")))?;
        let device = place.netns.run(|| open_device(interface))?;
        let device = device.map_err(failed(format!("create tunnel device {interface}")))?;
        let descriptors = [device.as_fd(), socket.as_fd()];
        let started = (self.launcher.start)(&self.socket)
            .and_then(|()| self.call(Command::Start(start), &descriptors));
        started
            .map(drop)
            .map_err(failed("start the tunnel process"))
    }

    fn watch(&self, is_lost: Arc<AtomicBool>) -> io::Result<AbortOnDropHandle<()>> {
        let (_, stream) = self.call(Command::Watch(()), &[])?;
        stream.set_nonblocking(true)?;
        let _runtime = self.runtime.enter();
        let mut stream = tokio::net::UnixStream::from_std(stream)?;
        let on_loss = Arc::clone(&self.on_loss);
        let wait = async move {
            let _ = stream.read(&mut [0]).await;
            is_lost.store(true, Ordering::Relaxed);
            on_loss.notify_one();
        };
        Ok(AbortOnDropHandle::new(self.runtime.spawn(boxed(wait))))
    }
}

impl TunnelProcess {
    /// Takes over the running process. One of another release or with another address is replaced.
    pub(in crate::overlay::wireguard) fn open(
        control: &ProcessControl,
        place: &TunnelPlace<'_>,
        key: &NodeKey,
        host: &Netns,
    ) -> Result<Self, NetError> {
        let identity = format!("{} {}", skep_objects::commit(), place.address);
        let running = control.call(Command::Status(()), &[]);
        let running = running.map(|(response, _)| response).unwrap_or_default();
        let mut inherited = PeerEndpoints::new();
        if running.identity != identity {
            inherited = endpoints_in(&running);
            control.stop();
            let private_key = key.secret.to_bytes().to_vec();
            control.start(
                place,
                Start {
                    private_key,
                    identity,
                },
                host,
            )?;
        }
        let is_lost = Arc::new(AtomicBool::new(false));
        let watcher = control.watch(Arc::clone(&is_lost));
        let process = Self {
            control: control.clone(),
            is_lost,
            inherited,
            _watcher: watcher.map_err(failed("watch the tunnel process"))?,
        };
        process.add_key(key)?;
        Ok(process)
    }

    pub fn is_lost(&self) -> bool {
        self.is_lost.load(Ordering::Relaxed)
    }

    pub fn set_peers(&mut self, wanted: &WantedPeers) -> Result<(), NetError> {
        let entries = wanted.iter().map(|(address, peer)| PeerEntry {
            address: address.to_string(),
            key: peer.key.to_vec(),
            advertised: peer.advertised.to_string(),
            allowed: peer.allowed.iter().map(ToString::to_string).collect(),
            keepalive_seconds: peer.keepalive_seconds.into(),
        });
        let peers = entries.collect();
        self.call(Command::SetPeers(PeerList { peers }))?;
        // The peers still send with their old sessions, and would take 15 s to give them up.
        for (address, endpoint) in std::mem::take(&mut self.inherited) {
            self.reconnect(address, endpoint)?;
        }
        Ok(())
    }

    /// Sends a handshake to this endpoint. The peer's packets go there if it answers.
    pub fn reconnect(&self, address: Ipv6Addr, endpoint: SocketAddr) -> Result<(), NetError> {
        let request = Reconnect {
            address: address.to_string(),
            endpoint: endpoint.to_string(),
        };
        self.call(Command::Reconnect(request)).map(drop)
    }

    pub fn endpoints(&self) -> Result<PeerEndpoints, NetError> {
        Ok(endpoints_in(&self.call(Command::Status(()))?))
    }

    /// Begins to use a key. Nodes that do not know it yet keep using the earlier keys until those are retired.
    pub fn add_key(&self, key: &NodeKey) -> Result<(), NetError> {
        self.call(Command::AddKey(key.secret.to_bytes().to_vec()))
            .map(drop)
    }

    /// Refuses all keys of this node before the newest.
    pub fn retire_keys(&self) -> Result<(), NetError> {
        self.call(Command::RetireKeys(())).map(drop)
    }

    fn call(&self, command: Command) -> Result<Response, NetError> {
        // Further calls would hold the lock of the network for as long as the first.
        if self.is_lost() {
            return Err(failed("reach the tunnel process")(
                io::ErrorKind::NotConnected.into(),
            ));
        }
        let answer = self.control.call(command, &[]);
        if answer.is_err() {
            self.is_lost.store(true, Ordering::Relaxed);
            self.control.on_loss.notify_one();
        }
        let response = answer.map(|(response, _)| response);
        response.map_err(failed("reach the tunnel process"))
    }
}

fn failed(attempt: impl Into<String>) -> impl FnOnce(io::Error) -> NetError {
    let attempt = attempt.into();
    move |source| NetError::Socket { attempt, source }
}

fn endpoints_in(response: &Response) -> PeerEndpoints {
    let entries = response.endpoints.iter();
    let parsed = entries
        .filter_map(|(address, endpoint)| Some((address.parse().ok()?, endpoint.parse().ok()?)));
    parsed.collect()
}

fn open_socket(address: SocketAddr) -> io::Result<UdpSocket> {
    let socket = UdpSocket::bind(address)?;
    // In a user namespace the defaults stay, which costs only throughput.
    let _ = setsockopt(&socket, sockopt::RcvBufForce, &SOCKET_BUFFER_BYTES);
    let _ = setsockopt(&socket, sockopt::SndBufForce, &SOCKET_BUFFER_BYTES);
    Ok(socket)
}

/// The device lives as long as a descriptor of it.
fn open_device(interface: &str) -> io::Result<OwnedFd> {
    let device = DeviceBuilder::new()
        .name(interface)
        .tx_queue_len(DEVICE_QUEUE_PACKETS)
        .enable(false)
        .build_sync()?;
    device.set_nonblocking(true)?;
    device.as_fd().try_clone_to_owned()
}
