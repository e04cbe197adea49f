//! Brings the tunnel and all overlay networks to the plan of an encrypted swarm.

use skep_objects::skep_v1::TunnelPlan;

use super::State;
use crate::error::NetError;

impl State {
    /// Applies a plan. Networks are synced only if their devices or paths change, or if `is_repair` is set.
    pub fn set_tunnel_plan(&mut self, plan: TunnelPlan, is_repair: bool) -> Result<(), NetError> {
        let mtu_before = self.swarm.swarm_mtu();
        let before = self.swarm.plan.take().unwrap_or_default();
        let changes_networks = before.mode() != plan.mode()
            || before.needs_tunnel() != plan.needs_tunnel()
            || before.relays != plan.relays;
        self.swarm.plan = Some(plan);
        if !self.swarm.has_joined() {
            return Ok(());
        }
        let mut results = vec![self.sync_tunnel()];
        // A lower MTU has to be set before packets take the tunnel, and a higher one after they have left it.
        let changes_mtu = is_repair || self.swarm.swarm_mtu() != mtu_before;
        let uses_tunnel = self.swarm.swarm_mtu().is_some();
        if changes_mtu && uses_tunnel {
            results.push(self.apply_mtu());
        }
        if changes_networks || is_repair {
            let ids: Vec<String> = self.swarm.overlays.keys().cloned().collect();
            results.extend(ids.iter().map(|id| self.sync().peers(id, None)));
        }
        if changes_mtu && !uses_tunnel {
            results.push(self.apply_mtu());
        }
        results.push(self.swarm.close_wireguard_if_unused());
        NetError::collect(results)
    }

    /// Sets the tunnel up, if something needs it.
    pub(super) fn sync_tunnel(&mut self) -> Result<(), NetError> {
        if self.swarm.needs_tunnel() {
            self.swarm.sync_wireguard(&mut self.host)?;
        }
        Ok(())
    }

    /// Changes the routes of running containers and of the mesh. Open TCP connections follow them.
    fn apply_mtu(&mut self) -> Result<(), NetError> {
        let mut results = Vec::new();
        for attached in self.containers.endpoints.values() {
            let spec = &attached.spec;
            if self.swarm.overlays.contains_key(&spec.network_id)
                && let Some(sandbox) = self.containers.sandboxes.get_mut(&spec.netns)
            {
                results.push(self.swarm.set_routes(sandbox, attached, true));
            }
        }
        if let Some(spec) = self
            .swarm
            .ingress
            .as_ref()
            .map(|ingress| ingress.spec().clone())
        {
            results.push(self.ensure_ingress(&spec));
        }
        NetError::collect(results)
    }
}
