//! Gives directories that a layer has no entry for the owner and mode that they have in the layers below.
//!
//! overlayfs shows the attributes of the topmost directory, so a layer with only `tmp/app.jar` would take the mode 1777 from `/tmp`.
//! The layer cannot be corrected, because images with other bases share it. Such an image gets one more lower directory on top,
//! which has only these directories. It is stored with the image's top layer, and named after the whole stack.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::{fs, io};

use crate::archive::Writer;
use crate::layered_root::LayeredRoot;
use crate::sha256::Sha256;

/// Beside a layer's lower directory: the paths of its implicit directories, each ended by a zero byte.
const LIST: &str = "implicit";

struct Layer {
    dir: PathBuf,
    implicit_dirs: BTreeSet<PathBuf>,
}

impl Layer {
    fn read(dir: &Path) -> io::Result<Self> {
        let list = match fs::read(dir.with_file_name(LIST)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
            list => list?,
        };
        let paths = list.split(|byte| *byte == 0);
        let paths = paths.filter(|path| !path.is_empty()).map(OsStr::from_bytes);
        Ok(Self {
            dir: dir.to_owned(),
            implicit_dirs: paths.map(PathBuf::from).collect(),
        })
    }
}

/// Records the implicit directories of the layer in `dir`.
pub(super) fn write_list(dir: &Path, paths: &BTreeSet<PathBuf>) -> io::Result<()> {
    if paths.is_empty() {
        return Ok(());
    }
    let mut list = Vec::new();
    for path in paths {
        list.extend_from_slice(path.as_os_str().as_bytes());
        list.push(0);
    }
    fs::write(dir.with_file_name(LIST), list)
}

/// For each of the layers, lowest first: where the correction of the stack that ends with it is, if there is one.
pub(super) fn correction_paths(dirs: &[PathBuf]) -> impl Iterator<Item = PathBuf> {
    dirs.iter().scan(Sha256::default(), |hash, dir| {
        // Not the whole path, because the data root may move.
        let layer_name = dir.parent().and_then(Path::file_name).unwrap_or_default();
        hash.update(layer_name.as_bytes());
        let stack = hex::encode(hash.clone().finalize());
        Some(dir.with_file_name(format!("dirs-{}", &stack[..26])))
    })
}

/// The correction of these layers, lowest first, as an archive. None if they need none.
pub(super) fn correction(dirs: &[PathBuf]) -> io::Result<Option<Vec<u8>>> {
    let layers = dirs.iter().rev().map(|dir| Layer::read(dir));
    let layers = layers.collect::<io::Result<Vec<Layer>>>()?;
    // The lowest layer has nothing to inherit.
    let upper_layers = layers.iter().rev().skip(1);
    let implicit: BTreeSet<&PathBuf> = upper_layers
        .flat_map(|layer| &layer.implicit_dirs)
        .collect();
    let mut sources = BTreeMap::new();
    for path in implicit {
        let Some(shown) = topmost(&layers, path) else {
            continue;
        };
        let Some(source) = declared(&layers, path) else {
            continue;
        };
        if owner_and_mode(&shown)? == owner_and_mode(&source)? {
            continue;
        }
        // Its parents get into the correction too, and must keep their attributes.
        for dir in path.ancestors().filter(|dir| dir.file_name().is_some()) {
            let source = declared(&layers, dir).or_else(|| topmost(&layers, dir));
            sources.insert(dir, source.ok_or(io::ErrorKind::NotFound)?);
        }
    }
    if sources.is_empty() {
        return Ok(None);
    }
    let mut archive = Vec::new();
    let mut writer = Writer::new(&mut archive);
    for (path, source) in sources {
        writer.append(&source, path.as_os_str().as_bytes())?;
    }
    writer.finish()?;
    Ok(Some(archive))
}

/// The directory whose attributes overlayfs shows at `path`. Layers are topmost first.
fn topmost(layers: &[Layer], path: &Path) -> Option<PathBuf> {
    let root = LayeredRoot::new(layers.iter().map(|layer| layer.dir.clone()));
    let found = root.follow(path, false)?.found;
    let is_at_path = found.path == Path::new("/").join(path);
    (is_at_path && found.is_dir()).then(|| found.top().to_owned())
}

/// The topmost directory at `path` that its layer has an entry for.
fn declared(mut layers: &[Layer], path: &Path) -> Option<PathBuf> {
    loop {
        let dir = topmost(layers, path)?;
        let position = layers
            .iter()
            .position(|layer| dir.starts_with(&layer.dir))?;
        if !layers[position].implicit_dirs.contains(path) {
            return Some(dir);
        }
        layers = &layers[position + 1..];
    }
}

fn owner_and_mode(dir: &Path) -> io::Result<(u32, u32, u32)> {
    let metadata = fs::symlink_metadata(dir)?;
    Ok((metadata.uid(), metadata.gid(), metadata.mode()))
}
