//! Makes the image of a plugin from its root file system.

use std::fs::File;
use std::io::{self, BufWriter, Write};
use std::path::Path;

use flate2::Compression;
use flate2::write::GzEncoder;
use serde_json::json;

use super::{PLUGIN_ROOT, PluginBlobs, PluginImage, sync};
use crate::ImageError;
use crate::archive::Writer;
use crate::manifest::{MANIFEST_TYPES, PLUGIN_CONFIG_TYPE};
use crate::sha256::Sha256;

/// Registries know plugins in Docker's form alone.
const LAYER_TYPE: &str = "application/vnd.docker.image.rootfs.diff.tar.gzip";

/// Hashes and counts what it writes.
struct HashingWriter<W> {
    to: W,
    hash: Sha256,
    size_bytes: u64,
}

impl<W: Write> HashingWriter<W> {
    fn new(to: W) -> Self {
        Self {
            to,
            hash: Sha256::default(),
            size_bytes: 0,
        }
    }

    fn digest(&self) -> String {
        format!("sha256:{}", hex::encode(self.hash.clone().finalize()))
    }
}

impl<W: Write> Write for HashingWriter<W> {
    fn write(&mut self, content: &[u8]) -> io::Result<usize> {
        let written = self.to.write(content)?;
        self.hash.update(&content[..written]);
        self.size_bytes += written as u64;
        Ok(written)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.to.flush()
    }
}

impl PluginImage {
    /// Makes an image of one layer from the root file system in `folder`. `config` gives the configuration for the
    /// layer's diff id.
    pub fn pack(folder: &Path, config: impl FnOnce(String) -> Vec<u8>) -> Result<Self, ImageError> {
        let blobs = PluginBlobs::create(folder)?;
        let (diff_id, layer, layer_bytes) = pack_layer(folder, &blobs)?;
        let config = config(diff_id);
        let manifest = json!({
            "schemaVersion": 2,
            "mediaType": MANIFEST_TYPES[1],
            "config": {"mediaType": PLUGIN_CONFIG_TYPE, "size": config.len(), "digest": blobs.put(&config)?},
            "layers": [{"mediaType": LAYER_TYPE, "size": layer_bytes, "digest": layer}],
        });
        let manifest = blobs.put(manifest.to_string().as_bytes())?;
        sync(folder)?;
        Ok(Self { manifest, config })
    }
}

/// Gives the diff id, the blob's digest and its size.
fn pack_layer(folder: &Path, blobs: &PluginBlobs) -> Result<(String, String, u64), ImageError> {
    let path = blobs.0.join("new");
    let root = folder.join(PLUGIN_ROOT);
    let pack = || -> io::Result<_> {
        let file = HashingWriter::new(BufWriter::new(File::create(&path)?));
        let mut plain = HashingWriter::new(GzEncoder::new(file, Compression::default()));
        let mut tar = Writer::new(&mut plain);
        tar.append_layer(&root, &|_| false)?;
        tar.finish()?;
        let diff_id = plain.digest();
        let mut file = plain.to.finish()?;
        file.flush()?;
        Ok((diff_id, file.digest(), file.size_bytes))
    };
    let packed = pack().map_err(ImageError::io("pack", root))?;
    std::fs::rename(&path, blobs.path(&packed.1)).map_err(ImageError::io("rename", &path))?;
    Ok(packed)
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;
    use crate::archive::apply_over;
    use crate::compression::decompressed;

    #[test]
    fn a_packed_root_comes_out_of_its_blobs_again() {
        let dir = tempfile::tempdir().unwrap();
        fs::create_dir_all(dir.path().join("rootfs/bin")).unwrap();
        fs::write(dir.path().join("rootfs/bin/plugin"), "#!").unwrap();
        let image = PluginImage::pack(dir.path(), |diff_id| diff_id.into_bytes()).unwrap();
        let blobs = PluginBlobs::create(dir.path()).unwrap();
        let (manifest, _) = blobs.manifest(&image.manifest).unwrap();
        assert_eq!(manifest.config().media_type().as_ref(), PLUGIN_CONFIG_TYPE);
        let layer = &manifest.layers()[0];
        let blob = fs::read(blobs.path(layer.digest().as_ref())).unwrap();
        assert_eq!(blob.len() as u64, layer.size());
        let again = tempfile::tempdir().unwrap();
        apply_over(again.path(), decompressed(blob.as_slice()).unwrap()).unwrap();
        let read = fs::read_to_string(again.path().join("bin/plugin"));
        assert_eq!(read.unwrap(), "#!");
    }
}
