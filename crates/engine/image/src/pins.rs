//! Protects images, and what operations under way need of them, from removal.

use std::collections::BTreeMap;
use std::sync::MutexGuard;
use std::sync::atomic::Ordering;

use super::ImageError;
use super::find::find_any;
use super::image::Image;
use super::index::Index;
use super::store::Images;

/// See [`Images::pin`].
#[derive(Debug)]
pub(super) struct ContentPins {
    images: Images,
    digests: Vec<String>,
}

impl ContentPins {
    pub fn and(mut self, mut other: Self) -> Self {
        self.digests.append(&mut other.digests);
        self
    }
}

impl Drop for ContentPins {
    fn drop(&mut self) {
        let mut pins = self.images.pins();
        self.digests
            .iter()
            .for_each(|digest| count_down(&mut pins, digest));
        let last = pins.is_empty();
        drop(pins);
        if last
            && self.images.0.owes_sweep.swap(false, Ordering::Relaxed)
            && let Err(error) = self.images.sweep()
        {
            tracing::warn!(%error, "removing unused image data failed; it stays until the next prune");
        }
    }
}

fn count_down(counts: &mut BTreeMap<String, usize>, key: &str) {
    if let Some(count) = counts.get_mut(key) {
        *count -= 1;
        if *count == 0 {
            counts.remove(key);
        }
    }
}

impl Images {
    /// Protects layers and blobs from removal while the guard exists.
    pub(super) fn pin(&self, digests: impl IntoIterator<Item = String>) -> ContentPins {
        let digests: Vec<_> = digests.into_iter().collect();
        let mut pins = self.pins();
        for digest in &digests {
            *pins.entry(digest.clone()).or_default() += 1;
        }
        drop(pins);
        ContentPins {
            images: self.clone(),
            digests,
        }
    }

    /// An image as it is now, with pins on its content. It stays readable if the image is removed, or if its manifest,
    /// layer blobs or attestations are replaced.
    pub fn pinned(&self, id: &str) -> Result<PinnedImage, ImageError> {
        let index = self.index();
        let image = Image::load(&index, &self.0.blobs, id)?;
        let record = &image.record;
        let mut digests = vec![record.config().to_owned(), record.manifest.clone()];
        digests.extend(record.attestations.iter().map(|it| it.statement.clone()));
        for layer in &record.layers {
            digests.extend([layer.diff_id.clone(), layer.blob.clone()]);
        }
        Ok(PinnedImage {
            image,
            _pins: self.pin(digests),
        })
    }

    pub(super) fn pins(&self) -> MutexGuard<'_, BTreeMap<String, usize>> {
        self.0
            .pins
            .lock()
            .unwrap_or_else(|poisoned| poisoned.into_inner())
    }

    /// Protects an image from removal while the guard exists, for a container that is being created
    /// from it.
    pub fn hold(&self, id: &str) -> Result<ImageHold, ImageError> {
        let index = self.index();
        match index.records.contains_key(id) {
            true => Ok(self.hold_ahead(id)),
            false => Err(ImageError::NotFound(id.to_owned())),
        }
    }

    /// The same for an image that may not be stored yet. Without a hold, a prune can remove a new image before
    /// it is tagged.
    pub(super) fn hold_ahead(&self, id: &str) -> ImageHold {
        *self.held().entry(id.to_owned()).or_default() += 1;
        ImageHold {
            images: self.clone(),
            id: id.to_owned(),
        }
    }

    /// Protects the image that `name` refers to, now or after a pull, from a prune while the guard exists. An image that
    /// was pulled by digest has no tag, so any prune would remove it before its first use.
    pub fn hold_name(&self, name: &str) -> NameHold {
        *self.0.held_names.lock().entry(name.to_owned()).or_default() += 1;
        NameHold {
            images: self.clone(),
            name: name.to_owned(),
        }
    }

    pub(super) fn is_held(&self, index: &Index, id: &str) -> bool {
        let is_its_name = |name: &String| find_any(index, name).is_ok_and(|found| found == id);
        // Names first: a name is released after the image is held by its id.
        self.0.held_names.lock().keys().any(is_its_name) || self.held().contains_key(id)
    }

    fn held(&self) -> MutexGuard<'_, BTreeMap<String, usize>> {
        self.0
            .held
            .lock()
            .unwrap_or_else(|poisoned| poisoned.into_inner())
    }
}

/// See [`Images::pinned`].
#[derive(Debug)]
pub struct PinnedImage {
    pub image: Image,
    _pins: ContentPins,
}

/// See [`Images::hold`].
#[derive(Debug)]
pub struct ImageHold {
    images: Images,
    id: String,
}

impl ImageHold {
    /// The id of the image.
    pub fn id(&self) -> &str {
        &self.id
    }

    /// Releases a temporary image and removes it, unless it has a name or is in use by now.
    pub fn discard(self) -> Result<(), ImageError> {
        let (images, id) = (self.images.clone(), self.id.clone());
        drop(self);
        images.delete(&id, true, &mut Vec::new()).map(drop)
    }
}

impl Drop for ImageHold {
    fn drop(&mut self) {
        count_down(&mut self.images.held(), &self.id);
    }
}

/// See [`Images::hold_name`].
#[derive(Debug)]
pub struct NameHold {
    images: Images,
    name: String,
}

impl Drop for NameHold {
    fn drop(&mut self) {
        count_down(&mut self.images.0.held_names.lock(), &self.name);
    }
}
