//! The canary of an update: one new task that runs beside the old ones until it is judged.
//!
//! The update supervisor stores [`CanaryState::Running`], and removes the record when the update ends. The reverse proxy's
//! leader part, `service promote` and the rollback of a release store the other states.

use prost::Message as _;
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};
use skep_lease::replica_set::{asks_for_replication, driver_of, mounts};
use skep_objects::bound_ports;
use skep_objects::canary::CanaryMode;
use skep_objects::swarmkit::port_config::PublishMode;
use skep_objects::swarmkit::{Service, service_spec};
use skep_store::records::{Json, Record, UnreadableRecord};
use skep_store::{Event, Tx, TxError, View};

use super::service::{Mode, is_dirty};
use super::slot::is_live;
use super::update::is_rollback;
use crate::data_location::mounts::SlotMounts;
use crate::named::{is_routed_by_domain, readers};
use crate::volumes::replicated::named;

const PREFIX: &str = "canary/";

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Canary {
    /// The digest of the task template that is tested. Scaling the service leaves it valid.
    template: String,
    pub state: CanaryState,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum CanaryState {
    Running(CanaryMode),
    /// With the reason, for the update's message.
    Passed(String),
    Failed(String),
}

impl Record for Canary {
    const KIND: &str = "skep.canary";
    type Encoding = Json;
}

impl Canary {
    /// The record of the service's current task template.
    pub fn of(view: &View, service: &Service) -> Result<Option<Self>, UnreadableRecord> {
        let stored = Self::get(view, &name(&service.id))?;
        Ok(stored.filter(|canary| canary.template == template(service)))
    }

    pub fn set(tx: &mut Tx, service: &Service, state: CanaryState) -> Result<(), TxError> {
        let template = template(service);
        Self { template, state }.put_as(tx, &name(&service.id))
    }

    pub fn clear(tx: &mut Tx, service: &str) -> Result<(), TxError> {
        match Self::get(tx, &name(service)) {
            Ok(_) => Self::remove_named(tx, &name(service)),
            // It stays for the doctor, and must block neither a rollback nor the service's removal.
            Err(_) => Ok(()),
        }
    }

    /// The id of the service whose record an event changes.
    #[must_use]
    pub fn service_in(event: &Event) -> Option<&str> {
        Self::name_in(event)?.strip_prefix(PREFIX)
    }

    /// Whether the service has the label, and its spec has not replaced all tasks yet. A rollback must not return to such a spec.
    pub(crate) fn is_untried(view: &View, service: &Service) -> bool {
        let mut live = view
            .tasks_by_service(&service.id)
            .filter(|task| is_live(task));
        service.spec.as_ref().and_then(CanaryMode::of).is_some()
            && service.previous_spec.is_some()
            && !is_rollback(service)
            && live.any(|task| is_dirty(view, service, task))
    }

    /// Why the service cannot have a canary.
    #[must_use]
    pub fn obstacle(view: &View, service: &Service) -> Option<String> {
        let spec = service.spec.as_ref()?;
        let task = spec.task.as_deref();
        if Mode::of(service).is_job() {
            return Some("it is a job".to_owned());
        }
        if !is_routed_by_domain(service, &readers(view)) {
            return Some(
                "it has no route, so the reverse proxy cannot count its errors".to_owned(),
            );
        }
        let replicated = mounts(task).iter().find(|mount| {
            named(view, &mount.source).is_some()
                || driver_of(mount).is_some_and(asks_for_replication)
        });
        let local = SlotMounts::new(view, service, 1, task).local_uses();
        // Several replicas share what they write to anyway.
        let is_alone =
            matches!(spec.mode, Some(service_spec::Mode::Replicated(mode)) if mode.replicas == 1);
        let data = local
            .iter()
            .find(|data| data.is_data() || is_alone && data.is_written);
        if let Some(source) = replicated
            .map(|mount| &mount.source)
            .or(data.map(|data| &data.source))
        {
            return Some(format!("its data in {source} would get a second writer"));
        }
        let mut ports = spec.endpoint.iter().flat_map(|endpoint| &endpoint.ports);
        let has_host_port =
            ports.any(|port| port.publish_mode() == PublishMode::Host && port.published_port != 0);
        (has_host_port || !bound_ports::of(task).is_empty())
            .then(|| "a second task could not have its port on the node".to_owned())
    }
}

fn name(service: &str) -> String {
    format!("{PREFIX}{service}")
}

fn template(service: &Service) -> String {
    let task = service.spec.as_ref().and_then(|spec| spec.task.as_deref());
    let digest = Sha256::digest(task.map(|task| task.encode_to_vec()).unwrap_or_default());
    digest.iter().map(|byte| format!("{byte:02x}")).collect()
}
