//! Unpacked layers: directories that overlayfs mounts as lower directories.

use std::fs::{self, File};
use std::io::{self, Read};
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};

use rustix::io::Errno;
use skep_objects::ids::new_hex_id;

use super::ImageError;
use super::blobs::{HashingReader, verify};
use super::implicit_dirs;
use super::index::LayerRecord;
use super::recipe::Recipe;
use crate::archive::{self, UnpackError};
use crate::compression::decompressed;
use crate::tree::TempTree;

const NAME_DIGITS: usize = 26;
/// A marker in a layer's directory, with the boot in which it was created. It is removed once the layer is synced.
const UNSYNCED: &str = "unsynced";
/// In the directory of a layer from another engine: see [`Recipe`].
pub(super) const RECIPE: &str = "notes";

/// The unpacked layers of one data root, by diff id.
#[derive(Debug)]
pub(super) struct Layers {
    root: PathBuf,
    /// Names of those that a loss of power may have taken.
    lost: Vec<String>,
}

impl Layers {
    /// Opens the store and removes what an interrupted run left half unpacked.
    pub fn open(root: &Path) -> Result<Self, ImageError> {
        let root = root.join("layers");
        fs::create_dir_all(&root).map_err(ImageError::io("create", &root))?;
        let entries = fs::read_dir(&root).map_err(ImageError::io("list", &root))?;
        let mut lost = Vec::new();
        for entry in entries.flatten() {
            let name = entry.file_name().to_string_lossy().into_owned();
            let path = entry.path();
            let made = fs::read_to_string(path.join(UNSYNCED)).ok();
            let is_lost = made.is_some_and(|run| run != this_run());
            if is_lost || name.starts_with("new-") || name.starts_with("old-") {
                crate::tree::remove_all(&path).map_err(ImageError::io("remove", path))?;
            }
            if is_lost {
                lost.push(name);
            }
        }
        Ok(Self { root, lost })
    }

    fn dir(&self, diff_id: &str) -> PathBuf {
        let hex = diff_id.trim_start_matches("sha256:");
        self.root.join(&hex[..NAME_DIGITS.min(hex.len())])
    }

    /// The lower directory of a layer.
    pub fn path(&self, diff_id: &str) -> PathBuf {
        self.dir(diff_id).join("diff")
    }

    pub fn has(&self, diff_id: &str) -> bool {
        self.dir(diff_id).exists()
    }

    /// Bytes of file content in the layer.
    pub fn size(&self, diff_id: &str) -> u64 {
        fs::read_to_string(self.dir(diff_id).join("size"))
            .ok()
            .and_then(|text| text.parse().ok())
            .unwrap_or(0)
    }

    /// Unpacks a layer, compressed or not; gives its diff id and size. What does not have the
    /// expected diff id, or would leave its directory, is refused and leaves nothing behind.
    pub fn unpack(
        &self,
        expected: Option<&str>,
        blob: impl Read,
    ) -> Result<(String, u64), ImageError> {
        let new = TempTree::create(&self.root, "new-")
            .map_err(ImageError::io("create a directory in", &self.root))?;
        let diff = new.path().join("diff");
        fs::create_dir(&diff).map_err(ImageError::io("create", &diff))?;
        let stream = decompressed(blob).map_err(|source| ImageError::Stream {
            what: "read layer",
            source,
        })?;
        let mut stream = HashingReader::new(stream);
        let unpacked = archive::unpack_layer(&diff, &mut stream).map_err(refused)?;
        implicit_dirs::write_list(&diff, &unpacked.implicit_dirs)
            .map_err(ImageError::io("write", new.path()))?;
        let size = unpacked.size_bytes;
        let diff_id = stream.finish().map_err(|source| ImageError::Stream {
            what: "read layer",
            source,
        })?;
        if let Some(expected) = expected {
            verify("layer", expected, &diff_id)?;
        }
        let size_file = new.path().join("size");
        fs::write(&size_file, size.to_string()).map_err(ImageError::io("write", size_file))?;
        self.sync()?;
        self.commit(new, &diff_id)?;
        // Also if another operation stored the layer: it may not have synced the name yet.
        self.sync_names()?;
        Ok((diff_id, size))
    }

    /// Stores the correction of [`implicit_dirs`] for the layers of an image, if they need one.
    pub fn correct_implicit_dirs(&self, layers: &[LayerRecord]) -> Result<(), ImageError> {
        let dirs = layers.iter().map(|layer| self.path(&layer.diff_id));
        let dirs: Vec<PathBuf> = dirs.collect();
        let Some(target) = implicit_dirs::correction_paths(&dirs).last() else {
            return Ok(());
        };
        let correction = implicit_dirs::correction(&dirs);
        let Some(correction) = correction.map_err(ImageError::io("prepare", &target))? else {
            return Ok(());
        };
        let new = TempTree::create(&self.root, "new-")
            .map_err(ImageError::io("create a directory in", &self.root))?;
        let dir = new.path().join("diff");
        fs::create_dir(&dir).map_err(ImageError::io("create", &dir))?;
        archive::apply_layer(&dir, correction.as_slice()).map_err(refused)?;
        self.sync()?;
        match rustix::fs::rename(&dir, &target) {
            // Another image has the same layers.
            Ok(()) | Err(Errno::NOTEMPTY | Errno::EXIST) => self.sync(),
            Err(error) => Err(ImageError::io("rename", target)(error.into())),
        }
    }

    /// Gives a complete layer its final name. If another operation has stored the same layer, that one stays and
    /// `new` is removed: a layer's directory is never empty, so the rename cannot replace it.
    fn commit(&self, new: TempTree, diff_id: &str) -> Result<(), ImageError> {
        let target = self.dir(diff_id);
        match rustix::fs::rename(new.path(), &target) {
            Ok(()) => drop(new.keep()),
            // XFS answers with `EEXIST`.
            Err(Errno::NOTEMPTY | Errno::EXIST) => {}
            Err(error) => return Err(ImageError::io("rename", target)(error.into())),
        }
        Ok(())
    }

    /// Whether a loss of power took a layer.
    pub fn has_lost(&self, diff_id: &str) -> bool {
        self.lost.iter().any(|name| Self::is_named(name, diff_id))
    }

    /// Syncs the layers that are links, and their targets.
    pub fn settle(&self) -> Result<(), ImageError> {
        let marks = self.list()?.into_iter();
        let marks = marks.map(|name| self.root.join(name).join(UNSYNCED));
        let marks: Vec<PathBuf> = marks.filter(|mark| mark.exists()).collect();
        if marks.is_empty() {
            return Ok(());
        }
        self.sync()?;
        for mark in marks {
            // The layer may have gone meanwhile.
            let _ = fs::remove_file(mark);
        }
        Ok(())
    }

    /// Brings everything to the disk that was written to its file system.
    pub fn sync(&self) -> Result<(), ImageError> {
        let root = File::open(&self.root).map_err(ImageError::io("open", &self.root))?;
        rustix::fs::syncfs(&root).map_err(|error| ImageError::io("sync", &self.root)(error.into()))
    }

    /// Brings the names of layers to the disk. Records that name them are written after this.
    pub fn sync_names(&self) -> Result<(), ImageError> {
        File::open(&self.root)
            .and_then(|root| root.sync_all())
            .map_err(ImageError::io("sync", &self.root))
    }

    /// Makes a directory elsewhere a layer.
    pub fn link(&self, layer: &LayerRecord, dir: &Path) -> Result<(), ImageError> {
        let made = self.make(&layer.diff_id, |new| {
            let link = new.join("diff");
            symlink(dir, &link).map_err(ImageError::io("link", &link))?;
            Ok::<_, ImageError>(layer.size_bytes)
        });
        made.map(drop)
    }

    /// Creates a layer from what `fill` writes to a new directory: `diff`, and [`RECIPE`] if needed. `fill`
    /// returns the bytes of file content. Until [`Layers::settle`], a power loss drops the layer.
    pub fn make<E: From<ImageError>>(
        &self,
        diff_id: &str,
        fill: impl FnOnce(&Path) -> Result<u64, E>,
    ) -> Result<u64, E> {
        let new = TempTree::create(&self.root, "new-")
            .map_err(ImageError::io("create a directory in", &self.root))?;
        let size_bytes = fill(new.path())?;
        let size = new.path().join("size");
        fs::write(&size, size_bytes.to_string()).map_err(ImageError::io("write", size))?;
        let mark = new.path().join(UNSYNCED);
        fs::write(&mark, this_run()).map_err(ImageError::io("write", mark))?;
        self.commit(new, diff_id)?;
        Ok(size_bytes)
    }

    /// The recipe for rebuilding the archive of a layer that another engine unpacked.
    pub fn recipe(&self, diff_id: &str) -> Option<Recipe> {
        let path = self.dir(diff_id).join(RECIPE);
        path.exists().then(|| Recipe::new(path))
    }

    /// Swaps a directory with the link to it, so that the layer is never missing.
    pub fn take_over(&self, diff_id: &str, dir: &Path) -> Result<bool, ImageError> {
        let link = self.path(diff_id);
        if !fs::read_link(&link).is_ok_and(|target| target == dir) {
            return Ok(false);
        }
        let exchange = rustix::fs::RenameFlags::EXCHANGE;
        rustix::fs::renameat_with(rustix::fs::CWD, dir, rustix::fs::CWD, &link, exchange)
            .map_err(|error| ImageError::io("exchange", link)(error.into()))?;
        self.sync_names()?;
        Ok(true)
    }

    /// The reverse: the directory of a layer goes to `dir`, where nothing is, and the layer becomes a link.
    /// Tells whether it did: it may be one already.
    pub fn lend(&self, diff_id: &str, dir: &Path) -> Result<bool, ImageError> {
        let own = self.path(diff_id);
        if fs::symlink_metadata(&own).is_ok_and(|own| own.is_symlink()) {
            return Ok(false);
        }
        symlink(dir, dir).map_err(ImageError::io("link", dir))?;
        let exchange = rustix::fs::RenameFlags::EXCHANGE;
        rustix::fs::renameat_with(rustix::fs::CWD, dir, rustix::fs::CWD, &own, exchange)
            .map_err(|error| ImageError::io("exchange", own)(error.into()))?;
        Ok(true)
    }

    /// The layers that are links, by the beginning of their diff id, and where they lead.
    pub fn links(&self) -> Result<Vec<(String, PathBuf)>, ImageError> {
        let names = self.list()?.into_iter();
        let linked = names.filter_map(|name| {
            let target = fs::read_link(self.root.join(&name).join("diff")).ok()?;
            Some((format!("sha256:{name}"), target))
        });
        Ok(linked.collect())
    }

    /// Removes a layer from the store. Its files are deleted by [`RemovedLayer::remove`] or at the next
    /// start.
    pub fn take_out(&self, diff_id: &str) -> Result<Option<RemovedLayer>, ImageError> {
        let dir = self.dir(diff_id);
        // The same layer may be added and removed again before these files are deleted.
        let old = self.root.join(format!("old-{}", new_hex_id()));
        match fs::rename(&dir, &old) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            result => {
                result.map_err(ImageError::io("rename", dir))?;
                Ok(Some(RemovedLayer(old)))
            }
        }
    }

    /// The names of all layer directories.
    pub fn list(&self) -> Result<Vec<String>, ImageError> {
        let entries = fs::read_dir(&self.root).map_err(ImageError::io("list", &self.root))?;
        Ok(entries
            .filter_map(|entry| Some(entry.ok()?.file_name().to_str()?.to_owned()))
            .filter(|name| name.len() == NAME_DIGITS)
            .collect())
    }

    /// Whether a directory of [`Layers::list`] is this layer's.
    pub fn is_named(name: &str, diff_id: &str) -> bool {
        diff_id.trim_start_matches("sha256:").starts_with(name)
    }
}

/// Identifies the current boot.
fn this_run() -> String {
    fs::read_to_string("/proc/sys/kernel/random/boot_id").unwrap_or_default()
}

pub(super) fn refused(refusal: UnpackError) -> ImageError {
    match refusal {
        UnpackError::Stream(source) => ImageError::Stream {
            what: "read layer",
            source,
        },
        UnpackError::Entry(path, why) | UnpackError::Overwrite(path, why) => {
            ImageError::BadLayer(format!("layer entry {}: {why}", path.display()))
        }
        UnpackError::Io(path, source) => ImageError::io("unpack", path)(source),
    }
}

/// The files of a layer that was removed from the store. Deleting them takes long and must not happen
/// under a lock.
#[derive(Debug)]
#[must_use]
pub(super) struct RemovedLayer(PathBuf);

impl RemovedLayer {
    pub fn remove(self) -> Result<(), ImageError> {
        crate::tree::remove_all(&self.0).map_err(ImageError::io("remove", self.0))
    }
}
