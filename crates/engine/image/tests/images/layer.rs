//! Small layers, and stores to keep them in.

use std::io::Cursor;
use std::path::Path;

use skep_image::{Image, Images, ImportOptions, RegistryConfig};
use skep_objects::reference::Reference;

/// A tar of these files.
pub fn layer(files: &[(&str, &[u8])]) -> Vec<u8> {
    let mut tar = tar::Builder::new(Vec::new());
    for (name, content) in files {
        let mut header = tar::Header::new_gnu();
        header.set_mode(0o644);
        header.set_uid(0);
        header.set_gid(0);
        header.set_size(content.len() as u64);
        tar.append_data(&mut header, name, *content).unwrap();
    }
    tar.into_inner().unwrap()
}

/// Bytes that no compression makes fewer.
pub fn noise(bytes: u32) -> Vec<u8> {
    let words = (0..bytes / 4).map(|n| n.wrapping_mul(2_654_435_761).rotate_left(n % 31));
    words.flat_map(u32::to_le_bytes).collect()
}

pub fn open(dir: &Path) -> Images {
    Images::open(dir, RegistryConfig::default()).unwrap()
}

pub fn name(text: &str) -> Reference {
    Reference::parse(text).unwrap()
}

pub fn import(images: &Images, tag: &Reference, files: &[(&str, &[u8])]) -> Image {
    let options = ImportOptions::default();
    let tar = Cursor::new(layer(files));
    images.import(tar, Some(tag), &options).unwrap()
}
