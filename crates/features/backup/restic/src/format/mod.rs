//! The parts of restic's format that need no repository: ids, names and trees.

pub(crate) mod id;
pub(crate) mod name;
pub(crate) mod reserved;
pub(crate) mod timestamp;
pub(crate) mod tree;
