//! The proxy process: one worker per CPU, and a thread for the daemon's commands.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::TcpListener;
use std::os::fd::{AsFd as _, OwnedFd};
use std::os::unix::net::{UnixListener, UnixStream};
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tokio::sync::watch;

use crate::control::{Command, Reply, receive, send};
use crate::shared::Shared;
use crate::worker::{self, Ports, WorkerConfig};

const TRIM_INTERVAL: Duration = Duration::from_secs(15);

/// Serves until it receives [`Command::Shutdown`]. The control socket is its standard input, so that it needs no
/// privilege to create one.
///
/// # Errors
/// It was started in another way, or no thread can be started.
pub fn run(version: &str) -> io::Result<()> {
    let socket = UnixListener::from(io::stdin().as_fd().try_clone_to_owned()?);
    let shared = Arc::new(Shared::new()?);
    let (ports, ports_receiver) = watch::channel(Ports::new());
    let (shutdown, is_shutting_down) = watch::channel(false);
    let config = WorkerConfig {
        ports: ports_receiver,
        is_shutting_down,
    };
    let controller = Controller {
        shared: Arc::clone(&shared),
        ports,
        shutdown,
        version: version.to_owned(),
        changing: Mutex::default(),
    };
    let count = std::thread::available_parallelism().map_or(1, std::num::NonZero::get);
    let mut workers = Vec::new();
    for number in 0..count {
        let (shared, config) = (Arc::clone(&shared), config.clone());
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()?;
        let work = move || {
            runtime.block_on(async {
                if number == 0 {
                    skep_async::spawn(return_memory());
                    skep_async::spawn(crate::health_checks::run(Arc::clone(&shared)));
                }
                worker::run(shared, config).await;
            });
        };
        let thread = std::thread::Builder::new().name(format!("front {number}"));
        workers.push(thread.spawn(work)?);
    }
    // It ends with the process: nothing waits for it.
    std::thread::Builder::new()
        .name("front control".to_owned())
        .spawn(move || Arc::new(controller).listen(&socket))?;
    for worker in workers {
        if worker.join().is_err() {
            return Err(io::Error::other("a reverse proxy worker failed"));
        }
    }
    Ok(())
}

/// The allocator keeps the buffers of closed connections while anything above them is in use.
async fn return_memory() {
    loop {
        tokio::time::sleep(TRIM_INTERVAL).await;
        skep_runtime::trim_heap();
    }
}

struct Controller {
    shared: Arc<Shared>,
    ports: watch::Sender<Ports>,
    shutdown: watch::Sender<bool>,
    version: String,
    /// A table of the previous daemon may still be compiling, and must not replace a newer one when it is done.
    changing: Mutex<()>,
}

impl Controller {
    /// Starts a thread for each control connection: one sends changes, others fetch metrics.
    fn listen(self: Arc<Self>, socket: &UnixListener) {
        loop {
            match socket.accept() {
                Ok((mut stream, _)) => {
                    let controller = Arc::clone(&self);
                    let serve = move || {
                        if let Err(error) = controller.serve(&mut stream) {
                            tracing::warn!(%error, "the control connection to the daemon failed");
                        }
                    };
                    let thread = std::thread::Builder::new().name("front daemon".to_owned());
                    if let Err(error) = thread.spawn(serve) {
                        tracing::error!(%error, "failed to start a thread for a control connection");
                    }
                }
                Err(error) => {
                    tracing::error!(%error, "failed to accept a control connection, the reverse proxy receives no more updates");
                    return;
                }
            }
        }
    }

    fn serve(&self, stream: &mut UnixStream) -> io::Result<()> {
        while let Some((command, descriptor)) = receive::<Command>(stream)? {
            let reply = match self.execute(command, descriptor) {
                Ok(reply) => reply,
                Err(error) => Reply::Refused(error.to_string()),
            };
            send(stream, &reply, None)?;
        }
        Ok(())
    }

    /// Checks the services of which a request has failed. The daemon waits for the answer, so checks end at a deadline.
    fn describe(&self) -> Reply {
        const TIMEOUT: Duration = Duration::from_millis(250);
        let (serving, begun) = (self.shared.serving(), Instant::now());
        let (mut refusing, mut unreachable) = (BTreeMap::new(), BTreeSet::new());
        for service in serving
            .services
            .values()
            .take_while(|_| begun.elapsed() < TIMEOUT)
        {
            let name = || service.name.clone();
            match service.connect_error(TIMEOUT) {
                Some((task, io::ErrorKind::ConnectionRefused)) => {
                    _ = refusing.insert(name(), task.port())
                }
                Some(_) => _ = unreachable.insert(name()),
                None => {}
            }
        }
        let services = serving.services.values();
        let busy_tasks = services.flat_map(|it| it.busy_tasks()).collect();
        Reply::Description {
            busy_tasks,
            ports: self.ports.borrow().keys().copied().collect(),
            version: self.version.clone(),
            refusing,
            unreachable,
            auth_failures: self.shared.auth_failures.lock().clone(),
        }
    }

    fn execute(&self, command: Command, descriptor: Option<OwnedFd>) -> io::Result<Reply> {
        let is_change = matches!(
            command,
            Command::Table(_) | Command::Tasks { .. } | Command::Certificates(_)
        );
        // `Describe` is the liveness probe, so it must never wait for a change.
        let _changing = is_change.then(|| self.changing.lock());
        match command {
            Command::Table(table) => self.shared.set_table(*table),
            Command::Tasks { service, tasks } => self.shared.set_tasks(&service, &tasks),
            Command::Draining(tasks) => {
                let serving = self.shared.serving();
                let services = serving.services.values();
                services.for_each(|it| it.note_draining(&tasks));
            }
            Command::Certificates(certificates) => self.shared.set_certificates(&certificates),
            Command::Log => {
                let missing = || io::Error::other("the command has no file descriptor for the log");
                let file = std::fs::File::from(descriptor.ok_or_else(missing)?);
                self.shared.log.write_to(file);
            }
            Command::Open(port) => {
                let missing =
                    || io::Error::other("the command has no file descriptor for the listener");
                let listener = TcpListener::from(descriptor.ok_or_else(missing)?);
                listener.set_nonblocking(true)?;
                self.ports.send_modify(|ports| {
                    ports.insert(port, Arc::new(listener));
                });
            }
            Command::Close(port) => self.ports.send_modify(|ports| {
                ports.remove(&port);
            }),
            Command::Describe => return Ok(self.describe()),
            Command::Metrics => return Ok(Reply::Metrics(self.shared.metrics())),
            Command::Traffic => return Ok(Reply::Traffic(self.shared.traffic())),
            Command::Shutdown => {
                self.shutdown.send_replace(true);
            }
        }
        Ok(Reply::Done)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_probe_is_answered_during_a_change() {
        let controller = Controller {
            shared: Arc::new(Shared::new().unwrap()),
            ports: watch::channel(Ports::new()).0,
            shutdown: watch::channel(false).0,
            version: String::new(),
            changing: Mutex::default(),
        };
        let _changing = controller.changing.lock();
        let reply = controller.execute(Command::Describe, None).unwrap();
        assert!(matches!(reply, Reply::Description { .. }));
    }
}
