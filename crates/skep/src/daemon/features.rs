//! Registers the features. This is the only place that lists them.

use std::sync::Arc;

use futures::FutureExt as _;
use skep_node::Features;
use skep_supervisor::supervise;
use tokio_util::sync::CancellationToken;

use crate::http::{Api, server};
use crate::observe::Facts;

/// The services that run on the leader, and those that run on every node of a swarm.
pub fn in_swarm(facts: &Facts, jobs: Arc<super::jobs::JobsDaemon>) -> Features {
    let proxies = facts.config().engine.registries.proxies.clone();
    Features::new(
        facts.supervisor.clone(),
        vec![
            Arc::new(skep_local_data_leader::LocalDataLeader::default()),
            Arc::new(skep_proxy_leader::ProxyLeader::default()),
            Arc::new(skep_replication_leader::ReplicationLeader::default()),
            Arc::new(skep_images_leader::ImagesLeader::default()),
            Arc::new(skep_csi_leader::CsiLeader),
            Arc::new(skep_jobs::Jobs(jobs.clone())),
            Arc::new(skep_alerts::Alerts(Box::new(move || proxies.rule()))),
            Arc::new(super::dashboard_users::DashboardUsers),
            Arc::new(skep_backup_leader::VolumeBackups::default()),
            Arc::new(skep_backup_leader::SwarmBackups(jobs)),
        ],
        vec![
            ("volume replication", skep_replication_node::start),
            ("local volumes", skep_local_data_node::start),
            ("reverse proxy", skep_proxy_node::start),
            ("image exchange", skep_images_node::start),
        ],
    )
}

/// Starts the services that live as long as the daemon. The result ends after `stop`, when backups have run their hooks.
pub fn spawn(api: &Arc<Api>, stop: &CancellationToken) -> tokio::task::JoinHandle<()> {
    let (own, stop_images) = (api.clone(), stop.clone());
    tokio::spawn(stop.clone().run_until_cancelled_owned(async move {
        let (client, status) = (
            server::client(&own),
            own.facts.supervisor.register("image replication"),
        );
        let run = || {
            skep_distribution::replicate_built_images(own.images(), &own.swarm, &client, &status)
                .map(Ok)
        };
        supervise(&status, &stop_images, run).await;
    }));
    api.backups.spawn(stop.clone())
}
