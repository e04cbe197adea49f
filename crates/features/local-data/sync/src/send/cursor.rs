//! The scan's position in the tree. The stream enters a directory only when something in it changed.

use std::ffi::{CStr, CString};

use crate::wire::{Encoder, Output, tag};

/// A path from the root, which is valid during one round.
#[derive(Clone, Copy)]
pub struct PathId(usize);

pub struct Cursor<'a> {
    pub out: Output<'a>,
    /// Each with its parent, so that memory does not grow with the length of paths.
    paths: Vec<(Option<PathId>, CString)>,
    /// The directories below the root that the scan is in.
    directories: Vec<PathId>,
    /// How many of them the receiver is in.
    announced: usize,
}

impl<'a> Cursor<'a> {
    pub fn new(out: Output<'a>) -> Self {
        Cursor {
            out,
            paths: Vec::new(),
            directories: Vec::new(),
            announced: 0,
        }
    }

    pub fn remember(&mut self, name: &CStr) -> PathId {
        self.paths
            .push((self.directories.last().copied(), name.to_owned()));
        PathId(self.paths.len() - 1)
    }

    pub fn enter(&mut self, name: &CStr, is_new: bool) {
        if is_new {
            self.entry(tag::NEW_DIRECTORY, name);
            self.announced += 1;
        }
        let path = self.remember(name);
        self.directories.push(path);
    }

    /// Sends unchanged attributes too if the receiver was in the directory, which disturbs them.
    pub fn leave(&mut self, attributes: &[u8], has_changed: bool) {
        if has_changed || self.announced == self.directories.len() {
            self.announce();
            self.out.records.tag(tag::END).raw(attributes);
        }
        self.directories.pop();
        self.announced = self.announced.min(self.directories.len());
    }

    /// Begins the record of an entry in the current directory.
    pub fn entry(&mut self, tag: u8, name: &CStr) -> &mut Encoder {
        self.announce();
        self.out.round.files += 1;
        self.out.records.tag(tag).text(name)
    }

    pub fn hard_link(&mut self, name: &CStr, target: PathId) {
        let path: Vec<_> = std::iter::successors(Some(target), |id| self.paths[id.0].0).collect();
        self.entry(tag::HARD_LINK, name).length(path.len());
        for id in path.iter().rev() {
            self.out.records.text(&self.paths[id.0].1);
        }
    }

    fn announce(&mut self) {
        for id in &self.directories[self.announced..] {
            self.out
                .records
                .tag(tag::DIRECTORY)
                .text(&self.paths[id.0].1);
        }
        self.announced = self.directories.len();
    }
}
