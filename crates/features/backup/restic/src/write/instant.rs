//! Brings a backup of live files to one instant: stores what has changed meanwhile, the last time with the writers paused.

use std::io::Read;
use std::os::fd::OwnedFd;
use std::time::{Duration, Instant};

use super::changes::Changes;
use crate::error::Result;
use crate::format::id::Id;
use crate::format::timestamp::Timestamp;
use crate::progress::{Pause, Progress};

/// The longest pause of a volume's writers.
pub const MAX_PAUSE: Duration = Duration::from_secs(2);
/// The writers run during so many passes at most, each of which has less to store than the one before.
const MAX_RUNNING_PASSES: usize = 3;

/// The tree of the last pass.
pub(super) struct Captured {
    pub tree: Id,
    /// If it is not of one instant: a file that was written to.
    pub torn: Option<String>,
}

pub(super) struct Passes<'a> {
    pub folder: &'a OwnedFd,
    pub progress: &'a Progress,
    /// The daemon answers each request about the pause with one byte, which is 1 if it has succeeded.
    pub answers: &'a mut dyn Read,
    /// Stores the changes on top of a tree, and returns the new one.
    pub store: &'a dyn Fn(Id, &Changes) -> Result<Id>,
}

impl Passes<'_> {
    /// `tree` has all that was written before `since`.
    pub fn run(mut self, mut tree: Id, mut since: Timestamp) -> Result<Captured> {
        let mut took = Duration::MAX;
        let mut passes = 0;
        let changes = loop {
            let begun = begin_pass(self.folder);
            let timer = Instant::now();
            let Some(changes) = Changes::since(self.folder, since) else {
                return Ok(Captured { tree, torn: None });
            };
            let is_short = took < MAX_PAUSE / 4;
            tree = (self.store)(tree, &changes)?;
            since = begun;
            took = timer.elapsed();
            passes += 1;
            if is_short || passes == MAX_RUNNING_PASSES {
                break changes;
            }
        };
        let torn = Some(changes.example());
        if took > 2 * MAX_PAUSE || !self.ask(Pause::Begin) {
            // A pause would be too short, or is not possible.
            return Ok(Captured { tree, torn });
        }
        let last = Changes::since(self.folder, since);
        let stored = last
            .as_ref()
            .map_or(Ok(tree), |last| (self.store)(tree, last));
        // A process outside of the containers is not paused.
        let is_still = Changes::since(self.folder, since) == last;
        let has_lasted = self.ask(Pause::End);
        Ok(Captured {
            tree: stored?,
            torn: torn.filter(|_| !(is_still && has_lasted)),
        })
    }

    fn ask(&mut self, request: Pause) -> bool {
        let mut answer = [0];
        self.progress.request_pause(request);
        self.answers.read_exact(&mut answer).is_ok() && answer == [1]
    }
}

/// Returns the time of a pass that begins now.
///
/// A write to a mapped page changes the file's times only if the page is clean. So all pages are written back first: then
/// a file that is changed after it was read has a time from after the start of the pass.
pub(super) fn begin_pass(folder: &OwnedFd) -> Timestamp {
    let time = Timestamp::now();
    // The files of a disk that is full or failing still have to be saved.
    let _ = rustix::fs::syncfs(folder);
    time
}
