//! Base images that are protected from removal while a build needs them.

use std::any::Any;
use std::path::PathBuf;

use sha2::{Digest, Sha256};
use skep_image::{Image, ImageHold, Images, LayerRecord};

/// A base image that cannot be removed meanwhile.
#[derive(Debug)]
pub(crate) struct HeldImage {
    /// The layers with their directories, lowest first.
    pub layers: Vec<(LayerRecord, PathBuf)>,
    _hold: Box<dyn Any + Send + Sync>,
}

impl HeldImage {
    pub fn new(images: &Images, image: &Image, hold: ImageHold) -> Self {
        let dirs = images.layer_dirs(&image.record);
        let layers = image.record.layers.iter().cloned().zip(dirs);
        Self::of_layers(layers.collect(), hold)
    }

    /// Layers, and what keeps them.
    pub fn of_layers(layers: Vec<(LayerRecord, PathBuf)>, hold: impl Any + Send + Sync) -> Self {
        let _hold = Box::new(hold);
        Self { layers, _hold }
    }

    /// Names the files, whatever else the image says.
    pub fn chain(&self) -> String {
        let mut hash = Sha256::new();
        self.layers
            .iter()
            .for_each(|(layer, _)| hash.update(&layer.diff_id));
        hex::encode(hash.finalize())
    }
}
