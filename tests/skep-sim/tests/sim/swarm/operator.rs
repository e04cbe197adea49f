//! What an operator does with services that have local data, and with their nodes.

use std::collections::BTreeSet;
use std::time::Duration;

use skep_local_data_leader::LocalDataLeader;
use skep_manager::Diagnostics as _;
use skep_objects::local_data::MoveRequest;
use skep_objects::problems::Problem;
use skep_objects::swarmkit::{Node, RemoveServiceRequest, Resource, Service, ServiceSpec, Task};
use skep_releases::{Progress, Releases};
use skep_rpc::skep_v1::data_moves_client::DataMovesClient;
use skep_rpc::skep_v1::local_data_client::LocalDataClient;
use skep_rpc::swarmkit::control_server::Control as _;
use skep_store::records::NamedRecord as _;
use skep_store::{StoreObject, Tx, TxError, View};
use tonic::Request;

use super::Swarm;
use super::local_volumes::LocalVolumes;
use super::managers::Daemon;
use super::repository::Jobs;
use super::session::request;
use super::worker::Worker;

impl Swarm<'_> {
    /// Since the start of the swarm.
    pub fn now(&self) -> Duration {
        self.start.elapsed()
    }

    pub fn service(&self, name: &str) -> Service {
        Service::clone(self.view().service_by_name(name).unwrap())
    }

    pub fn edit(&mut self, name: &str, change: impl Fn(&mut ServiceSpec)) {
        self.retry(|swarm| {
            let service = swarm.service(name);
            let mut spec = service.spec.clone().unwrap();
            change(&mut spec);
            swarm.try_update(&service, &spec)
        });
    }

    pub fn remove_service(&mut self, name: &str) {
        let service_id = self.service(name).id;
        let request = Request::new(RemoveServiceRequest { service_id });
        let control = self.control();
        self.complete(async move { control.remove_service(request).await })
            .unwrap();
    }

    /// `service move`. `name` may have a slot, as in `db.2`.
    pub fn move_service(&mut self, name: &str, node: &str, no_copy: bool) -> Result<(), String> {
        let (service, slot) = name.split_once('.').unwrap_or((name, ""));
        let request = MoveRequest {
            node: node.to_owned(),
            slot: slot.parse().ok(),
            no_copy,
        };
        let text = serde_json::to_vec(&(self.service(service).id, request)).unwrap();
        let mut client = DataMovesClient::new(self.managers.serving().unwrap().routes.clone());
        let answer = self.complete(async move { client.begin(text).await });
        answer
            .map(drop)
            .map_err(|status| status.message().to_owned())
    }

    /// Changes the store directly, in place of a command that the simulation lacks.
    pub fn write(&mut self, change: impl FnOnce(&mut Tx) -> Result<(), TxError> + Send + 'static) {
        let store = self.managers.store().clone();
        self.complete(async move { store.update(change).await.unwrap() });
    }

    /// The volumes that `volume prune` leaves on a node.
    pub fn claimed_volumes(&mut self, node: &str) -> BTreeSet<String> {
        let mut client = LocalDataClient::new(self.managers.serving().unwrap().routes.clone());
        let request = request(node, ());
        let answer = self.complete(async move { client.claimed(request).await });
        serde_json::from_slice(answer.unwrap().get_ref()).unwrap()
    }

    /// What the doctor says about local data.
    pub fn data_problems(&self) -> Vec<Problem> {
        LocalDataLeader::default().problems(&self.view())
    }

    /// What the doctor says about releases.
    pub fn release_problems(&self) -> Vec<Problem> {
        Releases::new(Daemon, Jobs).problems(&self.view())
    }

    /// Gives a stack a running release, whose record becomes unreadable while the leader carries it out.
    pub fn damage_running_release_of(&mut self, stack: &str) {
        let progress = Progress {
            stack: stack.to_owned(),
            ..Progress::default()
        };
        let store = self.managers.store().clone();
        self.complete(async move {
            store.update(|tx| progress.put(tx)).await.unwrap();
            let damage = |tx: &mut Tx| {
                tx.edit_resource(&progress.name(), |record| {
                    record.payload.as_mut().unwrap().value = b"{".to_vec();
                })
            };
            store.update(damage).await.unwrap();
        });
    }

    pub fn has_volume(&self, node: &str, volume: &str) -> bool {
        let worker = self
            .workers
            .iter()
            .find(|worker| worker.id == node)
            .unwrap();
        worker
            .local_volumes
            .as_ref()
            .unwrap()
            .volumes
            .contains_key(volume)
    }

    pub fn volumes_of(&mut self, node: &str) -> &mut LocalVolumes {
        self.worker(node).local_volumes.as_mut().unwrap()
    }

    /// Its containers end at once, and its volumes stay.
    pub fn power_off(&mut self, node: &str) {
        let now = self.now();
        self.worker(node).power_off(now);
    }

    pub fn power_on(&mut self, node: &str) {
        self.set_reachable(node, true, true);
    }

    /// Containers that start on the node from now on exit at once, or no longer do.
    pub fn set_broken(&mut self, node: &str, is_broken: bool) {
        self.worker(node).fails_containers = is_broken;
    }

    /// Returns the managers to an earlier state, as `swarm restore` and `--force-new-cluster` do. They ask the nodes
    /// afterwards, unless `trusts_state` breaks that rule.
    pub fn return_to(&mut self, backup: &View, trusts_state: bool) {
        self.stop_leader();
        let store = self.managers.store().clone();
        let backup = backup.clone();
        self.complete(async move {
            let replace_all = |tx: &mut Tx| {
                replace::<Task>(tx, &backup)?;
                replace::<Service>(tx, &backup)?;
                replace::<Node>(tx, &backup)?;
                replace::<Resource>(tx, &backup)
            };
            store.update(replace_all).await.unwrap();
            if !trusts_state {
                skep_manager::testing::distrust_state(&store, "")
                    .await
                    .unwrap();
            }
        });
        self.elect();
    }

    fn worker(&mut self, node: &str) -> &mut Worker {
        self.workers
            .iter_mut()
            .find(|worker| worker.id == node)
            .unwrap()
    }
}

fn replace<T: StoreObject>(tx: &mut Tx, backup: &View) -> Result<(), TxError> {
    let current = Vec::from_iter(tx.all::<T>().map(|object| object.id().to_owned()));
    for id in current {
        tx.remove::<T>(&id)?;
    }
    for object in backup.all::<T>() {
        tx.restore(T::clone(object))?;
    }
    Ok(())
}
