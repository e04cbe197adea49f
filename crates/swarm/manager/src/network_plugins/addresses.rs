//! The leases of a network: its plugin is asked for addresses, and gets them back.

use std::collections::BTreeMap;

use skep_objects::swarmkit::NetworkAttachment;
use skep_plugin::ipam::IpamDriver;
use skep_store::records::{NamedRecord as _, Record as _};
use skep_store::{Tx, TxError, View};

use super::pools::{self, unless_refused};
use super::{CallError, Reconciler};
use crate::plugin_records::{Grant, Lease};

impl Reconciler {
    /// The leases for which a call is due. Others are not looked at until they change.
    fn due(&mut self) -> Vec<Lease> {
        let view = self.store.view();
        let owners = self.owners.iter();
        // No call is made for a lease that cannot be decoded. Its owner reports it.
        let leases = owners.filter_map(|owner| Lease::find(&view, &self.id, owner).ok()?);
        let due: Vec<Lease> = leases
            .filter(|lease| lease.is_over || lease.addresses.is_empty())
            .collect();
        self.owners = due.iter().map(|lease| lease.owner.clone()).collect();
        due
    }

    pub(super) async fn serve_leases(&mut self, grant: &Grant) -> Result<(), CallError> {
        let mut due = self.due();
        // Releases come first, since another lease may need the address. A refused request does not affect the others.
        due.sort_by_key(|lease| (!lease.is_over, lease.requested.is_empty()));
        let mut refused = Ok(());
        for lease in due {
            let served = match lease.is_over {
                true => self.release(grant, &lease).await,
                false => self.request(grant, &lease).await,
            };
            let Err(error) = served else { continue };
            let is_refusal = matches!(&error, CallError::Plugin(error) if error.is_refusal());
            if !is_refusal || lease.requested.is_empty() {
                self.explain_to_all(&error).await?;
                return refused.and(Err(error));
            }
            self.write(|tx| explain(tx, &lease, &error)).await?;
            refused = Err(error);
        }
        refused
    }

    /// Reports the reason to everything that waits for an address.
    pub(super) async fn explain_to_all(&mut self, error: &CallError) -> Result<(), CallError> {
        let mut waiting = self.due();
        let problem = error.to_string();
        // A lease that requested a specific address keeps its existing error.
        let is_recorded = |lease: &Lease| match lease.requested.is_empty() {
            true => lease.problem == problem,
            false => !lease.problem.is_empty(),
        };
        waiting.retain(|lease| !lease.is_over && !is_recorded(lease));
        for some in waiting.chunks(crate::pass::CAPACITY) {
            self.write(|tx| some.iter().try_for_each(|lease| explain(tx, lease, error)))
                .await?;
        }
        Ok(())
    }

    async fn request(&self, grant: &Grant, lease: &Lease) -> Result<(), CallError> {
        let driver = IpamDriver::get(&self.plugins, &grant.ipam_driver).await?;
        let addresses = pools::take(&driver, &grant.pools, &lease.requested).await?;
        self.write(|tx| {
            // The lease may have ended meanwhile.
            let Ok(stored) = Lease::get(tx, &lease.name()) else {
                return Ok(());
            };
            let mut lease = stored.unwrap_or_else(|| lease.clone());
            lease.addresses.clone_from(&addresses);
            lease.problem.clear();
            lease.put(tx)
        })
        .await
    }

    pub(super) async fn release(&self, grant: &Grant, lease: &Lease) -> Result<(), CallError> {
        if !lease.addresses.is_empty() && !grant.pools.is_empty() {
            let driver = IpamDriver::get(&self.plugins, &grant.ipam_driver).await?;
            pools::give_back(&driver, &grant.pools, &lease.addresses).await?;
        }
        self.write(|tx| lease.remove(tx)).await
    }

    /// Requests all addresses that are in use. Creates leases for those that were allocated to dockerd.
    pub(super) async fn replay_leases(
        &self,
        driver: &IpamDriver,
        grant: &Grant,
    ) -> Result<(), CallError> {
        let view = self.store.view();
        let mut missing = holders(&view, &self.id);
        let mut leases = Lease::of_network(&view, &self.id)?;
        drop(view);
        for lease in &leases {
            missing.remove(&lease.owner);
        }
        for (owner, addresses) in missing {
            let lease = Lease {
                addresses,
                ..Lease::new(&self.id, &owner)
            };
            self.write(|tx| lease.put(tx)).await?;
            leases.push(lease);
        }
        for address in leases.iter().flat_map(|lease| &lease.addresses) {
            unless_refused(pools::take_named(driver, &grant.pools, address).await)?;
        }
        Ok(())
    }
}

fn explain(tx: &mut Tx, lease: &Lease, error: &CallError) -> Result<(), TxError> {
    let Ok(Some(mut lease)) = Lease::get(tx, &lease.name()) else {
        return Ok(());
    };
    lease.problem = error.to_string();
    lease.put(tx)
}

/// The tasks, services and nodes that have addresses on a network, each with its addresses.
fn holders(view: &View, network: &str) -> BTreeMap<String, Vec<String>> {
    let on_it = |attachments: &[NetworkAttachment]| -> Vec<String> {
        let is_on =
            |it: &&NetworkAttachment| it.network.as_ref().is_some_and(|it| it.id == network);
        let own = attachments.iter().filter(is_on);
        own.flat_map(|it| it.addresses.clone()).collect()
    };
    let tasks = view.tasks().filter(|task| !task.has_stopped());
    let tasks = tasks.map(|task| (task.id.clone(), on_it(&task.networks)));
    let nodes = view
        .nodes()
        .map(|it| (it.id.clone(), on_it(&it.attachments)));
    let services = view.services().map(|service| {
        let all = service.endpoint.iter().flat_map(|it| &it.virtual_ips);
        let own = all.filter(|it| it.network_id == network && !it.addr.is_empty());
        (service.id.clone(), own.map(|it| it.addr.clone()).collect())
    });
    let all = tasks.chain(nodes).chain(services);
    all.filter(|(_, addresses)| !addresses.is_empty()).collect()
}
