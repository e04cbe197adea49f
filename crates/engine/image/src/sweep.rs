//! Removes blobs and layers that no image refers to.

use std::sync::atomic::Ordering;

use super::ImageError;
use super::index::Record;
use super::layers::{Layers, RemovedLayer};
use super::remove::RemovalStep;
use super::store::Images;

impl Images {
    /// Removes an image and then its parents, as long as they are untagged and unused. Returns the bytes
    /// freed.
    pub(super) fn delete(
        &self,
        id: &str,
        with_parents: bool,
        removed: &mut Vec<RemovalStep>,
    ) -> Result<u64, ImageError> {
        let (mut freed_bytes, mut next) = (0, Some(id.to_owned()));
        while let Some(id) = next {
            let (bytes, parent) = self.delete_one(&id, removed)?;
            freed_bytes += bytes;
            next = parent.filter(|_| with_parents);
        }
        Ok(freed_bytes)
    }

    /// Removes an image's record, then the content that only this image used; gives what it was made from. An
    /// image stays that has a name, or that a container or another image needs by now.
    fn delete_one(
        &self,
        id: &str,
        removed: &mut Vec<RemovalStep>,
    ) -> Result<(u64, Option<String>), ImageError> {
        let labels = self.labels_of(id);
        let record = {
            let mut index = self.index();
            let is_needed = !index.names.is_nameless(id) || index.children(id).next().is_some();
            let record = index.records.get(id).cloned();
            let Some(record) = record.filter(|_| !is_needed && !self.is_used(&index, id)) else {
                return Ok((0, None));
            };
            index.remove(id)?;
            record
        };
        removed.push(RemovalStep::Deleted(id.to_owned()));
        let mut doomed = Vec::new();
        let collected = self.collect(&record, removed, &mut doomed);
        remove_all(doomed)?;
        let freed_bytes = collected?;
        self.emit("delete", id, id, labels);
        Ok((freed_bytes, record.parent))
    }

    fn collect(
        &self,
        record: &Record,
        removed: &mut Vec<RemovalStep>,
        doomed: &mut Vec<RemovedLayer>,
    ) -> Result<u64, ImageError> {
        // The lock is held during the whole removal, so that no operation starts to use the layer in
        // between.
        let index = self.index();
        let pins = self.pins();
        let (diffs, blobs) = index.in_use();
        let free = |digest: &String| {
            let unnamed = index.is_whole && !diffs.contains(digest) && !blobs.contains(digest);
            if unnamed && pins.contains_key(digest) {
                self.0.owes_sweep.store(true, Ordering::Relaxed);
                return false;
            }
            unnamed
        };
        let mut freed_bytes = 0;
        for layer in record.layers.iter().rev() {
            if free(&layer.diff_id) && self.0.layers.has(&layer.diff_id) {
                doomed.extend(self.0.layers.take_out(&layer.diff_id)?);
                freed_bytes += layer.size_bytes;
                removed.push(RemovalStep::Deleted(layer.diff_id.clone()));
            }
            if free(&layer.blob) {
                self.0.blobs.remove(&layer.blob)?;
            }
        }
        let statements = record.attestations.iter().map(|one| &one.statement);
        let documents = [record.manifest.clone(), record.config().to_owned()];
        let documents = documents.iter().chain(&record.documents);
        for blob in documents.chain(statements) {
            if free(blob) {
                self.0.blobs.remove(blob)?;
            }
        }
        Ok(freed_bytes)
    }

    /// Removes a blob that no record and no operation under way names.
    pub(super) fn remove_unnamed(&self, blob: &String) -> Result<(), ImageError> {
        let index = self.index();
        let pins = self.pins();
        let (_, used) = index.in_use();
        if used.contains(blob) {
            return Ok(());
        }
        if pins.contains_key(blob) {
            self.0.owes_sweep.store(true, Ordering::Relaxed);
            return Ok(());
        }
        self.0.blobs.remove(blob)
    }

    /// Removes blobs and layers that no record and no operation under way names: what a crash, or a
    /// failed pull, left.
    pub(super) fn sweep(&self) -> Result<(), ImageError> {
        let mut doomed = Vec::new();
        let swept = self.take_out_unnamed(&mut doomed);
        remove_all(doomed)?;
        swept
    }

    fn take_out_unnamed(&self, doomed: &mut Vec<RemovedLayer>) -> Result<(), ImageError> {
        let index = self.index();
        if !index.is_whole {
            return Ok(());
        }
        let pins = self.pins();
        let (diffs, blobs) = index.in_use();
        for blob in self.0.blobs.list()? {
            if !blobs.contains(&blob) && !pins.contains_key(&blob) {
                self.0.blobs.remove(&blob)?;
            }
        }
        for name in self.0.layers.list()? {
            let mut needed = diffs.iter().chain(pins.keys());
            if !needed.any(|diff_id| Layers::is_named(&name, diff_id)) {
                doomed.extend(self.0.layers.take_out(&name)?);
            }
        }
        Ok(())
    }
}

fn remove_all(doomed: Vec<RemovedLayer>) -> Result<(), ImageError> {
    doomed.into_iter().try_for_each(RemovedLayer::remove)
}
