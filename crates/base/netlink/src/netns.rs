//! Network namespaces: created and entered on dedicated threads, which exit afterwards. A thread of the async
//! runtime never changes its namespace.

use std::fs::{self, File};
use std::io;
use std::os::fd::{AsFd, BorrowedFd};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use rustix::fs::{Mode, OFlags, StatFs, openat};
use rustix::mount::{UnmountFlags, mount_bind, unmount};
use rustix::thread::{LinkNameSpaceType, UnshareFlags, move_into_link_name_space};

/// The file that stands for the calling thread's own namespace.
const OWN: &str = "/proc/thread-self/ns/net";

/// An open network namespace; cheap to clone.
#[derive(Debug, Clone)]
pub struct Netns {
    file: Arc<File>,
    path: PathBuf,
}

/// A file or system call about a namespace that failed.
#[derive(Debug, thiserror::Error)]
#[error("{attempt} {path}: {source}", path = path.display())]
pub struct NetnsError {
    pub attempt: &'static str,
    pub path: PathBuf,
    #[source]
    pub source: io::Error,
}

fn failed<E: Into<io::Error>>(attempt: &'static str, path: &Path) -> impl FnOnce(E) -> NetnsError {
    let path = path.to_owned();
    move |source| NetnsError {
        attempt,
        path,
        source: source.into(),
    }
}

impl AsFd for Netns {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.file.as_fd()
    }
}

/// Runs a closure on a temporary thread.
fn on_thread<T: Send>(path: &Path, f: impl FnOnce() -> T + Send) -> Result<T, NetnsError> {
    std::thread::scope(|scope| {
        let thread = std::thread::Builder::new()
            .name("netns".into())
            .spawn_scoped(scope, f);
        let thread = thread.map_err(failed("start thread for", path))?;
        let panicked = |_| failed("work in", path)(io::Error::other("the thread panicked"));
        thread.join().map_err(panicked)
    })
}

/// Moves the calling thread into a new network namespace.
#[expect(
    deprecated,
    reason = "what makes it unsafe is to stop sharing descriptors, which this does not"
)]
pub(crate) fn unshare() -> io::Result<()> {
    Ok(rustix::thread::unshare(UnshareFlags::NEWNET)?)
}

impl Netns {
    /// The calling thread's own namespace.
    pub fn current() -> Result<Netns, NetnsError> {
        Netns::at(Path::new(OWN))
    }

    fn at(path: &Path) -> Result<Netns, NetnsError> {
        let file = File::open(path).map_err(failed("open network namespace", path))?;
        Ok(Netns {
            file: Arc::new(file),
            path: path.to_owned(),
        })
    }

    /// Opens a pinned namespace; `None` if there is no pin, or nothing is pinned to the file.
    pub fn open(pin: &Path) -> Result<Option<Netns>, NetnsError> {
        match fs::metadata(pin) {
            Ok(_) if is_pinned(pin) => Netns::at(pin).map(Some),
            Ok(_) => Ok(None),
            Err(e) if e.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(e) => Err(failed("open network namespace", pin)(e)),
        }
    }

    /// Like [`Netns::open`], for a pin that an earlier daemon may have mounted in another mount namespace, as under
    /// systemd's `PrivateTmp`. Such a namespace is pinned here too.
    pub fn recover(pin: &Path) -> Result<Option<Netns>, NetnsError> {
        let opened = Netns::open(pin)?;
        if opened.is_some() || !pin.exists() {
            return Ok(opened);
        }
        let Some(file) = find_in_other_mounts(pin) else {
            // Removing the file also unmounts it in mount namespaces that no process is in.
            return Netns::unpin(pin).map(|()| None);
        };
        let netns = Netns {
            file: Arc::new(file),
            path: pin.to_owned(),
        };
        let pinned = netns.run(|| mount_bind(OWN, pin))?;
        pinned.map_err(failed("pin network namespace", pin))?;
        Ok(Some(netns))
    }

    /// Makes a namespace, runs `prepare` in it, and pins it to a file.
    pub fn create<T: Send, E: From<NetnsError> + Send>(
        pin: &Path,
        prepare: impl FnOnce() -> Result<T, E> + Send,
    ) -> Result<(Netns, T), E> {
        File::create(pin).map_err(failed("create", pin))?;
        let made = on_thread(pin, || -> Result<T, E> {
            unshare().map_err(failed("make network namespace", pin))?;
            let prepared = prepare()?;
            mount_bind(OWN, pin).map_err(failed("pin network namespace", pin))?;
            Ok(prepared)
        });
        let made = made.map_err(E::from).flatten();
        match made.and_then(|prepared| Ok((Netns::at(pin)?, prepared))) {
            Ok(made) => Ok(made),
            Err(e) => {
                // The first failure is the one to report.
                let _ = Netns::unpin(pin);
                Err(e)
            }
        }
    }

    /// Runs a closure in a new, temporary namespace, to probe what the kernel supports.
    pub fn run_in_new<T: Send>(f: impl FnOnce() -> T + Send) -> Result<T, NetnsError> {
        let own = Path::new(OWN);
        let made = on_thread(own, || -> Result<T, NetnsError> {
            unshare().map_err(failed("make network namespace", own))?;
            Ok(f())
        });
        made.flatten()
    }

    /// Pins the namespace of a process to a file.
    pub fn pin_of(pid: i32, pin: &Path) -> Result<(), NetnsError> {
        File::create(pin).map_err(failed("create", pin))?;
        mount_bind(format!("/proc/{pid}/ns/net"), pin).map_err(|e| {
            // The first failure is the one to report.
            let _ = Netns::unpin(pin);
            failed("pin network namespace", pin)(e)
        })
    }

    /// Unpins a namespace and removes the file. The namespace is destroyed once no process is in it.
    pub fn unpin(pin: &Path) -> Result<(), NetnsError> {
        while is_pinned(pin) {
            unmount(pin, UnmountFlags::DETACH).map_err(failed("unpin network namespace", pin))?;
        }
        match fs::remove_file(pin) {
            Err(e) if e.kind() != io::ErrorKind::NotFound => Err(failed("remove", pin)(e)),
            _ => Ok(()),
        }
    }

    /// Whether it is the namespace that the process began in.
    pub fn is_process_own(&self) -> bool {
        self.is(Path::new("/proc/self/ns/net"))
    }

    /// Whether it is the namespace that this file stands for.
    pub fn is(&self, other: &Path) -> bool {
        is_same_file(fs::metadata(other), self.file.metadata())
    }

    /// Runs a closure in the namespace: on the calling thread if it is there, else on one of its own. The error
    /// says that the namespace could not be entered.
    pub fn run<T: Send>(&self, f: impl FnOnce() -> T + Send) -> Result<T, NetnsError> {
        if self.is(Path::new(OWN)) {
            return Ok(f());
        }
        let entered = on_thread(&self.path, || -> Result<T, NetnsError> {
            move_into_link_name_space(self.as_fd(), Some(LinkNameSpaceType::Network))
                .map_err(failed("enter network namespace", &self.path))?;
            Ok(f())
        });
        entered.flatten()
    }
}

/// Makes sockets in a namespace: the host's, or a container's.
#[derive(Debug, Clone)]
pub struct NetnsSockets {
    netns: Netns,
    /// Whether the daemon's threads are in it, as they are in the host's outside tests.
    is_process_own: bool,
}

impl NetnsSockets {
    pub fn new(netns: Netns) -> Self {
        let is_process_own = netns.is_process_own();
        Self {
            netns,
            is_process_own,
        }
    }

    /// Runs a closure that creates a socket.
    pub fn run<T: Send>(&self, f: impl FnOnce() -> io::Result<T> + Send) -> io::Result<T> {
        if self.is_process_own {
            return f();
        }
        self.netns.run(f).map_err(io::Error::other).flatten()
    }

    /// The same, but off the async threads if a separate thread is needed.
    pub async fn make<T: Send + 'static>(
        &self,
        f: impl FnOnce() -> io::Result<T> + Send + 'static,
    ) -> io::Result<T> {
        if self.is_process_own {
            return f();
        }
        let own = self.clone();
        let made = skep_async::spawn_blocking(move || own.run(f)).await;
        made.map_err(io::Error::other)?
    }
}

/// Whether a namespace is mounted on the file.
fn is_pinned(pin: &Path) -> bool {
    is_namespace(rustix::fs::statfs(pin))
}

fn is_namespace(file_system: rustix::io::Result<StatFs>) -> bool {
    /// `NSFS_MAGIC`.
    const NSFS: u64 = 0x6e73_6673;
    file_system.is_ok_and(|found| u64::try_from(found.f_type) == Ok(NSFS))
}

fn is_same_file(one: io::Result<fs::Metadata>, other: io::Result<fs::Metadata>) -> bool {
    let id = |metadata: fs::Metadata| (metadata.dev(), metadata.ino());
    matches!((one.map(id), other.map(id)), (Ok(one), Ok(other)) if one == other)
}

/// Opens the namespace that is mounted on this very file in the mount namespace of any process.
fn find_in_other_mounts(pin: &Path) -> Option<File> {
    let dir = pin.parent()?.canonicalize().ok()?;
    let below_root = dir.strip_prefix("/").ok()?;
    let name = pin.file_name()?;
    let open_in = |process: PathBuf| {
        let root = File::open(process.join("root")).ok()?;
        // In a user namespace of their own, users can mount anything on the file.
        let user_namespace = fs::metadata(process.join("ns/user"));
        let own = fs::metadata("/proc/self/ns/user");
        if own.is_ok() && !is_same_file(own, user_namespace) {
            return None;
        }
        let flags = OFlags::RDONLY | OFlags::NOFOLLOW | OFlags::CLOEXEC;
        let their_dir = openat(&root, below_root, flags | OFlags::DIRECTORY, Mode::empty());
        let their_dir = File::from(their_dir.ok()?);
        // Another daemon or a container may have another directory at this path.
        if !is_same_file(their_dir.metadata(), fs::metadata(&dir)) {
            return None;
        }
        let file = File::from(openat(&their_dir, name, flags, Mode::empty()).ok()?);
        is_namespace(rustix::fs::fstatfs(&file)).then_some(file)
    };
    let entries = fs::read_dir("/proc").ok()?.flatten();
    entries.map(|entry| entry.path()).find_map(open_in)
}

/// Writes a network sysctl of the calling thread's namespace: `ipv4/conf/all/rp_filter`. A sysctl that this
/// kernel does not have is not an error.
pub fn sysctl(name: &str, value: &str) -> Result<(), NetnsError> {
    let path = Path::new("/proc/sys/net").join(name);
    if fs::read_to_string(&path).is_ok_and(|old| old.trim() == value) {
        return Ok(());
    }
    match fs::write(&path, value) {
        Err(e) if e.kind() != io::ErrorKind::NotFound => Err(failed("set sysctl", &path)(e)),
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn own() -> PathBuf {
        fs::read_link(OWN).unwrap()
    }

    #[test]
    fn a_pinned_namespace_can_be_entered_until_it_is_unpinned() {
        let dir = tempfile::tempdir().unwrap();
        let pin = dir.path().join("pin");
        let (made, name) = Netns::create(&pin, || Ok::<_, NetnsError>(own())).unwrap();
        assert_ne!(name, own());
        assert_eq!(made.run(own).unwrap(), name);
        let found = Netns::open(&pin).unwrap().unwrap();
        assert_eq!(found.run(own).unwrap(), name);
        Netns::unpin(&pin).unwrap();
        assert!(!pin.exists() && Netns::open(&pin).unwrap().is_none());
        Netns::unpin(&pin).unwrap();
    }

    #[test]
    fn a_namespace_that_cannot_be_prepared_leaves_nothing() {
        let dir = tempfile::tempdir().unwrap();
        let pin = dir.path().join("pin");
        let refuse = || sysctl("ipv4/ip_forward", "not a number");
        let error = Netns::create(&pin, refuse).unwrap_err().to_string();
        assert!(error.starts_with("set sysctl /proc/sys/net/ipv4/ip_forward: "));
        assert!(!pin.exists());
    }

    #[test]
    fn a_file_that_nothing_is_pinned_to_is_no_namespace() {
        let dir = tempfile::tempdir().unwrap();
        let pin = dir.path().join("pin");
        File::create(&pin).unwrap();
        assert!(Netns::open(&pin).unwrap().is_none());
    }
}
