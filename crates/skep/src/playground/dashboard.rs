//! The dashboard of the playground's swarm, for the user who started it.

use std::path::PathBuf;

use anyhow::{Context as _, Result, anyhow};
use skep_client::{Client, Endpoint};
use skep_dashboard::LocalDashboard;
use skep_lab::Host;
use tokio::runtime::Runtime;

/// The page, and what it runs on.
pub(super) struct Page {
    runtime: Runtime,
    page: LocalDashboard,
}

impl Page {
    /// A page that asks `host`.
    pub(super) fn open(host: &Host) -> Result<Self> {
        let runtime = tokio::runtime::Builder::new_multi_thread()
            .worker_threads(1)
            .enable_all()
            .build()?;
        let endpoint = Endpoint::parse(&host.docker_host(), None);
        let endpoint = endpoint.map_err(|error| anyhow!("{error}"))?;
        let client = Client::new(Ok(endpoint), None, Vec::new());
        let page = LocalDashboard::bind(client, PathBuf::from("/nonexistent"), 0);
        let page = runtime.block_on(page).context("open the dashboard")?;
        Ok(Self { runtime, page })
    }

    pub(super) fn link(&self) -> String {
        self.page.link()
    }

    /// Serves it until this process ends.
    pub(super) fn serve(&self) {
        self.runtime.block_on(self.page.serve());
    }
}
