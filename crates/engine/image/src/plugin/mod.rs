//! Images of plugins. They are transferred like other images, with a configuration of their own kind, and are
//! stored in the folder of their plugin instead of among the images:
//!
//! ```text
//! blobs/<hex>   the manifest, the configuration and the layers as they travel
//! rootfs/       the layers together; the plugin writes to it
//! ```

mod pack;
mod transfer;

use std::fs;
use std::path::{Path, PathBuf};

use oci_spec::image::ImageManifest;

use super::ImageError;
use super::blobs::{digest_of, verify};
use super::manifest::manifest_from;

/// The root file system in a plugin's folder.
pub const PLUGIN_ROOT: &str = "rootfs";
const BLOBS: &str = "blobs";

/// The image of a plugin stored in its folder.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PluginImage {
    /// The digest of its manifest, by which the rest is found.
    pub manifest: String,
    /// Its configuration, as the exact bytes that its digest covers.
    pub config: Vec<u8>,
}

/// The blobs in a plugin's folder.
struct PluginBlobs(PathBuf);

impl PluginBlobs {
    /// Those of a folder that is new, or comes to its image again.
    fn create(folder: &Path) -> Result<Self, ImageError> {
        let dir = folder.join(BLOBS);
        fs::create_dir_all(&dir).map_err(ImageError::io("create", &dir))?;
        Ok(Self(dir))
    }

    fn path(&self, digest: &str) -> PathBuf {
        self.0.join(digest.trim_start_matches("sha256:"))
    }

    fn put(&self, document: &[u8]) -> Result<String, ImageError> {
        let digest = digest_of(document);
        let path = self.path(&digest);
        fs::write(&path, document).map_err(ImageError::io("write", path))?;
        Ok(digest)
    }

    /// The manifest, decoded and as it was written.
    fn manifest(&self, digest: &str) -> Result<(ImageManifest, Vec<u8>), ImageError> {
        let path = self.path(digest);
        let content = fs::read(&path).map_err(ImageError::io("read", path))?;
        verify("manifest", digest, &digest_of(&content))?;
        let manifest = manifest_from(&content);
        let manifest = manifest.map_err(|error| ImageError::invalid("manifest", error))?;
        Ok((manifest, content))
    }
}

/// Brings to the disk what was written to the folder. Records that name it are written after this.
fn sync(folder: &Path) -> Result<(), ImageError> {
    let opened = fs::File::open(folder).map_err(ImageError::io("open", folder))?;
    rustix::fs::syncfs(&opened).map_err(|error| ImageError::io("sync", folder)(error.into()))
}
