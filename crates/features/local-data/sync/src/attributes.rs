//! Owner, mode, modification time and extended attributes, which include ACLs and capabilities.

use std::ffi::{CStr, CString};
use std::fs::File;
use std::io;
use std::os::unix::fs::{chown, fchown};

use rustix::buffer::spare_capacity;
use rustix::fs::{self, AtFlags, FileType, Mode, Stat, Timespec, Timestamps, XattrFlags};
use rustix::io::Errno;

use crate::error::{Result, on, require};
use crate::wire::{Encoder, Input, MAX_NAME_BYTES};

/// The kernel's limit for one value, and for the list of names.
const MAX_XATTR_BYTES: usize = 64 << 10;
const MAX_TOTAL_BYTES: usize = 16 << 20;

#[derive(Default)]
pub struct Attributes {
    pub mode: u32,
    pub uid: u32,
    pub gid: u32,
    pub seconds: i64,
    pub nanoseconds: u32,
    pub xattrs: Vec<(CString, Vec<u8>)>,
}

#[derive(Clone, Copy)]
pub enum Target<'a> {
    Open(&'a File),
    /// The path in `/proc` of an inode that must not be opened.
    Path(&'a str),
}

impl Attributes {
    pub fn read(target: Target, stat: &Stat) -> Result<Attributes> {
        let mut xattrs = Vec::new();
        let mut total = 0;
        for name in target.xattr_names()? {
            let mut value = Vec::with_capacity(MAX_XATTR_BYTES);
            let read = match target {
                Target::Open(file) => fs::fgetxattr(file, &name, spare_capacity(&mut value)),
                Target::Path(path) => fs::getxattr(path, &name, spare_capacity(&mut value)),
            };
            total += match read {
                Err(Errno::NODATA) => continue,
                Ok(length) if total + length > MAX_TOTAL_BYTES => Err(Errno::OVERFLOW),
                other => other,
            }
            .map_err(on("read extended attributes of"))?;
            value.shrink_to_fit();
            xattrs.push((name, value));
        }
        Ok(Attributes {
            mode: stat.st_mode,
            uid: stat.st_uid,
            gid: stat.st_gid,
            seconds: stat.st_mtime,
            nanoseconds: stat.st_mtime_nsec.try_into().unwrap_or(0),
            xattrs,
        })
    }

    pub fn encode(&self) -> Vec<u8> {
        let mut out = Encoder::default();
        out.u32(self.mode).u32(self.uid).u32(self.gid);
        out.u64(self.seconds.cast_unsigned()).u32(self.nanoseconds);
        out.length(self.xattrs.len());
        for (name, value) in &self.xattrs {
            out.text(name).bytes(value);
        }
        out.0
    }

    pub fn decode(input: &mut Input) -> Result<Attributes> {
        let mut attributes = Attributes {
            mode: input.u32()?,
            uid: input.u32()?,
            gid: input.u32()?,
            seconds: input.u64()?.cast_signed(),
            nanoseconds: input.u32()?,
            xattrs: Vec::new(),
        };
        require(attributes.nanoseconds < 1_000_000_000, "invalid time")?;
        require(
            attributes.uid.max(attributes.gid) < u32::MAX,
            "invalid owner",
        )?;
        let mut left = MAX_TOTAL_BYTES;
        for _ in 0..input.length(MAX_XATTR_BYTES / 2)? {
            let name = input.text(MAX_NAME_BYTES)?;
            let value = input.bytes(MAX_XATTR_BYTES.min(left))?;
            left -= value.len();
            attributes.xattrs.push((name, value));
        }
        Ok(attributes)
    }

    pub fn kind(&self) -> FileType {
        FileType::from_raw_mode(self.mode)
    }

    /// The owner comes first, because changing it clears capabilities and the setuid bit.
    pub fn apply(&self, target: Target, current: &Stat) -> Result<()> {
        require(
            self.kind() == FileType::from_raw_mode(current.st_mode),
            "mode of another file type",
        )?;
        if (self.uid, self.gid) != (current.st_uid, current.st_gid) {
            match target {
                Target::Open(file) => fchown(file, Some(self.uid), Some(self.gid)),
                Target::Path(path) => chown(path, Some(self.uid), Some(self.gid)),
            }
            .map_err(on("set the owner of"))?;
        }
        self.apply_xattrs(target)?;
        if self.kind() != FileType::Symlink {
            let mode = Mode::from_raw_mode(self.mode);
            match target {
                Target::Open(file) => fs::fchmod(file, mode),
                Target::Path(path) => fs::chmod(path, mode),
            }
            .map_err(on("set the mode of"))?;
        }
        let times = Timestamps {
            last_access: Timespec {
                tv_sec: 0,
                tv_nsec: fs::UTIME_OMIT,
            },
            last_modification: Timespec {
                tv_sec: self.seconds,
                tv_nsec: self.nanoseconds.into(),
            },
        };
        match target {
            Target::Open(file) => fs::futimens(file, &times),
            Target::Path(path) => fs::utimensat(fs::CWD, path, &times, AtFlags::empty()),
        }
        .map_err(on("set the modification time of"))
    }

    fn apply_xattrs(&self, target: Target) -> Result<()> {
        // All are removed first, because old and new values together may not fit. A new file can
        // have some too, from its directory's default ACL.
        for name in target.xattr_names()? {
            // SELinux allows a label to be replaced, but not to be removed.
            if name.as_c_str() != c"security.selinux" {
                match target {
                    Target::Open(file) => fs::fremovexattr(file, &name),
                    Target::Path(path) => fs::removexattr(path, &name),
                }
                .map_err(on("remove extended attributes of"))?;
            }
        }
        // In reverse, `user.*` is set before an ACL can revoke the write permission that it needs.
        for (name, value) in self.xattrs.iter().rev() {
            match target {
                Target::Open(file) => fs::fsetxattr(file, name, value, XattrFlags::empty()),
                Target::Path(path) => fs::setxattr(path, name, value, XattrFlags::empty()),
            }
            .map_err(|error| io::Error::new(error.kind(), format!("{name:?}: {error}")))
            .map_err(on("set extended attributes of"))?;
        }
        Ok(())
    }
}

impl Target<'_> {
    fn xattr_names(self) -> Result<Vec<CString>> {
        let list = |capacity| {
            let mut names = Vec::with_capacity(capacity);
            match self {
                Target::Open(file) => fs::flistxattr(file, spare_capacity(&mut names)),
                Target::Path(path) => fs::listxattr(path, spare_capacity(&mut names)),
            }
            .map(|_| names)
        };
        let listed = match list(256) {
            Err(Errno::RANGE) => list(MAX_XATTR_BYTES),
            Err(Errno::NOTSUP) => Ok(Vec::new()),
            other => other,
        }
        .map_err(on("list extended attributes of"))?;
        let mut names: Vec<CString> = listed
            .split_inclusive(|byte| *byte == 0)
            .filter(|name| is_portable(name))
            .filter_map(|name| CStr::from_bytes_with_nul(name).ok().map(CStr::to_owned))
            .collect();
        names.sort_unstable();
        Ok(names)
    }
}

/// Other names are settings of one file system, such as `btrfs.compression`, or XFS's aliases of ACLs.
fn is_portable(name: &[u8]) -> bool {
    let prefixes = ["user.", "trusted.", "security.", "system.posix_acl_"];
    prefixes
        .iter()
        .any(|prefix| name.starts_with(prefix.as_bytes()))
        && !name.starts_with(b"trusted.SGI_ACL_")
}
