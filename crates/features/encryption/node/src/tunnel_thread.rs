//! A runtime whose thread is in the tunnel's network namespace, so that its sockets reach other nodes through the tunnel.

use std::io;

use skep_net::Netns;
use tokio::runtime::{Builder, Handle};
use tokio_util::sync::{CancellationToken, DropGuard};

/// The thread ends when this is dropped.
#[derive(Debug)]
pub(crate) struct TunnelThread {
    pub runtime: Handle,
    _stop: DropGuard,
}

impl TunnelThread {
    pub fn spawn(netns: &Netns) -> io::Result<Self> {
        let stop = CancellationToken::new();
        let stopped = stop.clone().cancelled_owned();
        // A new thread is in the namespace of the one that starts it.
        let started = netns.run(|| -> io::Result<Handle> {
            let runtime = Builder::new_current_thread().enable_all().build()?;
            let handle = runtime.handle().clone();
            let thread = std::thread::Builder::new().name("tunnel sockets".to_owned());
            thread.spawn(move || runtime.block_on(stopped))?;
            Ok(handle)
        });
        Ok(Self {
            runtime: started.map_err(io::Error::other)??,
            _stop: stop.drop_guard(),
        })
    }
}
