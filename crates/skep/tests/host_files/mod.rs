//! Files that containers share with their host: the API socket, `/dev`, and directory trees of any depth.

mod api_socket;
mod deep_trees;
mod dev;

use std::path::Path;

use serde_json::{Value, json};
use skep_testkit::{Host, Lab, LabSpec, images};

use crate::command_line::docker;

/// One host with a daemon and the image `small`.
fn one_host() -> Lab {
    let mut lab = Lab::new(&LabSpec::new(env!("CARGO_BIN_EXE_skep"), 1)).unwrap();
    lab.hosts[0].start().unwrap();
    import_image(&lab.hosts[0]);
    lab
}

fn import_image(host: &Host) {
    let image = images::busybox().unwrap();
    host.docker_with_input(&["import", "-", "small"], &image)
        .ok();
}

/// Enables a managed plugin that bind-mounts `source` at `target`, and returns its pid.
fn enable_plugin(host: &Host, source: &Path, target: &str) -> String {
    let folder = crate::plugins::program::folder(&host.dir, "binds a path of the host");
    let file = folder.join("config.json");
    let mut config: Value = serde_json::from_slice(&std::fs::read(&file).unwrap()).unwrap();
    config["mounts"] =
        json!([{"source": source, "destination": target, "type": "bind", "options": ["rbind"]}]);
    std::fs::write(file, config.to_string()).unwrap();
    docker(host, &format!("plugin create binder {}", folder.display())).ok();
    docker(host, "plugin enable binder").ok();
    let id = docker(host, "plugin inspect -f {{.Id}} binder").ok();
    let bundle = host.exec_root().join("plugin-programs").join(id);
    let state = std::fs::read(bundle.join("state.json")).unwrap();
    serde_json::from_slice::<Value>(&state).unwrap()["pid"].to_string()
}
