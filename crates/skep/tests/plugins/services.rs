//! Services whose tasks are plugins.

use serde_json::{Value, json};
use skep_testkit::{Cluster, Host, eventually};

use super::{Site, plugin, site};

fn names(host: &Host) -> String {
    let list = ["plugin", "ls", "--format", "{{.Name}} {{.Enabled}}"];
    host.docker(&list).ok()
}

#[test]
fn a_service_installs_its_plugin_on_every_node_and_takes_it_away() {
    let site = site(Cluster::standard());
    let hosts = &site.cluster.hosts;
    let spec = json!({
        "Name": "volumes",
        "Mode": {"Global": {}},
        "TaskTemplate": {
            "Runtime": "plugin",
            "PluginSpec": {
                "Name": "volumes",
                "Remote": site.remote,
                "Privileges": [
                    {"Name": "network", "Value": ["host"]},
                    {"Name": "capabilities", "Value": ["CAP_SYS_ADMIN"]},
                ],
                "Env": ["LEVEL=high"],
            },
        },
    });
    let created = hosts[0].api("POST", "/services/create", Some(&spec));
    let created = created.unwrap();
    assert_eq!(created.status, 201, "{}", created.text());
    for host in hosts {
        eventually("the plugin is enabled", || match names(host).as_str() {
            "volumes:latest true" => Ok(()),
            other => Err(other.to_owned()),
        });
    }
    let running = || {
        // Docker's lists have containers only, unless asked for more.
        let path = "/tasks?filters=%7B%22runtime%22%3A%5B%22plugin%22%5D%7D";
        let tasks = hosts[0].api("GET", path, None).unwrap().json();
        let tasks = tasks.as_array().cloned().unwrap_or_default();
        let states = tasks.iter().map(|task| task["Status"]["State"].clone());
        match states.filter(|state| *state == "running").count() {
            5 => Ok(()),
            _ => Err(json!(tasks).to_string()),
        }
    };
    eventually("a task runs on each node", running);
    let told = "{{range .Description.Engine.Plugins}}{{.Type}}={{.Name}} {{end}}";
    eventually("the nodes tell of the plugin", || {
        let inspect = ["node", "inspect", "--format", told, "host1", "host4"];
        let shown = hosts[0].docker(&inspect).ok();
        match shown.matches("Volume=volumes:latest").count() {
            2 => Ok(()),
            _ => Err(shown),
        }
    });
    the_old_version_stays_until_the_new_one_is_there(&site, spec);
    hosts[0].docker(&["service", "rm", "volumes"]).ok();
    for host in hosts {
        eventually("the plugin is gone", || match names(host).as_str() {
            "" => Ok(()),
            other => Err(other.to_owned()),
        });
    }
}

fn the_old_version_stays_until_the_new_one_is_there(site: &Site, mut spec: Value) {
    let host = &site.cluster.hosts[0];
    let mut update = |remote: &str, level: &str| {
        let plugin = &mut spec["TaskTemplate"]["PluginSpec"];
        plugin["Remote"] = json!(remote);
        plugin["Env"] = json!([level]);
        let service = host.api("GET", "/services/volumes", None).unwrap().json();
        let version = &service["Version"]["Index"];
        let path = format!("/services/volumes/update?version={version}");
        let updated = host.api("POST", &path, Some(&spec)).unwrap();
        assert_eq!(updated.status, 200, "{}", updated.text());
    };
    let missing = site.remote.replace("volumes:1", "missing:1");
    update(&missing, "LEVEL=high");
    let failed = "/tasks?filters=%7B%22runtime%22%3A%5B%22plugin%22%5D%7D";
    eventually("the new version is not found", || {
        let tasks = host.api("GET", failed, None).unwrap().text();
        match tasks.contains("\"rejected\"") || tasks.contains("\"failed\"") {
            true => Ok(()),
            false => Err(tasks),
        }
    });
    assert_eq!(names(host), "volumes:latest true");
    site.publish("the second", Host::docker);
    update(&site.remote, "LEVEL=middle");
    eventually("the new version runs", || {
        let plugin = plugin(host, "volumes");
        let is_new = plugin["Config"]["Description"] == "the second";
        match is_new && plugin["Enabled"] == true {
            true => Ok(()),
            false => Err(plugin.to_string()),
        }
    });
}
