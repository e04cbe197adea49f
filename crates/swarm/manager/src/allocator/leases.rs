//! Addresses that plugins allocate. The allocator records which objects need one, and which no longer do.

use std::collections::{BTreeSet, HashMap};

use skep_objects::swarmkit::{NetworkAttachment, TaskState};
use skep_store::records::{NamedRecord as _, Record as _};
use skep_store::{Event, TxError, View};

use super::Allocator;
use super::networks::{NetworkError, is_allocated};
use super::subnet::AddressError;
use crate::pass::Pass;
use crate::plugin_records::{Grant, Lease, address_plugin, needs_plugins};

#[derive(Debug, Default)]
pub(super) struct Leases {
    /// By owner, the networks on which it has a lease.
    networks: HashMap<String, BTreeSet<String>>,
    /// Those that are to be written.
    new: Vec<Lease>,
    /// Owners that may have leases which they do not need.
    doubtful: BTreeSet<String>,
}

impl Leases {
    pub fn load(view: &View) -> Self {
        let mut leases = Self::default();
        for lease in Lease::all(view).flatten() {
            leases.note(&lease, true);
        }
        leases
    }

    fn note(&mut self, lease: &Lease, exists: bool) {
        let networks = self.networks.entry(lease.owner.clone()).or_default();
        if exists {
            networks.insert(lease.network.clone());
        } else {
            networks.remove(&lease.network);
        }
        if networks.is_empty() {
            self.networks.remove(&lease.owner);
        }
        self.doubt(&lease.owner);
    }

    /// Queues a check of the leases of a task, service or node, if it has any.
    pub fn doubt(&mut self, owner: &str) {
        if self.networks.contains_key(owner) {
            self.doubtful.insert(owner.to_owned());
        }
    }
}

impl Allocator {
    /// Takes an address of each family for `owner`, or those in `requested`. Those of a plugin are there when it has
    /// answered.
    pub(super) fn take_addresses(
        &mut self,
        view: &View,
        owner: &str,
        network: &str,
        requested: &[String],
    ) -> Result<Vec<String>, NetworkError> {
        let Some(known) = view.network(network).filter(|it| needs_plugins(it)) else {
            let taken = self.networks.take_addresses(network, requested);
            if let Err(NetworkError::Address(AddressError::Exhausted(_))) = taken {
                self.full.insert(network);
            }
            return taken;
        };
        if !is_allocated(known) {
            return Err(unallocated(view, network));
        }
        if address_plugin(known).is_none() {
            return self.networks.take_addresses(network, requested);
        }
        let lease = Lease::find(view, network, owner);
        match lease.map_err(|error| NetworkError::Plugin(error.to_string()))? {
            Some(lease) if !lease.is_over && !lease.addresses.is_empty() => Ok(lease.addresses),
            Some(lease) if !lease.problem.is_empty() => Err(NetworkError::Plugin(lease.problem)),
            Some(_) => Err(NetworkError::Asked),
            None => {
                self.leases.new.push(Lease {
                    requested: requested.to_vec(),
                    ..Lease::new(network, owner)
                });
                Err(NetworkError::Asked)
            }
        }
    }

    pub(super) fn observe_record(&mut self, event: &Event, view: &View) {
        if let Some(Ok(grant)) = Grant::changed_by(event) {
            self.pending.networks.insert(grant.network);
            self.retry_blocked();
        }
        let Some(Ok(lease)) = Lease::changed_by(event) else {
            return;
        };
        let exists = Lease::exists(view, &lease.name());
        self.leases.note(&lease, exists);
        let (blocked, pending) = (&mut self.blocked, &mut self.pending);
        pending.tasks.extend(blocked.tasks.take(&lease.owner));
        pending.services.extend(blocked.services.take(&lease.owner));
        pending.nodes.extend(blocked.nodes.take(&lease.owner));
    }

    /// Writes the leases that were found missing.
    pub(super) fn ask_for_leases(&mut self, pass: &mut Pass<'_>) -> Result<(), TxError> {
        let mut new = self.leases.new.drain(..);
        new.try_for_each(|lease| lease.put(pass.tx))
    }

    /// Releases the leases that one owner does not need. Returns whether there was an owner to check. Nothing
    /// is pending then, so any object that still waits for an address is blocked.
    pub(super) fn end_leases(&mut self, pass: &mut Pass<'_>) -> Result<bool, TxError> {
        let Some(owner) = self.leases.doubtful.pop_first() else {
            return Ok(false);
        };
        for network in self.leases.networks.get(&owner).into_iter().flatten() {
            if !self.needs(pass.tx, &owner, network)
                && let Ok(Some(mut lease)) = Lease::find(pass.tx, network, &owner)
            {
                lease.is_over = true;
                lease.put(pass.tx)?;
            }
        }
        Ok(true)
    }

    fn needs(&self, view: &View, owner: &str, network: &str) -> bool {
        if let Some(task) = view.task(owner) {
            let is_new = task.observed_state() == TaskState::New;
            return !(task.has_stopped() || is_new && task.wanted_state() > TaskState::Complete);
        }
        if let Some(service) = view.service(owner) {
            let mut held = service.endpoint.iter().flat_map(|it| &it.virtual_ips);
            return self.blocked.services.contains(owner)
                || held.any(|it| it.network_id == network);
        }
        let is_on = |it: &NetworkAttachment| it.network.as_ref().is_some_and(|it| it.id == network);
        view.node(owner).is_some_and(|node| {
            self.blocked.nodes.contains(owner) || node.attachments.iter().any(is_on)
        })
    }
}

/// Why a network of plugins is not allocated yet.
fn unallocated(view: &View, network: &str) -> NetworkError {
    match Grant::of_network(view, network) {
        Ok(Some(grant)) if !grant.problem.is_empty() => NetworkError::Plugin(grant.problem),
        Err(error) => NetworkError::Plugin(error.to_string()),
        Ok(_) => NetworkError::Asked,
    }
}
