//! The tunnel process: serves the daemon's requests until it is told to stop, or its device is removed.

use std::io;
use std::os::fd::{AsFd as _, OwnedFd};
use std::os::unix::net::{UnixListener, UnixStream};
use std::process::ExitCode;
use std::time::SystemTime;

use rustix::net::Shutdown;
use rustix::thread::{Gid, Uid};

use super::engine::Engine;
use super::protocol::{self, Command, PeerEntry, Request, Response, Start};
use crate::overlay::wireguard::key::NodeKey;
use crate::overlay::wireguard::setup::WantedPeer;

/// The first argument of the process.
pub const TUNNEL_ROLE: &str = "tunnel";
/// The user `nobody`.
const UNPRIVILEGED_ID: u32 = 65534;
/// The process does the kernel's job. If busy containers kept it waiting, other nodes would take the host for dead.
const NICENESS: i32 = -10;

struct Server {
    listener: UnixListener,
    /// `None` until the daemon has passed the device and the socket.
    engine: Option<Engine>,
    identity: String,
    /// The connection on which the daemon waits for this process to end.
    watcher: Option<UnixStream>,
}

/// The entry point of the process. Its standard input is the listening socket.
pub fn tunnel_main() -> ExitCode {
    let _ = rustix::thread::set_name(c"skep-tunnel");
    // Neither is permitted in every container.
    let _ = rustix::process::setpriority_process(None, NICENESS);
    let _ = std::fs::write("/proc/self/oom_score_adj", "-999");
    let listener = drop_privileges().and_then(|()| io::stdin().as_fd().try_clone_to_owned());
    match listener {
        Ok(listener) => {
            serve_tunnel(listener.into());
            ExitCode::SUCCESS
        }
        Err(_) => ExitCode::FAILURE,
    }
}

/// Must be called while the process has one thread.
fn drop_privileges() -> io::Result<()> {
    let group = Gid::from_raw(UNPRIVILEGED_ID);
    let user = Uid::from_raw(UNPRIVILEGED_ID);
    rustix::thread::set_thread_groups(&[])?;
    rustix::thread::set_thread_res_gid(group, group, group)?;
    rustix::thread::set_thread_res_uid(user, user, user)?;
    // Other processes of this user must not read the key.
    rustix::process::set_dumpable_behavior(rustix::process::DumpableBehavior::NotDumpable)?;
    Ok(rustix::thread::set_no_new_privs(true)?)
}

/// Serves a tunnel on the calling thread, until it ends.
pub fn serve_tunnel(listener: UnixListener) {
    let mut server = Server {
        listener,
        engine: None,
        identity: String::new(),
        watcher: None,
    };
    while let Ok((stream, _)) = server.listener.accept() {
        // The daemon notices a request that fails, because it gets no response.
        let Ok((request, descriptors)) = protocol::receive::<Request>(&stream) else {
            continue;
        };
        let stops = matches!(request.command, Some(Command::Stop(())));
        if let Some(command) = request.command
            && let Ok(response) = server.handle(command, descriptors, &stream)
        {
            let _ = protocol::send(&stream, &response, &[]);
        }
        if stops {
            return;
        }
    }
}

impl Server {
    fn handle(
        &mut self,
        command: Command,
        descriptors: Vec<OwnedFd>,
        stream: &UnixStream,
    ) -> io::Result<Response> {
        match command {
            Command::Status(()) => return Ok(self.status()),
            Command::Stop(()) => self.engine = None,
            Command::Start(start) => self.start(start, descriptors)?,
            Command::Watch(()) => self.watcher = Some(stream.try_clone()?),
            Command::AddKey(key) => self.engine()?.add_key(read_key(&key)?),
            Command::RetireKeys(()) => self.engine()?.retire_keys(),
            Command::SetPeers(list) => {
                let peers = list.peers.iter().filter_map(read_peer);
                self.engine()?.set_peers(&peers.collect());
            }
            Command::Reconnect(request) => {
                let address = request.address.parse().map_err(io::Error::other)?;
                let endpoint = request.endpoint.parse().map_err(io::Error::other)?;
                self.engine()?.reconnect(address, endpoint);
            }
        }
        Ok(Response::default())
    }

    fn engine(&self) -> io::Result<&Engine> {
        self.engine
            .as_ref()
            .ok_or(io::ErrorKind::NotConnected.into())
    }

    fn status(&self) -> Response {
        let endpoints = self.engine.iter().flat_map(Engine::endpoints);
        let endpoints =
            endpoints.map(|(address, endpoint)| (address.to_string(), endpoint.to_string()));
        Response {
            identity: self.identity.clone(),
            endpoints: endpoints.collect(),
        }
    }

    fn start(&mut self, start: Start, descriptors: Vec<OwnedFd>) -> io::Result<()> {
        let Ok([device, socket]) = <[OwnedFd; 2]>::try_from(descriptors) else {
            return Err(io::ErrorKind::InvalidInput.into());
        };
        // This makes `accept` fail, which ends the process.
        let listener = self.listener.try_clone()?;
        let on_device_loss = move || _ = rustix::net::shutdown(&listener, Shutdown::Both);
        let key = read_key(&start.private_key)?;
        self.engine = Some(Engine::start(key, device, socket.into(), on_device_loss)?);
        self.identity = start.identity;
        Ok(())
    }
}

fn read_key(bytes: &[u8]) -> io::Result<NodeKey> {
    let bytes = bytes.try_into().map_err(io::Error::other)?;
    Ok(NodeKey::new(bytes, SystemTime::now()))
}

fn read_peer(entry: &PeerEntry) -> Option<(std::net::Ipv6Addr, WantedPeer)> {
    let allowed = entry.allowed.iter().filter_map(|text| text.parse().ok());
    let peer = WantedPeer {
        key: entry.key.as_slice().try_into().ok()?,
        advertised: entry.advertised.parse().ok()?,
        allowed: allowed.collect(),
        keepalive_seconds: entry.keepalive_seconds.try_into().ok()?,
    };
    Some((entry.address.parse().ok()?, peer))
}
