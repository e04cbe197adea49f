//! Restores the routing rules and routes that another program has removed, and remembers that for the doctor.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use skep_netlink::route::Missing;

use super::State;
use crate::warning::Warning;

/// How long a restored loss is reported. Traffic has failed meanwhile, and its cause may come back.
const REPORT_TIME: Duration = Duration::from_secs(3600);

/// What was missing in the host's namespace and in the tunnel's.
#[derive(Debug, Default)]
pub(crate) struct RoutingLosses {
    restored: BTreeSet<String>,
    restored_at: Option<Instant>,
    /// What the last check could not restore, each with the reason.
    failed: Vec<String>,
}

impl RoutingLosses {
    fn record(&mut self, missing: Vec<Missing>) {
        if !self.is_recent() {
            self.restored.clear();
        }
        let mut restored = Vec::new();
        let mut failed = Vec::new();
        for Missing { what, error } in missing {
            match error {
                None => restored.push(what),
                Some(error) => failed.push(format!("{what} ({error})")),
            }
        }
        if !restored.is_empty() {
            let route = restored.join(", ");
            tracing::warn!(
                route,
                "another program removed this daemon's routing; it is restored"
            );
            self.restored.extend(restored);
            self.restored_at = Some(Instant::now());
        }
        if !failed.is_empty() && failed != self.failed {
            let route = failed.join(", ");
            tracing::error!(
                route,
                "routing that another program removed could not be restored: services may be unreachable"
            );
        }
        self.failed = failed;
    }

    fn is_recent(&self) -> bool {
        self.restored_at
            .is_some_and(|time| time.elapsed() < REPORT_TIME)
    }

    pub fn warnings(&self) -> impl Iterator<Item = Warning> {
        let restored = self.is_recent().then(|| Warning::RoutingRestored {
            what: self.restored.iter().cloned().collect(),
        });
        let lost = (!self.failed.is_empty()).then(|| Warning::RoutingLost {
            what: self.failed.clone(),
        });
        restored.into_iter().chain(lost)
    }
}

impl State {
    /// In the host's namespace and in the tunnel's.
    pub fn restore_routing(&mut self) {
        let mut missing = self.host.route.restore();
        if let Ok(tunnel) = self.swarm.wireguard() {
            for mut loss in tunnel.route.restore() {
                loss.what += " in the tunnel";
                missing.push(loss);
            }
        }
        self.routing_losses.record(missing);
    }

    pub fn restore_routing_of_containers(&mut self) {
        for (id, sandbox) in &mut self.containers.sandboxes {
            // A container may make a route impossible, as by turning IPv6 off.
            let missing = sandbox.route.restore().into_iter();
            for Missing { what, .. } in missing.filter(|loss| loss.error.is_none()) {
                tracing::warn!(
                    container.id = id,
                    route = what,
                    "a container lost the routing of its published ports; it is restored"
                );
            }
        }
    }
}
