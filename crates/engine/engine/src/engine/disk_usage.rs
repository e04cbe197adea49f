//! Measures what uses the disk.

use super::Engine;
use crate::background::blocking;
use crate::error::Result;
use crate::interface::ListOptions;
use crate::volume::bytes_below;

/// Directories of the data root that count as a whole.
const STORES: [(&str, &str); 3] = [
    ("image", "the image store"),
    ("build", "the build cache"),
    ("swarm", "the swarm's state"),
];

impl Engine {
    /// Bytes of all log files of a container.
    pub async fn log_bytes(&self, reference: &str) -> Result<u64> {
        let container = self.containers.find(reference)?;
        container.log_bytes().await
    }

    /// The size in bytes and a description of the largest log, writable layer, volume or store. It reads all their
    /// directories, which may take minutes.
    pub async fn largest_disk_user(&self) -> Result<(u64, String)> {
        let root = self.config.data_root.clone();
        let stores =
            move || STORES.map(|(dir, name)| (bytes_below(&root.join(dir)), name.to_owned()));
        let mut users = Vec::from(blocking(stores).await?);
        let all = ListOptions {
            all: true,
            size: true,
            ..ListOptions::default()
        };
        for row in self.list(&all).await? {
            let name = row.names.first().unwrap_or(&row.id).trim_start_matches('/');
            let log = self.log_bytes(&row.id).await.unwrap_or(0);
            users.push((log, format!("the log of container {name}")));
            let layer = u64::try_from(row.size_rw).unwrap_or(0);
            users.push((layer, format!("the writable layer of container {name}")));
        }
        for volume in self.volumes.usage().await? {
            let size = volume.usage_data.map_or(0, |usage| usage.size);
            let bytes = u64::try_from(size).unwrap_or(0);
            users.push((bytes, format!("volume {}", volume.name)));
        }
        Ok(users.into_iter().max().unwrap_or_default())
    }
}
