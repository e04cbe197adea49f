//! Dry-run findings for the swarm: what is not migrated, and when migrating a manager would lose quorum.

use serde_json::Value;
use skep_objects::changed_defaults;
use skep_objects::convert::service::to_spec;
use skep_objects::labels::{Kind, mistakes};

use super::kernel::{can_encrypt, lacks_mesh};
use super::worker;
use crate::error::Result;
use crate::finding::Finding;
use crate::host::Host;
use crate::json::{each, text};

/// What dockerd says of this node.
pub(super) fn survey(host: &Host) -> Result<Vec<Finding>> {
    let swarm = &host.info["Swarm"];
    let is_manager = swarm["ControlAvailable"] == true;
    match swarm["LocalNodeState"].as_str().unwrap_or_default() {
        "" | "inactive" => return Ok(Vec::new()),
        "active" => {}
        "locked" => {
            return Ok(vec![Finding::blocker(
                "This manager is locked.",
                "Run `docker swarm unlock` first.",
            )]);
        }
        state => {
            let what = format!("This node has not reached its swarm: {state}.");
            let advice = "See `docker info`, or leave the swarm with `docker swarm leave`.";
            return Ok(vec![Finding::blocker(what, advice)]);
        }
    }
    let networks = host.dockerd.get("/networks")?;
    let of_kernel = mesh(&networks, lacks_mesh)
        .into_iter()
        .chain(encrypted(&networks));
    if !is_manager {
        let member = Finding::migrated("This host stays a worker of its swarm.");
        let containers = host.dockerd.containers()?;
        let busy = worker::tasks_with_data(&containers)
            .into_iter()
            .chain(worker::stopped_tasks(&containers));
        return Ok([member].into_iter().chain(busy).chain(of_kernel).collect());
    }
    let mut findings = vec![Finding::migrated(
        "This host stays a manager of its swarm, with all services, secrets, configs and networks.",
    )];
    if swarm["Cluster"]["ID"]
        .as_str()
        .is_some_and(|id| id.starts_with("FIPS."))
    {
        findings.push(Finding::blocker(
            "This swarm runs in FIPS mode, which skep does not support.",
            "",
        ));
    }
    findings.extend(of_kernel);
    findings.extend(crate::drain::findings(
        &host.dockerd,
        text(swarm, "NodeID"),
    )?);
    findings.extend(quorum(&host.dockerd.get("/nodes")?));
    let services = host.dockerd.get("/services")?;
    findings.extend(each(&services).filter_map(service));
    findings.extend(each(&services).flat_map(changed_defaults));
    findings.push(Finding::migrated(changed_defaults::ENCRYPTION));
    let secrets = host.dockerd.get("/secrets")?;
    findings.extend(each(&secrets).filter_map(secret));
    Ok(findings)
}

/// Whether tasks with published ports would not start here.
fn mesh(networks: &Value, lacks_mesh: impl FnOnce() -> bool) -> Option<Finding> {
    let has_mesh = each(networks).any(|network| network["Ingress"] == true);
    (has_mesh && lacks_mesh()).then(|| {
        Finding::blocker(
            "Tasks with published ports would not start: skep's routing mesh needs Linux 5.16 with CONFIG_NETFILTER_EGRESS \
             and CONFIG_NF_TABLES_NETDEV.",
            "Start this host with a newer kernel. On Ubuntu 22.04: `apt install linux-generic-hwe-22.04`.",
        )
    })
}

/// Whether encrypted networks will not reach the nodes that still run dockerd.
fn encrypted(networks: &Value) -> Option<Finding> {
    let names = encrypted_networks(networks);
    // It asks the kernel, which looks for a module.
    if names.is_empty() || can_encrypt() {
        return None;
    }
    let what = format!(
        "Until all hosts are migrated, containers here cannot reach those on dockerd nodes over the encrypted networks \
         {}.",
        names.join(", ")
    );
    let advice = "This kernel lacks ESP (modules esp4 and esp6), which dockerd uses for encryption";
    Some(Finding::warning(what, advice))
}

fn encrypted_networks(networks: &Value) -> Vec<&str> {
    let is_encrypted = |network: &&Value| {
        let option = network["Options"].get("encrypted");
        network["Driver"] == "overlay" && option.is_some_and(|value| value != "false")
    };
    let encrypted = each(networks).filter(is_encrypted);
    encrypted
        .filter_map(|network| network["Name"].as_str())
        .collect()
}

/// Whether the other managers keep quorum while this one is migrated.
fn quorum(nodes: &Value) -> Option<Finding> {
    let managers = each(nodes).map(|node| (node, &node["ManagerStatus"]));
    let managers: Vec<(&Value, &Value)> =
        managers.filter(|(_, status)| !status.is_null()).collect();
    let missing: Vec<&str> = managers
        .iter()
        .filter(|(_, status)| status["Reachability"] != "reachable")
        .filter_map(|(node, _)| node["Description"]["Hostname"].as_str())
        .collect();
    let (all, left) = (managers.len(), managers.len() - missing.len());
    if all < 2 || left > all / 2 + 1 {
        return None;
    }
    if missing.is_empty() {
        return Some(Finding::warning(
            "The swarm accepts no changes while this manager is migrated, because the other manager alone has no \
             quorum.",
            "Services keep running. With three managers the swarm also keeps accepting changes.",
        ));
    }
    let what = format!(
        "{} of {all} managers do not respond: {}. Without this one the swarm loses quorum.",
        missing.len(),
        missing.join(", ")
    );
    Some(Finding::blocker(
        what,
        "Start them, or demote and remove them.",
    ))
}

fn service(service: &Value) -> Option<Finding> {
    let spec = &service["Spec"];
    let name = spec["Name"].as_str().unwrap_or_default();
    let task = &spec["TaskTemplate"];
    if task["Runtime"] == "plugin" {
        let what = format!(
            "Service {name} installs a plugin. Nodes will pull it again, without its stored data."
        );
        return Some(Finding::warning(what, "Copy its data yourself."));
    }
    let mut mounts = each(&task["ContainerSpec"]["Mounts"]);
    mounts.any(|mount| mount["Type"] == "cluster").then(|| {
        let what = format!("Service {name} uses a cluster volume. Its plugin is not migrated.");
        Finding::warning(what, "Install the plugin on each node after the migration.")
    })
}

/// What skep's managers do differently, and the labels that they will report.
fn changed_defaults(service: &Value) -> Vec<Finding> {
    let name = text(&service["Spec"], "Name");
    let labels = mistakes::of_spec(Kind::Service, &service["Spec"]).into_iter();
    let labels = labels.map(|mistake| Finding::warning(format!("Service {name}: {mistake}."), ""));
    // A plugin's spec has no mounts, and does not convert.
    let spec = serde_json::from_value(service["Spec"].clone()).ok();
    let spec = spec.and_then(|spec| to_spec(spec).ok());
    let changes = spec.iter().flat_map(changed_defaults::of_service);
    let changes = changes.map(|change| Finding::warning(change.what, change.way_out));
    changes.chain(labels).collect()
}

fn secret(secret: &Value) -> Option<Finding> {
    let spec = &secret["Spec"];
    let driver = spec["Driver"]["Name"]
        .as_str()
        .filter(|name| !name.is_empty())?;
    let name = spec["Name"].as_str().unwrap_or_default();
    let what = format!("Secret {name} comes from the plugin {driver}, which is not migrated.");
    let advice = "Install the plugin on each manager after the migration.";
    Some(Finding::warning(what, advice))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::finding::Verdict;
    use serde_json::json;

    #[track_caller]
    fn check(reachable: &[bool], expect: Option<Verdict>) {
        let node = |is_reachable: &bool| {
            let reachability = if *is_reachable {
                "reachable"
            } else {
                "unreachable"
            };
            json!({"Description": {"Hostname": "m"}, "ManagerStatus": {"Reachability": reachability}})
        };
        let mut nodes: Vec<Value> = reachable.iter().map(node).collect();
        nodes.push(json!({"Description": {"Hostname": "worker"}}));
        let found = quorum(&Value::Array(nodes));
        assert_eq!(
            found.map(|finding| finding.verdict),
            expect,
            "{reachable:?}"
        );
    }

    #[test]
    fn a_manager_is_blocked_while_the_others_have_no_quorum() {
        check(&[true], None);
        check(&[true, true], Some(Verdict::Warning));
        check(&[true, true, true], None);
        check(&[true, true, false], Some(Verdict::Blocker));
        check(&[true, true, true, true, false], None);
        check(&[true, true, true, false, false], Some(Verdict::Blocker));
    }

    #[test]
    fn a_kernel_without_the_mesh_blocks_a_swarm_that_has_one() {
        let verdict = |is_ingress: bool, is_lacking: bool| {
            let networks = json!([{"Name": "bridge"}, {"Name": "way-in", "Ingress": is_ingress}]);
            mesh(&networks, || is_lacking).map(|finding| finding.verdict)
        };
        assert_eq!(verdict(true, true), Some(Verdict::Blocker));
        assert_eq!((verdict(true, false), verdict(false, true)), (None, None));
    }

    #[test]
    fn encrypted_networks_are_recognised() {
        let network = |name: &str, options: Value| json!({"Name": name, "Driver": "overlay", "Options": options});
        let networks = json!([
            network("plain", json!({"com.docker.network.driver.overlay.vxlanid_list": "4097"})),
            network("off", json!({"encrypted": "false"})),
            network("on", json!({"encrypted": ""})),
            {"Name": "bridge", "Driver": "bridge", "Options": null},
        ]);
        assert_eq!(encrypted_networks(&networks), ["on"]);
    }

    #[test]
    fn what_needs_a_plugin_is_named() {
        let describe = |finding: Option<Finding>| finding.map(|finding| finding.what);
        let cluster = json!({"Spec": {"Name": "db", "TaskTemplate": {"ContainerSpec": {"Mounts": [{"Type": "cluster"}]}}}});
        assert!(
            describe(service(&cluster))
                .is_some_and(|what| what.contains("db uses a cluster volume"))
        );
        let plain = json!({"Spec": {"Name": "db", "TaskTemplate": {"ContainerSpec": {}}}});
        assert_eq!(service(&plain), None);
        let driven = json!({"Spec": {"Name": "s", "Driver": {"Name": "vault"}}});
        assert!(describe(secret(&driven)).is_some_and(|what| what.contains("plugin vault")));
    }
}
