//! A folder as it is stored: its entries and their metadata.

use std::ffi::OsStr;

use serde::{Deserialize, Serialize};
use skep_restic_codec::base64_bytes;

use super::id::Id;
use super::timestamp::Timestamp;

/// The names of fields, and their order, are restic's.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct Tree {
    pub nodes: Vec<Node>,
}

/// A file, folder, link or anything else that has a name.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Node {
    /// Quoted; see [`super::name`].
    pub name: String,
    #[serde(rename = "type")]
    pub kind: NodeKind,
    #[serde(default, skip_serializing_if = "is_zero_mode")]
    pub mode: u32,
    #[serde(default = "Timestamp::now")]
    pub mtime: Timestamp,
    #[serde(default = "Timestamp::now")]
    pub atime: Timestamp,
    #[serde(default = "Timestamp::now")]
    pub ctime: Timestamp,
    #[serde(default)]
    pub uid: u32,
    #[serde(default)]
    pub gid: u32,
    #[serde(default, skip_serializing_if = "is_zero")]
    pub inode: u64,
    #[serde(default, skip_serializing_if = "is_zero")]
    pub device_id: u64,
    #[serde(default, skip_serializing_if = "is_zero")]
    pub size: u64,
    #[serde(default, skip_serializing_if = "is_zero")]
    pub links: u64,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub linktarget: String,
    /// For a link target that is not valid UTF-8.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub linktarget_raw: Option<Bytes>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub extended_attributes: Vec<Attribute>,
    /// The device number of a device file.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub device: u64,
    /// skep's own, which restic ignores: the file has no holes, so its zeros are reserved space.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub skep_allocated: bool,
    /// The blobs of a file.
    #[serde(default)]
    pub content: Option<Vec<Id>>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub subtree: Option<Id>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum NodeKind {
    File,
    Dir,
    Symlink,
    #[serde(rename = "dev")]
    BlockDevice,
    #[serde(rename = "chardev")]
    CharDevice,
    Fifo,
    Socket,
    /// Kinds of other operating systems.
    #[serde(other)]
    Other,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Bytes(#[serde(with = "base64_bytes")] pub Vec<u8>);

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Attribute {
    pub name: String,
    /// Nothing in it is `null`.
    #[serde(default)]
    pub value: Option<Bytes>,
}

#[allow(clippy::trivially_copy_pass_by_ref)] // serde wants it so
fn is_zero(number: &u64) -> bool {
    *number == 0
}

#[allow(clippy::trivially_copy_pass_by_ref)]
fn is_zero_mode(mode: &u32) -> bool {
    *mode == 0
}

impl Tree {
    /// What is stored: the same entries give the same bytes.
    pub(crate) fn encode(&self) -> Vec<u8> {
        let mut text = serde_json::to_vec(self).unwrap_or_default();
        text.push(b'\n');
        text
    }
}

impl Node {
    /// A folder of root's with this content.
    pub(crate) fn folder(subtree: Id, time: Timestamp) -> Self {
        Self {
            name: String::new(),
            kind: NodeKind::Dir,
            mode: 0o755,
            mtime: time,
            atime: time,
            ctime: time,
            uid: 0,
            gid: 0,
            inode: 0,
            device_id: 0,
            size: 0,
            links: 0,
            linktarget: String::new(),
            linktarget_raw: None,
            extended_attributes: Vec::new(),
            device: 0,
            skep_allocated: false,
            content: None,
            subtree: Some(subtree),
        }
    }

    pub(crate) fn target(&self) -> &OsStr {
        use std::os::unix::ffi::OsStrExt as _;
        match &self.linktarget_raw {
            Some(raw) => OsStr::from_bytes(&raw.0),
            None => OsStr::new(&self.linktarget),
        }
    }

    /// Whether a file has not been written to since `before` was made of it.
    pub(crate) fn is_unchanged_since(&self, before: &Node) -> bool {
        before.kind == NodeKind::File
            && self.kind == NodeKind::File
            && before.content.is_some()
            && (self.size, self.mtime, self.ctime, self.inode)
                == (before.size, before.mtime, before.ctime, before.inode)
    }
}
