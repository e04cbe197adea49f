//! Gives images their names: `docker tag`.

use skep_objects::reference::Reference;

use super::ImageError;
use super::find::find;
use super::index::{Index, Record};
use super::store::{Images, now};

impl Images {
    /// Puts a tag on an image, taking it from another if need be.
    pub fn tag(&self, source: &str, target: &Reference) -> Result<(), ImageError> {
        self.tag_as(source, target, true)
    }

    /// The same for a build's own tag, which protects the image from garbage collection only until it moves on.
    pub fn tag_built(&self, id: &str, target: &Reference) -> Result<(), ImageError> {
        self.tag_as(id, target, false)
    }

    fn tag_as(&self, source: &str, target: &Reference, is_by_user: bool) -> Result<(), ImageError> {
        let target = target.clone().or_latest();
        if target.digest().is_some() {
            return Err(ImageError::invalid(
                "tag",
                "refusing to create a tag with a digest reference",
            ));
        }
        let mut index = self.index();
        let id = find(&index, source)?.id;
        set_tag(&mut index, &target, &id, is_by_user)?;
        drop(index);
        self.emit("tag", &id, &target.familiar(), self.labels_of(&id));
        Ok(())
    }
}

/// Refuses a tag that reads as an id: `sha256:x` would be either.
pub fn check_tag(tag: &Reference) -> Result<(), ImageError> {
    match tag.familiar_name() == "sha256" {
        true => Err(ImageError::AmbiguousTag),
        false => Ok(()),
    }
}

/// Puts a tag on an image and notes when.
pub(super) fn set_tag(
    index: &mut Index,
    target: &Reference,
    id: &str,
    is_by_user: bool,
) -> Result<(), ImageError> {
    check_tag(target)?;
    let record = index.records.get(id).cloned();
    let record = record.ok_or_else(|| ImageError::NotFound(id.to_owned()))?;
    index.put(Record {
        last_tagged: Some(now()),
        ..record
    })?;
    index.rename(|names| {
        if is_by_user {
            names.gc_marks.remove(id);
        }
        names.set_tag(target.to_string(), id, true);
    })
}
