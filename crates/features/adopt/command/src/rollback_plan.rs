//! What a rollback says before it stops anything: what will change, and what it could not start again.

use std::collections::BTreeSet;

use serde_json::Value;
use skep_objects::reference::is_hex_id;

use crate::containers::{anonymous_volumes_of_task, obstacles};
use crate::error::Result;
use crate::fact::{Fact, Property, Subject};
use crate::host::{Api, Host};
use crate::images::task_images;
use crate::json::{each, entries, name, service, text};
use crate::parts::Report;
use crate::swarm;

/// What could not start again, or would lose its image or the node of its data, each with its remedy.
pub(crate) fn obstacles(
    host: &Host,
    skep: &Api,
    containers: &[Value],
    with_digests: &[Value],
) -> Result<Vec<String>> {
    let mut found = task_images::unavailable(host, skep, with_digests);
    for finding in obstacles::findings(skep, containers, false)? {
        found.push(format!("{} {}", finding.what, finding.advice));
    }
    let swarm = skep.get("/info")?["Swarm"].take();
    if swarm["LocalNodeState"] == "inactive" {
        return Ok(found);
    }
    let is_manager = swarm["ControlAvailable"] == true;
    let session = skep.get("/swarm/session")?;
    if session["IsEncrypted"] == true {
        found.push(
            "dockerd cannot be a node of an encrypted swarm: run `skep swarm update --encrypt=false` first"
                .to_owned(),
        );
    }
    if is_manager {
        found.extend(ingress_with_ipv6(skep));
    } else if session["HasSkepLeader"] == true {
        // It keeps tasks with their data, and attaches containers on any node.
        return Ok(found);
    } else {
        found.extend(swarm::tasks_at_risk(containers));
    }
    if session["IsActive"] == false {
        found.extend(containers.iter().filter_map(unattachable));
    }
    Ok(found)
}

/// A swarm that skep has created has one. A dockerd that leads cannot allocate it, and then publishes no port.
fn ingress_with_ipv6(skep: &Api) -> Option<String> {
    // Without a quorum the list is unknown, and a rollback has to work nevertheless.
    let networks = skep.get("/networks").ok()?;
    let ingress = each(&networks).find(|network| network["Ingress"] == true)?;
    let has_ipv6 = each(&ingress["IPAM"]["Config"]).any(|pool| text(pool, "Subnet").contains(':'));
    let name = name(ingress);
    has_ipv6.then(|| {
        format!(
            "dockerd cannot use the IPv6 subnet of the network {name}: remove the services that publish ports, and run \
             `docker network rm {name}` and `docker network create -d overlay --ingress {name}`"
        )
    })
}

/// A dockerd that leads attaches no container on a paused or drained node of its own kind.
fn unattachable(container: &Value) -> Option<String> {
    if container["State"]["Running"] != true || service(container).is_some() {
        return None;
    }
    let mut networks = entries(&container["NetworkSettings"]["Networks"]);
    let (network, _) = networks.find(|(_, endpoint)| !is_hex_id(text(endpoint, "NetworkID")))?;
    Some(format!(
        "container {} could not join {network} while this node is paused or drained: stop the container, and start it once \
         the node is active again",
        name(container)
    ))
}

/// Whether dockerd can have the same fact. It fills in the settings of the containers that it creates, and containerd's store gives
/// loaded images other IDs.
pub(crate) fn is_returned(fact: &Fact, host: &Host, new: &[Value]) -> bool {
    match (&fact.subject, &fact.property) {
        (_, Property::ImageId(_)) => host.containerd.is_none(),
        (Subject::Container(container), Property::Setting { name: setting, .. }) => {
            setting == "RestartPolicy" || new.iter().all(|new| name(new) != container)
        }
        _ => true,
    }
}

/// Prints what will change, and returns the facts that this ends.
pub(crate) fn announce(
    skep: &Api,
    containers: &[Value],
    new: &[Value],
    report: Report,
) -> Result<BTreeSet<Fact>> {
    let mut announced = BTreeSet::new();
    for container in containers {
        for finding in anonymous_volumes_of_task(container) {
            report(&finding.what);
        }
        let is_new = new.iter().any(|it| it["Id"] == container["Id"]);
        if let Some(change) = what_changes(container, is_new) {
            report(&change);
        }
        if container["HostConfig"]["AutoRemove"] == true {
            announced.insert(Subject::Container(name(container).to_owned()).with(Property::Exists));
        }
    }
    if skep.get("/info")?["Swarm"]["ControlAvailable"] != true
        && let Some(finding) = swarm::stopped_tasks(containers)
    {
        report(&finding.what);
        announced.extend(finding.announced);
    }
    Ok(announced)
}

/// `is_new` says whether dockerd has to create the container.
fn what_changes(container: &Value, is_new: bool) -> Option<String> {
    let (host, state) = (&container["HostConfig"], &container["State"]);
    let change = match text(state, "Status") {
        _ if host["AutoRemove"] == true => "was started with --rm, and is removed".to_owned(),
        "paused" => "is paused, and will run".to_owned(),
        "exited" if is_new => format!(
            "gets a new ID, and the status Created instead of Exited ({})",
            state["ExitCode"]
        ),
        "exited" if host["RestartPolicy"]["Name"] == "always" => {
            "is stopped, and will run because of its restart policy".to_owned()
        }
        _ if is_new => "gets a new ID".to_owned(),
        _ => return None,
    };
    Some(format!("Container {} {change}", name(container)))
}
