//! Waits until a task accepts connections, and until its open connections have closed.

use std::collections::BTreeSet;
use std::sync::atomic::Ordering;
use std::time::Duration;

use skep_engine::ContainerStatus as EngineStatus;
use skep_objects::swarmkit::{PortConfig, Task, port_config};
use skep_objects::task_state::LISTENER_TIMEOUT;

use super::{EngineController, has_ended};
use crate::drain::takes_traffic;
use crate::engine::removed_writers::written_sources;
use crate::engine::sockets::{self, Scope};

/// How long a task with published ports may take to listen. After that it counts as running in any
/// case.
const LISTEN_TIMEOUT: Duration = Duration::from_secs(2);

/// The kernel has no event for a new listener.
const LISTENER_POLL_PERIOD: Duration = Duration::from_millis(500);

/// How long open connections may delay the stop signal of a drained task.
const OPEN_CONNECTIONS_TIMEOUT: Duration = Duration::from_secs(1);

/// The same for requests through a reverse proxy, if the grace period is not shorter. That period follows in full, and
/// the managers start a replacement 50 s after it even if the task still runs.
const OPEN_REQUESTS_TIMEOUT: Duration = Duration::from_secs(30);

impl EngineController {
    /// Waits for a short time until the task listens on its published ports, if it has no health
    /// check. Earlier connections would be refused. A task without published ports but with a
    /// service address listens on a port that its image exposes.
    pub(super) async fn begin_listening(&self, status: &EngineStatus) {
        let ports = published_tcp(&self.task());
        let exposed = if ports.is_empty() {
            self.exposed_tcp()
        } else {
            BTreeSet::new()
        };
        if ports.is_empty() && exposed.is_empty() {
            return;
        }
        let Ok(mut ended) = self.watch() else { return };
        let listens = sockets::wait_until(status.pid, Scope::Listeners, LISTEN_TIMEOUT, |s| {
            s.listen_on(&ports) && (exposed.is_empty() || s.listen_on_some(&exposed))
        });
        tokio::select! {
            () = listens => {}
            _ = ended.wait_for(has_ended) => {}
        }
    }

    /// Whether this looks like a database that is still initialising or recovering.
    pub(super) async fn lacks_listener(&self, pid: i32) -> bool {
        let (task, engine) = (self.task(), &self.host.engine);
        let exposed = engine.exposed_ports(&self.name).unwrap_or_default();
        task.job_iteration.is_none()
            && exposed.iter().any(|it| tcp_port(it).is_some())
            && (written_sources(&task).next().is_some()
                || engine.run_of(&self.name).is_ok_and(|it| it.writes_volume))
            && !sockets::has_listener(pid).await
    }

    /// Completes only if the task was reported without a listener, and opens one in time.
    pub(super) async fn late_listener(&self, pid: i32) {
        if self.awaits_listener.load(Ordering::Relaxed) {
            let opened = tokio::time::timeout(LISTENER_TIMEOUT, async {
                while !sockets::has_listener(pid).await {
                    tokio::time::sleep(LISTENER_POLL_PERIOD).await;
                }
            });
            let is_open = opened.await.is_ok();
            self.awaits_listener.store(false, Ordering::Relaxed);
            if is_open {
                return;
            }
        }
        std::future::pending().await
    }

    /// The TCP ports that the image exposes, if other tasks can reach this one through a service address.
    /// Tasks of jobs serve no clients.
    fn exposed_tcp(&self) -> BTreeSet<u16> {
        let task = self.task();
        if !takes_traffic(&task) || task.job_iteration.is_some() {
            return BTreeSet::new();
        }
        let exposed = self.host.engine.exposed_ports(&self.name);
        let exposed = exposed.unwrap_or_default();
        exposed.iter().filter_map(|port| tcp_port(port)).collect()
    }

    /// The port at which the nodes' reverse proxies reach the task where no label says which, if its service may have
    /// routes. No node publishes it.
    pub(super) fn named_port(&self) -> Option<PortConfig> {
        let task = self.task();
        let labels = &task.service_annotations.as_ref()?.labels;
        // Only managers know which kinds of labels are read, and that may change while the task runs.
        let settings = skep_routes::Settings::reading_all();
        if !skep_routes::is_routed(labels, &settings) {
            return None;
        }
        let exposed = self.host.engine.exposed_ports(&self.name).ok()?;
        let lowest = exposed.iter().filter_map(|port| tcp_port(port)).min()?;
        Some(PortConfig {
            target_port: lowest.into(),
            ..PortConfig::default()
        })
    }

    /// Waits for a short time until open connections have ended. The task gets no new ones.
    pub(super) async fn finish_requests(&self) {
        if !takes_traffic(&self.task()) {
            return;
        }
        let Ok(mut status) = self.watch() else { return };
        let pid = status.borrow().pid;
        if pid == 0 {
            return;
        }
        let finished = async {
            // Meanwhile the proxies report which of the connections have requests.
            sockets::wait_until(pid, Scope::All, OPEN_CONNECTIONS_TIMEOUT, |s| !s.serve()).await;
            let limit = self.grace().min(OPEN_REQUESTS_TIMEOUT);
            let rest = limit.saturating_sub(OPEN_CONNECTIONS_TIMEOUT);
            let _ = tokio::time::timeout(rest, self.finish_proxied_requests()).await;
        };
        tokio::select! {
            () = finished => {}
            _ = status.wait_for(has_ended) => {}
        }
    }

    async fn finish_proxied_requests(&self) {
        let task = self.task();
        let mut busy = self.host.busy_tasks.subscribe();
        if has_address_in(&task, &busy.borrow()) {
            tracing::info!("the stop signal waits for open requests");
            let _ = busy.wait_for(|it| !has_address_in(&task, it)).await;
        }
    }
}

fn has_address_in(task: &Task, addresses: &[String]) -> bool {
    let own = task.networks.iter().flat_map(|it| &it.addresses);
    own.filter_map(|it| it.split('/').next())
        .any(|own| addresses.iter().any(|it| it == own))
}

/// The container's TCP ports that the routing mesh leads to.
fn published_tcp(task: &Task) -> BTreeSet<u16> {
    let ports = task.endpoint.iter().flat_map(|endpoint| &endpoint.ports);
    ports
        .filter(|p| p.publish_mode() == port_config::PublishMode::Ingress)
        .filter(|p| p.protocol() == port_config::Protocol::Tcp)
        .filter_map(|p| u16::try_from(p.target_port).ok())
        .collect()
}

/// Parses an exposed port such as `80/tcp`. `80` means the same.
fn tcp_port(exposed: &str) -> Option<u16> {
    let port = exposed.strip_suffix("/tcp").unwrap_or(exposed);
    port.parse().ok()
}
