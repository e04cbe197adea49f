//! Starts and controls a mirror.

use std::fs::File;
use std::io::{self, BufReader, Read as _};
use std::os::fd::{AsRawFd as _, OwnedFd};
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use rustix::mount::{
    FsMountFlags, FsOpenFlags, MountAttrFlags, fsconfig_create, fsconfig_set_flag,
    fsconfig_set_string, fsmount, fsopen,
};
use skep_blocks::{Range, Ranges};
use skep_lease::Flushing;
use skep_runtime::helper_process;
use skep_runtime::image_disk::{self, mirror_process};

use crate::protocol::{Connection, Request};

/// For requests that may wait for the disk.
const DISK_TIMEOUT: Duration = Duration::from_secs(60);
/// The lease is not renewed during such a request, so a longer wait would end in fencing anyway.
const CONTROL_TIMEOUT: Duration = Duration::from_secs(3);

/// The daemon's connection to a mirror, which keeps running when this is dropped.
#[derive(Debug)]
pub struct Mirror {
    socket: PathBuf,
    /// `None` after an error, since a late answer would be taken for the next one.
    control: Mutex<Option<Connection>>,
    /// Changed before the mirror learns of it. The number counts the changes.
    flushing: Mutex<(Flushing, u64)>,
}

/// Writes wait until this is dropped.
#[derive(Debug)]
pub struct Pause {
    _connection: Connection,
}

/// The writes since a [`Pause`], for the replica for which flushes wait.
#[derive(Debug)]
pub struct Subscription {
    mirror: Arc<Mirror>,
    generation: u64,
    connection: Connection,
}

fn connect(socket: &Path, timeout: Duration) -> io::Result<Connection> {
    let stream = UnixStream::connect(socket)?;
    stream.set_read_timeout(Some(timeout))?;
    stream.set_write_timeout(Some(timeout))?;
    Ok(Connection(BufReader::with_capacity(64 << 10, stream)))
}

/// The mount is attached nowhere, so it ends when the loop device releases the file.
fn mount_fuse(device: &File) -> io::Result<OwnedFd> {
    let context = fsopen("fuse", FsOpenFlags::FSOPEN_CLOEXEC)?;
    let number = device.as_raw_fd().to_string();
    for (key, value) in [
        ("fd", &*number),
        ("rootmode", "100600"),
        ("user_id", "0"),
        ("group_id", "0"),
    ] {
        fsconfig_set_string(&context, key, value)?;
    }
    fsconfig_set_flag(&context, "default_permissions")?;
    fsconfig_set_flag(&context, "allow_other")?;
    fsconfig_create(&context)?;
    Ok(fsmount(
        &context,
        FsMountFlags::FSMOUNT_CLOEXEC,
        MountAttrFlags::empty(),
    )?)
}

impl Mirror {
    /// Connects to a running mirror.
    pub fn find(socket: &Path) -> io::Result<Arc<Self>> {
        let control = Mutex::new(Some(connect(socket, CONTROL_TIMEOUT)?));
        Ok(Arc::new(Self {
            socket: socket.to_owned(),
            control,
            flushing: Mutex::default(),
        }))
    }

    /// Mounts the image through a new mirror. That flushes alone, so call [`Self::set`] before a task uses it.
    pub fn mount(socket: &Path, image: &Path, target: &Path) -> io::Result<Arc<Self>> {
        image_disk::end_others(image).map_err(io::Error::other)?;
        let device = File::options()
            .read(true)
            .write(true)
            .open(mirror_process::FUSE_DEVICE)?;
        let file = mount_fuse(&device)?;
        let listener = helper_process::listen(socket)?;
        // The next request notices its exit.
        helper_process::spawn(mirror_process::ROLE, image, listener, device.into(), drop)?;
        let mut first = connect(socket, DISK_TIMEOUT)?;
        first.call::<Option<String>>(&Request::Set(Flushing::Alone))?;
        let (mirror, path) = (
            Self::find(socket)?,
            format!("/proc/self/fd/{}", file.as_raw_fd()),
        );
        // In a container, /sys may be read-only.
        image_disk::mount(path.as_ref(), target, |device| _ = device.shorten_queue())
            .map_err(io::Error::other)?;
        Ok(mirror)
    }

    /// Returns the node that has every acknowledged write. After an error, the volume has to be fenced.
    pub fn set(&self, flushing: Flushing) -> io::Result<Option<String>> {
        let (mut control, mut known) = (self.control.lock(), self.flushing.lock());
        if known.0 != flushing {
            *known = (flushing.clone(), known.1 + 1);
        }
        drop(known);
        let mut connection = control.take().ok_or(io::ErrorKind::NotConnected)?;
        let in_sync = connection.call(&Request::Set(flushing))?;
        *control = Some(connection);
        Ok(in_sync)
    }

    /// Whether flushes wait for this node.
    pub fn awaits(&self, node: &str) -> bool {
        matches!(&self.flushing.lock().0, Flushing::With(it) if it == node)
    }

    /// The writes that have completed since the last call. `None` if they are unknown.
    pub fn take(&self) -> Option<Ranges> {
        let pairs: Option<Vec<(u64, u64)>> = connect(&self.socket, CONTROL_TIMEOUT)
            .and_then(|mut it| it.call(&Request::Take))
            .ok()?;
        Some(
            pairs?
                .into_iter()
                .map(|(offset, length)| Range { offset, length })
                .collect(),
        )
    }

    /// Unlike a freeze of the file system, this needs no flush.
    pub fn pause(&self) -> io::Result<Pause> {
        let mut connection = connect(&self.socket, DISK_TIMEOUT)?;
        connection.call::<()>(&Request::Pause)?;
        Ok(Pause {
            _connection: connection,
        })
    }

    /// `None` unless flushes wait for this node.
    pub fn subscribe(
        self: &Arc<Self>,
        node: &str,
        _during: &Pause,
    ) -> io::Result<Option<Subscription>> {
        let (flushing, generation) = self.flushing.lock().clone();
        // The mirror may not have learned of the change yet.
        if flushing != Flushing::With(node.to_owned()) {
            return Ok(None);
        }
        let mut connection = connect(&self.socket, DISK_TIMEOUT)?;
        let is_awaited: bool = connection.call(&Request::Subscribe(node.to_owned()))?;
        Ok(is_awaited.then(|| Subscription {
            mirror: Arc::clone(self),
            generation,
            connection,
        }))
    }
}

impl Subscription {
    /// Returns a function that is true as long as every flush has waited for this subscription's replica.
    pub fn validity(&self) -> impl Fn() -> bool + use<> {
        let (mirror, generation) = (Arc::clone(&self.mirror), self.generation);
        move || mirror.flushing.lock().1 == generation
    }

    /// The next writes, as pieces. Returns at a flush, when there are many, or after the timeout.
    pub fn next_batch(&mut self, timeout: Duration) -> io::Result<Vec<u8>> {
        let mut pieces = vec![0; self.connection.call(&Request::Next(timeout))?];
        self.connection.0.read_exact(&mut pieces)?;
        Ok(pieces)
    }

    /// Call it when the replica's disk has the image as of the pause, and all batches since.
    pub fn confirm(&mut self) -> io::Result<()> {
        self.connection.send(&Request::Confirm, &[])
    }
}
