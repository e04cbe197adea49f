//! Services whose routes answer with a text instead of their tasks. It is no part of the spec, so deployments leave it alone.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use skep_manager::dockerd_refusal;
use skep_manager::support::ControlError;
use skep_middleware::table::Target;
use skep_objects::problems::{Level, Problem, Subject};
use skep_routes::Routing;
use skep_store::records::{Json, NamedRecord, Record};
use skep_store::{StoreObject as _, Tx, View};

use crate::inputs;

/// The text is sent to every node with its routes.
const MAX_TEXT_BYTES: usize = 4096;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Maintenance {
    service: String,
    text: String,
}

impl Record for Maintenance {
    const KIND: &str = "skep.maintenance";
    type Encoding = Json;
}

impl NamedRecord for Maintenance {
    fn name(&self) -> String {
        Self::name_of(&self.service)
    }
}

impl Maintenance {
    pub fn name_of(service: &str) -> String {
        format!("maintenance/{service}")
    }

    /// The texts by the services' ids. `swarm doctor` names a record that cannot be decoded.
    pub fn texts(view: &View) -> BTreeMap<String, String> {
        Self::all(view)
            .flatten()
            .map(|it| (it.service, it.text))
            .collect()
    }

    /// An empty text turns it off.
    pub fn set(tx: &mut Tx, id: &str, text: &str) -> Result<(), ControlError> {
        if text.is_empty() {
            return Ok(Self::remove_named(tx, &Self::name_of(id))?);
        }
        check(tx, id, text)?;
        let (service, text) = (id.to_owned(), text.to_owned());
        Ok(Self { service, text }.put(tx)?)
    }
}

/// Refuses a text that clients would not get.
fn check(view: &View, id: &str, text: &str) -> Result<(), ControlError> {
    let service = view
        .service(id)
        .ok_or_else(|| ControlError::not_found("service", id))?;
    if text.len() > MAX_TEXT_BYTES {
        return Err(ControlError::Invalid(format!(
            "the message is longer than {MAX_TEXT_BYTES} bytes"
        )));
    }
    let routing = inputs::sites(view).swarm;
    let mut routed = routing
        .table
        .routes
        .iter()
        .filter_map(|route| match &route.target {
            Target::Service(backend) => routing.backends.get(backend),
            Target::Disabled => None,
        });
    if !routed.any(|backend| backend.service_ids.contains(id)) {
        return Err(ControlError::Invalid(format!(
            "service {} has no HTTP route at the reverse proxy, which would show the message",
            service.name()
        )));
    }
    // A worker that runs dockerd has no reverse proxy.
    if let Some(refusal) = dockerd_refusal(view, "maintenance pages") {
        return Err(ControlError::Invalid(refusal));
    }
    Ok(())
}

/// Gives the texts to the backends that their services are part of.
pub(super) fn apply(texts: &BTreeMap<String, String>, routing: &mut Routing) {
    for (name, backend) in &routing.backends {
        if let Some(service) = routing.table.services.get_mut(name) {
            let mut ids = backend.service_ids.iter();
            service.maintenance = ids.find_map(|id| texts.get(id)).cloned();
        }
    }
}

/// So that none is forgotten. They send no alert.
pub(super) fn reminders(view: &View) -> impl Iterator<Item = Problem> {
    Maintenance::texts(view).into_keys().filter_map(|id| {
        let name = view.service(&id)?.name();
        Some(Problem {
            level: Level::Odd,
            check: "services".to_owned(),
            source: "maintenance".to_owned(),
            text: format!("{name} is under maintenance"),
            why: "its domains answer with 503".to_owned(),
            advice: format!("to end it: `skep service maintenance --off {name}`"),
            about: vec![Subject::new("services", &id, name)],
            ..Problem::default()
        })
    })
}
