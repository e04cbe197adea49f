//! Entry points for the fuzzer only.

use std::path::Path;

use skep_objects::platform::Platform;

use super::manifest::{choose, index_from, manifest_from};
use super::{ImageConfig, Images, Progress};

/// A layer's tar stream, unpacked below `root`.
pub fn layer(root: &Path, bytes: &[u8]) {
    let _ = crate::archive::apply_layer(root, bytes);
}

/// An archive of images, as `docker load` sends it.
pub fn archive(images: &Images, bytes: &[u8]) {
    let _ = images.load(bytes, None, &Progress::none(), &Progress::none());
}

/// Documents of a registry.
pub fn manifest(bytes: &[u8]) {
    if let Ok(index) = index_from(bytes) {
        let _ = choose(&index, None);
        let _ = choose(&index, Some(&Platform::new("linux", "arm64", "v8")));
    }
    let _ = manifest_from(bytes);
    let _ = ImageConfig::decode(bytes);
}
