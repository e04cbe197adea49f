//! Access to the caller's environment variables and files.
//!
//! A stack file from a daemon's dashboard gets neither, because it would read those of the manager.
//! So `compose` and `opts` reach files and variables only through this module, which a test checks.

use std::cell::Cell;
use std::io::{self, Read};
use std::path::{Path, PathBuf};

/// The largest stack file, or file that a stack file or a flag names.
const MAX_FILE_BYTES: u64 = 16 << 20;

thread_local! {
    // Otherwise it would have to be passed to every function that reads a file or a variable.
    static CALLER_IS_HIDDEN: Cell<bool> = const { Cell::new(false) };
}

/// Looks up a variable.
pub(crate) type Lookup<'a> = &'a dyn Fn(&str) -> Option<String>;

/// A variable of this process that is set and not empty.
pub(crate) fn env(name: &str) -> Option<String> {
    variable(name).filter(|value| !value.is_empty())
}

/// Loads a stack file that gets nothing of this process: `work` sees no variables and no files.
pub(crate) fn without_caller<T>(work: impl FnOnce() -> T) -> T {
    struct Before(bool);
    impl Drop for Before {
        fn drop(&mut self) {
            CALLER_IS_HIDDEN.set(self.0);
        }
    }
    let _before = Before(CALLER_IS_HIDDEN.replace(true));
    work()
}

/// A variable of the caller's environment, for a stack file or a flag.
pub(crate) fn variable(name: &str) -> Option<String> {
    match CALLER_IS_HIDDEN.get() {
        true => None,
        false => std::env::var(name).ok(),
    }
}

/// Whether this is the loading of a stack file that was sent to a daemon.
pub(crate) fn is_hidden() -> bool {
    CALLER_IS_HIDDEN.get()
}

pub(crate) fn read_file(path: impl AsRef<Path>) -> io::Result<Vec<u8>> {
    refuse_if_hidden()?;
    read_limited(std::fs::File::open(path)?)
}

pub(crate) fn read_stdin() -> io::Result<Vec<u8>> {
    refuse_if_hidden()?;
    read_limited(io::stdin())
}

/// A hidden caller has no files, so the answer does not reveal which ones the host has.
pub(crate) fn has_file(path: impl AsRef<Path>) -> bool {
    !is_hidden() && path.as_ref().exists()
}

/// The base of relative paths.
pub(crate) fn working_dir() -> io::Result<PathBuf> {
    std::env::current_dir()
}

fn refuse_if_hidden() -> io::Result<()> {
    match is_hidden() {
        true => Err(io::Error::other(
            "a stack file deployed from a manager's dashboard cannot name files",
        )),
        false => Ok(()),
    }
}

fn read_limited(source: impl Read) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    source.take(MAX_FILE_BYTES + 1).read_to_end(&mut bytes)?;
    match bytes.len() as u64 > MAX_FILE_BYTES {
        true => Err(io::Error::other(format!(
            "file is larger than {} MiB",
            MAX_FILE_BYTES >> 20
        ))),
        false => Ok(bytes),
    }
}

#[cfg(test)]
mod tests;
