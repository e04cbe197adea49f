//! Blobs that are being downloaded: concurrent readers get each part as soon as it arrives.

use std::collections::BTreeMap;
use std::fs::File;
use std::sync::{Arc, MutexGuard};

use super::store::Images;
use crate::growing_file::{GrowingFile, GrowthSender, growing_file};

/// The readers' side of a download.
#[derive(Debug, Clone)]
pub(crate) struct ArrivingBlob {
    pub file: GrowingFile,
    /// How long it will be, as its manifest says.
    pub bytes: u64,
    /// The image that it belongs to, if this host has credentials for that.
    pub restricted_to: Option<Arc<str>>,
}

/// The writer's side; there is one for each blob. When it is dropped, readers that have not read everything yet get an
/// error.
pub(crate) struct Arrival {
    images: Images,
    digest: String,
    bytes: u64,
    restricted_to: Option<Arc<str>>,
    sender: Option<GrowthSender>,
}

impl Images {
    /// Lets others read a blob that is about to come. Until there is a file they wait.
    pub(crate) fn expect_arrival(
        &self,
        digest: &str,
        bytes: u64,
        restricted_to: Option<Arc<str>>,
    ) -> Arrival {
        let mut arrival = Arrival {
            images: self.clone(),
            digest: digest.to_owned(),
            bytes,
            restricted_to,
            sender: None,
        };
        arrival.reset();
        arrival
    }

    pub(crate) fn arriving(&self, digest: &str) -> Option<ArrivingBlob> {
        self.arrivals().get(digest).cloned()
    }

    fn arrivals(&self) -> MutexGuard<'_, BTreeMap<String, ArrivingBlob>> {
        self.0
            .arrivals
            .lock()
            .unwrap_or_else(|poisoned| poisoned.into_inner())
    }
}

impl Arrival {
    /// So many bytes are in the file.
    pub fn grow_to(&self, bytes: u64) {
        if let Some(sender) = &self.sender {
            sender.grow_to(bytes);
        }
    }

    /// Sets the file that the download is written to, and how many bytes it already has.
    pub fn go_on(&self, file: File, bytes: u64) {
        if let Some(sender) = &self.sender {
            sender.begin(file);
            sender.grow_to(bytes);
        }
    }

    /// Starts over. A reader of the earlier content gets an error.
    pub fn restart(&mut self, file: File) {
        self.reset();
        self.go_on(file, 0);
    }

    fn reset(&mut self) {
        let (sender, growing) = growing_file();
        let blob = ArrivingBlob {
            file: growing,
            bytes: self.bytes,
            restricted_to: self.restricted_to.clone(),
        };
        self.images.arrivals().insert(self.digest.clone(), blob);
        if let Some(old) = self.sender.replace(sender) {
            old.grow_to(0);
        }
    }

    /// All is there, and verified. It can be read here until this is dropped.
    pub fn finish(&mut self) {
        if let Some(sender) = self.sender.take() {
            sender.finish();
        }
    }
}

impl Drop for Arrival {
    fn drop(&mut self) {
        self.images.arrivals().remove(&self.digest);
    }
}
