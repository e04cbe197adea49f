//! Registers the features.

use std::sync::Arc;

use futures::FutureExt as _;
use skep_api::{Feature, Setup};
use skep_monitoring::Monitor;
use skep_node::{Features, StartNodeService};
use skep_supervisor::supervise;
use tokio_util::sync::CancellationToken;

use super::program::OwnProgram;
use crate::http::{Api, server};
use crate::observe::Facts;
use crate::settings::config::Config;

/// The features with routes. They check a spec in this order. Images come late, because resolving one may copy it.
/// Only the comparison of a deployer's spec follows.
pub const ALL: &[&dyn Feature] = &[
    &skep_local_data_leader::LocalDataFeature,
    &skep_jobs::JobsFeature,
    &skep_history::HistoryFeature,
    &skep_monitoring::MonitoringFeature,
    &skep_encryption_leader::EncryptionFeature,
    &skep_proxy_leader::ProxyFeature,
    &skep_replication_leader::ReplicationFeature,
    &skep_releases::ReleasesFeature,
    &skep_automation::AutomationFeature,
    &skep_upgrade::UpgradeFeature,
    &skep_backup::api::BackupFeature,
    &skep_csi_leader::CsiFeature,
    &skep_distribution::ImagesFeature,
    &skep_releases::DeployerFeature,
];

/// Lets the dashboards of this process authorise and audit the features' routes.
pub fn declare_routes() {
    let routes = ALL.iter().flat_map(|it| it.routes());
    skep_dashboard::set_feature_routes(routes.map(|it| it.policy));
}

/// Registers [`ALL`], and the other services of the leader.
pub fn register(facts: &Arc<Facts>) -> (Setup, Arc<OwnProgram>) {
    let program = Arc::new(OwnProgram {
        facts: facts.clone(),
        api: Default::default(),
    });
    let config = facts.config();
    let (root, proxies) = (
        config.engine.data_root.clone(),
        config.engine.registries.proxies.clone(),
    );
    let mut setup = Setup::new(root, facts.supervisor.clone(), program.clone());
    ALL.iter().for_each(|it| it.register(&mut setup));
    let rule = proxies
        .rule()
        .map_err(|_| "the daemon's proxy URL is invalid".to_owned());
    setup.add_leader(skep_proxy_leader::ProxyLeader::new(rule));
    setup.add_leader(skep_automation::GitStacks::new(&setup, proxies.clone()));
    setup.add_leader(skep_alerts::Alerts(Box::new(move || proxies.rule())));
    setup.add_leader(super::dashboard_users::DashboardUsers);
    setup.add_leader(skep_backup_leader::VolumeBackups::default());
    setup.add_leader(skep_backup_leader::SwarmBackups(program.clone()));
    (setup, program)
}

/// The services that run on the leader, and those that run on every node of a swarm.
pub fn in_swarm(setup: &Setup, config: &Config) -> Features {
    let domain = config
        .dashboard
        .as_ref()
        .and_then(|it| it.domain.as_deref());
    let dashboard = domain.map(|it| (it, super::dashboard::PROXY_BACKEND));
    let mut on_nodes: Vec<(_, StartNodeService)> = vec![
        // First, because the others must know whether to connect through the tunnel.
        ("encryption", Arc::new(skep_encryption_node::start)),
        ("volume replication", Arc::new(skep_replication_node::start)),
        ("local volumes", Arc::new(skep_local_data_node::start)),
        ("reverse proxy", skep_proxy_node::service(dashboard)),
        ("image exchange", Arc::new(skep_images_node::start)),
    ];
    on_nodes.extend(
        setup
            .state::<Monitor>()
            .map(|monitor| ("monitoring", monitor.node_service())),
    );
    Features::new(setup.supervisor.clone(), setup.leader.clone(), on_nodes)
}

/// Starts the services that live as long as the daemon. The result ends after `stop`, when backups have run their hooks
/// and the graphs are saved.
pub fn spawn(api: &Arc<Api>, stop: &CancellationToken) -> tokio::task::JoinHandle<()> {
    let (own, stop_images) = (api.clone(), stop.clone());
    skep_async::spawn(stop.clone().run_until_cancelled_owned(async move {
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
    let backups = api.backups.spawn(stop.clone());
    let monitoring = skep_async::spawn(monitor(api.clone(), stop.clone()));
    skep_async::spawn(async move {
        let _ = tokio::join!(backups, monitoring);
    })
}

/// Keeps the logs of tasks, and records what the host and its containers use.
async fn monitor(api: Arc<Api>, stop: CancellationToken) {
    let Ok(monitor) = api.state::<Monitor>() else {
        return;
    };
    let status = api.facts.supervisor.register("kept logs");
    let keep_logs = supervise(&status, &stop, || monitor.logs.clone().run(&status));
    let graphs = api.facts.supervisor.register("graphs");
    let record = api
        .usage_history
        .record(&api.engine, &monitor.readings, &graphs, &stop);
    tokio::join!(stop.run_until_cancelled(keep_logs), record);
}

#[cfg(test)]
mod tests {
    use skep_api::Role::{Admin, Operator, Viewer};
    use skep_objects::api::route::{AuditInput, RoutePolicy};

    fn policies() -> impl Iterator<Item = RoutePolicy> {
        super::ALL
            .iter()
            .flat_map(|it| it.routes())
            .map(|it| it.policy)
    }

    #[test]
    fn viewers_only_read_and_every_change_is_audited() {
        for RoutePolicy {
            name, role, audit, ..
        } in policies()
        {
            let expected = match Vec::from_iter(name.split([' ', '/']))[..] {
                [_, "system" | "swarm" | "csi" | "v2", ..] => Admin,
                // It changes nothing, and is a POST only because it has a body.
                ["POST", "services", "data-labels"] => Viewer,
                // A stack file may have the content of secrets.
                ["GET", "stacks", _, "source"] => Operator,
                ["GET", kind, ..] if !matches!(kind, "distribution" | "backups") => Viewer,
                _ => Operator,
            };
            let changes =
                expected != Viewer && !name.starts_with("GET ") && !name.ends_with("/heartbeat");
            assert_eq!((role, audit.is_some()), (expected, changes), "{name}");
        }
    }

    #[test]
    fn requests_are_described_in_plain_words() {
        let input = AuditInput {
            request: "PUT v2/a",
            name: "site",
            query: &[("digest".into(), "4c".into())],
            body: &serde_json::json!({"Node": "b", "NoCopy": true, "Data": "key"}),
        };
        for (verb, expected) in [
            (
                "/move",
                "moved the service site to the node b, without its data",
            ),
            ("v2/**", "requested PUT v2/a"),
            ("*/backup", "backed up the volume site"),
            ("*/restore", "restored the volume site"),
            ("/import", "imported certificates"),
            ("/run", "ran a one-off task of the service site"),
            ("/install", "started an upgrade to the program 4c"),
        ] {
            let policy = policies().find(|it| it.name.ends_with(verb)).unwrap();
            assert_eq!(policy.audit.unwrap()(&input), expected);
        }
    }
}
