//! Converts what a service says of its containers.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::Parts;
use super::environment::environment_of;
use super::references::{credential_spec, references};
use super::service::{extras, sorted, strings};
use crate::compose::durations::duration;
use crate::compose::volumes::mount;
use crate::error::CliError;
use crate::grammar::parse_bytes;

pub(super) fn container(parts: &Parts<'_>, service: &Value) -> Result<Value, CliError> {
    let mut labels = service["labels"].as_object().cloned().unwrap_or_default();
    labels.extend(parts.namespace.clone());
    let mut container = json!({
        "Image": service["image"],
        "Labels": sorted(labels),
        "Privileges": {"CredentialSpec": null, "SELinuxContext": null, "NoNewPrivileges": false},
    });
    program(service, &mut container);
    let env = environment_of(service, parts.variables)?;
    if !env.is_empty() {
        container["Env"] = env.into();
    }
    if let Some(period) = duration(&service["stop_grace_period"], "stop_grace_period")? {
        container["StopGracePeriod"] = period.into();
    }
    if let Some(check) = healthcheck(service)? {
        container["Healthcheck"] = check;
    }
    let hosts = hosts(service)?;
    if !hosts.is_empty() {
        container["Hosts"] = hosts.into();
    }
    dns(service, &mut container);
    let mut mounts: Vec<Value> = service["volumes"]
        .as_array()
        .into_iter()
        .flatten()
        .map(|volume| mount(volume, parts.stack, &parts.volumes, &parts.namespace))
        .collect::<Result<_, _>>()?;
    for text in strings(&service["tmpfs"]) {
        mounts.push(tmpfs(&text)?);
    }
    if !mounts.is_empty() {
        container["Mounts"] = mounts.into();
    }
    if let Some(sysctls) = service["sysctls"].as_object().filter(|map| !map.is_empty()) {
        container["Sysctls"] = Value::Object(sorted(sysctls.clone()));
    }
    if let Some(score) = service["oom_score_adj"].as_i64() {
        container["OomScoreAdj"] = score.into();
    }
    capabilities(service, &mut container);
    let ulimits = ulimits(service);
    if !ulimits.is_empty() {
        container["Ulimits"] = ulimits.into();
    }
    if service["credential_spec"].is_object() {
        container["Privileges"]["CredentialSpec"] = credential_spec(&service["credential_spec"])?;
    }
    references(parts, service, &mut container)?;
    extras(service, &mut container)?;
    Ok(container)
}

/// The program of the container, its user and its directory.
fn program(service: &Value, container: &mut Value) {
    for (from, to) in [("entrypoint", "Command"), ("command", "Args")] {
        let words = strings(&service[from]);
        if !words.is_empty() {
            container[to] = words.into();
        }
    }
    for (from, to) in [
        ("hostname", "Hostname"),
        ("working_dir", "Dir"),
        ("user", "User"),
        ("stop_signal", "StopSignal"),
        ("isolation", "Isolation"),
    ] {
        if let Some(text) = service[from].as_str().filter(|text| !text.is_empty()) {
            container[to] = text.into();
        }
    }
    for (from, to) in [
        ("tty", "TTY"),
        ("stdin_open", "OpenStdin"),
        ("read_only", "ReadOnly"),
    ] {
        if service[from] == true {
            container[to] = true.into();
        }
    }
    if let Some(init) = service["init"].as_bool() {
        container["Init"] = init.into();
    }
    let groups = strings(&service["group_add"]);
    if !groups.is_empty() {
        container["Groups"] = groups.into();
    }
}

/// `/path[:size=64m,mode=1770,...]`
fn tmpfs(text: &str) -> Result<Value, CliError> {
    let (target, options) = text.split_once(':').unwrap_or((text, ""));
    let mut mount = json!({"Type": "tmpfs", "Target": target});
    let mut rest = Vec::new();
    for option in options.split(',').filter(|option| !option.is_empty()) {
        let bad = || CliError::new(format!("tmpfs: invalid option {option:?} in {text:?}"));
        match option.split_once('=') {
            Some(("size", size)) => {
                let bytes = parse_bytes(size).map_err(|_| bad())?;
                mount["TmpfsOptions"]["SizeBytes"] = bytes.into();
            }
            Some(("mode", mode)) => {
                let mode = u32::from_str_radix(mode, 8).map_err(|_| bad())?;
                mount["TmpfsOptions"]["Mode"] = mode.into();
            }
            None if option == "ro" => mount["ReadOnly"] = true.into(),
            None if option == "rw" => {}
            Some((key, value)) => rest.push(json!([key, value])),
            None => rest.push(json!([option])),
        }
    }
    if !rest.is_empty() {
        mount["TmpfsOptions"]["Options"] = rest.into();
    }
    Ok(mount)
}

fn healthcheck(service: &Value) -> Result<Option<Value>, CliError> {
    let check = &service["healthcheck"];
    if !check.is_object() {
        return Ok(None);
    }
    if check["disable"] == true {
        let is_set = |test: &Value| !test.is_null() && *test != json!([]) && *test != "";
        if is_set(&check["test"]) {
            return Err(CliError::new(
                "test and disable can't be set at the same time",
            ));
        }
        return Ok(Some(json!({"Test": ["NONE"]})));
    }
    let mut converted = json!({});
    match &check["test"] {
        Value::String(command) => converted["Test"] = json!(["CMD-SHELL", command]),
        Value::Array(words) => converted["Test"] = words.clone().into(),
        _ => {}
    }
    for (from, to) in [
        ("timeout", "Timeout"),
        ("interval", "Interval"),
        ("start_period", "StartPeriod"),
        ("start_interval", "StartInterval"),
    ] {
        let time = duration(&check[from], &format!("healthcheck.{from}"))?;
        if let Some(time) = time.filter(|time| *time != 0) {
            converted[to] = time.into();
        }
    }
    if let Some(retries) = check["retries"].as_i64().filter(|count| *count != 0) {
        converted["Retries"] = retries.into();
    }
    Ok(Some(converted))
}

fn hosts(service: &Value) -> Result<Vec<String>, CliError> {
    Ok(host_pairs(service)?
        .iter()
        .map(|(host, ip)| format!("{} {host}", ip.trim_matches(['[', ']'])))
        .collect())
}

/// `extra_hosts` as names and addresses.
pub(in crate::compose) fn host_pairs(service: &Value) -> Result<Vec<(String, String)>, CliError> {
    let pair = |entry: &String| {
        let (host, ip) = entry
            .split_once('=')
            .ok_or_else(|| CliError::new(format!("bad format for extra_hosts: {entry}")))?;
        Ok((host.to_owned(), ip.to_owned()))
    };
    strings(&service["extra_hosts"]).iter().map(pair).collect()
}

fn dns(service: &Value, container: &mut Value) {
    let (servers, search) = (strings(&service["dns"]), strings(&service["dns_search"]));
    if !servers.is_empty() {
        container["DNSConfig"]["Nameservers"] = servers.into();
    }
    if !search.is_empty() {
        container["DNSConfig"]["Search"] = search.into();
    }
    let options = strings(&service["dns_opt"]);
    if !options.is_empty() {
        container["DNSConfig"]["Options"] = options.into();
    }
}

pub(super) fn capabilities(service: &Value, container: &mut Value) {
    let normal = |list: &Value| {
        let mut all: Vec<String> = strings(list)
            .iter()
            .map(|name| name.trim().to_ascii_uppercase())
            .map(|name| {
                if name == "ALL" || name.starts_with("CAP_") {
                    name
                } else {
                    format!("CAP_{name}")
                }
            })
            .collect();
        all.sort();
        all.dedup();
        if all.contains(&"ALL".to_owned()) {
            vec!["ALL".to_owned()]
        } else {
            all
        }
    };
    let (add, drop) = (normal(&service["cap_add"]), normal(&service["cap_drop"]));
    let drop: Vec<_> = drop
        .into_iter()
        .filter(|name| name == "ALL" || !add.contains(name))
        .collect();
    if !add.is_empty() {
        container["CapabilityAdd"] = add.into();
    }
    if !drop.is_empty() {
        container["CapabilityDrop"] = drop.into();
    }
}

fn ulimits(service: &Value) -> Vec<Value> {
    let sorted: BTreeMap<_, _> = service["ulimits"]
        .as_object()
        .into_iter()
        .flatten()
        .collect();
    sorted
        .into_iter()
        .map(|(name, limit)| match limit {
            Value::Object(limit) => {
                json!({"Name": name, "Hard": limit.get("hard"), "Soft": limit.get("soft")})
            }
            single => json!({"Name": name, "Hard": single, "Soft": single}),
        })
        .collect()
}
