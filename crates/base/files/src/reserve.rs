//! The free space that skep's bulk writes leave on a file system, for the tasks' data and for the store.

use std::fs::File;
use std::io::{self, Write};
use std::os::fd::AsFd;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use rustix::fs::StatVfs;

use crate::mountinfo;

/// Every refusal begins with these words.
pub const NO_SPACE: &str = "no space left on device";

const RESERVE_PERCENT: u64 = 5;
const MAX_RESERVE_BYTES: u64 = 512 << 20;
const SMALL_COPY_BYTES: u64 = 1 << 20;

/// A file system, as `df` counts it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Space {
    pub total_bytes: u64,
    pub free_bytes: u64,
}

/// The writes of one copy that a task may need to start, such as the files of a new volume. It is a bulk write only after
/// its first MiB, so that a few small files do not keep a database from restarting.
#[derive(Debug, Default)]
pub struct CopyBudget {
    written_bytes: u64,
}

struct Writer<'a> {
    file: &'a File,
    budget: &'a mut CopyBudget,
}

impl Space {
    pub fn of(path: &Path) -> io::Result<Self> {
        Ok(Self::from_stat(&rustix::fs::statvfs(path)?))
    }

    fn from_stat(stat: &StatVfs) -> Self {
        let used_blocks = stat.f_blocks.saturating_sub(stat.f_bfree);
        let blocks = used_blocks.saturating_add(stat.f_bavail);
        Self {
            total_bytes: blocks.saturating_mul(stat.f_frsize),
            free_bytes: stat.f_bavail.saturating_mul(stat.f_frsize),
        }
    }

    #[must_use]
    pub fn reserve_bytes(self) -> u64 {
        (self.total_bytes / 100 * RESERVE_PERCENT).min(MAX_RESERVE_BYTES)
    }

    /// Fails with [`io::ErrorKind::StorageFull`] unless the reserve is still free after `bytes` more are written.
    pub fn check(self, bytes: u64) -> io::Result<()> {
        // Some network and FUSE file systems report no size.
        let is_measured = self.total_bytes > 0;
        if !is_measured || self.free_bytes >= bytes.saturating_add(self.reserve_bytes()) {
            return Ok(());
        }
        let message = format!(
            "{NO_SPACE}: {} are free, and skep needs {} besides its reserve of {}",
            size_text(self.free_bytes),
            size_text(bytes),
            size_text(self.reserve_bytes()),
        );
        Err(io::Error::new(io::ErrorKind::StorageFull, message))
    }
}

impl CopyBudget {
    /// Like [`check`].
    pub fn check(&mut self, file: &File, bytes: u64) -> io::Result<()> {
        self.written_bytes = self.written_bytes.saturating_add(bytes);
        if self.written_bytes <= SMALL_COPY_BYTES {
            return Ok(());
        }
        check(file, bytes)
    }

    /// Writes content of unknown size, with a check before each part.
    pub fn copy(&mut self, content: &mut impl io::Read, file: &File) -> io::Result<u64> {
        io::copy(content, &mut Writer { file, budget: self })
    }
}

impl Write for Writer<'_> {
    fn write(&mut self, part: &[u8]) -> io::Result<usize> {
        self.budget.check(self.file, part.len() as u64)?;
        self.file.write(part)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.file.flush()
    }
}

/// Call it before a bulk write of `bytes` to `file`, or to a file in that directory.
///
/// A volume with a file system of its own has no reserve. Nothing else needs its space, and a volume that is nearly full
/// must still be moved and restored.
pub fn check(file: impl AsFd, bytes: u64) -> io::Result<()> {
    if bytes == 0 {
        return Ok(());
    }
    // Where the space cannot be measured, the write itself fails if it is lacking.
    let Ok(stat) = rustix::fs::fstatvfs(&file) else {
        return Ok(());
    };
    let checked = Space::from_stat(&stat).check(bytes);
    if checked.is_err() && is_in_volume_image(&file) {
        return Ok(());
    }
    checked
}

/// The engine mounts a volume's file `image` on the directory `_data` beside it.
fn is_in_volume_image(file: impl AsFd) -> bool {
    let own = file.as_fd().try_clone_to_owned();
    let Ok(own) = own.and_then(|own| File::from(own).metadata()) else {
        return false;
    };
    let mounts = mountinfo::read().unwrap_or_default();
    mounts.iter().any(|mount| {
        let point = &mount.point;
        point.ends_with("_data")
            && point.with_file_name("image").is_file()
            && point.metadata().is_ok_and(|root| root.dev() == own.dev())
    })
}

fn size_text(bytes: u64) -> String {
    if bytes < 10_000_000 {
        format!("{} kB", bytes.div_ceil(1000))
    } else {
        format!("{} MB", bytes / 1_000_000)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_write_leaves_a_twentieth_of_the_file_system_and_at_most_512_mib() {
        for (total_bytes, reserve) in [(100_000_000, 5_000_000), (1 << 40, 512 << 20)] {
            let space = Space {
                total_bytes,
                free_bytes: reserve + 1000,
            };
            space.check(1000).unwrap();
            let refusal = space.check(1001).unwrap_err();
            assert_eq!(refusal.kind(), io::ErrorKind::StorageFull);
            assert!(refusal.to_string().starts_with("no space left on device"));
        }
    }

    #[test]
    fn a_file_system_without_a_size_refuses_nothing() {
        let space = Space {
            total_bytes: 0,
            free_bytes: 0,
        };
        space.check(1 << 30).unwrap();
    }
}
