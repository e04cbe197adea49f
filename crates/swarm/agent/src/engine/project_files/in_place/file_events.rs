//! Reads fanotify events.

use std::fs::{self, Metadata};
use std::os::fd::{AsFd as _, AsRawFd as _};
use std::path::{Path, PathBuf};

use nix::errno::Errno;
use nix::libc::fanotify_event_metadata;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sys::fanotify::{EventFFlags, Fanotify, FanotifyEvent, InitFlags, MaskFlags};
use tracing::warn;

/// Also starts a thread for the `reader`.
pub(super) fn open(reader: fn()) -> Option<Fanotify> {
    let open = || -> std::io::Result<Fanotify> {
        let events = Fanotify::init(
            InitFlags::FAN_CLOEXEC | InitFlags::FAN_NONBLOCK,
            EventFFlags::O_CLOEXEC | EventFFlags::O_NONBLOCK,
        )?;
        std::thread::Builder::new()
            .name("project-files".to_owned())
            .spawn(reader)?;
        Ok(events)
    };
    open().inspect_err(|error| warn!(%error, "watching project files failed, so writable ones are not rolled back")).ok()
}

/// Until there are events. It returns early if it is interrupted.
pub(super) fn wait(events: &Fanotify) {
    let _ = poll(
        &mut [PollFd::new(events.as_fd(), PollFlags::POLLIN)],
        PollTimeout::NONE,
    );
}

/// False if events were lost. A busy writer refills the queue, so this stops after the events that are queued now.
pub(super) fn read_queued(
    events: &Fanotify,
    mut add: impl FnMut(&FanotifyEvent) -> Option<()>,
) -> bool {
    let bytes = rustix::io::ioctl_fionread(events).unwrap_or_default();
    let mut left =
        usize::try_from(bytes).unwrap_or_default() / size_of::<fanotify_event_metadata>();
    while left > 0 {
        match events.read_events() {
            Err(Errno::EAGAIN) => break,
            Ok(all) if all.iter().all(|it| add(it).is_some()) => {
                left = left.saturating_sub(all.len())
            }
            _ => return false,
        }
    }
    true
}

/// Reaches the event's file, even a deleted one. `None` if the queue has overflowed.
pub(super) fn link(event: &FanotifyEvent) -> Option<PathBuf> {
    Some(format!("/proc/self/fd/{}", event.fd()?.as_raw_fd()).into())
}

/// The path of a [`link`]'s file in the mount namespace of its writer.
pub(super) fn opened_path(link: &Path) -> Option<PathBuf> {
    Some(
        fs::read_link(link)
            .ok()?
            .to_string_lossy()
            .trim_end_matches(" (deleted)")
            .into(),
    )
}

/// Opening a file for writing changes nothing, unless that truncates it, which has no event of its own.
pub(super) fn is_change(event: &FanotifyEvent, meta: &Metadata) -> bool {
    event.mask().contains(MaskFlags::FAN_MODIFY) || meta.len() == 0
}
