//! Errors that the kernel returns for netlink requests.

use std::io;

/// A refused or broken netlink request.
#[derive(Debug, thiserror::Error)]
pub enum NetlinkError {
    /// The kernel refused the request.
    #[error("{}", io::Error::from_raw_os_error(*errno))]
    Refused { errno: i32 },
    /// A feature that this kernel lacks, by the name of its module.
    #[error(
        "this kernel has no module {module}: install it, and load it with `modprobe {module}`; for an LXC container on its host"
    )]
    NoModule { module: &'static str },
    /// The socket did not work.
    #[error("netlink socket: {0}")]
    Socket(#[source] io::Error),
    /// The kernel's message is not what the protocol says.
    #[error("malformed netlink message")]
    Malformed,
    /// The request needs more room than a netlink attribute has.
    #[error("netlink attribute of {bytes} bytes is too long")]
    TooLong { bytes: usize },
}

impl NetlinkError {
    /// Whether the kernel refused with this error number.
    pub fn is(&self, errno: i32) -> bool {
        matches!(self, NetlinkError::Refused { errno: e } if *e == errno)
    }

    /// The receive buffer overflowed.
    pub fn is_overrun(&self) -> bool {
        matches!(self, NetlinkError::Socket(e) if e.raw_os_error() == Some(libc::ENOBUFS))
    }

    /// The kernel does not support such objects.
    pub fn is_unknown_kind(&self) -> bool {
        self.is(libc::EOPNOTSUPP) || matches!(self, NetlinkError::NoModule { .. })
    }

    /// The object is there already.
    pub fn exists(&self) -> bool {
        self.is(libc::EEXIST)
    }

    /// The object is not there.
    pub fn missing(&self) -> bool {
        [libc::ENOENT, libc::ENODEV, libc::ESRCH, libc::EADDRNOTAVAIL]
            .iter()
            .any(|e| self.is(*e))
    }
}
