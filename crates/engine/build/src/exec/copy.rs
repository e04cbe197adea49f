//! `COPY`, `ADD` and `WORKDIR`.

use std::fs;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use skep_image::archive::is_archive;
use skep_image::layered_root::LayeredRoot;

use super::fetch::unpack;
use super::{Execution, Tree, blocking};
use crate::BuildError;
use crate::cache::Snapshot;
use crate::files::{Found, LayerWriter, ModeChange, Selection, owner};
use crate::plan::{CopyStep, NodeId, SourceFiles};

impl Execution {
    pub(super) async fn copy(
        &self,
        id: NodeId,
        copy: &CopyStep,
        key: &str,
        inputs: Vec<Tree>,
    ) -> Result<Arc<Snapshot>, BuildError> {
        let (cache, scratch) = (self.cache.clone(), self.cache.scratch()?);
        let (key, name) = (key.to_owned(), self.node(id).name.clone());
        let (copy, is_cancelled, epoch) =
            (copy.clone(), self.cancellation_check(), self.options.epoch);
        let work = move || {
            let below = inputs.first().cloned().unwrap_or_default();
            let diff = make_diff(scratch.path())?;
            let work = CopyWork {
                copy: &copy,
                inputs: &inputs,
                scratch: scratch.path(),
                epoch,
                is_cancelled: &is_cancelled,
            };
            work.write(&diff, &below)?;
            let parent = below.top_snapshot().map_or("", |top| top.id.as_str());
            cache.keep(scratch, (&key, &name, parent))
        };
        blocking(work).await
    }

    /// A working directory: an empty layer if it is there.
    pub(super) async fn make_directory(
        &self,
        id: NodeId,
        (path, user): (&str, &str),
        key: &str,
        below: &Tree,
    ) -> Result<Arc<Snapshot>, BuildError> {
        let (cache, scratch) = (self.cache.clone(), self.cache.scratch()?);
        let (key, name) = (key.to_owned(), self.node(id).name.clone());
        let (path, user, below) = (PathBuf::from(path), user.to_owned(), below.clone());
        let epoch = self.options.epoch;
        let work = move || {
            let diff = make_diff(scratch.path())?;
            let mut writer = LayerWriter::new(&diff, below.dirs());
            if !writer.is_dir(&path) {
                let owner = match user.is_empty() {
                    true => None,
                    false => Some(owner(&below.root(), &user)?),
                };
                if below.root().lookup(&path.to_string_lossy()).is_some() {
                    let why = format!("mkdir {}: not a directory", path.display());
                    return Err(BuildError::Invalid(why));
                }
                writer = writer.with(owner, None);
                let place = writer.directory(&path)?;
                if let Some(epoch) = epoch {
                    writer.date(place, epoch);
                }
            }
            writer.finish()?;
            let parent = below.top_snapshot().map_or("", |top| top.id.as_str());
            cache.keep(scratch, (&key, &name, parent))
        };
        blocking(work).await
    }
}

/// The directory that becomes a layer.
pub(super) fn make_diff(scratch: &Path) -> Result<PathBuf, BuildError> {
    let diff = scratch.join("diff");
    fs::create_dir(&diff).map_err(BuildError::io("create", &diff))?;
    fs::set_permissions(&diff, fs::Permissions::from_mode(0o755))
        .map_err(BuildError::io("chmod", &diff))?;
    Ok(diff)
}

struct CopyWork<'a> {
    copy: &'a CopyStep,
    inputs: &'a [Tree],
    scratch: &'a Path,
    epoch: Option<i64>,
    is_cancelled: &'a dyn Fn() -> bool,
}

impl CopyWork<'_> {
    fn write(&self, diff: &Path, below: &Tree) -> Result<(), BuildError> {
        let copy = self.copy;
        let owner = match copy.chown.is_empty() {
            true => None,
            false => Some(owner(&below.root(), &copy.chown)?),
        };
        let lower = if copy.is_link {
            Vec::new()
        } else {
            below.dirs()
        };
        let mode = ModeChange::parse(&copy.chmod)?;
        let mut writer = LayerWriter::new(diff, lower).with(owner, mode);
        for source in &copy.sources {
            let tree = self.inputs.get(source.input).cloned().unwrap_or_default();
            let selection = Selection::find(&tree.root(), source)?;
            for found in selection.found() {
                if !(source.unpacks && self.unpack(&mut writer, found)?) {
                    writer.copy(&selection, found, &copy.target, self.is_cancelled)?;
                }
            }
        }
        for text in &copy.texts {
            writer.text((&copy.target, &text.name), &text.text, self.epoch)?;
        }
        writer.finish()
    }

    /// Unpacks a file if it is an archive; returns whether it is.
    fn unpack(&self, writer: &mut LayerWriter, found: &Found) -> Result<bool, BuildError> {
        let file = found.entry.top();
        let open = || fs::File::open(file).map_err(BuildError::io("open", file));
        if !found.entry.is_file() || !is_archive(open()?) {
            return Ok(false);
        }
        let into = self.scratch.join("unpacked");
        fs::create_dir(&into).map_err(BuildError::io("create", &into))?;
        let unpacking_since = fs::metadata(&into).map_err(BuildError::io("look at", &into))?;
        unpack(file, &into)?;
        let whole = SourceFiles {
            path: "/".to_owned(),
            ..SourceFiles::default()
        };
        let selection = Selection::find(&LayeredRoot::new([into.clone()]), &whole)?;
        let unpacking_since = (unpacking_since.mtime(), unpacking_since.mtime_nsec());
        writer.unpack(
            &selection,
            &self.copy.target,
            unpacking_since,
            self.is_cancelled,
        )?;
        skep_image::tree::remove_all(&into).map_err(BuildError::io("remove", into))?;
        Ok(true)
    }
}
