//! Task addresses. A task gets an attachment with addresses for each of its networks, and a copy of
//! its service's endpoint.

use skep_objects::swarmkit::{NetworkAttachment, Task, TaskState};
use skep_store::{TxError, View};

use super::networks::NetworkError;
use super::services::AllocateError;
use super::{Allocator, NetworkAddress, attachment_configs, ingress_network, networks, ports};
use crate::named::is_proxied;
use crate::pass::Pass;
use crate::transitions::{self, Owner};

const MESSAGE: &str = "pending task scheduling";

impl Allocator {
    pub(super) fn restore_task(&mut self, task: &Task) {
        if task.has_stopped() {
            return;
        }
        let held: Vec<NetworkAddress> = held(&task.networks);
        for (network, address) in &held {
            self.networks.restore_address(network, address);
        }
        if !held.is_empty() {
            self.tasks.insert(task.id.as_str().into());
        }
    }

    /// Releases the task's addresses, once. Returns whether it had any.
    fn release_task(&mut self, task: &Task) -> bool {
        let held = held(&task.networks);
        let gives = !held.is_empty() && self.tasks.remove(task.id.as_str());
        if gives {
            self.release(Some(held));
        }
        gives
    }

    pub(super) fn observe_task(&mut self, task: &Task, view: &View) {
        self.leases.doubt(&task.id);
        let Some(current) = view.task(&task.id) else {
            self.release_task(task);
            self.blocked.tasks.remove(&task.id);
            self.address_waiters.remove(&task.id);
            self.touch_node(&task.node_id);
            return;
        };
        match current.observed_state() {
            TaskState::New if !self.is_blocked_task(&task.id) => {
                self.pending.tasks.insert(task.id.clone());
            }
            TaskState::Assigned => self.touch_node(&current.node_id),
            state if state.is_terminal() => {
                let gave = self.release_task(current);
                if gave {
                    self.touch_node(&current.node_id);
                }
            }
            _ => {}
        }
    }

    fn touch_node(&mut self, node: &str) {
        if !node.is_empty() {
            self.pending.nodes.insert(node.to_owned());
        }
    }

    pub(super) fn plan_task(&mut self, id: &str, pass: &mut Pass<'_>) -> Result<(), TxError> {
        let took = self.try_task(id, pass)?;
        self.pending
            .tasks
            .extend(self.address_waiters.finish_retry(id, took));
        Ok(())
    }

    /// Allocates a new task. Returns whether it got all that it needs.
    fn try_task(&mut self, id: &str, pass: &mut Pass<'_>) -> Result<bool, TxError> {
        let Some(task) = pass
            .tx
            .task(id)
            .filter(|task| task.observed_state() == TaskState::New)
        else {
            return Ok(false);
        };
        // A task that is to stop needs no addresses.
        if task.wanted_state() > TaskState::Complete {
            return Ok(false);
        }
        let mut task = Task::clone(task);
        let allocated = self.allocate_task(&mut task, pass.tx);
        let took = allocated.is_ok();
        match allocated {
            Ok(()) => {
                transitions::advance(
                    &mut task,
                    Owner::Allocator,
                    TaskState::Pending,
                    MESSAGE,
                    pass.now,
                );
            }
            Err(error) => {
                match &error {
                    AllocateError::NetworkFull { network, .. } => {
                        self.address_waiters.insert(id, network)
                    }
                    _ => drop(self.blocked.tasks.insert(id.to_owned())),
                }
                let is_asked = matches!(error, AllocateError::Network(NetworkError::Asked));
                if is_asked || matches!(error, AllocateError::ServicePending) {
                    return Ok(false);
                }
                transitions::explain(&mut task, &error.message(pass.tx), pass.now);
                if pass.tx.task(id).is_some_and(|stored| **stored == task) {
                    return Ok(false);
                }
            }
        }
        pass.tx.update_task(task)?;
        Ok(took)
    }

    fn allocate_task(&mut self, task: &mut Task, view: &View) -> Result<(), AllocateError> {
        let service = view.service(&task.service_id);
        if let Some(why) = self.refused.get(task.service_id.as_str()) {
            return Err(AllocateError::Service(why.clone()));
        }
        if self.blocked.services.contains(task.service_id.as_str())
            || (service.is_none() && !task.service_id.is_empty())
        {
            return Err(AllocateError::ServicePending);
        }
        if let Some(endpoint) = service.and_then(|service| service.endpoint.as_ref()) {
            task.endpoint = Some(endpoint.clone());
        }
        let mut attachments = Vec::new();
        let published = task.endpoint.iter().flat_map(|endpoint| &endpoint.ports);
        let is_named = service.is_some_and(|it| is_proxied(it, view));
        if is_named || published.clone().any(ports::is_ingress) {
            let ingress = ingress_network(view).ok_or(AllocateError::NoIngress)?;
            attachments.push((NetworkAttachment::default(), ingress, &[][..]));
        }
        let spec = service.and_then(|service| service.spec.as_ref());
        for config in attachment_configs(task.spec.as_deref(), spec) {
            let network = view
                .network(&config.target)
                .ok_or_else(|| NetworkError::Unknown(config.target.clone()))?;
            let attachment = NetworkAttachment {
                aliases: config.aliases.clone(),
                driver_attachment_opts: config.driver_attachment_opts.clone(),
                ..Default::default()
            };
            attachments.push((attachment, network, &config.addresses));
        }
        let mut done = Vec::new();
        for (mut attachment, network, requested) in attachments {
            let addresses = if networks::spans_nodes(network) {
                self.take_addresses(view, &task.id, &network.id, requested)
            } else if networks::is_allocated(network) {
                Ok(Vec::new())
            } else {
                Err(NetworkError::Unknown(network.id.clone()))
            };
            match addresses {
                Ok(addresses) => attachment.addresses = addresses,
                Err(error) => {
                    for (network, address) in held(&done) {
                        self.networks.release_address(&network, &address);
                    }
                    return Err(match error {
                        // A task that asked for a particular address can only be helped by that
                        // address.
                        NetworkError::Address(_) if requested.is_empty() => {
                            let network = network.id.clone();
                            AllocateError::NetworkFull { network, error }
                        }
                        other => other.into(),
                    });
                }
            }
            attachment.network = Some(network.into());
            done.push(attachment);
        }
        let held = held(&done);
        if !held.is_empty() {
            self.tasks.insert(task.id.as_str().into());
        }
        task.networks = done;
        Ok(())
    }
}

fn held(attachments: &[NetworkAttachment]) -> Vec<NetworkAddress> {
    let pairs = attachments
        .iter()
        .filter_map(|attachment| Some((&attachment.network.as_ref()?.id, &attachment.addresses)));
    pairs
        .flat_map(|(network, addresses)| addresses.iter().map(|a| (network.clone(), a.clone())))
        .collect()
}
