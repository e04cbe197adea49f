//! Migrates images from both of Docker's stores by hard-linking them into skep's.
//!
//! This does not use the journal: it only adds to skep's store and skips what is already there, so it can be
//! interrupted and repeated at any time. A rollback removes the images.

mod classic;
mod containerd;
mod export;
mod found;
mod one_mount;
mod rollback;
mod source;
mod survey;
pub(crate) mod task_images;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::path::Path;
use std::time::{Duration, Instant};

use skep_image::{Adoption, ImageHold, RegistryConfig};
use skep_objects::reference::Reference;

use crate::error::Result;
use crate::finding::Finding;
use crate::host::Host;
use crate::journal::Step;
use crate::meter::Meter;
use crate::part::Part;
pub(crate) use containerd::ContainerdStore;
use one_mount::OneMount;
use source::Source;

/// How often imported images are synced. At most this much work is repeated after a crash.
const SYNC_INTERVAL: Duration = Duration::from_secs(5);

/// Receives the copy progress.
type Report = dyn FnMut(&str);

/// The images of a host as a part of its migration.
#[derive(Default)]
pub struct Images {
    report: Option<Box<Report>>,
    /// Tags that this migration added. Those that Docker has removed since are removed again.
    names: BTreeSet<Reference>,
    /// For a rollback: the containers that dockerd has to create.
    pub(crate) users: Vec<serde_json::Value>,
    /// For a rollback: containers of tasks, whose images dockerd has to find by their digests.
    pub(crate) tasks: Vec<serde_json::Value>,
    /// dockerd's image ids for the containers whose name for it would lead to another image.
    pub(crate) by_id: BTreeMap<String, String>,
}

impl fmt::Debug for Images {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Images").finish_non_exhaustive()
    }
}

impl Images {
    /// Reports progress if data has to be copied.
    pub fn reporting(report: impl FnMut(&str) + 'static) -> Self {
        Self {
            report: Some(Box::new(report)),
            ..Self::default()
        }
    }

    /// Imports the images that skep does not have yet.
    fn take(&mut self, host: &Host) -> Result<()> {
        let shown = OneMount::of(source::root(host), &host.skep);
        let shown = shown.as_ref().map(|both| (&*both.from, &*both.to));
        let (from, to) = shown.unwrap_or((source::root(host), &host.skep));
        let store = open(to)?;
        rollback::note_own(host, &store)?;
        let mut adoption = Adoption::new(&store);
        let found = source::read(host, from)?;
        let total = survey::copied_bytes(from, to, &found.source)?;
        let report = self.report.as_deref_mut();
        let mut meter = Meter::new(
            "images",
            total,
            report.map(|report| report as &mut dyn FnMut(&str)),
        );
        let mut names = BTreeSet::new();
        let mut settled = Instant::now();
        let mut on_copied = |bytes| meter.add(bytes);
        match &found.source {
            Source::Folders(images) => {
                for image in images {
                    match image.take(&mut adoption, &mut on_copied) {
                        // It was removed meanwhile.
                        Err(error) if error.is_missing() => continue,
                        done => done?,
                    }
                    names.extend(image.names.iter().cloned());
                    if settled.elapsed() > SYNC_INTERVAL {
                        adoption.settle()?;
                        settled = Instant::now();
                    }
                }
            }
            Source::Exported { images, .. } => {
                for image in images {
                    image.take(host, &store, &mut adoption, &mut on_copied)?;
                    names.extend(image.names.iter().cloned());
                    adoption.settle()?;
                }
            }
        }
        adoption.settle()?;
        // An image that is still wanted only loses its tags: a container may use it.
        let wanted = found.source.ids().filter_map(|id| store.hold(id).ok());
        let _wanted: Vec<ImageHold> = wanted.collect();
        for gone in self.names.difference(&names) {
            // It may have been removed with another tag.
            let _ = store.remove(&gone.familiar(), true);
        }
        self.names = names;
        Ok(())
    }
}

pub(crate) fn migrated_ids(host: &Host) -> Result<BTreeSet<String>> {
    let found = source::read(host, source::root(host))?;
    Ok(found.source.ids().map(str::to_owned).collect())
}

/// The store in skep's data root. No daemon may have it open.
fn open(root: &Path) -> Result<skep_image::Images> {
    let root = root.join("image");
    Ok(skep_image::Images::open(&root, RegistryConfig::default())?)
}

impl Part for Images {
    fn survey(&mut self, host: &Host) -> Result<Vec<Finding>> {
        survey::findings(host)
    }

    fn before_stop(&mut self, host: &Host) -> Result<Vec<Step>> {
        self.take(host)?;
        Ok(Vec::new())
    }

    /// Imports the changes made since. Images that dockerd has to export were imported earlier.
    fn after_stop(&mut self, host: &Host) -> Result<Vec<Step>> {
        if source::foreign_form(host).is_none() {
            self.take(host)?;
        }
        Ok(Vec::new())
    }

    fn before_return(&mut self, host: &Host) -> Result<Vec<Step>> {
        Ok(Vec::from_iter(task_images::name_in_classic_store(
            host,
            &self.tasks,
        )?))
    }

    /// Sends images added since the migration to dockerd, and removes from skep those that dockerd has.
    fn after_return(&mut self, host: &Host) -> Result<Vec<Finding>> {
        let store = open(&host.skep)?;
        let users = [&self.tasks[..], &self.users].concat();
        let (findings, by_id) = rollback::give_back(host, &store, &users)?;
        self.by_id = by_id;
        Ok(findings)
    }
}
