//! Converts dockerd's record of a container to skep's.

use std::collections::BTreeMap;
use std::path::Path;

use skep_engine::adopted::{AdoptedContainer, AdoptedMount, AdoptedState};
use skep_objects::api::container::MountPoint;
use skep_objects::api::network::EndpointSettings;

use super::docker::{DockerContainer, DockerEndpoint, DockerMount};

/// Length of the id prefix that dockerd gives a container as an alias.
const SHORT_ID: usize = 12;

/// Converts the record of a stopped container.
pub(super) fn translate(docker: &DockerContainer) -> AdoptedContainer {
    let record = &docker.record;
    let mut host_config = docker.host.clone();
    if matches!(host_config.network_mode.as_str(), "" | "default") {
        "bridge".clone_into(&mut host_config.network_mode);
    }
    let networks = record.network_settings.networks.iter().flatten();
    let endpoints = networks
        .map(|(name, endpoint)| {
            (
                name.clone(),
                requested_settings(endpoint.as_ref(), &record.id),
            )
        })
        .collect::<BTreeMap<_, _>>();
    let state = &record.state;
    AdoptedContainer {
        id: record.id.clone(),
        name: docker.name().to_owned(),
        created: record.created.clone(),
        image: record.config.image.clone(),
        image_id: record.image.clone(),
        config: record.config.clone(),
        host_config,
        endpoints,
        path: record.path.clone(),
        args: record.args.clone().unwrap_or_default(),
        mounts: docker.mounts().map(|it| mount(docker, it)).collect(),
        state: AdoptedState {
            exit_code: state.exit_code,
            error: state.error.clone(),
            started_at: state.started_at.clone(),
            finished_at: state.finished_at.clone(),
            oom_killed: state.oom_killed,
            restart_count: record.restart_count,
            manually_stopped: record.has_been_manually_stopped,
            was_started: record.has_been_started_before,
        },
    }
}

/// The settings without what dockerd assigned: addresses, and the container's id as an alias.
fn requested_settings(endpoint: Option<&DockerEndpoint>, id: &str) -> EndpointSettings {
    let Some(endpoint) = endpoint else {
        return EndpointSettings::default();
    };
    let given = &endpoint.settings;
    let short = id.get(..SHORT_ID).unwrap_or(id);
    let aliases = given.aliases.iter().flatten();
    let aliases: Vec<String> = aliases.filter(|alias| *alias != short).cloned().collect();
    EndpointSettings {
        ipam_config: given
            .ipam_config
            .clone()
            .filter(|_| !endpoint.is_address_assigned),
        links: given.links.clone(),
        aliases: (!aliases.is_empty()).then_some(aliases),
        mac_address: endpoint.desired_mac.clone(),
        driver_opts: given.driver_opts.clone(),
        gw_priority: given.gw_priority,
        network_id: given.network_id.clone(),
        ..EndpointSettings::default()
    }
}

fn mount(docker: &DockerContainer, mount: &DockerMount) -> AdoptedMount {
    // dockerd chooses `rslave` inside its data root, which it makes a shared mount. Without that mount the container would
    // not start, and no container's file system is below such a path after the migration.
    let root = docker.folder.ancestors().nth(2);
    let above = Path::new(&mount.source).parent();
    let is_inside = root
        .zip(above)
        .is_some_and(|(root, it)| it.starts_with(root));
    let is_chosen = mount.spec.bind_options["Propagation"].is_null();
    let propagation = match mount.propagation.as_str() {
        "rslave" if is_inside && is_chosen => "rprivate",
        given => given,
    };
    AdoptedMount {
        point: MountPoint {
            kind: mount.kind.clone(),
            name: mount.name.clone(),
            source: mount.source.clone(),
            destination: mount.destination.clone(),
            driver: mount.driver.clone(),
            mode: mount.relabel.clone(),
            rw: mount.rw,
            propagation: propagation.to_owned(),
        },
        anonymous: mount.kind == "volume" && mount.spec.source.is_empty(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_dockerd_chose_is_not_asked_for() {
        let id = "0123456789abcdef";
        let text = r#"{"IPAMConfig":{"IPv4Address":"10.5.0.9"},"Aliases":["web","0123456789ab"],"NetworkID":"n1",
            "IPAddress":"10.5.0.9","MacAddress":"02:42:0a:05:00:09","DesiredMacAddress":"02:00:00:00:00:01","IPAMOperational":false}"#;
        let endpoint: DockerEndpoint = serde_json::from_str(text).unwrap();
        let request = requested_settings(Some(&endpoint), id);
        assert_eq!(request.aliases, Some(vec!["web".to_owned()]));
        assert_eq!(request.ipam_config.unwrap().ipv4_address, "10.5.0.9");
        assert_eq!(request.mac_address, "02:00:00:00:00:01");
        assert_eq!(
            (request.ip_address.as_str(), request.network_id.as_str()),
            ("", "n1")
        );
        let assigned: DockerEndpoint =
            serde_json::from_str(&text.replace("false", "true")).unwrap();
        assert_eq!(requested_settings(Some(&assigned), id).ipam_config, None);
        assert_eq!(requested_settings(None, id), EndpointSettings::default());
    }
}
