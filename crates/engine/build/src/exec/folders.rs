//! Directories provided by the client.

use std::sync::atomic::Ordering;
use std::time::{Duration, SystemTime};

use tokio::time::timeout;

use super::fetch::unpack_address;
use super::{Execution, Tree};
use crate::BuildError;
use crate::client::FolderRequest;
use crate::client_files::ignore_patterns;
use crate::plan::NodeId;
use crate::report::StepReport;

/// How often the transferred bytes are reported.
const REPORT_INTERVAL: Duration = Duration::from_millis(200);

impl Execution {
    /// The build context, or a named one.
    pub(super) async fn folder(
        &self,
        id: NodeId,
        name: &str,
        report: &StepReport,
    ) -> Result<Tree, BuildError> {
        let address = match name {
            "context" => self.options.context.as_str(),
            name => self.options.contexts.get(name).map_or("", String::as_str),
        };
        let folder = match address.strip_prefix("local:") {
            Some(local) => local,
            // A session of the client's, or nothing at all.
            None if address.is_empty() || address.starts_with("http://buildkit-session/") => name,
            None => return unpack_address(self, address).await,
        };
        if let Some(root) = self.client.sent_folder(folder) {
            return Ok(Tree::of_folder(root, self.client.clone()));
        }
        let lease = self
            .cache
            .folder(&format!("{}\0{folder}", self.folder_key))?;
        let paths = self.graph.paths_of(id);
        let ignored = match name {
            "context" => self.ignored.clone(),
            _ => ignore_patterns(&self.cache, &*self.client, folder).await?,
        };
        let request = FolderRequest {
            name: folder.to_owned(),
            include: paths.clone(),
            exclude: ignored,
            follow: paths,
            ..FolderRequest::default()
        };
        let started = SystemTime::now();
        let report_bytes = |is_done: bool| {
            let bytes = request.received.load(Ordering::Relaxed);
            report.amount("transferring context:", (bytes, 0), started, is_done);
        };
        let mut syncing = self.client.sync_folder(&request, lease.path());
        let synced = loop {
            match timeout(REPORT_INTERVAL, &mut syncing).await {
                Ok(synced) => break synced,
                Err(_) => report_bytes(false),
            }
        };
        drop(syncing);
        synced.map_err(BuildError::client(format!("failed to load {folder}")))?;
        report_bytes(true);
        Ok(Tree::of_folder(lease.path().to_owned(), lease))
    }
}
