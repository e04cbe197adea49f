//! Passes the listener of a seccomp filter (`SCMP_ACT_NOTIFY`) to the program that decides about system
//! calls.
//!
//! The process that installs the filter sends the listener's number to its creator with one `write`, so
//! the filter cannot cover that call, and waits. The creator takes the descriptor from the process,
//! sends it with the container process state to `listenerPath`, and lets the process continue. Each
//! connection carries one state.
//!
//! <https://github.com/opencontainers/runtime-spec/blob/v1.2.0/config-linux.md#containerprocessstate>

use std::os::fd::{AsFd, AsRawFd, BorrowedFd, OwnedFd};
use std::path::Path;
use std::time::Duration;

use oci_spec::runtime::LinuxSeccomp;
use rustix::net::sockopt::{self, Timeout};
use rustix::net::{AddressFamily, SocketAddrUnix, SocketFlags, SocketType};

use super::error::{Context, CreateError, on};
use crate::sys::proc::take_descriptor;
use crate::sys::socket;

/// Timeout for the seccomp agent to accept a listener.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// The name that the specification gives the descriptor.
const LISTENER_FD_NAME: &str = "seccompFd";

#[derive(serde::Serialize)]
#[serde(rename_all = "camelCase")]
struct ProcessState<'a> {
    oci_version: &'a str,
    fds: [&'static str; 1],
    pid: i32,
    #[serde(skip_serializing_if = "Option::is_none")]
    metadata: Option<&'a str>,
    state: serde_json::Value,
}

/// Rejects a filter that uses notifications if no listener is configured.
pub(super) fn check(notifies: bool, profile: Option<&LinuxSeccomp>) -> Result<(), CreateError> {
    let has_path = profile
        .and_then(|profile| profile.listener_path().as_ref())
        .is_some_and(|path| !path.as_os_str().is_empty());
    if notifies && !has_path {
        return Err(CreateError::Config(
            "linux.seccomp: SCMP_ACT_NOTIFY is used, and listenerPath is not set".into(),
        ));
    }
    let has_metadata = profile
        .and_then(|profile| profile.listener_metadata().as_ref())
        .is_some_and(|metadata| !metadata.is_empty());
    if has_metadata && !has_path {
        return Err(CreateError::Config(
            "linux.seccomp: listenerMetadata is set, and listenerPath is not".into(),
        ));
    }
    Ok(())
}

/// Called in the filtered process: returns once the listener has been delivered.
pub(super) fn hand_over(creator: BorrowedFd<'_>, listener: OwnedFd) -> Result<(), CreateError> {
    let context = || "hand over the seccomp listener".to_owned();
    let number = listener.as_raw_fd().to_ne_bytes();
    rustix::io::write(creator, &number).context(context)?;
    let mut buffer = [0; 16];
    match socket::receive(creator, &mut buffer).context(context)? {
        // It has failed, and told why.
        (0, _) => crate::sys::clone::exit_now(1),
        _ => Ok(()),
    }
}

/// In the creator: passes the listener of the process `pid` on. `state` is the container's.
pub(super) fn pass_on(
    process: &OwnedFd,
    pid: i32,
    profile: &LinuxSeccomp,
    (version, state): (&str, &str),
) -> Result<(), CreateError> {
    let mut number = [0; 4];
    let context = || "take the seccomp listener".to_owned();
    // The end of the connection means that the process has reported why.
    if socket::receive(process, &mut number).context(context)?.0 != number.len() {
        return Ok(());
    }
    let listener = take_descriptor(pid, i32::from_ne_bytes(number)).context(context)?;
    let path = profile.listener_path().clone().unwrap_or_default();
    let state: serde_json::Value =
        serde_json::from_str(state).map_err(|error| CreateError::Config(error.to_string()))?;
    let message = ProcessState {
        oci_version: version,
        fds: [LISTENER_FD_NAME],
        pid,
        metadata: profile.listener_metadata().as_deref(),
        state,
    };
    let message =
        serde_json::to_vec(&message).map_err(|error| CreateError::Config(error.to_string()))?;
    let connection = connect(&path).context(on("connect to the seccomp listener", &path))?;
    let sent = socket::send(connection.as_fd(), &message, Some(listener.as_fd()));
    sent.context(on("send the container process state to", &path))?;
    drop(connection);
    socket::send(process.as_fd(), b"go", None).context(|| "resume the process".into())
}

/// Connects; a peer that does not accept or does not read is waited for no longer than [`CONNECT_TIMEOUT`].
fn connect(path: &Path) -> rustix::io::Result<OwnedFd> {
    let flags = SocketFlags::CLOEXEC;
    let socket = rustix::net::socket_with(AddressFamily::UNIX, SocketType::STREAM, flags, None)?;
    // The send timeout also applies to `connect`: unix(7), socket(7).
    sockopt::set_socket_timeout(&socket, Timeout::Send, Some(CONNECT_TIMEOUT))?;
    rustix::net::connect(&socket, &SocketAddrUnix::new(path)?)?;
    Ok(socket)
}
