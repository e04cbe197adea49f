//! Marks the images that were built or fetched for tasks, and removes those that the leader does not need.
//!
//! A mark is saved with the next change of the names. Its removal is saved at once.

use std::collections::BTreeMap;
use std::time::Instant;

use skep_objects::reference::Reference;

use super::ImageError;
use super::blobs::digest_of;
use super::built::BuiltImage;
use super::gc_mark::{GcMark, GcState};
use super::index::Index;
use super::pins::ImageHold;
use super::store::Images;

impl Images {
    /// Holds an image that is about to be stored, and marks it unless the user has it already.
    pub(super) fn hold_marked(&self, id: &str, state: Option<GcState>) -> ImageHold {
        let hold = self.hold_ahead(id);
        let Some(state) = state else {
            return hold;
        };
        let mut index = self.index();
        let mut marks = std::mem::take(&mut index.names.gc_marks);
        marks.retain(|id, _| index.records.contains_key(id) || self.is_held(&index, id));
        if !index.records.contains_key(id) {
            marks.insert(id.to_owned(), GcMark::new(state));
        } else if let Some(mark) = marks.get_mut(id) {
            let returns =
                state == GcState::Built && mark.state == GcState::Deployed && !has_tag(&index, id);
            mark.advance(if returns { GcState::Rebuilt } else { state });
        }
        index.names.gc_marks = marks;
        hold
    }

    /// To be held over [`Images::keep_built`], for an image that then gets [`Images::tag_built`].
    pub fn mark_built(&self, built: &BuiltImage) -> ImageHold {
        self.hold_marked(&digest_of(&built.config), Some(GcState::Built))
    }

    /// Notes that a deployment has built this tag, so that the image is collected even if it is never submitted.
    pub fn mark_requested(&self, name: &Reference) {
        let mut index = self.index();
        if let Some(id) = index.names.get(name).map(str::to_owned)
            && let Some(mark) = index.names.gc_marks.get_mut(&id)
        {
            mark.advance(GcState::Requested);
        }
    }

    /// Makes an image the user's.
    pub fn unmark(&self, id: &str) -> Result<(), ImageError> {
        self.index().rename(|names| {
            names.gc_marks.remove(id);
        })
    }

    /// The images to ask the leader about, by id, with all that a spec may call them. Blocks.
    pub fn gc_candidates(&self) -> BTreeMap<String, Vec<String>> {
        let ids: Vec<String> = self.index().names.gc_marks.keys().cloned().collect();
        let candidates = ids.into_iter().filter_map(|id| {
            let mut names = self.names_of(&id);
            let mut index = self.index();
            let first = &index.records.get(&id)?.first_manifest;
            names.extend(first.iter().map(|it| it.digest.clone()));
            names.push(id.clone());
            let stays = self.is_needed_here(&index, &id);
            let mark = index.names.gc_marks.get_mut(&id)?;
            mark.unneeded_since.take_if(|_| stays);
            (!stays || mark.state < GcState::Deployed).then_some((id, names))
        });
        candidates.collect()
    }

    /// Notes that the leader needs a candidate.
    pub fn mark_deployed(&self, id: &str) {
        if let Some(mark) = self.index().names.gc_marks.get_mut(id) {
            mark.advance(GcState::Deployed);
        }
    }

    /// Removes a candidate that the leader does not need, if it is due. Blocks.
    pub fn collect_unneeded(&self, id: &str, is_replaced: bool) -> Result<(), ImageError> {
        let mut index = self.index();
        let stays = self.is_needed_here(&index, id);
        let mark = index.names.gc_marks.get_mut(id);
        if stays || !mark.is_some_and(|it| it.note_unneeded(is_replaced, Instant::now())) {
            return Ok(());
        }
        if !index.names.is_nameless(id) {
            index.rename(|names| names.digests.retain(|_, target| target != id))?;
        }
        drop(index);
        let bytes = self.delete(id, false, &mut Vec::new())?;
        tracing::info!(image.id = %id, bytes, "unneeded image removed");
        Ok(())
    }

    fn is_needed_here(&self, index: &Index, id: &str) -> bool {
        has_tag(index, id) || index.children(id).next().is_some() || self.is_used(index, id)
    }
}

fn has_tag(index: &Index, id: &str) -> bool {
    index.names.tags.values().any(|target| target == id)
}
