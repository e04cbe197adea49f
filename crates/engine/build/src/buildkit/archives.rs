//! Context archives that clients upload in a request separate from the build's, as the Docker CLI did before
//! buildx.

use std::collections::HashMap;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::io::AsyncRead;
use tokio::sync::watch;
use tonic::Status;

use super::BuildKit;
use crate::BuildError;
use crate::context::{ContextFolder, unpack_archive};

/// What such a build has in the place of a context's address.
pub const UPLOAD_REQUEST: &str = "upload-request";

/// How long an archive waits for its build.
const BUILD_TIMEOUT: Duration = Duration::from_secs(60);
/// How long a build waits for its archive, which may be large.
const ARCHIVE_TIMEOUT: Duration = Duration::from_secs(3600);

/// Archives that are unpacked, by the ids of their builds.
#[derive(Debug, Default)]
pub(super) struct Archives {
    ready: Mutex<HashMap<String, ContextFolder>>,
    changed: watch::Sender<()>,
}

impl Archives {
    fn find(&self, id: &str) -> Option<ContextFolder> {
        self.ready.lock().remove(id)
    }

    /// The archive of a build, when it is there.
    pub async fn take(&self, id: &str) -> Result<ContextFolder, Status> {
        let mut changed = self.changed.subscribe();
        let found = async {
            loop {
                if let Some(context) = self.find(id) {
                    self.changed.send_replace(());
                    return Some(context);
                }
                changed.changed().await.ok()?;
            }
        };
        let found = tokio::time::timeout(ARCHIVE_TIMEOUT, found)
            .await
            .ok()
            .flatten();
        found.ok_or_else(|| Status::unavailable("the build context was not received"))
    }

    /// Keeps an archive until its build takes it.
    async fn offer(&self, id: &str, context: ContextFolder) {
        let mut changed = self.changed.subscribe();
        self.ready.lock().insert(id.to_owned(), context);
        self.changed.send_replace(());
        let taken = async {
            while self.ready.lock().contains_key(id) && changed.changed().await.is_ok() {}
        };
        if tokio::time::timeout(BUILD_TIMEOUT, taken).await.is_err() {
            self.find(id);
        }
    }
}

impl BuildKit {
    /// Takes the archive of the build `id`, and ends when the build has it.
    pub async fn upload(
        &self,
        id: &str,
        archive: impl AsyncRead + Send + Unpin + 'static,
    ) -> Result<(), BuildError> {
        let context = unpack_archive(archive, self.uploads()).await?;
        self.inner.archives.offer(id, context).await;
        Ok(())
    }
}
