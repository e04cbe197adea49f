//! Drivers' controller services, on whatever nodes they run.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use skep_async_trait::async_trait;
use skep_csi::messages as csi;
use skep_csi::{Call, CsiError, Driver, DriverParts, capability};
use skep_manager::support::Engines;
use skep_manager::volumes::calls::{Answer, VolumeCall, was_never_asked_for};
use skep_manager::volumes::publishing::is_detaching;
use skep_objects::swarmkit::Volume;
use skep_store::View;
use tonic::Code;

use super::dial::dial;
use super::{CallError, Controllers, requests, topology};

impl From<CsiError> for CallError {
    fn from(error: CsiError) -> Self {
        Self {
            text: error.to_string(),
            is_final: error.is_final(),
        }
    }
}

/// Reaches drivers through the tunnels to the nodes' daemons.
#[derive(Debug)]
pub struct NodeControllers {
    engines: Arc<Engines>,
    /// Those that have answered, by driver and node.
    known: Mutex<BTreeMap<(String, String), Arc<Controller>>>,
}

/// A driver's controller service on one node.
#[derive(Debug)]
pub(super) struct Controller {
    node: String,
    driver: Driver,
    parts: DriverParts,
    can: csi::ControllerGetCapabilitiesResponse,
}

impl NodeControllers {
    pub fn new(engines: Arc<Engines>) -> Self {
        Self {
            engines,
            known: Mutex::default(),
        }
    }

    /// The best controller service for a volume that answers, except on the nodes in `unfit`.
    async fn find(
        &self,
        view: &View,
        volume: &Volume,
        unfit: &[String],
    ) -> Result<Arc<Controller>, CallError> {
        let driver = requests::driver(volume).name;
        let mut error = CallError {
            text: format!(
                "no node in the volume's topology runs the driver {driver}{}",
                topology::not_asked(view, &driver)
            ),
            is_final: false,
        };
        let nodes = topology::controller_nodes(view, volume).into_iter();
        for node in nodes.filter(|it| !unfit.contains(it)) {
            let key = (driver.clone(), node);
            if let Some(known) = self.known.lock().get(&key) {
                return Ok(known.clone());
            }
            match self.open(&key.1, &driver).await {
                Ok(controller) => {
                    let controller = Arc::new(controller);
                    self.known.lock().insert(key, controller.clone());
                    return Ok(controller);
                }
                Err(refused) => error.text = format!("driver {driver}: {refused}"),
            }
        }
        Err(error)
    }

    async fn open(&self, node: &str, name: &str) -> Result<Controller, CsiError> {
        let (engines, node, name) = (self.engines.clone(), node.to_owned(), name.to_owned());
        let at = node.clone();
        let driver = Driver::over(move || dial(engines.clone(), at.clone(), name.clone()));
        let parts = driver.identify().await?;
        let can = match parts.has_controller {
            true => {
                driver
                    .call(csi::ControllerGetCapabilitiesRequest {})
                    .await?
            }
            false => csi::ControllerGetCapabilitiesResponse::default(),
        };
        Ok(Controller {
            node,
            driver,
            parts,
            can,
        })
    }
}

#[async_trait]
impl Controllers for NodeControllers {
    fn has_driver(&self, view: &View, volume: &Volume) -> bool {
        !topology::controller_nodes(view, volume).is_empty()
    }

    async fn make(
        &self,
        view: &View,
        volume: &Volume,
        call: &VolumeCall,
    ) -> Result<Answer, CallError> {
        let name = requests::driver(volume).name;
        let mut unfit = Vec::new();
        let mut controller = self.find(view, volume, &unfit).await?;
        let answer = match call {
            VolumeCall::Create => loop {
                let answer = controller.create(view, volume, &mut unfit).await;
                if !unfit.contains(&controller.node) {
                    break answer;
                }
                match self.find(view, volume, &unfit).await {
                    Ok(next) => controller = next,
                    Err(_) => {
                        break answer.map_err(|error| CallError {
                            text: error.text + &topology::not_asked(view, &name),
                            ..error
                        });
                    }
                }
            },
            VolumeCall::Delete => controller.delete(view, volume).await,
            VolumeCall::Attach(node) => controller.attach(view, volume, node).await,
            VolumeCall::Detach(node) => controller.detach(view, volume, node).await,
            VolumeCall::Expand => controller.expand(view, volume).await,
            VolumeCall::Snapshot(name) => controller.snapshot(view, volume, name).await,
            VolumeCall::DeleteSnapshot(name) => {
                controller.delete_snapshot(view, volume, name).await
            }
        };
        if answer.as_ref().is_err_and(|error| !error.is_final) {
            // The next attempt may go to another node, and asks again what the driver can do.
            self.known.lock().remove(&(name, controller.node.clone()));
        }
        answer
    }
}

/// Whether a member of the swarm has not unmounted a volume that only one node may write to.
fn may_still_write(view: &View, volume: &Volume, node: &str) -> bool {
    let access = requests::spec(volume).access_mode.unwrap_or_default();
    let mut entries = volume.publish_status.iter();
    capability::is_for_one_node(&access)
        && !capability::is_read_only(&access)
        && view.node(node).is_some()
        && entries.any(|entry| entry.node_id == node && is_detaching(entry))
}

impl Controller {
    pub(super) fn can(&self, rpc: csi::ControllerRpc) -> bool {
        self.can.has(rpc)
    }

    pub(super) async fn call<Q: Call>(&self, request: Q) -> Result<Q::Answer, CsiError> {
        self.driver.call(request).await
    }

    /// Adds this node to `unfit` if its own storage has no room, or lacks the snapshot.
    async fn create(
        &self,
        view: &View,
        volume: &Volume,
        unfit: &mut Vec<String>,
    ) -> Result<Answer, CallError> {
        if let Some(id) = requests::label(volume, requests::EXISTING_LABEL) {
            return Ok(Answer::Created(requests::existing(volume, id)));
        }
        if !self.can(csi::ControllerRpc::CreateDeleteVolume) {
            return Err(CallError {
                text: format!(
                    "the driver creates no volumes: name one that exists with the label {}",
                    requests::EXISTING_LABEL
                ),
                is_final: true,
            });
        }
        let request = requests::create(view, volume, self.parts.has_topology);
        let request = request.map_err(|refused| CallError {
            // An earlier call may have created the volume from a source that is gone.
            is_final: refused.is_final && was_never_asked_for(volume),
            ..refused
        })?;
        let info = requests::node_info(view, &self.node, &requests::driver(volume).name);
        let is_local = info.is_some_and(topology::is_topology_of_its_own);
        let source = requests::source(view, volume).and_then(|it| it.volume_info.as_ref());
        if is_local
            && was_never_asked_for(volume)
            && source.is_some_and(|it| topology::is_misplaced(volume, &it.accessible_topology))
        {
            return Err(CallError {
                text: "its source is on a node outside its required topology".to_owned(),
                is_final: true,
            });
        }
        let answer = self.driver.call(request).await;
        if is_local
            && answer
                .as_ref()
                .is_err_and(|it| matches!(it.code, Code::ResourceExhausted | Code::NotFound))
        {
            unfit.push(self.node.clone());
        }
        let answer = answer.map_err(|error| CallError {
            // No other volume has its name, so what is there was made by an earlier call.
            is_final: error.is_final() && error.code != Code::AlreadyExists,
            ..error.into()
        })?;
        let created = answer.volume.filter(|volume| !volume.volume_id.is_empty());
        let created = created.ok_or_else(|| CallError {
            text: "CreateVolume: the driver's answer has no volume".to_owned(),
            is_final: false,
        })?;
        let created = requests::created(volume, created);
        // Its id is needed to delete it.
        if topology::is_misplaced(volume, &created.accessible_topology) && !volume.pending_delete {
            return Err(CallError {
                text: "the driver has created the volume outside its required topology: remove it"
                    .to_owned(),
                is_final: false,
            });
        }
        Ok(Answer::Created(created))
    }

    async fn delete(&self, view: &View, volume: &Volume) -> Result<Answer, CallError> {
        let is_ours = requests::label(volume, requests::EXISTING_LABEL).is_none();
        if is_ours && self.can(csi::ControllerRpc::CreateDeleteVolume) {
            let request = csi::DeleteVolumeRequest {
                volume_id: id(volume),
                secrets: requests::secrets(view, volume)?,
            };
            self.driver.call(request).await?;
        }
        Ok(Answer::Deleted)
    }

    async fn attach(&self, view: &View, volume: &Volume, node: &str) -> Result<Answer, CallError> {
        let name = requests::driver(volume).name;
        let info = requests::node_info(view, node, &name).ok_or_else(|| CallError {
            text: format!("node {node} does not run the driver {name}"),
            is_final: false,
        })?;
        let mut publish_context = BTreeMap::new();
        if self.can(csi::ControllerRpc::PublishUnpublishVolume) {
            let access = requests::spec(volume).access_mode.unwrap_or_default();
            let reads = capability::is_read_only(&access);
            let request = csi::ControllerPublishVolumeRequest {
                volume_id: id(volume),
                node_id: info.node_id.clone(),
                volume_capability: Some(capability::of(&access)),
                readonly: reads && self.can(csi::ControllerRpc::PublishReadonly),
                secrets: requests::secrets(view, volume)?,
                volume_context: context(volume),
            };
            publish_context = self.driver.call(request).await?.publish_context;
        }
        Ok(Answer::Attached {
            node: node.to_owned(),
            publish_context,
        })
    }

    async fn detach(&self, view: &View, volume: &Volume, node: &str) -> Result<Answer, CallError> {
        if !self.can(csi::ControllerRpc::PublishUnpublishVolume)
            && may_still_write(view, volume, node)
        {
            return Err(CallError {
                text: format!(
                    "node {node} is down but may still write, and the driver cannot cut it off from the volume. \
                     If the host is off, run: docker node rm --force {node}"
                ),
                is_final: false,
            });
        }
        // A driver that was never asked to attach the volume has no name for the node, and nothing to detach.
        let node_name = requests::attached_name(view, volume, node);
        if let Some(node_id) = node_name
            && self.can(csi::ControllerRpc::PublishUnpublishVolume)
        {
            let request = csi::ControllerUnpublishVolumeRequest {
                volume_id: id(volume),
                node_id,
                secrets: requests::secrets(view, volume)?,
            };
            match self.driver.call(request).await {
                // The node or the volume is gone, and with it what attached them.
                Err(error) if error.code == Code::NotFound => {}
                answer => drop(answer?),
            }
        }
        Ok(Answer::Detached {
            node: node.to_owned(),
        })
    }

    async fn expand(&self, view: &View, volume: &Volume) -> Result<Answer, CallError> {
        let spec = requests::spec(volume);
        let range = spec.capacity_range.unwrap_or_default();
        let refuse = |text: &str| {
            Err(CallError {
                text: text.to_owned(),
                is_final: true,
            })
        };
        match (
            self.parts.expansion,
            self.can(csi::ControllerRpc::ExpandVolume),
        ) {
            (csi::Expansion::Offline, _) if !volume.publish_status.is_empty() => {
                return refuse("the driver expands only unused volumes: drain the volume");
            }
            (csi::Expansion::Unknown, false) => {
                return refuse("the driver does not support volume expansion");
            }
            (_, false) => return Ok(Answer::ExpandsOnNode),
            (_, true) => {}
        }
        let request = csi::ControllerExpandVolumeRequest {
            volume_id: id(volume),
            capacity_range: Some(csi::CapacityRange {
                required_bytes: range.required_bytes,
                limit_bytes: range.limit_bytes,
            }),
            secrets: requests::secrets(view, volume)?,
            volume_capability: Some(capability::of(&spec.access_mode.unwrap_or_default())),
        };
        let answer = self.driver.call(request).await?;
        Ok(Answer::Expanded {
            // Some drivers round down, and would be asked again for ever.
            capacity_bytes: answer.capacity_bytes.max(range.required_bytes),
            needs_node_expansion: answer.node_expansion_required,
        })
    }
}

/// The driver's id of the volume.
pub(super) fn id(volume: &Volume) -> String {
    let info = volume.volume_info.as_ref();
    info.map(|info| info.volume_id.clone()).unwrap_or_default()
}

fn context(volume: &Volume) -> BTreeMap<String, String> {
    let info = volume.volume_info.as_ref();
    info.map(|info| info.volume_context.clone())
        .unwrap_or_default()
}
