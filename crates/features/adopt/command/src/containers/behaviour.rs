//! Dry-run findings from dockerd's API: what changes because containers restart under another engine.

use serde_json::Value;
use skep_objects::reference::is_hex_id;

use crate::error::Result;
use crate::finding::Finding;
use crate::host::Host;
use crate::json::{each, entries, name, service, text};

pub(super) fn findings(host: &Host) -> Result<Vec<Finding>> {
    let mut containers = host.dockerd.containers()?;
    let mut found: Vec<Finding> = containers
        .iter()
        .flat_map(anonymous_volumes_of_task)
        .collect();
    found.extend(super::obstacles::findings(
        &host.dockerd,
        &containers,
        true,
    )?);
    containers.retain(|it| service(it).is_none());
    found.extend(containers.iter().flat_map(of_container));
    if containers.iter().any(|it| it["State"]["Running"] == true) {
        let what = "Running containers restart. They lose what is in a tmpfs, and may get other IP and MAC addresses unless these are set.";
        found.push(Finding::warning(what, ""));
    }
    for plugin in each(&host.dockerd.get("/plugins")?) {
        let what = format!("Plugin {} stays with Docker.", name(plugin));
        let authorizes = plugin["Enabled"] == true
            && plugin["Config"]["Interface"]["Types"]
                .to_string()
                .contains("authz");
        found.push(match authorizes {
            true => Finding::blocker(
                what,
                "skep could not authorize requests: disable it for the migration",
            ),
            false => Finding::warning(what, "Install it again after the migration"),
        });
    }
    Ok(found)
}

/// Also those of its image's `VOLUME`. The swarm deletes them with a task's container.
pub(crate) fn anonymous_volumes_of_task(container: &Value) -> Vec<Finding> {
    let Some(service) = service(container).filter(|_| container["State"]["Running"] == true) else {
        return Vec::new();
    };
    let anonymous = each(&container["Mounts"]).filter(|it| is_hex_id(text(it, "Name")));
    anonymous
        .map(|it| Finding::lost_volume("Service", service, text(it, "Destination")))
        .collect()
}

fn of_container(container: &Value) -> Vec<Finding> {
    let (status, host) = (
        text(&container["State"], "Status"),
        &container["HostConfig"],
    );
    let mut ports = entries(&host["PortBindings"]).flat_map(|(_, all)| each(all));
    let has_chosen_port = host["PublishAllPorts"] == true
        || ports.any(|it| text(it, "HostPort").parse::<u16>().unwrap_or(0) == 0);
    let rules = [
        (
            status == "paused",
            "is paused, and will run",
            "Pause it again after the migration",
        ),
        (
            status == "exited" && host["RestartPolicy"]["Name"] == "always",
            "is stopped, and will run because of its restart policy",
            "To keep it stopped: docker update --restart unless-stopped",
        ),
        (
            container["State"]["Running"] == true && has_chosen_port,
            "publishes a port that Docker chose, and may get another",
            "",
        ),
    ];
    let applying = rules.into_iter().filter(|(applies, ..)| *applies);
    applying
        .map(|(_, what, advice)| {
            Finding::warning(format!("Container {} {what}.", name(container)), advice)
        })
        .collect()
}
