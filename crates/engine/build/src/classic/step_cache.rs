//! The step cache: finds images that were built from the same parent in the same way.

use skep_image::{BuiltLayer, Image, ImageError, ImageHold, ImageStep, Images};
use skep_objects::api::encode::parse_time;
use time::OffsetDateTime;

#[derive(Debug)]
pub(super) enum StepCache {
    Off,
    /// Among all images that are here.
    All(Images),
    /// Among the steps that led to these.
    Only(Images, Vec<Image>),
}

impl StepCache {
    /// If names are given, only those images are used. Missing ones are ignored.
    pub fn new(images: Images, names: &[String], is_off: bool) -> Self {
        match (is_off, names.is_empty()) {
            (true, _) => Self::Off,
            (false, true) => Self::All(images),
            (false, false) => {
                let found = names.iter().filter_map(|name| images.resolve(name).ok());
                let found = found.collect();
                Self::Only(images, found)
            }
        }
    }

    /// The image that a step led to, which is not removed meanwhile. Blocks.
    pub fn find(
        &mut self,
        parent: Option<&Image>,
        step: &ImageStep,
    ) -> Result<Option<(Image, ImageHold)>, ImageError> {
        match self {
            Self::Off => Ok(None),
            Self::All(images) => Ok(hold(images, find_built(images, parent, step))),
            Self::Only(images, sources) => {
                let is_of = |source: &Image, id: &str| {
                    source.id() == id || images.descendants(id).contains(source.id())
                };
                let found = find_built(images, parent, step);
                let found =
                    found.filter(|found| sources.iter().any(|source| is_of(source, found.id())));
                if let Some(found) = hold(images, found) {
                    return Ok(Some(found));
                }
                let source = sources
                    .iter()
                    .find(|source| continues(source, parent, step));
                let Some(source) = source.cloned() else {
                    return Ok(None);
                };
                let taken = take_step(images, &source, parent, step)?;
                // The steps after it are of the same image.
                *sources = vec![source];
                Ok(Some(taken))
            }
        }
    }
}

fn hold(images: &Images, found: Option<Image>) -> Option<(Image, ImageHold)> {
    let found = found?;
    // An image that was removed meanwhile is skipped.
    let hold = images.hold(found.id()).ok()?;
    Some((found, hold))
}

/// The newest of all images that this step made of `parent`.
fn find_built(images: &Images, parent: Option<&Image>, step: &ImageStep) -> Option<Image> {
    let count = parent.map_or(0, |parent| parent.config.history.len());
    let is_match = |image: &Image| {
        let config = &image.config;
        config.history.len() == count + 1
            && config.history[count].created_by == step.history.created_by
            && config.config.as_ref() == Some(&step.config)
            && config.author == step.author
    };
    let created = |image: &Image| -> Option<OffsetDateTime> {
        image.config.created.as_deref().and_then(parse_time)
    };
    let next = images.next_steps(parent.map(Image::id)).into_iter();
    next.filter(is_match).max_by_key(created)
}

/// Whether an image, maybe from elsewhere, was made from `parent` by this step and others after it.
fn continues(image: &Image, parent: Option<&Image>, step: &ImageStep) -> bool {
    let (history, layers) = (&image.config.history, &image.config.rootfs.diff_ids);
    let (known, below) = match parent {
        Some(parent) => (
            &parent.config.history[..],
            &parent.config.rootfs.diff_ids[..],
        ),
        None => (&[][..], &[][..]),
    };
    let next = history.get(known.len());
    history.starts_with(known)
        && layers.starts_with(below)
        && next.is_some_and(|next| next.created_by == step.history.created_by)
}

/// Makes the image of a step from one that has its layer.
fn take_step(
    images: &Images,
    source: &Image,
    parent: Option<&Image>,
    step: &ImageStep,
) -> Result<(Image, ImageHold), ImageError> {
    let (count, below) = parent.map_or((0, 0), |parent| {
        (parent.config.history.len(), parent.record.layers.len())
    });
    if source.config.history.len() == count + 1 {
        let hold = images.hold(source.id())?;
        if let Some(parent) = parent {
            images.set_parent(source.id(), parent.id())?;
        }
        return Ok((source.clone(), hold));
    }
    let history = source.config.history[count].clone();
    let layer = source.record.layers.get(below).cloned();
    let layer = layer.filter(|_| !history.empty_layer);
    let step = ImageStep {
        history,
        layer: layer.map(|record| BuiltLayer { record, dir: None }),
        ..step.clone()
    };
    images.add_step(parent, step)
}
