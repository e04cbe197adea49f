//! The requests of Portainer 1.25, which have no API version, and the fields that its pages read.

use serde_json::{Value, json};
use skep_testkit::Host;

use super::requests::ask;
use super::{IMAGE, site};

#[test]
fn a_request_without_a_version_gets_removed_fields_too() {
    let site = site();
    let get = |path: &str| ask(&site.lab.hosts[0], "GET", path, None, 200).json();
    let image = get(&format!("/images/{IMAGE}/json"));
    assert_eq!(image["ContainerConfig"]["Cmd"], json!(["sh"]));
    assert_eq!(image["VirtualSize"], image["Size"]);
    assert_eq!(image["Author"], "");
    let row = &get("/images/json")[0];
    assert_eq!(row["VirtualSize"], image["Size"]);
    assert_eq!(row["Containers"], 0, "counted since 1.51");
    assert_eq!(get("/system/df")["Images"][0]["VirtualSize"], image["Size"]);
    let info = get("/info");
    assert!(info["BridgeNfIptables"].is_boolean(), "{info}");

    let image = get(&format!("/v1.52/images/{IMAGE}/json"));
    assert_eq!(image.get("ContainerConfig"), None);
    assert_eq!(image.get("VirtualSize"), None);
}

fn inspect(host: &Host, name: &str) -> Value {
    ask(host, "GET", &format!("/containers/{name}/json"), None, 200).json()
}

fn create_and_connect(host: &Host, name: &str, request: Value) {
    let create = format!("/containers/create?name={name}");
    ask(host, "POST", &create, Some(request), 201);
    let connect = json!({"Container": name});
    ask(host, "POST", "/networks/bridge/connect", Some(connect), 200);
}

/// What *Recreate* sends for a container.
fn copy_of(container: &Value) -> Value {
    let networks = &container["NetworkSettings"]["Networks"];
    let mut copy = container["Config"].clone();
    copy["HostConfig"] = container["HostConfig"].clone();
    copy["NetworkingConfig"] = json!({"EndpointsConfig": networks});
    copy
}

#[test]
fn recreate_keeps_a_chosen_mac_address_and_no_generated_one() {
    const MAC: &str = "02:00:00:00:00:0a";
    let site = site();
    let host = &site.lab.hosts[0];
    let command = ["cat", "/sys/class/net/eth0/address"];
    // As Docker's command line sends it since API 1.44.
    let endpoints = json!({"EndpointsConfig": {"default": {"MacAddress": MAC}}});
    let request = json!({"Image": IMAGE, "Cmd": command, "NetworkingConfig": endpoints});
    create_and_connect(host, "old", request);
    let old = inspect(host, "old");
    assert_eq!(old["Config"]["MacAddress"], MAC);
    create_and_connect(host, "new", copy_of(&old));
    assert_eq!(host.docker(&["start", "-a", "new"]).ok(), MAC);

    host.docker(&["run", "-d", "--name=plain", IMAGE, "sleep", "999"])
        .ok();
    let plain = inspect(host, "plain");
    create_and_connect(host, "copy", copy_of(&plain));
    host.docker(&["start", "copy"]).ok();
    assert_ne!(
        inspect(host, "copy")["NetworkSettings"]["MacAddress"],
        plain["NetworkSettings"]["MacAddress"]
    );
}
