//! A thread for the connection to a remote manager and its heartbeats.
//!
//! The daemon's other threads sometimes wait for a busy disk or a kernel lock. That must not cost the node its tasks.

use std::io;
use std::sync::OnceLock;

use tokio::runtime::{Builder, Handle};
use tokio::sync::oneshot;

/// Starts with its first use, and ends with its tasks when it is dropped.
#[derive(Default)]
pub(crate) struct ConnectionThread(OnceLock<(Handle, oneshot::Sender<()>)>);

impl ConnectionThread {
    pub(crate) async fn handle(&self) -> io::Result<Handle> {
        if let Some((handle, _)) = self.0.get() {
            return Ok(handle.clone());
        }
        let ((started, start), (running, dropped)) = (oneshot::channel(), oneshot::channel());
        let run = move || {
            let runtime = Builder::new_current_thread().enable_all().build();
            match runtime {
                Ok(runtime) => {
                    let _ = started.send(Ok(runtime.handle().clone()));
                    let _ = runtime.block_on(dropped);
                }
                Err(error) => drop(started.send(Err(error))),
            }
        };
        std::thread::Builder::new()
            .name("session".to_owned())
            .spawn(run)?;
        let handle = start.await.map_err(io::Error::other)??;
        Ok(self.0.get_or_init(|| (handle, running)).0.clone())
    }
}
