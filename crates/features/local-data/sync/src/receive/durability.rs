//! Makes a round durable: a few files one by one, and otherwise the whole file system.

use std::fs::File;
use std::panic;
use std::thread::{self, Scope, ScopedJoinHandle};

use rustix::fs::syncfs;

use crate::error::{Result, on};
use crate::inode::MAX_SINGLE_SYNCS;

/// Writeback starts after this much, so that the disk and the network work at the same time.
const WRITEBACK_BYTES: usize = 64 << 20;

pub struct Unsynced<'scope, 'a> {
    scope: &'scope Scope<'scope, 'a>,
    /// Opened before the first write, so `syncfs` reports every writeback error.
    root: &'a File,
    /// `None` if the whole file system is to be synced.
    files: Option<Vec<File>>,
    bytes: usize,
    writeback: Option<ScopedJoinHandle<'scope, rustix::io::Result<()>>>,
}

impl<'scope, 'a> Unsynced<'scope, 'a> {
    pub fn new(scope: &'scope Scope<'scope, 'a>, root: &'a File) -> Self {
        Unsynced {
            scope,
            root,
            files: Some(Vec::new()),
            bytes: 0,
            writeback: None,
        }
    }

    pub fn add(&mut self, file: File) {
        match &mut self.files {
            Some(files) if files.len() < MAX_SINGLE_SYNCS => files.push(file),
            _ => self.files = None,
        }
    }

    /// For an inode that cannot be opened for `fsync`.
    pub fn add_file_system(&mut self) {
        self.files = None;
    }

    pub fn add_bytes(&mut self, bytes: usize) -> Result<()> {
        self.bytes += bytes;
        if self.bytes >= WRITEBACK_BYTES
            && self
                .writeback
                .as_ref()
                .is_none_or(ScopedJoinHandle::is_finished)
        {
            self.join()?;
            self.bytes = 0;
            let root = self.root;
            let thread = thread::Builder::new().name("tree-writeback".to_owned());
            let thread = thread.spawn_scoped(self.scope, move || syncfs(root));
            self.writeback = Some(thread.map_err(on("sync"))?);
        }
        Ok(())
    }

    pub fn sync(mut self) -> Result<()> {
        self.join()?;
        match self.files {
            Some(files) => files
                .iter()
                .try_for_each(File::sync_all)
                .map_err(on("sync"))?,
            None => syncfs(self.root).map_err(on("sync"))?,
        }
        self.root.sync_all().map_err(on("sync"))
    }

    fn join(&mut self) -> Result<()> {
        let Some(thread) = self.writeback.take() else {
            return Ok(());
        };
        thread
            .join()
            .unwrap_or_else(|cause| panic::resume_unwind(cause))
            .map_err(on("sync"))
    }
}
