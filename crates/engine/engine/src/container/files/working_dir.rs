//! Makes the working directory of a new container, so that `docker cp` can fill it before the start.

use std::os::unix::fs::DirBuilderExt as _;
use std::path::Path;

use skep_image::layered_root::LayeredRoot;

use crate::container::files::images::ContainerImages;
use crate::container::files::rootfs::{RootView, with_root_as_root};
use crate::error::{EngineError, Result};
use crate::record::Record;

/// Makes what the image does not have of it. `dir` is the container's.
pub(in crate::container) fn make(
    images: &ContainerImages,
    record: &Record,
    dir: &Path,
) -> Result<()> {
    let path = record.config.working_dir.as_str();
    if matches!(path, "" | "/") {
        return Ok(());
    }
    let mut lower = images.layers_of(&record.image_id)?;
    lower.push(images.marks());
    match LayeredRoot::new(lower.clone()).lookup(path) {
        Some(there) if there.is_dir() => return Ok(()),
        Some(_) => {
            return Err(EngineError::invalid(format!(
                "Cannot mkdir: {path} is not a directory"
            )));
        }
        None => {}
    }
    let dir = dir.to_owned();
    let scratch = dir.join("rootfs");
    with_root_as_root(&RootView::Writable { lower, dir }, &scratch, || {
        std::fs::DirBuilder::new()
            .recursive(true)
            .mode(0o755)
            .create(path)
            .map_err(EngineError::io("create", path))
    })
}
