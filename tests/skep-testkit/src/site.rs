//! A cluster whose hosts pull from a registry in the lab, which already holds one image.

use std::path::PathBuf;

use anyhow::{Result, bail};
use skep_lab::{Cluster, ClusterBuilder, Host, Output};

use crate::dockerd::DockerdHost as _;
use crate::images;
use crate::registry::Registry;

/// A cluster, and a registry in an external client's namespace.
#[derive(Debug)]
pub struct Site {
    pub cluster: Cluster,
    /// A namespace on the hosts' network, without a daemon.
    pub client: PathBuf,
    /// The reference of the image in the registry.
    pub image: String,
    /// Stops on drop.
    pub registry: Registry,
}

/// Extensions of [`ClusterBuilder`] for tests.
pub trait TestCluster {
    /// Debian's dockerd on every host instead of skep, for comparison.
    fn dockerd(self) -> Self;
    /// Starts the cluster, with an nginx image in the registry. nginx listens on port 80.
    fn with_nginx(self, program: impl Into<PathBuf>) -> Result<Site>;
    /// Starts the cluster, with a busybox image in the registry.
    fn with_busybox(self, program: impl Into<PathBuf>) -> Result<Site>;
}

impl TestCluster for ClusterBuilder {
    fn dockerd(self) -> Self {
        self.started_by(|host, flags| host.start_dockerd(flags))
    }

    fn with_nginx(self, program: impl Into<PathBuf>) -> Result<Site> {
        let change = ["-c", "CMD [\"nginx\"]"];
        Site::start(self, program, "nginx:1", &change, &images::nginx()?)
    }

    fn with_busybox(self, program: impl Into<PathBuf>) -> Result<Site> {
        Site::start(self, program, "busybox:1", &[], &images::busybox()?)
    }
}

impl Site {
    fn start(
        builder: ClusterBuilder,
        program: impl Into<PathBuf>,
        name: &str,
        changes: &[&str],
        archive: &[u8],
    ) -> Result<Site> {
        let cluster = builder
            .daemon_flag("--insecure-registry")
            .daemon_flag("198.18.0.0/24")
            .start(program)?;
        let (client, address) = cluster.make_client()?;
        let registry = Registry::start(&client, &address.to_string(), cluster.dir())?;
        let image = format!("{}/{name}", registry.name);
        let import = [&["import"], changes, &["-", &image]].concat();
        let done = |output: Output| match output.code {
            0 => Ok(()),
            _ => bail!("{image}: {}", output.stderr),
        };
        let manager: &Host = &cluster.hosts[0];
        done(manager.docker_with_input(&import, archive))?;
        done(manager.docker(&["push", &image]))?;
        Ok(Site {
            cluster,
            client,
            image,
            registry,
        })
    }
}
