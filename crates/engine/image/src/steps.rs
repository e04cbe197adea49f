//! Images that are made step by step: each from another, with at most one layer more.

use std::collections::BTreeMap;

use serde_json::{Map, Value};
use skep_objects::platform::Platform;

use super::ImageError;
use super::blobs::digest_of;
use super::built::BuiltLayer;
use super::config::{HistoryEntry, ImageConfig, RootFs};
use super::image::Image;
use super::index::Record;
use super::pins::ImageHold;
use super::store::{Images, now};

/// What a step makes of an image.
#[derive(Debug, Clone, Default)]
pub struct ImageStep {
    /// How to run the result: Docker's container config in JSON.
    pub config: Map<String, Value>,
    pub author: String,
    /// What the history tells of the step. Without a time it is made now.
    pub history: HistoryEntry,
    /// The files that it changes, if it does.
    pub layer: Option<BuiltLayer>,
    /// What the result runs on; the host's without one.
    pub platform: Option<Platform>,
}

impl Images {
    /// Makes an image from another, or from nothing. It is not removed while the returned guard exists. Until
    /// [`Images::settle`] a power loss drops an image whose layer is in a directory elsewhere. Blocks.
    pub fn add_step(
        &self,
        parent: Option<&Image>,
        step: ImageStep,
    ) -> Result<(Image, ImageHold), ImageError> {
        let _parent = parent.map(|parent| self.hold(parent.id())).transpose()?;
        let mut layers = parent.map_or_else(Vec::new, |parent| parent.record.layers.clone());
        let mut history = parent.map_or_else(Vec::new, |parent| parent.config.history.clone());
        let created = step.history.created.clone().unwrap_or_else(now);
        let platform = step.platform.unwrap_or_else(Platform::host);
        let comment = step.history.comment.clone();
        history.push(HistoryEntry {
            created: Some(created.clone()),
            empty_layer: step.layer.is_none(),
            ..step.history
        });
        let _pins = step.layer.as_ref().map(|layer| {
            let record = &layer.record;
            self.pin([record.diff_id.clone(), record.blob.clone()])
        });
        if let Some(layer) = step.layer {
            self.link_built(&layer)?;
            layers.push(layer.record);
        }
        let config = ImageConfig {
            created: Some(created),
            author: step.author,
            os: platform.os,
            architecture: platform.architecture,
            variant: platform.variant,
            comment,
            docker_version: env!("CARGO_PKG_VERSION").to_owned(),
            config: Some(step.config),
            rootfs: RootFs {
                diff_ids: layers.iter().map(|layer| layer.diff_id.clone()).collect(),
                ..RootFs::default()
            },
            history,
        };
        let config = serde_json::to_vec(&config)
            .map_err(|error| ImageError::invalid("image config", error))?;
        let hold = self.hold_ahead(&digest_of(&config));
        let parent = parent.map(|parent| parent.id().to_owned());
        let image = self.record(&config, layers, parent, &BTreeMap::new())?;
        Ok((image, hold))
    }

    /// Images that were made from this one by a single step, or from nothing.
    pub fn next_steps(&self, parent: Option<&str>) -> Vec<Image> {
        let index = self.index();
        let is_next = |record: &&Record| record.parent.as_deref() == parent;
        let next = index.records.values().filter(is_next);
        let next: Vec<String> = next.map(|record| record.id.clone()).collect();
        drop(index);
        // An image that was removed meanwhile is skipped.
        next.iter().filter_map(|id| self.by_id(id).ok()).collect()
    }

    /// Notes that an image from elsewhere is what a step makes of another.
    pub fn set_parent(&self, id: &str, parent: &str) -> Result<(), ImageError> {
        let mut index = self.index();
        let record = index.records.get(id).cloned();
        let record = record.ok_or_else(|| ImageError::NotFound(id.to_owned()))?;
        index.put(Record {
            parent: Some(parent.to_owned()),
            ..record
        })
    }
}
