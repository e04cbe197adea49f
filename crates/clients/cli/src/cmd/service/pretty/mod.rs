//! `service inspect --pretty`, in Docker's layout.

mod container;

use std::collections::BTreeMap;

use serde_json::Value;
use skep_objects::local_data::MountPlace;

use self::container::{capabilities, container_lines, extras, files, health, mounts};
use super::list::mode;
use crate::cmd::objects::text;
use crate::json::elements;
use crate::output::go_duration;

/// `networks` are names by id. `names` are lines of skep's own, if there are any.
pub(super) fn describe(
    service: &Value,
    networks: &BTreeMap<String, String>,
    names: &str,
    places: &[MountPlace],
) -> String {
    let mut out = String::new();
    let spec = &service["Spec"];
    let template = &spec["TaskTemplate"];
    let container = &template["ContainerSpec"];
    head(&mut out, service);
    update_status(&mut out, &service["UpdateStatus"]);
    placement(&mut out, &template["Placement"]);
    update_config(&mut out, "Update", &spec["UpdateConfig"]);
    update_config(&mut out, "Rollback", &spec["RollbackConfig"]);
    container_lines(
        &mut out,
        container,
        &super::image_digest::shown_image(service),
    );
    extras(&mut out, container);
    capabilities(&mut out, container);
    mounts(&mut out, container, places);
    files(&mut out, container);
    log_driver(&mut out, &template["LogDriver"]);
    resources(&mut out, &template["Resources"]);
    let attached: Vec<&str> = elements(&template["Networks"])
        .map(|network| text(network, "/Target"))
        .map(|id| networks.get(id).map_or(id, String::as_str))
        .collect();
    if !attached.is_empty() {
        line(&mut out, &format!("Networks: {} ", attached.join(" ")));
    }
    let mode = match text(service, "/Endpoint/Spec/Mode") {
        "" => text(spec, "/EndpointSpec/Mode"),
        mode => mode,
    };
    line(&mut out, &format!("Endpoint Mode:\t{mode}"));
    ports(&mut out, &service["Endpoint"]["Ports"]);
    out.push_str(names);
    health(&mut out, &container["Healthcheck"]);
    out.push('\n');
    out
}

fn line(out: &mut String, text: &str) {
    out.push_str(text);
    out.push('\n');
}

fn words(list: &Value) -> String {
    elements(list)
        .filter_map(Value::as_str)
        .collect::<Vec<_>>()
        .join(" ")
}

fn head(out: &mut String, service: &Value) {
    let spec = &service["Spec"];
    line(out, &format!("\nID:\t\t{}", text(service, "/ID")));
    line(out, &format!("Name:\t\t{}", text(spec, "/Name")));
    if let Some(labels) = spec["Labels"].as_object().filter(|map| !map.is_empty()) {
        line(out, "Labels:");
        for (key, value) in labels {
            line(
                out,
                &format!(" {key}={}", value.as_str().unwrap_or_default()),
            );
        }
    }
    let shown = match mode(service) {
        "replicated" => "Replicated",
        "global" => "Global",
        "replicated job" => "ReplicatedJob",
        "global job" => "GlobalJob",
        other => other,
    };
    line(out, &format!("Service Mode:\t{shown}"));
    if let Some(replicas) = spec["Mode"]["Replicated"]["Replicas"].as_u64() {
        line(out, &format!(" Replicas:\t{replicas}"));
    }
}

fn update_status(out: &mut String, status: &Value) {
    let state = text(status, "/State");
    if state.is_empty() {
        return;
    }
    line(out, &format!("UpdateStatus:\n State:\t\t{state}"));
    if let Some(time) = status["StartedAt"].as_str() {
        line(out, &format!(" Started:\t{}", crate::output::ago(time)));
    }
    if let Some(time) = status["CompletedAt"]
        .as_str()
        .filter(|_| state == "completed")
    {
        line(out, &format!(" Completed:\t{}", crate::output::ago(time)));
    }
    line(out, &format!(" Message:\t{}", text(status, "/Message")));
}

fn placement(out: &mut String, placement: &Value) {
    line(out, "Placement:");
    let constraints = words(&placement["Constraints"]);
    if !constraints.is_empty() {
        line(out, &format!(" Constraints:\t[{constraints}]"));
    }
    let preferences: Vec<_> = elements(&placement["Preferences"])
        .map(|preference| format!("spread={}", text(preference, "/Spread/SpreadDescriptor")))
        .collect();
    if !preferences.is_empty() {
        line(out, &format!(" Preferences:   [{}]", preferences.join(" ")));
    }
    if let Some(most) = placement["MaxReplicas"].as_u64().filter(|most| *most > 0) {
        line(out, &format!(" Max Replicas Per Node:   {most}"));
    }
}

fn update_config(out: &mut String, kind: &str, config: &Value) {
    if !config.is_object() {
        return;
    }
    line(out, &format!("{kind}Config:"));
    let parallelism = config["Parallelism"].as_u64().unwrap_or(0);
    line(out, &format!(" Parallelism:\t{parallelism}"));
    if let Some(delay) = config["Delay"].as_i64().filter(|delay| *delay > 0) {
        line(out, &format!(" Delay:\t\t{}", go_duration(delay)));
    }
    line(
        out,
        &format!(" On failure:\t{}", text(config, "/FailureAction")),
    );
    if let Some(monitor) = config["Monitor"].as_i64().filter(|monitor| *monitor > 0) {
        line(
            out,
            &format!(" Monitoring Period: {}", go_duration(monitor)),
        );
    }
    let ratio = config["MaxFailureRatio"].as_f64().unwrap_or(0.0);
    line(out, &format!(" Max failure ratio: {ratio}"));
    let order = format!("{kind} order:");
    line(out, &format!(" {order:<19}{}", text(config, "/Order")));
}

fn log_driver(out: &mut String, driver: &Value) {
    let Some(name) = driver["Name"].as_str() else {
        return;
    };
    line(out, &format!("Log Driver:\n Name:\t\t{name}"));
    if let Some(options) = driver["Options"].as_object().filter(|map| !map.is_empty()) {
        line(out, " LogOpts:");
        for (key, value) in options {
            let head = format!("{key}:");
            line(
                out,
                &format!("  {head:<16}{}", value.as_str().unwrap_or_default()),
            );
        }
    }
    out.push('\n');
}

fn resources(out: &mut String, resources: &Value) {
    line(out, "Resources:");
    for group in ["Reservations", "Limits"] {
        let values = &resources[group];
        let cpus = values["NanoCPUs"].as_f64().unwrap_or(0.0) / 1e9;
        let memory = values["MemoryBytes"].as_f64().unwrap_or(0.0);
        let pids = values["Pids"].as_i64().unwrap_or(0);
        if cpus <= 0.0 && memory <= 0.0 && pids <= 0 {
            continue;
        }
        line(out, &format!(" {group}:"));
        if cpus > 0.0 {
            line(out, &format!("  CPU:\t\t{cpus}"));
        }
        if memory > 0.0 {
            let memory = crate::output::bytes_binary(memory);
            line(out, &format!("  Memory:\t{memory}"));
        }
        if pids > 0 {
            line(out, &format!("  PIDs:\t\t{pids}"));
        }
    }
}

fn ports(out: &mut String, ports: &Value) {
    let ports: Vec<&Value> = elements(ports).collect();
    let Some(last) = ports.len().checked_sub(1) else {
        return;
    };
    line(out, "Ports:");
    for (at, port) in ports.iter().enumerate() {
        line(out, &format!(" PublishedPort = {}", port["PublishedPort"]));
        line(out, &format!("  Protocol = {}", text(port, "/Protocol")));
        line(out, &format!("  TargetPort = {}", port["TargetPort"]));
        // Docker prints a space behind the last one.
        let end = if at == last { " " } else { "" };
        line(
            out,
            &format!("  PublishMode = {}{end}", text(port, "/PublishMode")),
        );
    }
}
