//! What a rollback says before it stops anything: what will change, and what it could not start again.

use std::collections::BTreeSet;

use serde_json::Value;

use crate::containers::{anonymous_volumes_of_task, obstacles};
use crate::error::{AdoptError, Result};
use crate::fact::{Fact, Property, Subject};
use crate::host::{Api, Host};
use crate::images::task_images;
use crate::json::{name, text};
use crate::parts::Report;
use crate::swarm;

/// Fails if something could not start again, or a task would lose its image or the node of its data.
pub(crate) fn check_restarts(
    host: &Host,
    skep: &Api,
    containers: &[Value],
    with_digests: &[Value],
) -> Result<()> {
    let mut problems = swarm::tasks_at_risk(skep, containers)?;
    problems.extend(task_images::unavailable(host, skep, with_digests));
    for finding in obstacles::findings(skep, containers)? {
        problems.push(format!("{} {}", finding.what, finding.advice));
    }
    if problems.is_empty() {
        return Ok(());
    }
    Err(AdoptError::Refused(format!(
        "Nothing has changed, because:\n  {}\nTo roll back nevertheless, add --force",
        problems.join("\n  ")
    )))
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
