//! Messages from the processes that create a container to the process that requested it.
//!
//! All of them hold one end of the same socket pair. It is close-on-exec, so it closes when the user's
//! program starts.

use std::io;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};

use serde::{Deserialize, Serialize};

use super::refusal::Refusal;
use crate::cgroup::CgroupPaths;
use crate::sys::socket;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Report {
    /// The process exists, and waits before it does anything significant.
    Pid {
        /// As seen by the receiver.
        pid: i32,
        cgroup: CgroupPaths,
    },
    /// The master end of its terminal comes with this message.
    Terminal,
    /// All is set up; it waits to be let go.
    Ready,
    Failed(Refusal),
    /// The program could not be executed after all, and the process ended with this code.
    NotExecuted(String),
}

pub(crate) fn send(
    to: BorrowedFd<'_>,
    report: &Report,
    fd: Option<BorrowedFd<'_>>,
) -> io::Result<()> {
    let bytes = serde_json::to_vec(report).expect("reports always serialise");
    socket::send(to, &bytes, fd)
}

/// The next report with its descriptor; `None` when every other end is closed.
pub(crate) fn receive(from: impl AsFd) -> io::Result<Option<(Report, Option<OwnedFd>)>> {
    // Most are short; errors may quote long lists of layers.
    let mut buffer = match socket::next_length(&from)? {
        0 => return Ok(None),
        length => vec![0; length],
    };
    let (length, fd) = socket::receive(from, &mut buffer)?;
    if length == 0 {
        return Ok(None);
    }
    Ok(Some((serde_json::from_slice(&buffer[..length])?, fd)))
}
