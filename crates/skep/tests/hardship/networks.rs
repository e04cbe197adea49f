//! Which networks a container is on, how that is reported, and what links and options of networks do.

use serde_json::{Value, json};
use skep_testkit::{Host, Lab, eventually};

use crate::hardship::{IMAGE, ask, hosts, import, run};

const CREATE: &str = "/networks/create";

/// One host whose daemon has these flags.
fn with_flags(flags: &str) -> Lab {
    let mut lab = hosts(1);
    let flags: Vec<&str> = flags.split_whitespace().collect();
    lab.hosts[0].start_with(&flags).unwrap();
    import(&lab.hosts[0]);
    lab
}

fn networks(host: &Host, name: &str) -> Vec<String> {
    let shown = ask(host, "GET", &format!("/containers/{name}/json"), None, 200);
    let networks = shown["NetworkSettings"]["Networks"].as_object().unwrap();
    networks.keys().cloned().collect()
}

/// Makes and starts a container that stays, with these fields beside its image.
#[track_caller]
fn start(host: &Host, name: &str, mut body: Value) -> String {
    body["Image"] = json!(IMAGE);
    if body["Cmd"].is_null() {
        body["Cmd"] = json!(["sleep", "100000"]);
    }
    let path = format!("/containers/create?name={name}");
    let id = ask(host, "POST", &path, Some(body), 201)["Id"].clone();
    ask(
        host,
        "POST",
        &format!("/containers/{name}/start"),
        None,
        204,
    );
    id.as_str().unwrap().to_owned()
}

#[test]
fn a_container_is_on_the_networks_that_it_names_and_on_no_other() {
    let mut lab = with_flags("--default-network-opt bridge=com.docker.network.enable_ipv6=true");
    let host = &lab.hosts[0];
    let made = ask(host, "POST", CREATE, Some(json!({"Name": "n0"})), 201);
    let id = made["Id"].as_str().unwrap().to_owned();
    let wanted = json!({"NetworkingConfig": {"EndpointsConfig": {"n0": {}}}});
    start(host, "alone", wanted);
    assert_eq!(networks(host, "alone"), ["n0"]);
    let links = host.docker(&["exec", "alone", "ls", "/sys/class/net"]).ok();
    assert_eq!(links.split_whitespace().collect::<Vec<_>>(), ["eth0", "lo"]);
    // Whatever the network is called by, it is listed by its name.
    for (name, mode) in [("short", &id[..12]), ("long", id.as_str())] {
        run(host, name, json!({"NetworkMode": mode}));
        assert_eq!(networks(host, name), ["n0"]);
        assert_eq!(host.docker(&["exec", name, "true"]).code, 0);
    }
    // The daemon's defaults hold where a request says nothing.
    let shown = ask(host, "GET", "/networks/n0", None, 200);
    let key = "com.docker.network.enable_ipv6";
    assert_eq!(
        (&shown["EnableIPv6"], &shown["Options"][key]),
        (&json!(true), &json!("true"))
    );
    let own = json!({"Name": "n1", "EnableIPv6": false});
    ask(host, "POST", CREATE, Some(own), 201);
    let shown = ask(host, "GET", "/networks/n1", None, 200);
    assert_eq!(
        (&shown["EnableIPv6"], &shown["Options"]),
        (&json!(false), &json!({}))
    );
    let bad = json!({"Name": "n2", "Options": {key: "perhaps"}});
    let text = ask(host, "POST", CREATE, Some(bad), 400)["message"].clone();
    assert_eq!(text, format!("driver-opt \"{key}\" is not a valid bool"));
    // An interface keeps its name.
    let ifname = json!({"com.docker.network.endpoint.ifname": "eth0"});
    let join = json!({"Container": "alone", "EndpointConfig": {"DriverOpts": ifname}});
    let text = ask(host, "POST", "/networks/n1/connect", Some(join), 500)["message"].clone();
    let text = text.as_str().unwrap();
    assert!(
        text.contains("error renaming interface") && text.ends_with("file exists"),
        "{text}"
    );
    // Where the bridge has no address, none is kept for it.
    for (name, option, value) in [
        ("pair", "inhibit_ipv4", "true"),
        ("twins", "gateway_mode_ipv4", "isolated"),
    ] {
        let subnet = if name == "pair" {
            "192.168.135.0/31"
        } else {
            "192.168.136.0/31"
        };
        let network = json!({
            "Name": name, "Internal": true, "EnableIPv6": false,
            "IPAM": {"Config": [{"Subnet": subnet}]},
            "Options": {format!("com.docker.network.bridge.{option}"): value},
        });
        ask(host, "POST", CREATE, Some(network), 201);
        for number in 0..2 {
            run(
                host,
                &format!("{name}{number}"),
                json!({"NetworkMode": name}),
            );
        }
    }
    let all = host.docker(&["ps", "-q"]).ok();
    let all: Vec<&str> = all.lines().collect();
    host.docker(&[&["rm", "-f"][..], &all].concat()).ok();
    host.docker(&["network", "prune", "-f"]).ok();
    crate::hardship::assert_no_leaks(&mut lab);
}

#[test]
fn links_open_what_is_exposed_and_have_names_of_their_own() {
    let mut lab = with_flags("--icc=false");
    let host = &lab.hosts[0];
    let serve = "for p in 80 81; do (while :; do echo port $p | nc -l -p $p; done) & done; wait";
    let db = json!({"Cmd": ["sh", "-c", serve], "ExposedPorts": {"80/tcp": {}}});
    let id = start(host, "db", db);
    start(host, "app", json!({"HostConfig": {"Links": ["db:sql"]}}));
    let asked = |port: &str| {
        host.docker(&["exec", "app", "nc", "-w", "3", "sql", port])
            .stdout
    };
    eventually("the exposed port answers", || match asked("80").trim() {
        "port 80" => Ok(()),
        other => Err(other.to_owned()),
    });
    assert_eq!(asked("81"), "", "it is not exposed");
    let linked = |name: &str, status| {
        let path = format!("/containers/{name}/json");
        ask(host, "GET", &path, None, status)["Id"].clone()
    };
    assert_eq!(linked("app/sql", 200), id);
    ask(host, "POST", "/containers/app/rename?name=app2", None, 204);
    assert_eq!(linked("app2/sql", 200), id);
    linked("app/sql", 404);
    ask(host, "POST", "/containers/app2/rename?name=app", None, 204);
    // The container that it leads to restarts, and the daemon too.
    ask(host, "POST", "/containers/app/sql/restart?t=0", None, 204);
    eventually("the port answers again", || match asked("80").trim() {
        "port 80" => Ok(()),
        other => Err(other.to_owned()),
    });
    lab.hosts[0].kill();
    lab.hosts[0].start_with(&["--icc=false"]).unwrap();
    let host = &lab.hosts[0];
    let asked = |port: &str| {
        host.docker(&["exec", "app", "nc", "-w", "3", "sql", port])
            .stdout
    };
    assert_eq!(asked("80").trim(), "port 80");
    ask(host, "DELETE", "/containers/app/sql?link=true", None, 204);
    assert_eq!(asked("80"), "", "the link is gone");
    ask(host, "GET", "/containers/db/json", None, 200);
    for name in ["app", "db"] {
        ask(
            host,
            "DELETE",
            &format!("/containers/{name}?force=1"),
            None,
            204,
        );
    }
    crate::hardship::assert_no_leaks(&mut lab);
}

#[test]
fn a_host_without_relays_or_without_a_default_bridge() {
    let mut lab = with_flags("--userland-proxy=false");
    let host = &lab.hosts[0];
    let six = json!({"Name": "six", "EnableIPv4": false, "EnableIPv6": true});
    ask(host, "POST", CREATE, Some(six), 201);
    let published = json!({"PortBindings": {"80/tcp": [{"HostPort": "8000"}]}});
    let both = json!({
        "HostConfig": published, "ExposedPorts": {"80/tcp": {}},
        "NetworkingConfig": {"EndpointsConfig": {"bridge": {}, "six": {}}},
    });
    start(host, "both", both);
    let shown = ask(host, "GET", "/containers/both/json", None, 200);
    let bound =
        json!([{"HostIp": "0.0.0.0", "HostPort": "8000"}, {"HostIp": "::", "HostPort": "8000"}]);
    assert_eq!(shown["NetworkSettings"]["Ports"]["80/tcp"], bound);
    let routes = host
        .docker(&["exec", "both", "sh", "-c", "ip route; ip -6 route"])
        .ok();
    assert_eq!(routes.matches("default via").count(), 2, "{routes}");
    ask(host, "DELETE", "/containers/both?force=1", None, 204);
    ask(host, "DELETE", "/networks/six", None, 204);
    lab.hosts[0].stop();
    // A slip of the pen is no bridge.
    let host = &lab.hosts[0];
    let mut daemon = host.inside("timeout");
    daemon.args([
        "60",
        env!("CARGO_BIN_EXE_skep"),
        "daemon",
        "--bridge",
        "typo0",
    ]);
    daemon.args(["--host", &host.docker_host(), "--data-root"]);
    daemon
        .arg(host.dir.join("typo"))
        .arg("--exec-root")
        .arg(host.dir.join("typo"));
    let output = daemon.output().unwrap();
    let text = String::from_utf8_lossy(&output.stderr).into_owned();
    assert_eq!(output.status.code(), Some(1), "{text}");
    let reason = "bridge device with non default name typo0 must be created manually";
    assert!(text.contains(reason), "{text}");
    lab.hosts[0].start_with(&["--bridge", "none"]).unwrap();
    let host = &lab.hosts[0];
    for (name, mode) in [("usual", "default"), ("named", "bridge")] {
        run(host, name, json!({"NetworkMode": mode}));
        let links = host.docker(&["exec", name, "ls", "/sys/class/net"]).ok();
        assert_eq!(links, "lo");
        ask(
            host,
            "DELETE",
            &format!("/containers/{name}?force=1"),
            None,
            204,
        );
    }
    crate::hardship::assert_no_leaks(&mut lab);
}
