//! [`Inventory`]: what an engine's API reports of a host. The migration reads dockerd's files, so this checks it independently.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use skep_objects::reference::is_hex_id;

use crate::error::Result;
use crate::finding::Finding;
use crate::host::Api;
use crate::json::{each, entries, name, service, text};

const CONFIG: [&str; 10] = [
    "Cmd",
    "Entrypoint",
    "Env",
    "Healthcheck",
    "Labels",
    "StopSignal",
    "StopTimeout",
    "Tty",
    "User",
    "WorkingDir",
];
const HOST_CONFIG: [&str; 17] = [
    "CapAdd",
    "CapDrop",
    "CpuShares",
    "Devices",
    "Dns",
    "ExtraHosts",
    "GroupAdd",
    "LogConfig",
    "Memory",
    "NanoCpus",
    "PidsLimit",
    "PortBindings",
    "Privileged",
    "ReadonlyRootfs",
    "SecurityOpt",
    "Sysctls",
    "Tmpfs",
];
/// What is compared after a rollback. dockerd rewrites other settings of the containers that it creates.
const KEPT_BY_ROLLBACK: [&str; 6] = [
    "Mounts",
    "Networks",
    "Ports",
    "RestartPolicy",
    "Running",
    "Subnets",
];

/// By kind and name: `container db`.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct Inventory(BTreeMap<String, Item>);

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
struct Item {
    /// One that either side lacks is not compared.
    fields: BTreeMap<String, Value>,
    /// Below the data root. Without it, the engine has removed the object when it stopped.
    path: PathBuf,
}

impl Item {
    fn of(value: &Value, keys: &[&str]) -> Self {
        let fields = keys
            .iter()
            .map(|key| ((*key).to_owned(), plain(&value[*key])));
        Self {
            fields: fields.collect(),
            path: PathBuf::new(),
        }
    }

    fn set(&mut self, key: &str, value: impl Serialize) {
        self.fields.insert(key.to_owned(), json!(value));
    }
}

impl Inventory {
    pub fn of(engine: &Api) -> Result<Self> {
        let mut all = BTreeMap::new();
        for it in engine.containers()? {
            if service(&it).is_none() && it["HostConfig"]["AutoRemove"] != true {
                all.insert(format!("container {}", name(&it)), container(&it));
            }
        }
        for it in each(&engine.get("/volumes")?["Volumes"]).filter(|it| it["Driver"] == "local") {
            let mut item = Item::of(it, &["Options"]);
            // dockerd lists none for a volume that is missing in its database.
            item.fields.retain(|_, it| !it.is_null());
            let labels =
                entries(&it["Labels"]).filter(|(key, _)| *key != "com.docker.volume.anonymous");
            item.set("Labels", labels.collect::<BTreeMap<_, _>>());
            // An anonymous one may go with its container, and dockerd lists directories that have no volume's content.
            if is_hex_id(name(it)) || !Path::new(text(it, "Mountpoint")).exists() {
                item.path = ["volumes", name(it), "_data"].iter().collect();
            }
            all.insert(format!("volume {}", name(it)), item);
        }
        for it in each(&engine.get("/networks")?) {
            // Each engine makes these two by its settings.
            if it["Scope"] == "local" && !matches!(name(it), "bridge" | "docker_gwbridge") {
                let mut item = Item::of(it, &["Driver", "Internal", "EnableIPv6", "Labels"]);
                item.set("Subnets", subnets(it));
                all.insert(format!("network {}", name(it)), item);
            }
        }
        for it in each(&engine.get("/images/json")?) {
            let tags = each(&it["RepoTags"])
                .filter_map(Value::as_str)
                .filter(|tag| !tag.contains(['<', '@']));
            all.extend(tags.map(|tag| (format!("image {tag}"), Item::of(it, &["Id"]))));
        }
        Ok(Self(all))
    }

    /// Leaves out what these findings have named as staying behind.
    pub fn without(mut self, findings: &[Finding]) -> Self {
        for key in findings.iter().flat_map(|it| &it.left_behind) {
            self.0.remove(key);
        }
        self
    }

    /// Leaves out what dockerd has removed since, for example for a unit that runs `docker compose down` when it stops.
    pub fn retain_stored(&mut self, docker: &Path) {
        self.0.retain(|_, it| docker.join(&it.path).exists());
    }

    /// Leaves what a rollback has to keep. It reports itself what stays with skep.
    pub fn retain_returned(&mut self, returned: &Self) {
        self.0.retain(|key, it| {
            it.fields
                .retain(|field, _| KEPT_BY_ROLLBACK.contains(&field.as_str()));
            returned.0.contains_key(key)
        });
    }

    /// Names fields and not their values, which may be passwords.
    pub fn differences(&self, after: &Self) -> Vec<Finding> {
        let difference = |(key, before): (&String, &Item)| {
            let Some(after) = after.0.get(key) else {
                return Some(format!("The {key} is missing."));
            };
            let changed = before.fields.iter().filter(|(field, value)| {
                let is_stopped = *field == "Running" && **value == false;
                !is_stopped && after.fields.get(*field).is_some_and(|it| it != *value)
            });
            let changed: Vec<&str> = changed.map(|(field, _)| field.as_str()).collect();
            (!changed.is_empty()).then(|| format!("The {key} differs in: {}.", changed.join(", ")))
        };
        self.0
            .iter()
            .filter_map(difference)
            .map(|it| Finding::warning(it, ""))
            .collect()
    }
}

fn container(it: &Value) -> Item {
    let mut item = Item::of(&it["Config"], &CONFIG);
    item.fields
        .extend(Item::of(&it["HostConfig"], &HOST_CONFIG).fields);
    item.path = ["containers", text(it, "Id")].iter().collect();
    item.set("Image", &it["Image"]);
    let policy = text(&it["HostConfig"]["RestartPolicy"], "Name");
    item.set("RestartPolicy", if policy == "no" { "" } else { policy });
    let mounts = each(&it["Mounts"])
        .filter(|it| it["Type"] != "tmpfs")
        .map(|mount| {
            let source = if mount["Type"] == "volume" {
                "Name"
            } else {
                "Source"
            };
            (text(mount, "Destination"), (&mount[source], &mount["RW"]))
        });
    item.set("Mounts", mounts.collect::<BTreeMap<_, _>>());
    let (state, network) = (&it["State"], &it["NetworkSettings"]);
    if matches!(text(state, "Status"), "running" | "paused") {
        item.set("Running", true);
        // The swarm assigns the addresses of its networks.
        let joined = entries(&network["Networks"]).map(|(name, it)| {
            let is_local = is_hex_id(text(it, "NetworkID"));
            (name, is_local.then(|| plain(&it["IPAMConfig"])))
        });
        item.set("Networks", joined.collect::<BTreeMap<_, _>>());
        let bound = entries(&network["Ports"])
            .flat_map(|(port, all)| each(all).map(move |it| (port, text(it, "HostIp"))));
        item.set(
            "Ports",
            bound.filter(|(_, ip)| *ip != "::").collect::<BTreeSet<_>>(),
        );
    } else if state["Running"] != true && state["ExitCode"] != 0 {
        // A job that has ended well meanwhile is no difference.
        item.set("Running", false);
    }
    item
}

pub(crate) fn subnets(network: &Value) -> BTreeSet<&str> {
    each(&network["IPAM"]["Config"])
        .map(|it| text(it, "Subnet"))
        .collect()
}

/// Null for all zero values, which some releases leave out.
fn plain(value: &Value) -> Value {
    let plain = match value {
        Value::Array(list) => list.iter().map(plain).collect(),
        Value::Object(fields) => fields
            .iter()
            .map(|(key, it)| (key, plain(it)))
            .filter(|(_, it)| !it.is_null())
            .collect(),
        other => other.clone(),
    };
    match [json!(""), json!(0), json!(false), json!([]), json!({})].contains(&plain) {
        true => Value::Null,
        false => plain,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_change_is_named_without_its_value() {
        let db = json!({
            "State": {"Status": "running"},
            "Config": {"Env": ["PASSWORD=old"], "Labels": null},
            "Mounts": [{"Type": "volume", "Name": "data", "Source": "/old", "Destination": "/d"}],
            "NetworkSettings": {"Ports": {"80/tcp": [{"HostIp": "127.0.0.1"}]}},
        });
        let of = |it: &Value| Inventory([("container db".to_owned(), container(it))].into());
        for (pointer, value, field) in [
            ("/Config/Labels", json!({}), None),
            ("/Mounts/0/Source", json!("/new"), None),
            ("/State", json!({"ExitCode": 0}), None),
            ("/State", json!({"ExitCode": 1}), Some("Running")),
            ("/Config/Env", json!([]), Some("Env")),
            ("/Mounts/0/Name", json!("empty"), Some("Mounts")),
            (
                "/NetworkSettings/Ports/80~1tcp/0/HostIp",
                json!("0.0.0.0"),
                Some("Ports"),
            ),
        ] {
            let mut after = db.clone();
            *after.pointer_mut(pointer).unwrap() = value;
            let found = of(&db).differences(&of(&after)).pop().map(|it| it.what);
            assert_eq!(
                found,
                field.map(|it| format!("The container db differs in: {it}."))
            );
        }
        let named = [Finding::warning("", "").leaving("container", "db")];
        assert_eq!(of(&db).differences(&Inventory::default()).len(), 1);
        assert_eq!(
            of(&db).without(&named).differences(&Inventory::default()),
            []
        );
    }
}
