//! Mounts a file system on the host for a volume: the options `type`, `device` and `o` of the local
//! driver.

use std::fmt::Write;
use std::io;
use std::path::Path;

use rustix::fs::{AtFlags, CWD, StatxAttributes, StatxFlags};
use rustix::mount::UnmountFlags;

use crate::container::{MountOptions, errno_text};
use crate::sys::mount::mount;

/// What `mount(2)` is to be told.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DeviceMount {
    /// A device, `host:/path`, `//host/share`, a directory, or a word that means nothing.
    pub source: String,
    /// `nfs`, `tmpfs`, `ext4`; `none` for a directory.
    pub fs_type: String,
    /// As `mount -o` takes them.
    pub options: String,
}

/// The kernel refused, with Docker's text.
#[derive(Debug, thiserror::Error)]
#[error("{text}")]
pub struct DeviceMountError {
    text: String,
}

/// Options in the kernel's terms.
#[derive(Debug, PartialEq, Eq)]
struct MountCall {
    flags: u64,
    propagation: Vec<u64>,
    data: String,
}

impl DeviceMount {
    fn call(&self) -> MountCall {
        let options = MountOptions::parse(self.options.split(','));
        let mut flags = options.flags;
        if options.is_bind {
            flags |= libc::MS_BIND;
        } else if self.fs_type == "none" {
            flags |= libc::MS_BIND | libc::MS_REC;
        }
        if options.is_recursive {
            flags |= libc::MS_REC;
        }
        MountCall {
            flags,
            propagation: options.propagation,
            data: options.data.join(","),
        }
    }

    /// Mounts it at `target`, in the mount namespace of the caller. May take as long as a server does.
    ///
    /// # Errors
    /// What the kernel says, without passwords.
    pub fn mount(&self, target: &Path) -> Result<(), DeviceMountError> {
        let call = self.call();
        let attempt = || -> io::Result<()> {
            let source = Path::new(&self.source);
            mount(source, target, &self.fs_type, call.flags, &call.data)?;
            let nothing = Path::new("");
            for kind in &call.propagation {
                mount(nothing, target, "", *kind, "")?;
            }
            let read_only_bind = libc::MS_BIND | libc::MS_RDONLY;
            if call.flags & read_only_bind == read_only_bind {
                // The initial bind mount ignores this flag.
                mount(nothing, target, "", call.flags | libc::MS_REMOUNT, "")?;
            }
            Ok(())
        };
        attempt().map_err(|error| DeviceMountError {
            text: self.refusal(target, &call, &error),
        })
    }

    fn refusal(&self, target: &Path, call: &MountCall, error: &io::Error) -> String {
        let mut text = format!("mount {}:{}", self.source, target.display());
        if call.flags != 0 {
            write!(text, ", flags: {:#x}", call.flags).expect("a string takes all");
        }
        let data: Vec<&str> = call
            .data
            .split(',')
            .filter(|option| !option.is_empty())
            .map(|option| match option.starts_with("password=") {
                true => "password=********",
                false => option,
            })
            .collect();
        if !data.is_empty() {
            write!(text, ", data: {}", data.join(",")).expect("a string takes all");
        }
        format!("{text}: {}", errno_text(error))
    }
}

/// Whether something is mounted at this very place.
#[must_use]
pub fn is_mounted(target: &Path) -> bool {
    rustix::fs::statx(CWD, target, AtFlags::empty(), StatxFlags::TYPE)
        .is_ok_and(|stat| stat.stx_attributes.contains(StatxAttributes::MOUNT_ROOT))
}

/// Unmounts what is mounted there. Open files and bind mounts of it stay usable.
///
/// # Errors
/// The kernel refuses.
pub fn unmount(target: &Path) -> io::Result<()> {
    let flags = UnmountFlags::DETACH | UnmountFlags::NOFOLLOW;
    Ok(rustix::mount::unmount(target, flags)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn device(source: &str, fs_type: &str, options: &str) -> DeviceMount {
        DeviceMount {
            source: source.to_owned(),
            fs_type: fs_type.to_owned(),
            options: options.to_owned(),
        }
    }

    #[test]
    fn words_for_the_kernel_are_parted_from_those_for_the_file_system() {
        let check = |device: DeviceMount, flags: u64, data: &str| {
            let expect = MountCall {
                flags,
                propagation: Vec::new(),
                data: data.to_owned(),
            };
            assert_eq!(device.call(), expect);
        };
        check(
            device(":/export", "nfs", "addr=192.0.2.1,ro,nolock,soft,vers=4"),
            libc::MS_RDONLY,
            "addr=192.0.2.1,nolock,soft,vers=4",
        );
        check(
            device("tmpfs", "tmpfs", "size=1m,nodev"),
            libc::MS_NODEV,
            "size=1m",
        );
        let bind = libc::MS_BIND;
        check(device("/srv", "none", "bind"), bind, "");
        check(device("/srv", "none", ""), bind | libc::MS_REC, "");
    }

    #[test]
    fn a_refusal_names_all_but_the_password() {
        let target = std::env::temp_dir();
        let share = device("//192.0.2.1/x", "no-such-fs", "user=a,password=b,ro");
        let text = share.mount(&target).unwrap_err().to_string();
        let target = target.display();
        assert_eq!(
            text,
            format!(
                "mount //192.0.2.1/x:{target}, flags: 0x1, data: user=a,password=********: no such device"
            )
        );
    }
}
