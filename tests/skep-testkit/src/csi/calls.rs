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
            request = match answer(request, move |asked| driver.$method(asked)).await {
                Ok(response) => return response,
                Err(other) => other,
            };
        )*
        drop(request);
        Status::unimplemented("this driver has no such method").into_http()
    }};
}

impl State {
    pub(super) fn expect(&mut self, is_right: bool, call: &str, why: &str) {
        if !is_right {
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
            info services controller_can create delete attach detach expand snapshot delete_snapshot
            node_info node_can stage publish expand_mounted unpublish unstage)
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

    fn controller_can(
        &self,
        _: csi::ControllerGetCapabilitiesRequest,
    ) -> Result<csi::ControllerGetCapabilitiesResponse, Status> {
        use csi::ControllerRpc as Can;
        let all = [
            Can::CreateDeleteVolume,
            Can::PublishUnpublishVolume,
            match self.shared.state.lock().traits.expands_on_node_only {
                true => Can::Unknown,
                false => Can::ExpandVolume,
            },
            Can::CreateDeleteSnapshot,
            Can::CloneVolume,
        ];
        Ok(csi::ControllerGetCapabilitiesResponse {
            capabilities: capabilities(&all.map(|rpc| rpc as i32)),
        })
    }

    fn create(&self, asked: csi::CreateVolumeRequest) -> Result<csi::CreateVolumeResponse, Status> {
        if asked.secrets.get("password").map(String::as_str) != Some("let me in") {
            return Err(Status::unauthenticated("wrong password"));
        }
        if asked.parameters.get("full") == Some(&self.node) {
            return Err(Status::resource_exhausted("no space"));
        }
        let mut state = self.shared.state.lock();
        state.calls.push(format!("{} CreateVolume", self.node));
        let source = asked.volume_content_source.as_ref();
        let home = source.and_then(|it| state.snapshots.get(&it.snapshot.as_ref()?.id)?.as_ref());
        if home.is_some_and(|it| *it != self.node) {
            return Err(Status::not_found("the snapshot is on another node"));
        }
        let capacity_bytes = asked.capacity_range.map_or(0, |range| range.required_bytes);
        let mode = asked
            .volume_capabilities
            .first()
            .and_then(|c| c.access_mode);
        let mode = mode.map(|mode| mode.mode());
        let known = state
            .volumes
            .iter()
            .find(|(_, volume)| volume.name == asked.name);
        let id = match known {
            Some((id, _)) => id.clone(),
            None => {
                state.made += 1;
                let id = format!("folder-{}", state.made);
                let folder = self.shared.folder.join(&id);
                let source = asked.volume_content_source;
                match source.and_then(|source| source.snapshot.or(source.volume)) {
                    Some(source) => copy_files(&self.shared.folder.join(source.id), &folder)?,
                    None => std::fs::create_dir_all(folder)?,
                }
                let volume = Volume {
                    name: asked.name,
                    home: state.traits.is_local.then(|| self.node.clone()),
                    capacity_bytes,
                    is_for_one_node: mode == Some(csi::Mode::SingleNodeWriter),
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

    fn delete(&self, asked: csi::DeleteVolumeRequest) -> Result<csi::Done, Status> {
        let id = asked.volume_id;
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
        asked: csi::ControllerPublishVolumeRequest,
    ) -> Result<csi::ControllerPublishVolumeResponse, Status> {
        self.with(
            "ControllerPublishVolume",
            &asked.volume_id,
            |call, state, volume| {
                let is_elsewhere = volume.attached.iter().any(|node| *node != asked.node_id);
                let is_right = !(volume.is_for_one_node && is_elsewhere);
                state.expect(is_right, call, "it is attached to another node");
                volume.attached.insert(asked.node_id.clone());
            },
        )?;
        Ok(csi::ControllerPublishVolumeResponse {
            publish_context: [("device".to_owned(), asked.volume_id)].into(),
        })
    }

    fn detach(&self, asked: csi::ControllerUnpublishVolumeRequest) -> Result<csi::Done, Status> {
        self.with(
            "ControllerUnpublishVolume",
            &asked.volume_id,
            |call, state, volume| {
                let has_it = volume.staged.contains(&asked.node_id)
                    || volume.published.contains(&asked.node_id);
                state.expect(!has_it, call, "it is still staged or published");
                volume.attached.remove(&asked.node_id);
            },
        )?;
        Ok(csi::Done {})
    }

    fn expand(
        &self,
        asked: csi::ControllerExpandVolumeRequest,
    ) -> Result<csi::ControllerExpandVolumeResponse, Status> {
        let wanted = asked.capacity_range.map_or(0, |range| range.required_bytes);
        self.with(
            "ControllerExpandVolume",
            &asked.volume_id,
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
