//! The mirror's process. Its standard input is a listening socket, and its standard output is `/dev/fuse`.

use std::fs::File;
use std::io::{self, BufReader, Write as _};
use std::os::fd::AsFd as _;
use std::os::unix::net::UnixListener;
use std::path::Path;
use std::process::ExitCode;
use std::sync::{Arc, mpsc};
use std::thread::Builder;

use fuser::{Config, Session, SessionACL};
use parking_lot::RecursiveRwLock;
use rustix::fs::OFlags;
use rustix::mm::{MlockAllFlags, mlockall};
use skep_blocks::Ranges;
use skep_runtime::image_disk::mirror_process;

use crate::file_system::ImageFile;
use crate::protocol::{Connection, Request};
use crate::write_log::WriteLog;

/// The queue depth on the image.
const THREADS: usize = 4;

/// Each connection holds it for reading. The daemon takes the last writes after the unmount.
static CONNECTED: RecursiveRwLock<()> = RecursiveRwLock::new(());

/// Serves the image until its loop device is released and no daemon is connected, or its disk fails.
pub fn main(image: &Path) -> ExitCode {
    // `pkill -9 skep` must not match it.
    let _ = rustix::thread::set_name(c"volume-mirror");
    // The kernel needs this process to free memory, so it must not wait for that. A daemon in a container may lack the capabilities.
    let _ = std::fs::write("/proc/self/oom_score_adj", "-1000");
    let _ = rustix::process::configure_io_flusher_behavior(true);
    let _ = mlockall(MlockAllFlags::CURRENT | MlockAllFlags::FUTURE | MlockAllFlags::ONFAULT);
    let Err(error) = run(image) else {
        return ExitCode::SUCCESS;
    };
    // Standard error is the daemon's log.
    let _ = writeln!(
        io::stderr(),
        "ERROR mirror of a synchronous volume failed path={} error={error}",
        image.display()
    );
    ExitCode::FAILURE
}

fn run(path: &Path) -> io::Result<()> {
    mirror_process::leave_mount_namespace()?;
    let image = File::options().read(true).write(true).open(path)?;
    image.lock()?;
    // Writes to the page cache would wait for the writeback that they are part of.
    rustix::fs::fcntl_setfl(&image, OFlags::DIRECT)?;
    let (log, (exit, ended)) = (Arc::<WriteLog>::default(), mpsc::channel());
    let file = ImageFile {
        size: image.metadata()?.len(),
        image,
        log: Arc::clone(&log),
        exit: exit.clone(),
    };
    let mut config = Config::default();
    config.n_threads = Some(THREADS);
    let session = Session::from_fd(
        file,
        io::stdout().as_fd().try_clone_to_owned()?,
        SessionACL::All,
        config,
    )?;
    let failure = exit.clone();
    Builder::new().spawn(move || failure.send(accept(&log)))?;
    Builder::new().spawn(move || {
        let served = session.run();
        drop(served.is_ok().then(|| CONNECTED.write()));
        exit.send(served)
    })?;
    ended.recv().map_err(io::Error::other)?
}

fn accept(log: &Arc<WriteLog>) -> io::Result<()> {
    let listener = UnixListener::from(io::stdin().as_fd().try_clone_to_owned()?);
    loop {
        let (connection, log) = (
            Connection(BufReader::new(listener.accept()?.0)),
            Arc::clone(log),
        );
        Builder::new().spawn(move || serve(connection, &log))?;
    }
}

fn serve(mut connection: Connection, log: &WriteLog) -> io::Result<()> {
    let _connected = CONNECTED.read();
    let (mut paused, mut subscriber) = (None, None);
    loop {
        match connection.receive()? {
            Request::Set(flushing) => connection.send(&log.set(flushing), &[])?,
            Request::Take => {
                let pairs = |all: Ranges| {
                    Vec::from_iter(all.iter(u64::MAX).map(|it| (it.offset, it.length)))
                };
                connection.send(&log.take().map(pairs), &[])?;
            }
            Request::Pause => {
                paused.get_or_insert_with(|| log.pause());
                connection.send(&(), &[])?;
            }
            Request::Subscribe(node) => {
                subscriber = log.subscribe(node);
                connection.send(&subscriber.is_some(), &[])?;
            }
            Request::Confirm => subscriber.iter().for_each(|it| it.confirm()),
            Request::Next(timeout) => {
                let Some(pieces) = subscriber.as_mut().and_then(|it| it.next(timeout)) else {
                    return Ok(());
                };
                connection.send(&pieces.len(), pieces)?;
            }
        }
    }
}
