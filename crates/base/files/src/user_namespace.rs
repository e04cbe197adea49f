//! Whether root is the host's real root. In an unprivileged LXC container it is not: it cannot create device
//! nodes or set extended attributes that begin with `trusted.`.

use std::os::unix::fs::MetadataExt as _;
use std::sync::LazyLock;

/// The kernel's constant number for its first user namespace (`PROC_USER_INIT_INO`).
const INITIAL: u64 = 0xEFFF_FFFD;

/// Whether this program runs in a user namespace other than the machine's.
#[must_use]
pub fn in_user_namespace() -> bool {
    static IS_INSIDE: LazyLock<bool> = LazyLock::new(|| {
        std::fs::metadata("/proc/self/ns/user").is_ok_and(|own| own.ino() != INITIAL)
    });
    *IS_INSIDE
}

/// The attribute of a directory that hides what lower layers of an overlay have of it. In a user namespace overlays are
/// mounted with `userxattr`.
#[must_use]
pub fn opaque_attribute() -> &'static str {
    match in_user_namespace() {
        true => "user.overlay.opaque",
        false => "trusted.overlay.opaque",
    }
}
