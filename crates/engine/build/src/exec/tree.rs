//! The file tree that a step produces: its layers, and the handles that keep them on disk.

use std::any::Any;
use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;

use skep_image::layered_root::LayeredRoot;
use skep_image::tree::TempTree;
use skep_image::{LayerRecord, overlay_stack};

use super::HeldImage;
use crate::cache::Snapshot;

#[derive(Debug, Clone)]
pub(crate) enum TreeLayer {
    /// Of a base image.
    Image(LayerRecord, PathBuf),
    Snapshot(Arc<Snapshot>),
    Folder(PathBuf),
}

/// Layers, the lowest first.
#[derive(Clone, Default)]
pub(crate) struct Tree {
    pub layers: Vec<TreeLayer>,
    /// An empty directory to look for files in where there is no layer.
    empty_dir: Option<Arc<TempTree>>,
    _leases: Vec<Arc<dyn Any + Send + Sync>>,
}

impl fmt::Debug for Tree {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Tree")
            .field("layers", &self.layers)
            .finish_non_exhaustive()
    }
}

impl Tree {
    /// No files. The directory is empty.
    pub fn scratch(dir: TempTree) -> Self {
        Self {
            empty_dir: Some(Arc::new(dir)),
            ..Self::default()
        }
    }

    pub fn of_image(image: &Arc<HeldImage>) -> Self {
        let layers = image.layers.iter();
        let layers = layers.map(|(record, dir)| TreeLayer::Image(record.clone(), dir.clone()));
        Self {
            layers: layers.collect(),
            _leases: vec![image.clone()],
            empty_dir: None,
        }
    }

    /// A directory, with what keeps it.
    pub fn of_folder(dir: PathBuf, lease: impl Any + Send + Sync) -> Self {
        Self {
            layers: vec![TreeLayer::Folder(dir)],
            _leases: vec![Arc::new(lease)],
            empty_dir: None,
        }
    }

    /// The same with one more layer.
    #[must_use]
    pub fn with(mut self, layer: TreeLayer) -> Self {
        self.layers.push(layer);
        self
    }

    /// Directories of the layers, topmost first.
    pub fn dirs(&self) -> Vec<PathBuf> {
        let dir = |layer: &TreeLayer| match layer {
            TreeLayer::Image(_, dir) | TreeLayer::Folder(dir) => dir.clone(),
            TreeLayer::Snapshot(snapshot) => snapshot.diff(),
        };
        let dirs: Vec<PathBuf> = self.layers.iter().map(dir).collect();
        overlay_stack(&dirs)
    }

    /// Differs from tree to tree.
    pub fn name(&self) -> String {
        match self.layers.last() {
            Some(TreeLayer::Image(record, _)) => record.diff_id.clone(),
            Some(TreeLayer::Snapshot(snapshot)) => snapshot.id.clone(),
            Some(TreeLayer::Folder(dir)) => dir.display().to_string(),
            None => String::new(),
        }
    }

    pub fn root(&self) -> LayeredRoot {
        let mut dirs = self.dirs();
        if dirs.is_empty() {
            dirs.extend(self.empty_dir.iter().map(|dir| dir.path().to_owned()));
        }
        LayeredRoot::new(dirs)
    }

    /// The snapshot on top, if a step of a build wrote it.
    pub fn top_snapshot(&self) -> Option<&Arc<Snapshot>> {
        match self.layers.last() {
            Some(TreeLayer::Snapshot(snapshot)) => Some(snapshot),
            _ => None,
        }
    }
}
