//! Packs a small path of the project into a secret. A config would show private keys to viewers.

use std::fs::{self, Metadata};
use std::io::{self, Read as _};
use std::os::unix::ffi::OsStringExt as _;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use base64::Engine as _;
use serde_json::{Value, json};
use skep_objects::api::service::{FileTarget, SecretReference};
use skep_objects::project_files::{Entry, MAX_BYTES, MAX_DEPTH, MAX_ENTRIES, PREFIX};

use super::specs::short_hash;
use crate::compose::NAMESPACE_LABEL;

/// What has been read of one source.
struct Reader<'a> {
    is_ignored: &'a dyn Fn(&Path) -> bool,
    entries: usize,
    bytes: u64,
}

impl Reader<'_> {
    fn read(&mut self, path: &Path, meta: &Metadata, depth: usize) -> io::Result<Entry> {
        self.entries += 1;
        self.bytes += if meta.is_dir() { 0 } else { meta.len() };
        if self.entries > MAX_ENTRIES || self.bytes > MAX_BYTES || depth > MAX_DEPTH {
            let size = MAX_BYTES >> 20;
            return Err(io::Error::other(format!(
                "it exceeds {size} MiB, {MAX_ENTRIES} files and directories, or {MAX_DEPTH} levels"
            )));
        }
        let unsupported = |it: &Path| {
            io::Error::other(format!("{} has an unsupported type or name", it.display()))
        };
        // Without the setuid and setgid bits.
        let mut entry = Entry {
            mode: meta.mode() & !0o6000,
            uid: meta.uid(),
            gid: meta.gid(),
            is_ignored: (self.is_ignored)(path),
            ..Entry::default()
        };
        if meta.is_file() {
            entry.data = fs::read(path)?;
        } else if meta.is_symlink() {
            entry.data = fs::read_link(path)?.into_os_string().into_vec();
        } else if meta.is_dir() {
            for child in fs::read_dir(path)? {
                let child = child?;
                let name = child
                    .file_name()
                    .into_string()
                    .map_err(|_| unsupported(&child.path()))?;
                entry.children.insert(
                    name,
                    self.read(&child.path(), &child.metadata()?, depth + 1)?,
                );
            }
        } else {
            return Err(unsupported(path));
        }
        Ok(entry)
    }
}

pub(super) fn pack(path: &Path, is_ignored: &dyn Fn(&Path) -> bool) -> io::Result<Vec<u8>> {
    let mut reader = Reader {
        is_ignored,
        entries: 0,
        bytes: 0,
    };
    reader.read(path, &path.metadata()?, 0)?.pack()
}

/// It is the same in every checkout.
pub(super) fn secret_name(stack: &str, relative: &Path) -> String {
    let hash = short_hash(&format!("{stack}/{}", relative.display()));
    format!("{stack:.36}_files-{hash}")
}

/// The body that creates it. Without content, it stands for the version that the swarm has.
pub(super) fn secret(stack: &str, name: &str, packed: &[u8]) -> Value {
    let data = base64::engine::general_purpose::STANDARD.encode(packed);
    json!({"Name": name, "Labels": {NAMESPACE_LABEL: stack}, "Data": data})
}

/// Gives the mount at this target the files of a secret.
pub(super) fn reference(secret: &str, target: &str, mode: u32) -> SecretReference {
    SecretReference {
        file: Some(FileTarget {
            name: format!("{PREFIX}{target}"),
            uid: "0".to_owned(),
            gid: "0".to_owned(),
            mode,
        }),
        secret_id: String::new(),
        secret_name: secret.to_owned(),
    }
}

/// Configuration files are often mounted without `:ro`.
pub(super) fn is_text_file(path: &Path) -> bool {
    let mut start = Vec::new();
    path.is_file()
        && fs::File::open(path)
            .and_then(|it| it.take(4096).read_to_end(&mut start))
            .is_ok()
        && !start.contains(&0)
}
