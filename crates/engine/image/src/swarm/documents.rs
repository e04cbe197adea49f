//! Manifests, indexes and configurations that are being downloaded. Another node that wants one waits for it instead
//! of asking the registry too, where each counts as a pull.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;

use crate::pins::ContentPins;
use crate::{ImageError, Images};

/// How long others wait for a document. The registry may be slow, but then they are no worse off by themselves.
const ARRIVAL_TIMEOUT: Duration = Duration::from_secs(10);

/// The readers' side of a document on its way: they wait until it is here.
#[derive(Debug, Clone)]
pub(crate) struct ArrivingDocument {
    is_here: watch::Receiver<bool>,
    /// The image that it belongs to, if this host has credentials for that.
    pub restricted_to: Option<Arc<str>>,
}

/// A document that a pull is about to get. Others can read it from when it is here until this is dropped; then its
/// image is here, or will not be.
pub(crate) struct ExpectedDocument {
    images: Images,
    digest: String,
    is_here: watch::Sender<bool>,
    _pin: ContentPins,
}

impl Images {
    /// Says that a document will be here soon. Of two pulls, others wait for the later one.
    pub(crate) fn expect_document(
        &self,
        digest: &str,
        restricted_to: Option<Arc<str>>,
    ) -> ExpectedDocument {
        let (sender, is_here) = watch::channel(false);
        let arriving = ArrivingDocument {
            is_here,
            restricted_to,
        };
        let mut documents = self.0.documents.lock();
        documents.insert(digest.to_owned(), arriving);
        ExpectedDocument {
            images: self.clone(),
            digest: digest.to_owned(),
            is_here: sender,
            _pin: self.pin([digest.to_owned()]),
        }
    }

    pub(crate) fn arriving_document(&self, digest: &str) -> Option<ArrivingDocument> {
        self.0.documents.lock().get(digest).cloned()
    }

    /// Waits for a document that is on its way here. Returns at once for all else.
    pub async fn arrived(&self, digest: &str) {
        if let Some(mut document) = self.arriving_document(digest) {
            let here = document.is_here.wait_for(|is_here| *is_here);
            let _ = tokio::time::timeout(ARRIVAL_TIMEOUT, here).await;
        }
    }
}

impl ExpectedDocument {
    /// Keeps the document, which was verified. Whether everybody may have it is known only when it comes.
    pub async fn put(
        &self,
        content: &[u8],
        restricted_to: Option<Arc<str>>,
    ) -> Result<(), ImageError> {
        let content = content.to_vec();
        let kept = self
            .images
            .on_disk(move |images| images.0.blobs.put(&content));
        kept.await?;
        if restricted_to.is_some()
            && let Some(arriving) = self.images.0.documents.lock().get_mut(&self.digest)
        {
            arriving.restricted_to = restricted_to;
        }
        self.is_here.send_replace(true);
        Ok(())
    }
}

impl Drop for ExpectedDocument {
    fn drop(&mut self) {
        let mut documents = self.images.0.documents.lock();
        let is_own = |document: &ArrivingDocument| {
            let other = self.is_here.subscribe();
            document.is_here.same_channel(&other)
        };
        if documents.get(&self.digest).is_some_and(is_own) {
            documents.remove(&self.digest);
        }
    }
}
