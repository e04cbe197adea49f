//! Decodes the records of one round and applies them.

use std::ffi::CStr;
use std::fs::File;
use std::os::unix::fs::FileExt;
use std::path::PathBuf;

use rustix::fs::{self, AtFlags, FallocateFlags, FileType, Mode, OFlags};
use rustix::io::Errno;

use super::durability::Unsynced;
use super::entries::{open, remove, replace};
use crate::attributes::{Attributes, Target};
use crate::error::{Result, SyncError, component, on, require};
use crate::inode::Inode;
use crate::wire::{BLOCK_BYTES, Input, MAX_DEPTH, Round, tag};

const MAX_SYMLINK_BYTES: usize = 4095;
/// Until an entry has its owner.
const PRIVATE: Mode = Mode::RUSR.union(Mode::WUSR);

struct Apply<'scope, 'a, 'input> {
    root: &'a File,
    input: Input<'input>,
    unsynced: Unsynced<'scope, 'a>,
    round: Round,
}

impl Apply<'_, '_, '_> {
    fn tree(&mut self, path: &mut PathBuf) -> Result<()> {
        fs::fchmod(self.root, Mode::RWXU).map_err(on("set the mode of"))?;
        let mut levels = Vec::new();
        loop {
            let directory = levels.last().unwrap_or(self.root);
            let tag = self.input.tag()?;
            if tag == tag::END {
                let stat = fs::fstat(directory).map_err(on("stat"))?;
                Attributes::decode(&mut self.input)?.apply(Target::Open(directory), &stat)?;
                let Some(directory) = levels.pop() else {
                    return Ok(());
                };
                self.unsynced.add(directory);
                path.pop();
                continue;
            }
            let name = self.input.name()?;
            path.push(component(&name));
            if tag != tag::DIRECTORY {
                self.entry(tag, directory, &name)?;
                self.round.files += 1;
            }
            if matches!(tag, tag::DIRECTORY | tag::NEW_DIRECTORY) {
                require(levels.len() < MAX_DEPTH, "too many levels of directories")?;
                levels.push(open(directory, &name, FileType::Directory)?);
            } else {
                path.pop();
            }
        }
    }

    fn entry(&mut self, tag: u8, directory: &File, name: &CStr) -> Result<()> {
        match tag {
            tag::REMOVE => remove(directory, name),
            tag::NEW_DIRECTORY => {
                replace(directory, name, || fs::mkdirat(directory, name, Mode::RWXU))
            }
            tag::NEW_FILE => {
                let flags = OFlags::WRONLY | OFlags::CREATE | OFlags::EXCL | OFlags::CLOEXEC;
                let create = || fs::openat(directory, name, flags, PRIVATE);
                self.file(replace(directory, name, create)?.into())
            }
            tag::FILE => self.file(open(directory, name, FileType::RegularFile)?),
            tag::HARD_LINK => self.hard_link(directory, name),
            tag::SYMLINK => {
                let target = self.input.text(MAX_SYMLINK_BYTES)?;
                let attributes = Attributes::decode(&mut self.input)?;
                replace(directory, name, || fs::symlinkat(&target, directory, name))?;
                self.finish_special(directory, name, &attributes)
            }
            tag::SPECIAL => {
                use FileType::{BlockDevice, CharacterDevice, Fifo, Socket};
                let device = self.input.u64()?;
                let attributes = Attributes::decode(&mut self.input)?;
                let kind = attributes.kind();
                let is_special = matches!(kind, Fifo | Socket | BlockDevice | CharacterDevice);
                require(
                    is_special && u32::try_from(device).is_ok(),
                    "invalid special file",
                )?;
                replace(directory, name, || {
                    fs::mknodat(directory, name, kind, PRIVATE, device)
                })?;
                self.finish_special(directory, name, &attributes)
            }
            _ => Err(SyncError::Malformed("unknown record in a directory")),
        }
    }

    fn finish_special(
        &mut self,
        directory: &File,
        name: &CStr,
        attributes: &Attributes,
    ) -> Result<()> {
        let inode = Inode::get(directory, name)?;
        self.unsynced.add_file_system();
        attributes.apply(Target::Path(&inode.path()), &inode.stat)
    }

    fn hard_link(&mut self, directory: &File, name: &CStr) -> Result<()> {
        let components = self.input.length(MAX_DEPTH + 1)?;
        require(components > 0, "hard link without a target")?;
        let mut parent = None;
        for _ in 1..components {
            let inode = Inode::get(parent.as_ref().unwrap_or(self.root), &self.input.name()?)?;
            require(
                inode.kind() == FileType::Directory,
                "entry of another file type",
            )?;
            parent = Some(inode.fd);
        }
        let parent = parent.as_ref().unwrap_or(self.root);
        let target = self.input.name()?;
        self.unsynced.add_file_system();
        replace(directory, name, || {
            fs::linkat(parent, &target, directory, name, AtFlags::empty())
        })
    }

    fn file(&mut self, file: File) -> Result<()> {
        let size = self.input.u64()?;
        require(i64::try_from(size).is_ok(), "invalid file size")?;
        loop {
            let tag = self.input.tag()?;
            if tag == tag::END {
                break;
            }
            let (offset, length) = (self.input.u64()?, self.input.length(BLOCK_BYTES)?);
            require(
                offset.saturating_add(length as u64) <= size,
                "block beyond the end of its file",
            )?;
            match tag {
                tag::DATA => self.write(&file, offset, length)?,
                tag::HOLE => punch_hole(&file, offset, length)?,
                _ => return Err(SyncError::Malformed("unknown record in a file")),
            }
        }
        let stat = fs::fstat(&file).map_err(on("stat"))?;
        if stat.st_size.unsigned_abs() != size {
            file.set_len(size).map_err(on("resize"))?;
        }
        Attributes::decode(&mut self.input)?.apply(Target::Open(&file), &stat)?;
        self.unsynced.add(file);
        Ok(())
    }

    fn write(&mut self, file: &File, offset: u64, length: usize) -> Result<()> {
        skep_files::reserve::check(file, length as u64).map_err(on("write"))?;
        let mut written = 0;
        while written < length {
            let part = self.input.take(length - written)?;
            file.write_all_at(part, offset + written as u64)
                .map_err(on("write"))?;
            written += part.len();
        }
        self.round.bytes += length as u64;
        self.unsynced.add_bytes(length)
    }
}

/// Applies what follows a round's header. After an error, `path` names the entry that failed.
pub fn round(root: &File, input: Input, path: &mut PathBuf) -> Result<Round> {
    std::thread::scope(|scope| {
        let mut apply = Apply {
            root,
            input,
            unsynced: Unsynced::new(scope, root),
            round: Round::default(),
        };
        apply.tree(path)?;
        let sent = Round {
            files: apply.input.u64()?,
            bytes: apply.input.u64()?,
        };
        require(sent == apply.round, "wrong totals")?;
        require(apply.input.is_at_frame_end(), "data after the round's end")?;
        apply.unsynced.sync()?;
        Ok(sent)
    })
}

fn punch_hole(file: &File, offset: u64, length: usize) -> Result<()> {
    let flags = FallocateFlags::PUNCH_HOLE | FallocateFlags::KEEP_SIZE;
    match fs::fallocate(file, flags, offset, length as u64) {
        Err(Errno::NOTSUP) => file
            .write_all_at(&vec![0; length], offset)
            .map_err(on("write")),
        other => other.map_err(on("punch a hole in")),
    }
}
