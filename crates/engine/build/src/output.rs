//! The output of a build, for builds that use it as input: a target of bake or a service of compose that
//! names another as its context.

use std::collections::BTreeMap;
use std::sync::Arc;

use skep_image::ImageConfig;
use skep_objects::ids::new_hex_id;
use skep_objects::platform::Platform;

use crate::BuildError;
use crate::exec::{HeldImage, Tree, TreeLayer, blocking};
use crate::export::{Target, config};
use crate::plan::BaseImage;

/// Results of other builds, by their names in this one.
pub(crate) type Inputs = BTreeMap<String, Arc<BuildOutput>>;

/// What was built for one platform. Its files stay as long as this.
#[derive(Debug, Clone)]
pub(crate) struct BuildOutput {
    /// Unique among the outputs of all builds.
    pub id: String,
    pub platform: Platform,
    /// How to run it, as images have it. It does not name the layers.
    pub config: Vec<u8>,
    tree: Tree,
}

impl BuildOutput {
    pub fn of(target: &Target, epoch: Option<i64>) -> Result<Self, BuildError> {
        Ok(Self {
            id: new_hex_id(),
            platform: target.image.platform.clone(),
            config: config(target, Vec::new(), epoch, false)?,
            tree: target.tree.clone(),
        })
    }

    /// The output as a base image, which users know by `name`.
    pub async fn as_image(
        &self,
        name: &str,
    ) -> Result<(Arc<BaseImage>, Arc<HeldImage>), BuildError> {
        let config = ImageConfig::decode(&self.config)?;
        let base = BaseImage {
            id: self.id.clone(),
            reference: name.to_owned(),
            config,
            ..BaseImage::default()
        };
        let tree = self.tree.clone();
        // The first time all of its layers are read.
        let held = blocking(move || {
            let layers = tree.layers.iter().map(|layer| match layer {
                TreeLayer::Image(record, dir) => Ok((record.clone(), dir.clone())),
                TreeLayer::Snapshot(snapshot) => {
                    Ok((snapshot.measure()?.record(), snapshot.diff()))
                }
                TreeLayer::Folder(_) => Err(BuildError::invalid("a folder is not a layer")),
            });
            let layers = layers.collect::<Result<_, BuildError>>()?;
            Ok(HeldImage::of_layers(layers, tree))
        });
        Ok((Arc::new(base), Arc::new(held.await?)))
    }
}
