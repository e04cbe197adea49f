//! The receiving side. Every operation takes an open directory and one checked name.

mod apply;
mod durability;
pub(crate) mod entries;

use std::fs::File;
use std::io::Read;
use std::path::{Path, PathBuf};

use rustix::io::Errno;

use crate::error::{SyncError, on, require};
use crate::inode::{list, open_root};
use crate::wire::{Input, MAGIC, Round};

/// Applies the rounds of one sender to a directory that nothing else writes to.
#[derive(Debug)]
pub struct Receiver {
    path: PathBuf,
    root: File,
    /// `None` after an error.
    next_round: Option<u64>,
}

impl Receiver {
    /// Making the root's own entry in its parent durable is up to the caller.
    ///
    /// # Errors
    /// `root` is not an empty directory.
    pub fn new(root: &Path) -> Result<Receiver, SyncError> {
        let directory = open_root(root).map_err(|error| error.at(root))?;
        if !list(&directory).map_err(|error| error.at(root))?.is_empty() {
            return Err(on("copy into")(Errno::NOTEMPTY).at(root));
        }
        Ok(Receiver {
            path: root.to_owned(),
            root: directory,
            next_round: Some(0),
        })
    }

    /// Returns when the round is durable. Reads nothing past its end, and needs no buffered reader.
    ///
    /// # Errors
    /// The stream ends early or is malformed, or the copy cannot be written. The directory then
    /// holds a part of the round, and later rounds fail too.
    pub fn round(&mut self, from: &mut dyn Read) -> Result<Round, SyncError> {
        let number = self.next_round.take().ok_or(SyncError::Aborted)?;
        let mut input = Input::new(from);
        require(input.array()? == MAGIC, "unknown format")?;
        require(input.u64()? == number, "round out of order")?;
        let mut path = self.path.clone();
        let round = apply::round(&self.root, input, &mut path).map_err(|error| error.at(&path))?;
        self.next_round = Some(number + 1);
        Ok(round)
    }
}
