//! Builds the requests that re-create a skep container in dockerd.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use serde_json::{Map, Value, json};

use crate::json::text;

/// The endpoint settings that come from the user. The engine assigns the rest.
const REQUESTED: [&str; 4] = ["IPAMConfig", "Links", "Aliases", "DriverOpts"];

/// The containers, oldest first. Those that share another's namespace name it instead of its id, which dockerd replaces.
pub(super) fn in_creation_order(containers: &[Value]) -> Vec<Value> {
    let mut ordered = containers.to_vec();
    ordered.sort_by(|one, other| text(one, "Created").cmp(text(other, "Created")));
    for container in &mut ordered {
        for mode in ["NetworkMode", "PidMode", "IpcMode"] {
            let id = text(&container["HostConfig"], mode).strip_prefix("container:");
            if let Some(owner) = id.and_then(|id| containers.iter().find(|it| it["Id"] == id)) {
                let name = text(owner, "Name").trim_start_matches('/');
                container["HostConfig"][mode] = json!(format!("container:{name}"));
            }
        }
    }
    ordered
}

/// The create request, and the networks to connect afterwards: older daemons accept only one in the request.
pub(super) fn creation(container: &Value) -> (Value, Vec<(String, Value)>) {
    let mut request = container["Config"].clone();
    let mut host = container["HostConfig"].clone();
    host["Binds"] = json!(binds(container));
    // The binds have its mounts. The other container has another id now, or is gone.
    host["VolumesFrom"] = Value::Null;
    let mode = text(&host, "NetworkMode").to_owned();
    name_anonymous_mounts(&mut host, container);
    if mode.starts_with("container:") {
        // They are the other container's and the image's, and dockerd refuses them in a request.
        (request["Hostname"], request["ExposedPorts"]) = (json!(""), Value::Null);
    }
    let networks = container["NetworkSettings"]["Networks"].as_object();
    let networks = networks.into_iter().flatten();
    let (main, others): (Vec<_>, Vec<_>) = networks
        .map(|(name, endpoint)| (name.clone(), requested_settings(endpoint)))
        .partition(|(name, _)| *name == mode);
    let main: Map<String, Value> = main.into_iter().collect();
    request["HostConfig"] = host;
    request["NetworkingConfig"] = json!({"EndpointsConfig": main});
    let joins = !matches!(mode.as_str(), "host" | "none") && !mode.starts_with("container:");
    (request, others.into_iter().filter(|_| joins).collect())
}

pub(super) fn requested_settings(endpoint: &Value) -> Value {
    let fields = REQUESTED.map(|key| (key.to_owned(), endpoint[key].clone()));
    Value::Object(fields.into_iter().collect())
}

/// Gives volume mounts without a source their generated names: otherwise the container would get empty volumes.
fn name_anonymous_mounts(host: &mut Value, container: &Value) {
    let requested = host.get_mut("Mounts").and_then(Value::as_array_mut);
    for mount in requested.into_iter().flatten() {
        let mut made = container["Mounts"].as_array().into_iter().flatten();
        let made =
            made.find(|it| Path::new(text(it, "Destination")) == Path::new(text(mount, "Target")));
        if let Some(made) =
            made.filter(|it| it["Type"] == "volume" && text(mount, "Source").is_empty())
        {
            mount["Source"] = made["Name"].clone();
        }
    }
}

/// The binds, including anonymous volumes by their generated names: otherwise the container would get empty ones.
fn binds(container: &Value) -> Vec<String> {
    let host = &container["HostConfig"];
    let list = |value: &Value| value.as_array().cloned().unwrap_or_default();
    let given = list(&host["Binds"]);
    let mut binds: Vec<String> = given
        .iter()
        .filter_map(|bind| bind.as_str().map(str::to_owned))
        .collect();
    let of_binds = binds.iter().filter_map(|bind| bind.split(':').nth(1));
    let mut known: BTreeSet<PathBuf> = of_binds.map(PathBuf::from).collect();
    let mounts = list(&host["Mounts"]);
    known.extend(mounts.iter().map(|mount| text(mount, "Target").into()));
    for mount in list(&container["Mounts"]) {
        let target = text(&mount, "Destination");
        let source = match text(&mount, "Type") {
            "volume" => "Name",
            "bind" => "Source",
            _ => continue,
        };
        if !known.contains(Path::new(target)) {
            let mode = if mount["RW"] == false { ":ro" } else { "" };
            binds.push(format!("{}:{target}{mode}", text(&mount, source)));
        }
    }
    binds
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn anonymous_volumes_stay_with_their_container() {
        let container = json!({
            "Config": {"Image": "db:1"},
            "HostConfig": {"Binds": ["/srv:/srv:ro"], "Mounts": [{"Target": "/named"}], "NetworkMode": "back"},
            "Mounts": [
                {"Type": "bind", "Source": "/srv", "Destination": "/srv"},
                {"Type": "volume", "Name": "n", "Destination": "/named"},
                {"Type": "volume", "Name": "0123", "Destination": "/data"},
            ],
            "NetworkSettings": {"Networks": {
                "back": {"Aliases": ["db"], "IPAddress": "10.1.0.2"},
                "front": {"IPAMConfig": {"IPv4Address": "10.2.0.9"}},
            }},
        });
        let (request, others) = creation(&container);
        assert_eq!(
            request["HostConfig"]["Binds"],
            json!(["/srv:/srv:ro", "0123:/data"])
        );
        let main = &request["NetworkingConfig"]["EndpointsConfig"];
        assert_eq!(main["back"]["Aliases"], json!(["db"]));
        assert_eq!(main["back"]["IPAddress"], Value::Null);
        assert_eq!(others[0].0, "front");
        assert_eq!(others[0].1["IPAMConfig"]["IPv4Address"], "10.2.0.9");
    }
}
