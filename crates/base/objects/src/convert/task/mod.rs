//! Tasks, and the part of a service's spec that describes them.

mod resources;

use crate::api::encode::{self, duration, nanoseconds};
use crate::api::service as api;
use crate::api::task::{
    ContainerStatus, NetworkAttachment, PortStatus, Task, TaskStatus, VolumeAttachment,
};
use crate::swarmkit as proto;
use proto::restart_policy::RestartCondition;
use proto::{placement_preference, task_spec};

pub use self::resources::from_generic_resources;
use self::resources::{from_resources, to_resources};
use super::network::from_task_network;
use super::service::from_ports;
use super::{ConvertError, annotations, container, from_driver, meta, proto_name, to_driver, word};

/// A task as the API shows it.
pub fn from_task(task: &proto::Task) -> Task {
    let (version, created_at, updated_at) = meta(task.meta.as_ref());
    let (name, labels) = annotations(task.annotations.as_deref());
    let status = task.status.clone().unwrap_or_default();
    Task {
        id: task.id.clone(),
        version,
        created_at,
        updated_at,
        name,
        labels,
        spec: task.spec.as_deref().map(from_spec).unwrap_or_default(),
        service_id: task.service_id.to_string(),
        slot: task.slot,
        node_id: task.node_id.to_string(),
        desired_state: task.desired_state().name().to_owned(),
        status: from_status(status),
        image_digest: task.spec.as_ref().and_then(|it| it.hidden_digest()),
        networks_attachments: task.networks.iter().map(from_attachment).collect(),
        generic_resources: from_generic_resources(&task.assigned_generic_resources),
        job_iteration: task
            .job_iteration
            .as_ref()
            .map(|v| api::Version { index: v.index }),
        volumes: Some(task.volumes.iter().map(from_volume).collect())
            .filter(|v: &Vec<_>| !v.is_empty()),
    }
}

fn from_status(status: proto::TaskStatus) -> TaskStatus {
    let container_status = status.runtime_status.as_ref().map(|runtime| {
        let proto::task_status::RuntimeStatus::Container(container) = runtime;
        ContainerStatus {
            container_id: container.container_id.clone(),
            pid: container.pid,
            exit_code: container.exit_code,
        }
    });
    let ports = status
        .port_status
        .as_ref()
        .map(|p| from_ports(&p.ports))
        .unwrap_or_default();
    // A port that no node publishes is for the reverse proxies.
    let ports = ports
        .into_iter()
        .filter(|port| port.published_port != 0)
        .collect();
    TaskStatus {
        timestamp: encode::timestamp(status.timestamp.as_ref()),
        state: status.state().name().to_owned(),
        message: status.message.into(),
        err: status.err.into(),
        container_status,
        port_status: PortStatus { ports },
    }
}

fn from_attachment(attachment: &proto::NetworkAttachment) -> NetworkAttachment {
    let network = attachment
        .network
        .as_deref()
        .map(from_task_network)
        .unwrap_or_default();
    let mut addresses = attachment.addresses.clone();
    // The mesh's IPv6 address is internal. Prometheus makes a target of each address.
    if network.spec.ingress && !network.spec.ipv6_enabled {
        addresses.retain(|it| !it.contains(':'));
    }
    NetworkAttachment { network, addresses }
}

fn from_volume(volume: &proto::VolumeAttachment) -> VolumeAttachment {
    VolumeAttachment {
        id: volume.id.clone(),
        source: volume.source.clone(),
        target: volume.target.clone(),
    }
}

/// The spec of a task as the API shows it. Only services state that the runtime is a container.
pub fn from_spec(spec: &proto::TaskSpec) -> api::TaskSpec {
    let mut converted = api::TaskSpec {
        restart_policy: spec.restart.as_ref().map(from_restart),
        placement: spec.placement.as_ref().map(from_placement),
        networks: spec.networks.iter().map(from_network_config).collect(),
        log_driver: spec.log_driver.as_ref().map(from_driver),
        force_update: spec.force_update,
        ..api::TaskSpec::default()
    };
    let mut pids = 0;
    match &spec.runtime {
        Some(task_spec::Runtime::Container(container)) => {
            pids = container.pids_limit;
            converted.container_spec = Some(container::from_spec(container));
        }
        Some(task_spec::Runtime::Attachment(attachment)) => {
            converted.network_attachment_spec = Some(api::NetworkAttachmentSpec {
                container_id: crate::attachment_names::container_id(&attachment.container_id)
                    .to_owned(),
            });
        }
        Some(task_spec::Runtime::Generic(generic)) => {
            converted.runtime.clone_from(&generic.kind);
            converted.plugin_spec = api::PluginSpec::of_generic(generic);
        }
        None => {}
    }
    converted.resources = spec.resources.as_ref().map(|r| from_resources(r, pids));
    converted
}

fn from_restart(policy: &proto::RestartPolicy) -> api::RestartPolicy {
    api::RestartPolicy {
        condition: word(policy.condition().as_str_name(), "RESTART_CONDITION_"),
        delay: policy.delay.as_ref().map(|d| nanoseconds(Some(d))),
        max_attempts: Some(policy.max_attempts),
        window: policy.window.as_ref().map(|w| nanoseconds(Some(w))),
    }
}

fn to_restart(policy: api::RestartPolicy) -> Result<proto::RestartPolicy, ConvertError> {
    let condition = match policy.condition.as_str() {
        "" => RestartCondition::Any,
        text => RestartCondition::from_str_name(&proto_name("RESTART_CONDITION_", text))
            .ok_or_else(|| super::invalid("RestartCondition", text))?,
    };
    Ok(proto::RestartPolicy {
        condition: condition.into(),
        delay: policy.delay.map(duration),
        max_attempts: policy.max_attempts.unwrap_or_default(),
        window: policy.window.map(duration),
    })
}

fn from_placement(placement: &proto::Placement) -> api::Placement {
    let spread = |preference: &proto::PlacementPreference| {
        let placement_preference::Preference::Spread(over) = preference.preference.as_ref()?;
        let spread = api::SpreadOver {
            spread_descriptor: over.spread_descriptor.clone(),
        };
        Some(api::PlacementPreference {
            spread: Some(spread),
        })
    };
    let platform = |p: &proto::Platform| api::Platform {
        architecture: p.architecture.clone(),
        os: p.os.clone(),
    };
    api::Placement {
        constraints: placement.constraints.clone(),
        preferences: placement.preferences.iter().filter_map(spread).collect(),
        max_replicas: placement.max_replicas,
        platforms: placement.platforms.iter().map(platform).collect(),
    }
}

fn to_placement(placement: api::Placement) -> proto::Placement {
    let preference = |preference: api::PlacementPreference| {
        let over = proto::SpreadOver {
            spread_descriptor: preference.spread?.spread_descriptor,
        };
        Some(proto::PlacementPreference {
            preference: Some(placement_preference::Preference::Spread(over)),
        })
    };
    let platform = |p: api::Platform| proto::Platform {
        architecture: p.architecture,
        os: p.os,
    };
    proto::Placement {
        constraints: placement.constraints,
        preferences: placement
            .preferences
            .into_iter()
            .filter_map(preference)
            .collect(),
        platforms: placement.platforms.into_iter().map(platform).collect(),
        max_replicas: placement.max_replicas,
    }
}

/// A network that a service asks for.
pub fn from_network_config(
    config: &proto::NetworkAttachmentConfig,
) -> api::NetworkAttachmentConfig {
    api::NetworkAttachmentConfig {
        target: config.target.clone(),
        aliases: config.aliases.clone(),
        driver_opts: config.driver_attachment_opts.clone(),
    }
}

/// A network that a service asks for, as managers keep it.
pub fn to_network_config(config: api::NetworkAttachmentConfig) -> proto::NetworkAttachmentConfig {
    proto::NetworkAttachmentConfig {
        target: config.target,
        aliases: config.aliases,
        addresses: Vec::new(),
        driver_attachment_opts: config.driver_opts,
    }
}

/// The spec of a task as managers store it.
pub fn to_spec(spec: api::TaskSpec) -> Result<proto::TaskSpec, ConvertError> {
    let pids = spec
        .resources
        .as_ref()
        .and_then(|r| r.limits.as_ref())
        .map_or(0, |l| l.pids);
    let runtime = match spec.runtime.as_str() {
        "" | "container" => {
            let mismatched = || ConvertError("mismatched Runtime and *Spec fields".to_owned());
            let container = spec.container_spec.ok_or_else(mismatched)?;
            let mut container = container::to_spec(container)?;
            container.pids_limit = pids;
            Some(task_spec::Runtime::Container(container))
        }
        api::PLUGIN_RUNTIME => {
            let missing = || ConvertError("plugin spec must be set".to_owned());
            let plugin = spec.plugin_spec.ok_or_else(missing)?;
            Some(task_spec::Runtime::Generic(plugin.to_generic()))
        }
        "attachment" => {
            return Err(ConvertError(
                "runtime type network attachment is not supported".to_owned(),
            ));
        }
        _ => return Err(ConvertError("unsupported runtime".to_owned())),
    };
    Ok(proto::TaskSpec {
        runtime,
        resources: spec.resources.map(to_resources),
        restart: spec.restart_policy.map(to_restart).transpose()?,
        placement: spec.placement.map(to_placement),
        log_driver: spec.log_driver.map(to_driver),
        networks: spec.networks.into_iter().map(to_network_config).collect(),
        force_update: spec.force_update,
        resource_references: Vec::new(),
    })
}
