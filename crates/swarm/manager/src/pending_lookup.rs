//! A creation or an update that was accepted before a slow registry had resolved its image.
//!
//! The client's spec is kept aside until the leader has ended the lookup, so the service's tasks run and restart as
//! before. A new service is on hold until then. Clients see the waiting spec, so that their next update is based on it.

use serde::{Deserialize, Serialize};
use skep_objects::jobs::{HOOK_FAILED_MESSAGE, LOOKUP_MESSAGE};
use skep_objects::problems::{Level, Problem, Subject};
use skep_objects::swarmkit::update_status::UpdateState;
use skep_objects::swarmkit::{Service, ServiceSpec, UpdateStatus};
use skep_store::records::{Json, Protobuf, Record};
use skep_store::{StoreObject as _, Tx, TxError, View};

use crate::orchestrator::Hold;

const HOLD_REASON: &str = "image-lookup";

/// A service has at most one. It stays after a failure, until the next update or rollback.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct PendingLookup {
    pub service_id: String,
    pub spec: Protobuf<ServiceSpec>,
    pub is_creation: bool,
    /// The service's version when this was stored. It tells one request from the next.
    pub version: u64,
    /// Why the spec was not applied, once the lookup has ended.
    pub failure: Option<String>,
}

impl Record for PendingLookup {
    const KIND: &str = "skep.pending-lookup";
    type Encoding = Json;
}

impl PendingLookup {
    pub(crate) fn new(service_id: &str, spec: &ServiceSpec, is_creation: bool) -> Self {
        Self {
            service_id: service_id.to_owned(),
            spec: Protobuf(spec.clone()),
            is_creation,
            version: 0,
            failure: None,
        }
    }

    pub fn of(view: &View, service_id: &str) -> Result<Option<Self>, TxError> {
        Ok(Self::get(view, &record_name(service_id))?)
    }

    /// Whether a spec of this service may still be applied.
    pub(crate) fn is_waiting(view: &View, service_id: &str) -> bool {
        match Self::of(view, service_id) {
            Ok(pending) => pending.is_some_and(|pending| pending.failure.is_none()),
            Err(_) => true,
        }
    }

    /// Whether a client that has read the service at this version has not seen this request.
    pub(crate) fn is_newer_than(&self, read_at: u64, stored: &Service) -> bool {
        // Versions begin again in a swarm that was restored from a backup.
        read_at < self.version.min(stored.version())
    }

    /// Whether `next` asks for another number of replicas than this waiting request.
    pub(crate) fn is_scaled_by(&self, next: &ServiceSpec) -> bool {
        self.failure.is_none() && self.spec.0.mode != next.mode
    }

    pub(crate) fn save(mut self, tx: &mut Tx) -> Result<(), TxError> {
        self.version = announce(tx, &self.service_id)?;
        Hold::set(tx, &self.service_id, HOLD_REASON, self.is_creation)?;
        self.put_as(tx, &record_name(&self.service_id))
    }

    /// Removes it in a transaction that changes or removes the service anyway.
    pub(crate) fn clear(tx: &mut Tx, service_id: &str) -> Result<(), TxError> {
        let name = record_name(service_id);
        if !Self::exists(tx, &name) {
            return Ok(());
        }
        Hold::set(tx, service_id, HOLD_REASON, false)?;
        Self::remove_named(tx, &name)
    }

    /// Removes it, and leaves the service as it is.
    pub(crate) fn cancel(tx: &mut Tx, service_id: &str) -> Result<(), TxError> {
        Self::clear(tx, service_id)?;
        announce(tx, service_id).map(drop)
    }

    /// Shows the request in a service that is returned to a client. Docker's clients wait for the update status.
    pub(crate) fn describe(view: &View, service: &mut Service) {
        let not_applied = |why| (UpdateState::Paused, format!("{HOOK_FAILED_MESSAGE} {why}"));
        let (state, message) = match Self::of(view, &service.id) {
            Ok(None) => return,
            Err(error) => not_applied(error.to_string()),
            Ok(Some(Self {
                failure: Some(failure),
                ..
            })) => not_applied(failure),
            Ok(Some(pending)) => {
                let container = pending.spec.0.container_spec();
                let image = container.map_or("", |container| &container.image);
                let message = format!("{LOOKUP_MESSAGE} {image}");
                pending.show_spec(view, service);
                (UpdateState::Updating, message)
            }
        };
        service.update_status = Some(UpdateStatus {
            state: state.into(),
            started_at: service.meta.as_ref().and_then(|meta| meta.updated_at),
            completed_at: None,
            message,
        });
    }

    fn show_spec(self, view: &View, service: &mut Service) {
        let replaced = service.spec.replace(self.spec.0);
        if self.is_creation {
            return;
        }
        service.previous_spec = replaced;
        // Docker's CLI reads once which iteration of a job it has to wait for.
        service.job_status = view
            .service(&service.id)
            .and_then(|stored| stored.job_status);
        if let Some(status) = &mut service.job_status {
            status.job_iteration.get_or_insert_default().index += 1;
        }
    }

    /// The requests that have failed after their clients were answered.
    pub(crate) fn problems(view: &View) -> impl Iterator<Item = Problem> {
        // The doctor lists unreadable records by themselves.
        Self::all(view).flatten().filter_map(|pending| {
            let name = view.service(&pending.service_id)?.name();
            let advice = if pending.is_creation {
                format!("update the service, or run `docker service rm {name}`")
            } else {
                format!("deploy again, or discard the update with `docker service rollback {name}`")
            };
            Some(Problem {
                level: Level::Bad,
                check: "services".to_owned(),
                source: "image lookup".to_owned(),
                text: format!("The last deployment of {name} was not applied"),
                why: pending.failure?,
                advice,
                about: vec![Subject::new("services", &pending.service_id, name)],
                ..Problem::default()
            })
        })
    }
}

fn record_name(service_id: &str) -> String {
    format!("pending-lookup/{service_id}")
}

/// Gives the service a new version and an event, because clients now see another spec or status. Returns the version.
fn announce(tx: &mut Tx, service_id: &str) -> Result<u64, TxError> {
    match tx.service(service_id).map(|stored| Service::clone(stored)) {
        Some(service) => Ok(tx.update_service(service)?.version()),
        None => Ok(0),
    }
}
