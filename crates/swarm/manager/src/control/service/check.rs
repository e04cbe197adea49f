//! Checks a service's spec against the store: its networks, ports, secrets and configs.

use skep_objects::swarmkit::{
    ContainerSpec, NetworkAttachmentConfig, PortConfig, Service, ServiceSpec,
    endpoint_spec::ResolutionMode, port_config::PublishMode, task_spec::Runtime,
};
use skep_objects::{bound_ports, secret_variables};
use skep_store::{StoreObject, View};

use super::Answer;
use crate::control::{error::ControlError, network::ingress_network};
use crate::dashboard_configs::is_dashboard_config;
use crate::endpoints::is_ingress;
use crate::registries::registry_of;

/// Runs all checks. `current` is the service that the spec replaces.
pub(super) fn all(view: &View, spec: &ServiceSpec, current: Option<&Service>) -> Answer<()> {
    networks(view, spec)?;
    ports(view, spec, current)?;
    if let Some(Runtime::Container(container)) =
        spec.task.as_ref().and_then(|task| task.runtime.as_ref())
    {
        secrets(view, container)?;
        configs(view, container)?;
    }
    if needs_ingress(Some(spec)) && ingress_network(view).is_none() {
        return Err(ControlError::Precondition(
            "service needs ingress network, but no ingress network is present".to_owned(),
        ));
    }
    Ok(())
}

/// Whether the service publishes a port on the routing mesh.
pub fn needs_ingress(spec: Option<&ServiceSpec>) -> bool {
    let Some(endpoint) = spec.and_then(|spec| spec.endpoint.as_ref()) else {
        return false;
    };
    endpoint.mode() == ResolutionMode::Vip
        && endpoint
            .ports
            .iter()
            .any(|port| port.publish_mode() == PublishMode::Ingress)
}

/// The networks of the service's tasks. Clients before API 1.25 list them in the service's spec,
/// newer ones in the task's.
#[allow(deprecated)]
pub(super) fn attached_networks(spec: &ServiceSpec) -> &[NetworkAttachmentConfig] {
    match &spec.task {
        Some(task) if !task.networks.is_empty() => &task.networks,
        _ => &spec.networks,
    }
}

fn networks(view: &View, spec: &ServiceSpec) -> Answer<()> {
    for attachment in attached_networks(spec) {
        let Some(network) = view.network(&attachment.target) else {
            continue;
        };
        if is_ingress(network) {
            return Err(ControlError::Invalid(format!(
                "Service cannot be explicitly attached to the ingress network \"{}\"",
                network.name()
            )));
        }
    }
    Ok(())
}

/// Refuses ports that another service uses. A port on the routing mesh is taken on every node, so
/// it conflicts with any other use. Host ports do not conflict here, since the scheduler can put
/// their tasks on different nodes.
fn ports(view: &View, spec: &ServiceSpec, current: Option<&Service>) -> Answer<()> {
    let wanted = published(spec);
    let unchanged = current.is_some_and(|service| {
        service
            .spec
            .as_ref()
            .is_some_and(|stored| published(stored) == wanted)
    });
    if wanted.is_empty() || unchanged {
        return Ok(());
    }
    for service in view.services() {
        if current.is_some_and(|current| current.id == service.id) {
            continue;
        }
        let asked = service.spec.as_ref().map(published).unwrap_or_default();
        let given = service
            .endpoint
            .as_ref()
            .map(|endpoint| endpoint.ports.as_slice());
        let given = given
            .unwrap_or_default()
            .iter()
            .filter(|port| port.published_port != 0);
        for theirs in asked.iter().chain(given) {
            if let Some(ours) = wanted.iter().find(|ours| collide(ours, theirs)) {
                return Err(taken(ours.published_port, service, theirs));
            }
        }
    }
    Ok(())
}

fn published(spec: &ServiceSpec) -> Vec<PortConfig> {
    let bound = bound_ports::of(spec.task.as_deref());
    let ports = spec.endpoint.iter().flat_map(|it| &it.ports).cloned();
    let ports = ports.chain(bound.into_iter().map(|it| it.config()));
    ports.filter(|port| port.published_port != 0).collect()
}

fn collide(ours: &PortConfig, theirs: &PortConfig) -> bool {
    let some_ingress = [ours, theirs]
        .iter()
        .any(|port| port.publish_mode() == PublishMode::Ingress);
    ours.published_port == theirs.published_port && ours.protocol == theirs.protocol && some_ingress
}

fn taken(port: u32, service: &Service, theirs: &PortConfig) -> ControlError {
    let how = match theirs.publish_mode() {
        PublishMode::Ingress => "an ingress port",
        PublishMode::Host => "a host-published port",
    };
    let (name, id) = (service.name(), &service.id);
    ControlError::Invalid(format!(
        "port '{port}' is already in use by service '{name}' ({id}) as {how}"
    ))
}

fn secrets(view: &View, container: &ContainerSpec) -> Answer<()> {
    let mut used = container.secrets.iter();
    let registrys = used.find_map(|reference| {
        let secret = view.secret(&reference.secret_id)?;
        Some((secret.name(), registry_of(secret)?))
    });
    if let Some((name, registry)) = registrys {
        return Err(ControlError::Invalid(format!(
            "secret {name} has the credentials for {registry}, which no service can read"
        )));
    }
    for reference in &container.secrets {
        if let Some(name) = secret_variables::name_of(reference)
            && let Some(secret) = view
                .secret(&reference.secret_id)
                .and_then(|it| it.spec.as_ref())
            && let Err(why) = secret_variables::value(&secret.data)
        {
            return Err(ControlError::Invalid(format!(
                "secret {name} cannot be a variable: {why}"
            )));
        }
    }
    let missing = container.secrets.iter().filter(|reference| {
        view.secret(&reference.secret_id)
            .is_none_or(|secret| secret.name() != reference.secret_name)
    });
    refuse_missing(
        "secret",
        missing.map(|reference| reference.secret_name.as_str()),
    )
}

fn configs(view: &View, container: &ContainerSpec) -> Answer<()> {
    let missing = container.configs.iter().filter(|reference| {
        view.config(&reference.config_id).is_none_or(|config| {
            config.name() != reference.config_name || is_dashboard_config(config)
        })
    });
    refuse_missing(
        "config",
        missing.map(|reference| reference.config_name.as_str()),
    )
}

fn refuse_missing<'a>(kind: &str, names: impl Iterator<Item = &'a str>) -> Answer<()> {
    let names: Vec<&str> = names.collect();
    let plural = match names.len() {
        0 => return Ok(()),
        1 => "",
        _ => "s",
    };
    Err(ControlError::Invalid(format!(
        "{kind}{plural} not found: {}",
        names.join(", ")
    )))
}
