//! The container of a service, in Docker's layout.

use std::fmt::Write as _;

use serde_json::Value;
use skep_objects::extras::Extra;
use skep_objects::local_data::MountPlace;

use super::{line, words};
use crate::cmd::objects::text;
use crate::json::elements;
use crate::output::go_duration;

pub(super) fn container_lines(out: &mut String, container: &Value, image: &str) {
    line(out, "ContainerSpec:");
    line(out, &format!(" Image:\t\t{image}"));
    for (field, head) in [("Args", " Args:\t\t"), ("Env", " Env:\t\t")] {
        let all = words(&container[field]);
        if !all.is_empty() {
            line(out, &format!("{head}{all} "));
        }
    }
    if let Some(dir) = container["Dir"].as_str().filter(|dir| !dir.is_empty()) {
        line(out, &format!(" Dir:\t\t{dir}"));
    }
    if let Some(init) = container["Init"].as_bool() {
        line(out, &format!(" Init:\t\t{init}"));
    }
    if let Some(user) = container["User"].as_str().filter(|user| !user.is_empty()) {
        line(out, &format!(" User: {user}"));
    }
}

pub(super) fn extras(out: &mut String, container: &Value) {
    for extra in Extra::ALL {
        let value = container["Labels"][extra.label()]
            .as_str()
            .unwrap_or_default();
        if value.is_empty() {
            continue;
        }
        line(out, &format!(" {}: {value}", extra.heading()));
    }
}

pub(super) fn capabilities(out: &mut String, container: &Value) {
    let add = words(&container["CapabilityAdd"]);
    let drop = words(&container["CapabilityDrop"]);
    if !add.is_empty() || !drop.is_empty() {
        line(out, "Capabilities:");
    }
    for (head, list) in [(" Add:", add), (" Drop:", drop)] {
        if !list.is_empty() {
            line(out, &format!("{head} {list}"));
        }
    }
    if let Some(sysctls) = container["Sysctls"]
        .as_object()
        .filter(|map| !map.is_empty())
    {
        line(out, "SysCtls:");
        for (key, value) in sysctls {
            line(
                out,
                &format!(" {key}: {}", value.as_str().unwrap_or_default()),
            );
        }
    }
    let mut limits = elements(&container["Ulimits"]).peekable();
    if limits.peek().is_some() {
        line(out, "Ulimits:");
    }
    for limit in limits {
        let (soft, hard) = (&limit["Soft"], &limit["Hard"]);
        line(out, &format!(" {}: {soft}:{hard}", text(limit, "/Name")));
    }
}

pub(super) fn mounts(out: &mut String, container: &Value, places: &[MountPlace]) {
    let mut mounts = elements(&container["Mounts"]).peekable();
    if mounts.peek().is_some() {
        line(out, "Mounts:");
    }
    for mount in mounts {
        line(out, &format!(" Target:\t{}", text(mount, "/Target")));
        line(out, &format!("  Source:\t{}", text(mount, "/Source")));
        line(out, &format!("  ReadOnly:\t{}", mount["ReadOnly"] == true));
        line(out, &format!("  Type:\t\t{}", text(mount, "/Type")));
        for place in places
            .iter()
            .filter(|place| mount["Target"] == place.target)
        {
            line(out, &format!("  Kind:\t\t{}", place.describe()));
        }
    }
}

pub(super) fn files(out: &mut String, container: &Value) {
    for (field, name) in [("Configs", "/ConfigName"), ("Secrets", "/SecretName")] {
        let mut references = elements(&container[field])
            .filter(|reference| reference.get("File").is_some())
            .peekable();
        if references.peek().is_some() {
            line(out, &format!("{field}:"));
        }
        for reference in references {
            line(out, &format!(" Target:\t{}", text(reference, "/File/Name")));
            line(out, &format!("  Source:\t{}", text(reference, name)));
        }
    }
}

pub(super) fn health(out: &mut String, check: &Value) {
    if !check.is_object() {
        return;
    }
    let time = |field: &str| go_duration(check[field].as_i64().unwrap_or(0));
    let retries = check["Retries"].as_i64().unwrap_or(0);
    let _ = write!(
        out,
        " Healthcheck:\n  Interval = {}\n  Retries = {retries}\n  StartPeriod =\t{}\n  Timeout =\t{}\n",
        time("Interval"),
        time("StartPeriod"),
        time("Timeout"),
    );
    let tests: Vec<&str> = elements(&check["Test"]).filter_map(Value::as_str).collect();
    if tests.is_empty() {
        return;
    }
    line(out, "  Tests:");
    for (at, test) in tests.iter().enumerate() {
        let end = if at + 1 == tests.len() { " " } else { "" };
        line(out, &format!("\t Test = {test}{end}"));
    }
}
