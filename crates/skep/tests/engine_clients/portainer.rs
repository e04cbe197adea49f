//! The requests of Portainer 1.25, which have no API version, and the fields that its pages read.

use serde_json::json;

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
