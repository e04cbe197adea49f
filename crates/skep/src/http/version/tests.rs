use serde_json::{Value, json};
use skep_objects::api::container::{ContainerInspect, ContainerSummary, HostAndNetworkConfig};
use skep_objects::api::decode::from_value;
use skep_objects::api::system::Info;

use super::*;

fn version(minor: u32) -> ApiVersion {
    ApiVersion(1, minor)
}

/// A request to make a container as a client of 1.`minor` means it, and the warnings that it gets.
fn create(minor: u32, body: &Value) -> Result<(Value, Vec<String>), String> {
    let mut config = from_value(body.clone()).expect("a configuration");
    let rest: HostAndNetworkConfig = from_value(body.clone()).expect("the rest");
    let mut host = rest.host_config.unwrap_or_default();
    let mut networking = rest.networking_config.unwrap_or_default();
    let warnings = requests::create(version(minor), &mut config, &mut host, &mut networking);
    let warnings = warnings.map_err(|error| error.message)?;
    let understood =
        json!({"Config": config, "Host": host, "Endpoints": networking.endpoints_config});
    Ok((understood, warnings))
}

#[test]
fn what_a_version_does_not_know_is_as_if_it_had_not_been_sent() {
    let body = json!({
        "Healthcheck": {"StartInterval": 5_000_000},
        "HostConfig": {
            "Annotations": {"a": "b"}, "AutoRemove": true, "ConsoleSize": [1, 2], "Umask": 18,
            "Mounts": [{"Type": "bind", "BindOptions": {"CreateMountpoint": true, "NonRecursive": true}}],
        },
        "NetworkingConfig": {"EndpointsConfig": {"n": {"MacAddress": "02:00:00:00:00:01", "GwPriority": 3}}},
    });
    let bind = "/Host/Mounts/0/BindOptions";
    for (path, since, value) in [
        ("/Host/AutoRemove", 25, json!(true)),
        (&*format!("{bind}/NonRecursive"), 40, json!(true)),
        ("/Host/ConsoleSize", 42, json!([1, 2])),
        (&*format!("{bind}/CreateMountpoint"), 42, json!(true)),
        ("/Host/Annotations/a", 43, json!("b")),
        ("/Config/Healthcheck/StartInterval", 44, json!(5_000_000)),
        ("/Endpoints/n/MacAddress", 44, json!("02:00:00:00:00:01")),
        ("/Endpoints/n/GwPriority", 48, json!(3)),
        ("/Host/Umask", 56, json!(18)),
    ] {
        let seen = |minor| create(minor, &body).expect("good").0.pointer(path).cloned();
        assert_eq!(seen(since), Some(value.clone()), "{path}");
        assert_ne!(seen(since - 1), Some(value), "{path}");
    }
}

#[test]
fn old_clients_get_the_defaults_that_they_know() {
    let modes = |minor| {
        let host = create(minor, &json!({})).expect("good").0["Host"].clone();
        (host["IpcMode"].clone(), host["CgroupnsMode"].clone())
    };
    let of_v1 = if skep_engine::cgroup_v2() { "" } else { "host" };
    assert_eq!(modes(39), (json!("shareable"), json!(of_v1)));
    assert_eq!(modes(40), (json!(""), json!(of_v1)));
    assert_eq!(modes(41), (json!(""), json!("")));
    let said = json!({"HostConfig": {"IpcMode": "private", "CgroupnsMode": "private"}});
    assert_eq!(
        create(39, &said).expect("good").0["Host"]["IpcMode"],
        "private"
    );
}

#[test]
fn what_cannot_be_ignored_is_refused() {
    let check = |minor: u32, body: Value, text: &str| {
        assert_eq!(create(minor, &body).expect_err(text), text);
        create(minor + 1, &body).expect("the next version knows it");
    };
    let mount = |mount: Value| json!({"HostConfig": {"Mounts": [mount]}});
    check(
        44,
        mount(json!({"Type": "volume", "VolumeOptions": {"Subpath": "a"}})),
        "VolumeOptions.Subpath needs API v1.45 or newer",
    );
    check(
        47,
        mount(json!({"Type": "image"})),
        "Mount type \"Image\" needs API v1.48 or newer",
    );
    check(
        43,
        json!({"NetworkingConfig": {"EndpointsConfig": {"n1": {}, "n2": null}}}),
        "Container cannot be created with multiple network endpoints: n1, n2",
    );
}

#[test]
fn the_mac_address_of_a_container_is_that_of_its_main_network() {
    let mac = "02:00:00:00:00:07";
    let ask = |minor, mode: &str, endpoints: Value| {
        let host = json!({"NetworkMode": mode});
        let networking = json!({"EndpointsConfig": endpoints});
        let body = json!({"MacAddress": mac, "HostConfig": host, "NetworkingConfig": networking});
        create(minor, &body)
    };
    let (old, warnings) = ask(43, "", json!({"n": {}})).expect("good");
    assert_eq!(old["Endpoints"]["n"]["MacAddress"], mac);
    assert!(warnings.is_empty());
    let (new, warnings) = ask(44, "n", json!({"n": {}, "o": {}})).expect("good");
    assert_eq!(new["Endpoints"]["n"]["MacAddress"], mac);
    assert_eq!(new["Endpoints"]["o"]["MacAddress"], "");
    assert!(warnings[0].contains("MacAddress field is now deprecated"));
    let (by_id, _) = ask(44, "c0f", json!({"n": {"NetworkID": "c0ffee"}})).expect("good");
    assert_eq!(by_id["Endpoints"]["n"]["MacAddress"], mac);
    let (alone, _) = ask(44, "", json!({})).expect("good");
    assert_eq!(alone["Endpoints"]["default"]["MacAddress"], mac);
    let other = json!({"n": {"MacAddress": "02:00:00:00:00:08"}});
    assert!(ask(44, "n", other).expect_err("two").contains("must match"));
    assert!(
        ask(44, "", json!({"n": {}}))
            .expect_err("which")
            .contains("NetworkMode must match")
    );
}

#[test]
fn answers_have_what_a_version_reads() {
    let info = |minor| {
        let mut info = Info {
            firewall_backend: Some(Default::default()),
            ..Info::default()
        };
        info.runc_commit.id = "c0ffee".to_owned();
        answers::info(version(minor).into(), &mut info);
        serde_json::to_value(&info).expect("JSON")
    };
    let (old, mid, new) = (info(48), info(49), info(50));
    assert_eq!(old["BridgeNfIptables"], json!(false));
    assert_eq!(mid["BridgeNfIp6tables"], json!(false));
    assert_eq!(new.get("BridgeNfIptables"), None);
    assert!(old.get("FirewallBackend").is_none() && mid.get("FirewallBackend").is_some());
    assert_eq!(old["RuncCommit"]["Expected"], "c0ffee");
    assert_eq!(mid["RuncCommit"].get("Expected"), None);
    let key = "AllowNondistributableArtifactsCIDRs";
    assert_eq!(old["RegistryConfig"].get(key), Some(&Value::Null));
    assert_eq!(mid["RegistryConfig"].get(key), None);

    let aliases = |minor| {
        let mut container = ContainerInspect {
            id: "0123456789abcdef".to_owned(),
            ..ContainerInspect::default()
        };
        container.config.hostname = "host".to_owned();
        let networks = &mut container.network_settings.networks;
        networks.insert("bridge".to_owned(), Default::default());
        networks.entry("n".to_owned()).or_default().aliases = Some(vec!["a".to_owned()]);
        answers::container(version(minor), &mut container);
        assert_eq!(container.network_settings.networks["bridge"].aliases, None);
        container.network_settings.networks["n"]
            .aliases
            .clone()
            .expect("some")
    };
    assert_eq!(aliases(44), ["a", "0123456789ab", "host"]);
    assert_eq!(aliases(45), ["a"]);

    let mut row = ContainerSummary::default();
    row.host_config.annotations = Some([("a".to_owned(), "b".to_owned())].into());
    row.health = Some(Default::default());
    answers::row(version(52), &mut row);
    assert!(row.health.is_some());
    answers::row(version(46), &mut row);
    assert!(row.host_config.annotations.is_some() && row.health.is_none());
    answers::row(version(45), &mut row);
    assert!(row.host_config.annotations.is_none());
}

#[test]
fn the_version_comes_off_before_routing() {
    assert_eq!(
        strip("/v1.43/info", ApiVersion::OLDEST).expect("good"),
        ("/info", ApiVersion(1, 43))
    );
    assert_eq!(
        strip("/info", ApiVersion::OLDEST).expect("good"),
        ("/info", ApiVersion::NEWEST)
    );
    assert_eq!(
        strip("/volumes", ApiVersion::OLDEST).expect("good"),
        ("/volumes", ApiVersion::NEWEST)
    );
    assert_eq!(
        strip("/v1.43", ApiVersion::OLDEST).expect("good"),
        ("/", ApiVersion(1, 43))
    );
}

#[test]
fn versions_out_of_range_are_refused_with_docker_s_text() {
    let refusal = strip("/v1.99/info", ApiVersion::OLDEST).expect_err("too new");
    assert_eq!(
        refusal.message,
        "client version 1.99 is too new. Maximum supported API version is 1.57"
    );
    let refusal = strip("/v1.12/info", ApiVersion::OLDEST).expect_err("too old");
    assert!(
        refusal
            .message
            .starts_with("client version 1.12 is too old. Minimum supported API version is 1.24")
    );
    assert_eq!(refusal.status, 400);
    let refusal = strip("/v1.43/info", version(44)).expect_err("older than is wanted");
    assert!(
        refusal
            .message
            .contains("Minimum supported API version is 1.44")
    );
}

#[test]
fn who_binds_a_port_to_nothing_is_warned() {
    let body = json!({"HostConfig": {"PortBindings": {
        "80/tcp": [], "81/tcp": null, "82/tcp": [{"HostPort": "82"}],
    }}});
    let warnings = |minor| create(minor, &body).expect("good").1;
    assert!(warnings(51).is_empty());
    let warning = "Following container port(s) have an empty list of port-bindings: 80/tcp, 81/tcp. Such bindings will be discarded in a future version.";
    assert_eq!(warnings(52), [warning]);
}

#[test]
fn limits_of_devices_are_changed_since_1_55() {
    let update = |minor| {
        let body = json!({"BlkioDeviceReadIOps": [{"Path": "/dev/a", "Rate": 1}], "Memory": 5});
        let mut update = from_value(body).expect("an update");
        requests::update(version(minor), &mut update);
        (update.memory, update.blkio_device_read_iops.is_some())
    };
    assert_eq!((update(54), update(55)), ((5, false), (5, true)));
}
