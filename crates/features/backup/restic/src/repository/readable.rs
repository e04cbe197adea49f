//! The files of a folder that could be read, beside those that are damaged.

use crate::error::{BackupError, Result};

#[derive(Debug)]
pub(crate) struct Readable<T> {
    pub files: Vec<T>,
    /// The names of the others, with their errors.
    pub damaged: Vec<(String, BackupError)>,
}

impl<T> Readable<T> {
    /// Any other error says nothing about the file, and is returned.
    pub(super) fn of(read: Vec<(String, Result<T>)>) -> Result<Self> {
        let (mut files, mut damaged) = (Vec::new(), Vec::new());
        for (name, file) in read {
            match file {
                Err(error @ BackupError::Damaged { .. }) => damaged.push((name, error)),
                file => files.push(file?),
            }
        }
        Ok(Self { files, damaged })
    }

    /// For those who delete: a damaged file may name data that is still needed.
    pub(crate) fn strict(mut self) -> Result<Vec<T>> {
        match self.damaged.pop() {
            Some((_, error)) => Err(error),
            None => Ok(self.files),
        }
    }
}
