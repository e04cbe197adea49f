//! Applies the leader's orders and the chosen paths to the tunnel and to the dialer, and writes this node's report.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use skep_async::spawn_blocking;
use skep_net::SwarmTunnel;
use skep_objects::skep_v1::{PlainPathResults, TunnelMode, TunnelPlan, TunnelReport};
use skep_rpc::{NodeDialer, NodeIdentity, NodePaths};
use skep_supervisor::{Degradation, StatusHandle};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;
use tracing::{info, warn};

use crate::open_tunnel::OpenTunnel;
use crate::orders::Orders;
use crate::own_port::{OwnPort, Situation, TunnelHealth};
use crate::plain_paths;

const RETRY_PAUSE: Duration = Duration::from_secs(2);

pub(crate) struct Runner {
    own_id: String,
    tunnel: SwarmTunnel,
    dialer: NodeDialer,
    translated_manager: Option<IpAddr>,
    port: OwnPort,
    report: watch::Sender<TunnelReport>,
    status: StatusHandle,
    /// The last plan that was given to the tunnel.
    plan: Option<TunnelPlan>,
    /// Why that has failed, if so.
    failure: Option<(String, Degradation)>,
    /// While the plan needs the tunnel.
    open: Option<OpenTunnel>,
    plain_test: Option<AbortOnDropHandle<()>>,
    plain_results: watch::Sender<Option<PlainPathResults>>,
}

impl Runner {
    /// `plan` is what an earlier daemon has stored. The dialer follows it at once.
    pub fn new(
        identity: &NodeIdentity,
        translated_manager: Option<IpAddr>,
        tunnel: SwarmTunnel,
        plan: Option<TunnelPlan>,
        report: watch::Sender<TunnelReport>,
        status: StatusHandle,
    ) -> Self {
        let mut runner = Self {
            own_id: identity.node_id().to_owned(),
            tunnel,
            dialer: identity.dialer().clone(),
            translated_manager,
            port: OwnPort::inherit(plan.as_ref()),
            report,
            status,
            plan: plan.clone(),
            failure: None,
            open: None,
            plain_test: None,
            plain_results: watch::Sender::new(None),
        };
        if let Some(plan) = plan {
            // The first pass repeats it, and reports a failure.
            let _ = runner.open_tunnel(&plan);
            if let Some(open) = &mut runner.open {
                open.inherit(&plan);
            }
            runner.update_dialer(&plan);
        }
        runner
    }

    pub async fn run(
        mut self,
        mut orders: watch::Receiver<Option<Orders>>,
        stop: CancellationToken,
    ) {
        let mut plain_results = self.plain_results.subscribe();
        loop {
            let current = orders.borrow_and_update().clone();
            if let Some(current) = current {
                self.apply(current).await;
            }
            let open = &mut self.open;
            let open_tunnel_changed = async {
                match open {
                    Some(open) => open.changed().await,
                    None => std::future::pending().await,
                }
            };
            tokio::select! {
                biased;
                () = stop.cancelled() => return,
                Ok(()) = orders.changed() => {}
                _ = plain_results.changed() => {}
                () = open_tunnel_changed => {}
                () = self.port.changed() => {}
                () = tokio::time::sleep(RETRY_PAUSE), if self.failure.is_some() => {}
            }
        }
    }

    async fn apply(&mut self, orders: Orders) {
        let (plan, sought) = self.next_plan(&orders);
        let before = self
            .plan
            .as_ref()
            .and_then(|plan| plan.settings)
            .unwrap_or_default();
        if before.step != orders.settings.step {
            self.end_plain_test().await;
        }
        if before.mode != orders.settings.mode {
            info!(
                state = plan.mode().as_str_name(),
                "this node changes its use of the tunnel"
            );
        }
        let mut applied = Ok(());
        if self.plan.as_ref() != Some(&plan) || self.failure.is_some() {
            applied = self.set_plan(plan.clone()).await;
        }
        let opened = self.open_tunnel(&plan);
        self.note_failure(sought.and(applied).and(opened));
        self.update_dialer(&plan);
        if orders.settings.tests_plain_paths && self.plain_test.is_none() {
            self.begin_plain_test(orders.clone());
        }
        let mut report = match &mut self.open {
            Some(open) => open.follow(&orders).await,
            None => TunnelReport::default(),
        };
        report.node_addr.clone_from(&self.report.borrow().node_addr);
        report.port = self.port.chosen();
        report.seeks_port = self.port.is_seeking();
        report.plain_paths.clone_from(&self.plain_results.borrow());
        match &self.failure {
            Some((error, _)) => report.error.clone_from(error),
            None => report.step = orders.settings.step,
        }
        self.report
            .send_if_modified(|known| std::mem::replace(known, report.clone()) != report);
    }

    /// The plan for these orders, and whether the search for a port could begin. Until it has a port, the node is alone.
    fn next_plan(&mut self, orders: &Orders) -> (TunnelPlan, Result<(), String>) {
        let own = orders.peers.get(&self.own_id);
        let mut plan = TunnelPlan {
            settings: Some(orders.settings),
            peers: orders.peers.clone(),
            guests: orders.guests.clone(),
            relays: self.relays(orders),
            ..TunnelPlan::default()
        };
        let is_needed = plan.needs_tunnel();
        let sought = self.port.follow(Situation {
            address: own
                .and_then(|own| own.own_addresses().next())
                .filter(|_| is_needed),
            data_path_port: orders.data_path_port(),
            tunnel: match (&self.open, self.tunnel.netns()) {
                (_, None) => TunnelHealth::Closed,
                (Some(open), Some(_)) => open.health(orders),
                (None, Some(_)) => TunnelHealth::Open,
            },
            has_guests: !orders.guests.is_empty(),
        });
        plan.port = self.port.chosen();
        if plan.port.is_some() {
            let is_locked = orders.settings.has_autolock && own.is_some_and(|own| own.is_manager);
            plan.stores_key = !is_locked;
        } else {
            plan.peers.clear();
            plan.guests.clear();
        }
        let sought = sought.map_err(|error| format!("find a port for the tunnel: {error}"));
        (plan, sought)
    }

    /// The chosen relays. Those of the stored plan stay until the tunnel is open.
    fn relays(&self, orders: &Orders) -> BTreeMap<String, String> {
        let mut relays = match (&self.open, &self.plan) {
            (Some(open), _) => open.relays(),
            (None, Some(plan)) => plan.relays.clone(),
            (None, None) => BTreeMap::new(),
        };
        relays.retain(|node, _| orders.peers.contains_key(node));
        relays
    }

    async fn set_plan(&mut self, plan: TunnelPlan) -> Result<(), String> {
        self.plan = Some(plan.clone());
        let tunnel = self.tunnel.clone();
        let is_repair = self.failure.is_some();
        let set = spawn_blocking(move || tunnel.set_plan(plan, is_repair)).await;
        set.map_err(|error| error.to_string())?
            .map_err(|error| error.to_string())
    }

    fn open_tunnel(&mut self, plan: &TunnelPlan) -> Result<(), String> {
        if !plan.needs_tunnel() {
            self.open = None;
        } else if self.open.is_none() {
            let opened = OpenTunnel::new(&self.own_id, &self.tunnel, self.translated_manager);
            self.open = Some(opened.map_err(|error| format!("open the tunnel: {error}"))?);
        }
        Ok(())
    }

    fn note_failure(&mut self, outcome: Result<(), String>) {
        let Err(error) = outcome else {
            self.failure = None;
            return;
        };
        if self
            .failure
            .as_ref()
            .is_none_or(|(known, _)| *known != error)
        {
            warn!(%error, "setting up the tunnel between nodes failed");
            self.failure = Some((error.clone(), self.status.degrade(error)));
        }
    }

    fn update_dialer(&self, plan: &TunnelPlan) {
        let settings = plan.settings.unwrap_or_default();
        let routes = || {
            self.open
                .as_ref()
                .map(OpenTunnel::routes)
                .unwrap_or_default()
        };
        self.dialer.set(NodePaths {
            tunnel: self.open.as_ref().map(OpenTunnel::runtime),
            routes: (plan.mode() >= TunnelMode::Sending).then(routes),
            is_tunnel_only: plan.mode() == TunnelMode::Only
                && plan.needs_tunnel()
                && !settings.tests_plain_paths,
            is_known: true,
        });
    }

    fn begin_plain_test(&mut self, orders: Orders) {
        let own_id = self.own_id.clone();
        let results = self.plain_results.clone();
        let test = async move {
            if let Err(error) = plain_paths::run(&own_id, &orders, &results).await {
                warn!(%error, "testing the data path's port failed");
            }
        };
        self.plain_test = Some(AbortOnDropHandle::new(skep_async::spawn(test)));
    }

    /// Returns when the test has released the data path's port, which VXLAN may need next.
    async fn end_plain_test(&mut self) {
        if let Some(test) = self.plain_test.take() {
            test.abort();
            let _ = test.await;
            self.plain_results.send_replace(None);
        }
    }
}
