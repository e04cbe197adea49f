//! Gives images their names: `docker tag`.

use skep_objects::reference::Reference;

use super::ImageError;
use super::find::find;
use super::index::{Index, Record};
use super::store::{Images, now};

impl Images {
    /// Puts a tag on an image, taking it from another if need be.
    pub fn tag(&self, source: &str, target: &Reference) -> Result<(), ImageError> {
        let target = target.clone().or_latest();
        if target.digest().is_some() {
            return Err(ImageError::invalid(
                "tag",
                "refusing to create a tag with a digest reference",
            ));
        }
        let id = self.tag_id(source, &target)?;
        self.emit("tag", &id, &target.familiar(), self.labels_of(&id));
        Ok(())
    }

    fn tag_id(&self, source: &str, target: &Reference) -> Result<String, ImageError> {
        let mut index = self.index();
        let id = find(&index, source)?.id;
        set_tag(&mut index, target, &id)?;
        Ok(id)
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
pub(super) fn set_tag(index: &mut Index, target: &Reference, id: &str) -> Result<(), ImageError> {
    check_tag(target)?;
    let record = index.records.get(id).cloned();
    let record = record.ok_or_else(|| ImageError::NotFound(id.to_owned()))?;
    index.put(Record {
        last_tagged: Some(now()),
        ..record
    })?;
    index.rename(|names| {
        names.set_tag(target.to_string(), id, true);
    })
}
