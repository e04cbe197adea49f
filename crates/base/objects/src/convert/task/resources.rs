//! Resources that a task reserves or may use.

use proto::generic_resource;

use crate::api::service as api;
use crate::swarmkit as proto;

/// Generic resources, named and counted.
pub fn from_generic_resources(resources: &[proto::GenericResource]) -> Vec<api::GenericResource> {
    resources
        .iter()
        .filter_map(|resource| resource.resource.as_ref())
        .map(|resource| match resource {
            generic_resource::Resource::NamedResourceSpec(named) => api::GenericResource {
                named_resource_spec: Some(api::NamedGenericResource {
                    kind: named.kind.clone(),
                    value: named.value.clone(),
                }),
                discrete_resource_spec: None,
            },
            generic_resource::Resource::DiscreteResourceSpec(count) => api::GenericResource {
                named_resource_spec: None,
                discrete_resource_spec: Some(api::DiscreteGenericResource {
                    kind: count.kind.clone(),
                    value: count.value,
                }),
            },
        })
        .collect()
}

fn to_generic_resources(resources: Vec<api::GenericResource>) -> Vec<proto::GenericResource> {
    let convert = |resource: api::GenericResource| {
        let named = resource.named_resource_spec.map(|named| {
            generic_resource::Resource::NamedResourceSpec(proto::NamedGenericResource {
                kind: named.kind,
                value: named.value,
            })
        });
        let counted = resource.discrete_resource_spec.map(|count| {
            generic_resource::Resource::DiscreteResourceSpec(proto::DiscreteGenericResource {
                kind: count.kind,
                value: count.value,
            })
        });
        Some(proto::GenericResource {
            resource: Some(named.or(counted)?),
        })
    };
    resources.into_iter().filter_map(convert).collect()
}

pub(super) fn from_resources(
    resources: &proto::ResourceRequirements,
    pids: i64,
) -> api::ResourceRequirements {
    api::ResourceRequirements {
        limits: resources.limits.as_ref().map(|limits| api::Limit {
            nano_cpus: limits.nano_cpus,
            memory_bytes: limits.memory_bytes,
            pids,
        }),
        reservations: resources
            .reservations
            .as_ref()
            .map(|reservations| api::Resources {
                nano_cpus: reservations.nano_cpus,
                memory_bytes: reservations.memory_bytes,
                generic_resources: from_generic_resources(&reservations.generic),
            }),
        swap_bytes: resources.swap_bytes,
        memory_swappiness: resources.memory_swappiness,
    }
}

pub(super) fn to_resources(resources: api::ResourceRequirements) -> proto::ResourceRequirements {
    proto::ResourceRequirements {
        limits: resources.limits.map(|limits| proto::Resources {
            nano_cpus: limits.nano_cpus,
            memory_bytes: limits.memory_bytes,
            generic: Vec::new(),
        }),
        reservations: resources.reservations.map(|reservations| proto::Resources {
            nano_cpus: reservations.nano_cpus,
            memory_bytes: reservations.memory_bytes,
            generic: to_generic_resources(reservations.generic_resources),
        }),
        swap_bytes: resources.swap_bytes,
        memory_swappiness: resources.memory_swappiness,
    }
}
