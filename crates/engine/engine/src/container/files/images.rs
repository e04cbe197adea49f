//! Images as containers use them.

use std::path::PathBuf;
use std::sync::Arc;

use skep_image::{Image, ImageError, ImageHold, Images};
use skep_objects::ErrorKind;
use skep_objects::api::container::Config;
use skep_objects::api::decode;
use skep_objects::platform::Platform;

use crate::background::blocking;
use crate::config::EngineConfig;
use crate::container::Container;
use crate::container::files::marks;
use crate::error::{EngineError, Result};

/// An image as a container uses it.
#[derive(Debug, Clone, Default)]
pub(crate) struct ImageInUse {
    /// `sha256:` and 64 hexadecimal digits.
    pub id: String,
    /// What it says about running it.
    pub config: Config,
    pub lower: Vec<PathBuf>,
    /// Keeps it from being removed before a container has it.
    pub hold: Option<Arc<ImageHold>>,
}

fn refused(error: ImageError) -> EngineError {
    EngineError::refused(error.kind(), error.to_string())
}

/// Images, and the layers that the roots of containers consist of.
#[derive(Debug)]
pub(crate) struct ContainerImages {
    pub store: Images,
    marks: PathBuf,
}

impl ContainerImages {
    pub(crate) fn new(store: Images, config: &EngineConfig) -> Self {
        let marks = config.data_root.join("marks");
        Self { store, marks }
    }

    /// The layer that is below all images.
    pub(in crate::container) fn marks(&self) -> PathBuf {
        self.marks.clone()
    }

    /// Makes what is missing of that layer.
    pub(in crate::container) fn make_marks(&self) -> Result<()> {
        marks::make(&self.marks)
    }

    /// By name, digest, id or the unique beginning of an id.
    pub(in crate::container) fn find(&self, name: &str) -> Result<ImageInUse> {
        let image = self.store.resolve(name).map_err(refused)?;
        in_use(&self.store, &image)
    }

    /// As [`Self::find`], of a platform (empty means any), and held for a container to be made.
    pub(in crate::container) fn hold(&self, name: &str, platform: &str) -> Result<ImageInUse> {
        let platform = match platform {
            "" => None,
            text => Some(Platform::parse(text).map_err(|error| refused(error.into()))?),
        };
        let found = self.store.resolve_for(name, platform.as_ref());
        let image = found.map_err(refused)?;
        let hold = self.store.hold(image.id()).map_err(refused)?;
        let mut used = in_use(&self.store, &image)?;
        used.hold = Some(Arc::new(hold));
        Ok(used)
    }

    /// The writable layer, those of the image, and what every root has: topmost first.
    pub(crate) fn root_layers(&self, container: &Container) -> Result<Vec<PathBuf>> {
        let mut layers = vec![container.dir.join("upper")];
        let image = container.with(|record, _| record.image_id.clone());
        layers.extend(self.layers_of(&image)?);
        layers.push(self.marks());
        Ok(layers)
    }

    /// Bytes in the writable layer, and with those of the image.
    pub(in crate::container) async fn measure(&self, container: &Container) -> Result<(i64, i64)> {
        let upper = container.dir.join("upper");
        let image = container.with(|record, _| record.image_id.clone());
        let rw = blocking(move || crate::volume::bytes_below(&upper)).await?;
        let image = self.store.record_of(&image);
        let image = image.map_or(0, |record| record.size_bytes());
        let signed = |bytes: u64| i64::try_from(bytes).unwrap_or(i64::MAX);
        Ok((signed(rw), signed(rw + image)))
    }

    /// The unpacked layers of an image, topmost first, by its whole id.
    pub(in crate::container) fn layers_of(&self, id: &str) -> Result<Vec<PathBuf>> {
        let record = self.store.record_of(id).map_err(refused)?;
        Ok(self.store.lower_dirs_of(&record))
    }
}

fn in_use(images: &Images, image: &Image) -> Result<ImageInUse> {
    let config: Config = match &image.config.config {
        Some(map) => {
            decode::from_value(serde_json::Value::Object(map.clone())).map_err(|error| {
                EngineError::refused(
                    ErrorKind::Internal,
                    format!("image {}: {error}", image.id()),
                )
            })?
        }
        None => Config::default(),
    };
    Ok(ImageInUse {
        id: image.id().to_owned(),
        config,
        lower: images.lower_dirs(image),
        hold: None,
    })
}
