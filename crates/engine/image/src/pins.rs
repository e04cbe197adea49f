//! Protects images, and what operations under way need of them, from removal.

use std::collections::BTreeMap;
use std::sync::MutexGuard;
use std::sync::atomic::Ordering;

use super::ImageError;
use super::store::Images;

/// See [`Images::pin`].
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

    pub(super) fn held(&self) -> MutexGuard<'_, BTreeMap<String, usize>> {
        self.0
            .held
            .lock()
            .unwrap_or_else(|poisoned| poisoned.into_inner())
    }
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
