//! Volume plugins.

use std::time::{Duration, Instant};

use serde_json::{Value, json};
use skep_testkit::{Host, eventually};

use super::{TestPlugin, one_host, standard_cluster};

/// A container that stays until it is asked to stop.
const STAYS: [&str; 4] = [
    "small:1",
    "sh",
    "-c",
    "trap 'exit 0' TERM; sleep 100000 & wait",
];

fn run(host: &Host, flags: &[&str]) -> String {
    host.docker(&[&["run", "-d"], flags, &STAYS].concat()).ok()
}

fn is_unmounted(plugin: &TestPlugin, volume: &str) {
    eventually("volume is unmounted", || {
        match plugin.files(&format!("mounts/{volume}")) {
            left if left.is_empty() => Ok(()),
            left => Err(format!("{left:?}")),
        }
    });
}

#[test]
fn a_plugins_volume_goes_through_dockers_commands_and_restarts_of_the_daemon() {
    let mut lab = one_host();
    let host = &mut lab.hosts[0];
    let plugin = TestPlugin::start(host, "volumes", "fs");
    let create = [
        "volume", "create", "-d", "fs", "-o", "size=1", "--label", "a=b", "v1",
    ];
    assert_eq!(host.docker(&create).ok(), "v1");
    let inspected = host.docker(&["volume", "inspect", "v1"]).ok();
    let inspected: Value = serde_json::from_str(&inspected).unwrap();
    let volume = &inspected[0];
    let place = plugin.directory.join("volumes/v1");
    for (field, expected) in [
        ("Driver", json!("fs")),
        ("Scope", json!("global")),
        ("Mountpoint", json!(place)),
        ("Options", json!({"size": "1"})),
        ("Labels", json!({"a": "b"})),
        ("Status", json!({"disk": "fast"})),
    ] {
        assert_eq!(volume[field], expected, "{field}");
    }
    // A name that another host has given the plugin.
    std::fs::create_dir(plugin.directory.join("volumes/far")).unwrap();
    let list = ["volume", "ls", "--format", "{{.Driver}} {{.Name}}"];
    assert_eq!(host.docker(&list).ok(), "fs far\nfs v1");
    assert!(!host.docker(&["system", "df", "-v"]).ok().contains("v1"));
    let info = host.docker(&["info", "--format", "{{.Plugins.Volume}}"]);
    assert_eq!(info.ok(), "[local skep fs]");

    let far = ["run", "--rm", "-v", "far:/x", "small:1", "touch", "/x/seen"];
    host.docker(&far).ok();
    assert_eq!(plugin.files("volumes/far"), ["seen"]);
    let ids = [
        run(host, &["-v", "v1:/data", "-v", "v1:/again"]),
        run(host, &["-v", "new:/data", "--volume-driver", "fs"]),
    ];
    host.docker(&["exec", &ids[0], "touch", "/data/a", "/again/b"])
        .ok();
    assert_eq!(plugin.files("volumes/v1"), ["a", "b"]);
    assert_eq!(plugin.files("mounts/v1"), [ids[0].as_str()]);
    let used = host.docker(&["volume", "rm", "v1"]).refused();
    assert!(used.contains("volume is in use"), "{used}");

    // One goes on and ends with the next daemon, the other ends while there is none.
    host.kill();
    let shim = std::fs::read_to_string(
        host.exec_root()
            .join("containers")
            .join(&ids[1])
            .join("state.json"),
    );
    let shim: Value = serde_json::from_str(&shim.unwrap()).unwrap();
    let pid = shim["pid"].as_i64().unwrap().to_string();
    assert!(
        std::process::Command::new("kill")
            .args(["-9", &pid])
            .status()
            .unwrap()
            .success()
    );
    host.start().unwrap();
    is_unmounted(&plugin, "new");
    assert_eq!(plugin.files("mounts/v1"), [ids[0].as_str()]);
    host.docker(&["restart", "-t", "5", &ids[0]]).ok();
    assert_eq!(plugin.files("mounts/v1"), [ids[0].as_str()]);
    host.docker(&["rm", "-f", &ids[0], &ids[1]]).ok();
    is_unmounted(&plugin, "v1");

    host.docker(&["volume", "prune", "-af"]).ok();
    assert_eq!(plugin.files("volumes"), ["far", "new", "v1"]);
    std::fs::write(plugin.directory.join("keep"), "").unwrap();
    let kept = host.docker(&["volume", "rm", "v1"]).refused();
    let expected = "remove v1: plugin \"fs\": VolumeDriver.Remove: the storage keeps it";
    assert!(kept.contains(expected), "{kept}");
    std::fs::remove_file(plugin.directory.join("keep")).unwrap();
    host.docker(&["volume", "rm", "v1", "new", "far"]).ok();
    assert_eq!(host.docker(&list).ok(), "");
}

#[test]
fn what_is_wrong_with_a_volume_plugin_is_reported_and_holds_up_nobody_else() {
    let lab = one_host();
    let host = &lab.hosts[0];
    let plugin = TestPlugin::start(host, "volumes", "fs");
    for (flags, expected) in [
        (
            &["-d", "fs", "-o", "refuse=1", "v1"][..],
            "create v1: plugin \"fs\": VolumeDriver.Create: this volume is refused",
        ),
        (
            &["-d", "none", "v1"],
            "create v1: error looking up volume plugin none: plugin \"none\" not found",
        ),
    ] {
        let refused = host
            .docker(&[&["volume", "create"], flags].concat())
            .refused();
        assert!(refused.contains(expected), "{refused}");
    }
    host.docker(&["volume", "create", "-d", "fs", "v1"]).ok();
    let taken = host
        .docker(&["volume", "create", "-d", "local", "v1"])
        .refused();
    assert!(
        taken.contains("driver 'fs' already has volume 'v1'"),
        "{taken}"
    );
    let id = run(host, &["-v", "v1:/data"]);

    plugin.set_hanging(true);
    let begun = Instant::now();
    run(host, &["-v", "own:/data"]);
    let list = host.docker(&["volume", "ls", "-q"]).ok();
    assert_eq!(list, "own\nv1", "what is known of it is listed");
    host.docker(&["kill", &id]).ok();
    host.docker(&["wait", &id]).ok();
    assert!(
        begun.elapsed() < Duration::from_secs(25),
        "{:?}",
        begun.elapsed()
    );
    plugin.set_hanging(false);
    is_unmounted(&plugin, "v1");
    assert_eq!(plugin.calls()[0], "Plugin.Activate");
}

#[test]
fn services_have_volumes_of_plugins() {
    let cluster = standard_cluster();
    let (host, worker) = (&cluster.hosts[0], &cluster.hosts[3]);
    let plugin = TestPlugin::start(worker, "volumes", "fs");
    worker.docker(&["volume", "ls"]).ok();
    let create = |name: &str, driver: &str| {
        // The image has this directory, so the empty volume is filled from it.
        let mount = format!("type=volume,source=data,target=/tmp,volume-driver={driver}");
        let create = ["service", "create", "-d", "--name", name, "--mount", &mount];
        host.docker(&[&create[..], &STAYS].concat()).ok();
    };
    let error = |name: &str| {
        let list = ["service", "ps", name, "--no-trunc", "--format"];
        host.docker(&[&list[..], &["{{.Error}}"]].concat()).ok()
    };
    create("with", "fs");
    eventually("task has its volume", || {
        let running = worker.docker(&["ps", "-q", "--no-trunc"]).ok();
        match plugin.files("mounts/data") == [running] {
            true => Ok(()),
            false => Err(error("with")),
        }
    });
    create("without", "none");
    eventually("nodes without the plugin are passed over", || {
        match error("without") {
            error if error.contains("missing plugin on 5 nodes") => Ok(()),
            error => Err(error),
        }
    });
    host.docker(&["service", "rm", "with", "without"]).ok();
    is_unmounted(&plugin, "data");
}
