//! Writes blobs and documents into an archive of images.

use std::collections::BTreeSet;
use std::io::Write;

use serde_json::Value;
use tar::{Builder, EntryType, Header};

use super::ImageError;
use super::index::LayerRecord;
use super::store::Images;

/// The time of files in the archive, so that the same images always give the same archive. Content of
/// an image keeps the time of its creation.
pub(super) const NO_TIME: u64 = 0;

pub(super) struct ImageArchive<W: Write> {
    tar: Builder<W>,
    written: BTreeSet<String>,
}

impl<W: Write> ImageArchive<W> {
    pub fn new(to: W) -> Self {
        Self {
            tar: Builder::new(to),
            written: BTreeSet::new(),
        }
    }

    pub fn directory(&mut self, name: &str) -> Result<(), ImageError> {
        let mut header = header(EntryType::Directory, 0o755, 0);
        self.tar
            .append_data(&mut header, name, std::io::empty())
            .map_err(broken)
    }

    pub fn blob(&mut self, images: &Images, digest: &str, mtime: u64) -> Result<(), ImageError> {
        if !self.written.insert(digest.to_owned()) {
            return Ok(());
        }
        let mut header = header(EntryType::Regular, 0o644, images.0.blobs.size(digest)?);
        header.set_mtime(mtime);
        let content = images.0.blobs.open_blob(digest)?;
        self.tar
            .append_data(&mut header, blob_name(digest), content)
            .map_err(broken)
    }

    /// A layer that was built may have no blob.
    pub fn layer(
        &mut self,
        images: &Images,
        layer: &LayerRecord,
        mtime: u64,
    ) -> Result<(), ImageError> {
        if !self.written.insert(layer.blob.clone()) {
            return Ok(());
        }
        let mut header = header(EntryType::Regular, 0o644, layer.blob_bytes);
        header.set_mtime(mtime);
        let content = images.layer_stream(layer)?;
        self.tar
            .append_data(&mut header, blob_name(&layer.blob), content)
            .map_err(broken)
    }

    pub fn document(&mut self, name: &str, content: &Value) -> Result<(), ImageError> {
        self.bytes(name, content.to_string().as_bytes())
    }

    pub fn bytes(&mut self, name: &str, content: &[u8]) -> Result<(), ImageError> {
        let mut header = header(EntryType::Regular, 0o644, content.len() as u64);
        self.tar
            .append_data(&mut header, name, content)
            .map_err(broken)
    }

    pub fn finish(mut self) -> Result<(), ImageError> {
        self.tar.finish().map_err(broken)
    }
}

fn header(kind: EntryType, mode: u32, size_bytes: u64) -> Header {
    let mut header = Header::new_gnu();
    header.set_entry_type(kind);
    header.set_mode(mode);
    header.set_size(size_bytes);
    header.set_mtime(NO_TIME);
    header
}

pub(super) fn blob_name(digest: &str) -> String {
    format!("blobs/{}", digest.replacen(':', "/", 1))
}

fn broken(source: std::io::Error) -> ImageError {
    ImageError::Stream {
        what: "write archive",
        source,
    }
}
