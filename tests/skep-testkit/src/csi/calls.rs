//! The driver's identity and controller services.

use http::{Request, Response};
use hyper::body::Incoming;
use skep_csi::messages as csi;
use tonic::Status;
use tonic::body::Body;

use super::server::{NodeDriver, answer};
use super::snapshots::copy_files;
use super::{DRIVER, State, Volume};

/// Dispatches the request to the method that matches its path.
macro_rules! route {
    ($driver:ident, $request:ident, $($method:ident)*) => {{
        let mut request = $request;
        $(
            let driver = $driver.clone();
            request = match answer(request, move |message| driver.$method(message)).await {
                Ok(response) => return response,
                Err(other) => other,
            };
        )*
        drop(request);
        Status::unimplemented("this driver has no such method").into_http()
    }};
}

impl State {
    pub(super) fn expect(&mut self, is_valid: bool, call: &str, why: &str) {
        if !is_valid {
            self.faults.push(format!("{call}: {why}"));
        }
    }
}

fn capability(number: i32) -> csi::RpcCapability {
    csi::RpcCapability {
        rpc: Some(csi::TypedCapability { r#type: number }),
    }
}

pub(super) fn capabilities(numbers: &[i32]) -> Vec<csi::RpcCapability> {
    numbers.iter().map(|number| capability(*number)).collect()
}

impl NodeDriver {
    pub(super) async fn route(&self, request: Request<Incoming>) -> Response<Body> {
        route!(self, request,
            info services controller_capabilities create delete attach detach expand snapshot delete_snapshot
            node_info node_capabilities stage publish expand_mounted unpublish unstage)
    }

    /// Records a call, and runs `act` on its volume.
    pub(super) fn with<T>(
        &self,
        call: &str,
        id: &str,
        act: impl FnOnce(&str, &mut State, &mut Volume) -> T,
    ) -> Result<T, Status> {
        let mut state = self.shared.state.lock();
        let call = format!("{} {call} {id}", self.node);
        state.calls.push(call.clone());
        let Some(mut volume) = state.volumes.remove(id) else {
            state
                .faults
                .push(format!("{call}: there is no such volume"));
            return Err(Status::not_found("there is no such volume"));
        };
        state.expect(
            volume.home.as_ref().is_none_or(|it| *it == self.node),
            &call,
            "it is on another node",
        );
        let done = act(&call, &mut state, &mut volume);
        state.volumes.insert(id.to_owned(), volume);
        Ok(done)
    }

    fn info(&self, _: csi::GetPluginInfoRequest) -> Result<csi::GetPluginInfoResponse, Status> {
        Ok(csi::GetPluginInfoResponse {
            name: DRIVER.to_owned(),
            vendor_version: "1".to_owned(),
        })
    }

    fn services(
        &self,
        _: csi::GetPluginCapabilitiesRequest,
    ) -> Result<csi::GetPluginCapabilitiesResponse, Status> {
        let service = |service: csi::PluginService| csi::PluginCapability {
            service: capability(service as i32).rpc,
            volume_expansion: None,
        };
        let traits = self.shared.state.lock().traits;
        let expansion = match traits.expands_offline {
            true => csi::Expansion::Offline,
            false => csi::Expansion::Online,
        };
        let expansion = csi::PluginCapability {
            service: None,
            volume_expansion: capability(expansion as i32).rpc,
        };
        let mut capabilities = vec![service(csi::PluginService::Controller), expansion];
        capabilities.extend(
            traits
                .is_local
                .then(|| service(csi::PluginService::AccessibilityConstraints)),
        );
        Ok(csi::GetPluginCapabilitiesResponse { capabilities })
    }

    pub(super) fn topology(&self, state: &State) -> Option<csi::Topology> {
        let segments = [("node".to_owned(), self.node.clone())].into();
        state.traits.is_local.then_some(csi::Topology { segments })
    }

    fn controller_capabilities(
        &self,
        _: csi::ControllerGetCapabilitiesRequest,
    ) -> Result<csi::ControllerGetCapabilitiesResponse, Status> {
        use csi::ControllerRpc as Rpc;
        let traits = self.shared.state.lock().traits;
        let all = [
            Rpc::CreateDeleteVolume,
            if traits.never_attaches {
                Rpc::Unknown
            } else {
                Rpc::PublishUnpublishVolume
            },
            match traits.expands_on_node_only {
                true => Rpc::Unknown,
                false => Rpc::ExpandVolume,
            },
            Rpc::CreateDeleteSnapshot,
            Rpc::CloneVolume,
        ];
        Ok(csi::ControllerGetCapabilitiesResponse {
            capabilities: capabilities(&all.map(|rpc| rpc as i32)),
        })
    }

    fn create(
        &self,
        request: csi::CreateVolumeRequest,
    ) -> Result<csi::CreateVolumeResponse, Status> {
        if request.secrets.get("password").map(String::as_str) != Some("let me in") {
            return Err(Status::unauthenticated("wrong password"));
        }
        if request.parameters.get("full") == Some(&self.node) {
            return Err(Status::resource_exhausted("no space"));
        }
        let mut state = self.shared.state.lock();
        state.calls.push(format!("{} CreateVolume", self.node));
        let source = request.volume_content_source.as_ref();
        let home = source.and_then(|it| state.snapshots.get(&it.snapshot.as_ref()?.id)?.as_ref());
        if home.is_some_and(|it| *it != self.node) {
            return Err(Status::not_found("the snapshot is on another node"));
        }
        let capacity_bytes = request
            .capacity_range
            .map_or(0, |range| range.required_bytes);
        let mode = request
            .volume_capabilities
            .first()
            .and_then(|c| c.access_mode);
        let mode = mode.map(|mode| mode.mode());
        let known = state
            .volumes
            .iter()
            .find(|(_, volume)| volume.name == request.name);
        let id = match known {
            Some((id, _)) => id.clone(),
            None => {
                state.created += 1;
                let id = format!("folder-{}", state.created);
                let folder = self.shared.folder.join(&id);
                let source = request.volume_content_source;
                match source.and_then(|source| source.snapshot.or(source.volume)) {
                    Some(source) => copy_files(&self.shared.folder.join(source.id), &folder)?,
                    None => std::fs::create_dir_all(folder)?,
                }
                let volume = Volume {
                    name: request.name,
                    home: state.traits.is_local.then(|| self.node.clone()),
                    capacity_bytes,
                    is_single_node: mode == Some(csi::Mode::SingleNodeWriter),
                    ..Volume::default()
                };
                state.volumes.insert(id.clone(), volume);
                id
            }
        };
        Ok(csi::CreateVolumeResponse {
            volume: Some(csi::Volume {
                volume_id: id,
                capacity_bytes,
                accessible_topology: self.topology(&state).into_iter().collect(),
                ..csi::Volume::default()
            }),
        })
    }

    fn delete(&self, request: csi::DeleteVolumeRequest) -> Result<csi::Done, Status> {
        let id = request.volume_id;
        // Deletion is idempotent.
        if !self.shared.state.lock().volumes.contains_key(&id) {
            return Ok(csi::Done {});
        }
        self.with("DeleteVolume", &id, |call, state, volume| {
            state.expect(volume.attached.is_empty(), call, "it is attached");
        })?;
        self.shared.state.lock().volumes.remove(&id);
        std::fs::remove_dir_all(self.shared.folder.join(&id))?;
        Ok(csi::Done {})
    }

    fn attach(
        &self,
        request: csi::ControllerPublishVolumeRequest,
    ) -> Result<csi::ControllerPublishVolumeResponse, Status> {
        self.with(
            "ControllerPublishVolume",
            &request.volume_id,
            |call, state, volume| {
                let is_elsewhere = volume.attached.iter().any(|node| *node != request.node_id);
                let is_valid = !(volume.is_single_node && is_elsewhere);
                state.expect(is_valid, call, "it is attached to another node");
                volume.attached.insert(request.node_id.clone());
            },
        )?;
        Ok(csi::ControllerPublishVolumeResponse {
            publish_context: [("device".to_owned(), request.volume_id)].into(),
        })
    }

    fn detach(&self, request: csi::ControllerUnpublishVolumeRequest) -> Result<csi::Done, Status> {
        self.with(
            "ControllerUnpublishVolume",
            &request.volume_id,
            |call, state, volume| {
                let has_it = volume.staged.contains(&request.node_id)
                    || volume.published.contains(&request.node_id);
                state.expect(!has_it, call, "it is still staged or published");
                volume.attached.remove(&request.node_id);
            },
        )?;
        Ok(csi::Done {})
    }

    fn expand(
        &self,
        request: csi::ControllerExpandVolumeRequest,
    ) -> Result<csi::ControllerExpandVolumeResponse, Status> {
        let wanted = request
            .capacity_range
            .map_or(0, |range| range.required_bytes);
        self.with(
            "ControllerExpandVolume",
            &request.volume_id,
            |call, state, volume| {
                state.expect(
                    !state.traits.expands_on_node_only,
                    call,
                    "only nodes expand",
                );
                state.expect(
                    !state.traits.expands_offline || volume.attached.is_empty(),
                    call,
                    "it is in use",
                );
                (volume.capacity_bytes, volume.has_grown) = (wanted, true);
            },
        )?;
        Ok(csi::ControllerExpandVolumeResponse {
            capacity_bytes: wanted,
            node_expansion_required: true,
        })
    }
}
