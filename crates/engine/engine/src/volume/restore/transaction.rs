//! Swaps staged files into a volume, with a rollback journal.
//!
//! Containers may have the volume's directory mounted, so its entries are replaced one by one.
//!
//! ```text
//! <staging directory>/
//!   new/          restored entries that are not in the volume yet
//!   old/          entries that were moved out of the volume
//!   attributes/   empty; has the former owner, mode and extended attributes of the volume's directory
//!   journal       the names of all restored entries, each followed by a zero byte
//! ```
//!
//! The journal is on disk before the first change, and removing it commits. A container can write all of this, so
//! nothing in it may lead out of the volume.

use std::collections::BTreeSet;
use std::ffi::{OsStr, OsString};
use std::fs::File;
use std::io::{self, BufRead as _, BufReader, Read as _, Write as _};
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Component, Path};

use rustix::fs::{AtFlags, CWD, Mode, OFlags, RenameFlags};
use rustix::io::Errno;
use skep_objects::ids::new_hex_id;

use super::directory::{self, copy_attributes, create, has, names, open};

/// Entries of a volume's root that are not its content: the staging directory, then those of earlier releases.
pub const RESTORE_DIRECTORIES: [&str; 3] = [
    ".skep-restore",
    ".skep-restoring",
    ".skep-restoring.parents",
];

pub(super) const NEW: &str = "new";
const PARENTS: &str = "new.parents";
const OLD: &str = "old";
const ATTRIBUTES: &str = "attributes";
const JOURNAL: &str = "journal";
const UNFINISHED_JOURNAL: &str = "journal.tmp";
const MAX_NAME_BYTES: u64 = 4096;

pub(super) struct Transaction<'a> {
    staging: File,
    volume: File,
    /// Called before each rename and sync. Tests interrupt the transaction there.
    crash_point: &'a dyn Fn() -> io::Result<()>,
}

impl<'a> Transaction<'a> {
    /// `None` if no restore has created `staging`.
    pub fn open(
        staging: &Path,
        volume: &Path,
        crash_point: &'a dyn Fn() -> io::Result<()>,
    ) -> io::Result<Option<Self>> {
        let staging = match open(CWD, staging) {
            // A file server that denies root access has not let it restore either.
            Err(Errno::NOENT | Errno::NOTDIR | Errno::LOOP | Errno::ACCESS | Errno::PERM) => {
                return Ok(None);
            }
            opened => opened?,
        };
        let volume = File::open(volume)?;
        // Other users must not get files moved that they cannot move. Some file servers give all files one owner.
        let owners = [
            rustix::process::geteuid().as_raw(),
            volume.metadata()?.uid(),
        ];
        let is_trusted = owners.contains(&staging.metadata()?.uid());
        Ok(is_trusted.then_some(Self {
            staging,
            volume,
            crash_point,
        }))
    }

    pub fn has_journal(&self) -> io::Result<bool> {
        has(&self.staging, JOURNAL)
    }

    /// Replaces `part`, or everything if that is empty. After an error, the caller rolls back.
    pub fn commit(&self, part: &Path) -> io::Result<()> {
        let path = part
            .components()
            .filter(|it| matches!(it, Component::Normal(_)));
        let path: Vec<&OsStr> = path.map(Component::as_os_str).collect();
        match path.is_empty() {
            true => self.replace_all(),
            false => self.replace_part(&path),
        }
    }

    fn replace_all(&self) -> io::Result<()> {
        let (new, old) = (open(&self.staging, NEW)?, create(&self.staging, OLD)?);
        let attributes = create(&self.staging, ATTRIBUTES)?;
        copy_attributes(&self.volume, &attributes)?;
        self.sync(&[&old, &attributes])?;
        let (restored, modified) = (content(&new)?, new.metadata()?.modified()?);
        self.write_journal(&restored)?;
        for name in restored.union(&content(&self.volume)?) {
            if has(&self.volume, name)? {
                self.rename(&self.volume, name, &old, name)?;
            }
            if restored.contains(name) {
                self.rename(&new, name, &self.volume, name)?;
            }
        }
        copy_attributes(&new, &self.volume)?;
        self.volume.set_modified(modified)?;
        self.sync(&[&self.volume, &old, &new])?;
        self.remove_journal()
    }

    /// Needs no journal: missing parents are put around the part first, so one rename changes the volume.
    fn replace_part(&self, path: &[&OsStr]) -> io::Result<()> {
        let (mut target, mut depth) = (self.volume.try_clone()?, 0);
        while depth + 1 < path.len() && has(&target, path[depth])? {
            target = open(&target, path[depth])?;
            depth += 1;
        }
        let (mut source, mut name) = (self.staging.try_clone()?, OsString::from(NEW));
        for number in (depth..path.len() - 1).rev() {
            let parents = open(&self.staging, PARENTS)?;
            let parent = open(&parents, number.to_string())?;
            self.rename(&source, &name, &parent, path[number + 1])?;
            self.sync(&[&parent])?;
            (source, name) = (parents, number.to_string().into());
        }
        (self.crash_point)()?;
        match rustix::fs::renameat_with(&source, &name, &target, path[depth], RenameFlags::EXCHANGE)
        {
            // There is nothing to replace, or a file server lacks the flag.
            Err(Errno::NOENT | Errno::INVAL | Errno::NOTSUP) => {
                self.rename(&source, &name, &target, path[depth])?;
            }
            exchanged => exchanged?,
        }
        self.sync(&[&target, &source])
    }

    /// Undoes a swap that has not committed. It can be interrupted and repeated.
    pub fn roll_back(&self) -> io::Result<()> {
        let Some(mut journal) = self.open_journal()? else {
            return Ok(());
        };
        let (new, old) = (open(&self.staging, NEW)?, open(&self.staging, OLD)?);
        while let Some(name) = next_name(&mut journal)? {
            match (has(&new, &name)?, has(&self.volume, &name)?) {
                (true, _) => {}
                (false, true) => self.rename(&self.volume, &name, &new, &name)?,
                // A container has removed it. Without a placeholder, a repetition would take the old entry for it.
                (false, false) => drop(create(&new, &name)?),
            }
        }
        self.sync(&[&new, &self.volume])?;
        for name in content(&old)? {
            if has(&self.volume, &name)? {
                // A running container has created it because the old one was gone.
                self.rename(&self.volume, &name, &self.staging, new_hex_id().as_ref())?;
            }
            self.rename(&old, &name, &self.volume, &name)?;
        }
        copy_attributes(&open(&self.staging, ATTRIBUTES)?, &self.volume)?;
        self.sync(&[&self.volume, &old])?;
        self.remove_journal()
    }

    fn write_journal(&self, restored: &BTreeSet<OsString>) -> io::Result<()> {
        let (dir, name) = (&self.staging, UNFINISHED_JOURNAL);
        let flags = OFlags::WRONLY | OFlags::CREATE | OFlags::EXCL | OFlags::CLOEXEC;
        let mut file = File::from(rustix::fs::openat(
            dir,
            name,
            flags,
            Mode::RUSR | Mode::WUSR,
        )?);
        let bytes = restored
            .iter()
            .flat_map(|it| it.as_bytes().iter().copied().chain([0]));
        file.write_all(&bytes.collect::<Vec<u8>>())?;
        file.sync_all()?;
        self.rename(dir, name.as_ref(), dir, JOURNAL.as_ref())?;
        self.sync(&[dir])
    }

    fn open_journal(&self) -> io::Result<Option<BufReader<File>>> {
        // Opening a device or a pipe for reading could block, or have effects.
        let flags = OFlags::PATH | OFlags::NOFOLLOW | OFlags::CLOEXEC;
        let found = match rustix::fs::openat(&self.staging, JOURNAL, flags, Mode::empty()) {
            Err(Errno::NOENT) => return Ok(None),
            found => File::from(found?),
        };
        if !found.metadata()?.is_file() {
            return Err(damaged());
        }
        let path = format!("/proc/self/fd/{}", std::os::fd::AsRawFd::as_raw_fd(&found));
        Ok(Some(BufReader::new(File::open(path)?)))
    }

    fn remove_journal(&self) -> io::Result<()> {
        (self.crash_point)()?;
        rustix::fs::unlinkat(&self.staging, JOURNAL, AtFlags::empty())?;
        self.sync(&[&self.staging])
    }

    fn rename(&self, from: &File, name: &OsStr, to: &File, new_name: &OsStr) -> io::Result<()> {
        (self.crash_point)()?;
        rustix::fs::renameat(from, name, to, new_name).map_err(|error| {
            let text = format!("rename {}: {error}", name.to_string_lossy());
            io::Error::new(error.kind(), text)
        })
    }

    fn sync(&self, dirs: &[&File]) -> io::Result<()> {
        (self.crash_point)()?;
        dirs.iter().copied().try_for_each(directory::sync)
    }
}

fn content(dir: &File) -> io::Result<BTreeSet<OsString>> {
    let mut all = names(dir)?;
    all.retain(|name| RESTORE_DIRECTORIES.iter().all(|it| name != it));
    Ok(all)
}

fn next_name(journal: &mut BufReader<File>) -> io::Result<Option<OsString>> {
    let mut bytes = Vec::new();
    journal.take(MAX_NAME_BYTES).read_until(0, &mut bytes)?;
    let Some((end, name)) = bytes.split_last() else {
        return Ok(None);
    };
    let name = OsStr::from_bytes(name);
    match *end == 0 && Path::new(name).file_name() == Some(name) {
        true => Ok(Some(name.to_owned())),
        false => Err(damaged()),
    }
}

fn damaged() -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, "its journal is damaged")
}
