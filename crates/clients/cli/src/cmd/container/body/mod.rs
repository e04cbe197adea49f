//! Makes the body of `POST /containers/create` from the flags.

use serde_json::{Map, Value, json};
use skep_client::Endpoint;

use crate::cmd::container::host::host_config;
use crate::cmd::container::networking::{endpoints, ports};
use crate::context::Context;
use crate::error::CliError;
use crate::grammar::Matches;
use crate::opts::{labels, whole_environment};

pub(super) fn create_body(
    context: &Context,
    matches: &Matches,
    detached: bool,
) -> Result<Value, CliError> {
    let (exposed, bindings) = ports(matches)?;
    let (volumes, binds) = volumes(matches)?;
    let interactive = matches.flag("interactive");
    let attached = attached_streams(matches)?;
    let is_attached = |name: &str| {
        !detached
            && match attached.is_empty() {
                true => name != "stdin" || interactive,
                false => attached.iter().any(|stream| stream == name),
            }
    };
    let env = whole_environment(matches.list("env-file"), matches.list("env"))?;
    let env = with_proxies(context, env);
    let entrypoint = matches.given_text("entrypoint").map(|text| vec![text]);
    let mut body = json!({
        "Hostname": matches.text("hostname"),
        "Domainname": matches.text("domainname"),
        "User": matches.text("user"),
        "AttachStdin": is_attached("stdin"),
        "AttachStdout": is_attached("stdout"),
        "AttachStderr": is_attached("stderr"),
        "Tty": matches.flag("tty"),
        "OpenStdin": interactive,
        "StdinOnce": interactive && is_attached("stdin"),
        "Env": or_null(env),
        "Cmd": or_null(matches.args()[1..].to_vec()),
        "Image": matches.arg(0),
        "Volumes": volumes,
        "WorkingDir": matches.text("workdir"),
        "Entrypoint": entrypoint,
        "OnBuild": null,
        "Labels": labels(matches.list("label-file"), matches.list("label"))?,
    });
    if !exposed.is_empty() {
        body["ExposedPorts"] = Value::Object(exposed);
    }
    if let Some(health) = healthcheck(matches)? {
        body["Healthcheck"] = health;
    }
    if let Some(signal) = matches.given_text("stop-signal") {
        body["StopSignal"] = signal.into();
    }
    if let Some(seconds) = matches.number("stop-timeout") {
        body["StopTimeout"] = seconds.into();
    }
    let (mode, endpoints) = endpoints(matches)?;
    let mut host = host_config(matches)?;
    if matches.flag("use-api-socket") {
        add_api_socket(context, &mut body, &mut host)?;
    }
    host["NetworkMode"] = mode.into();
    host["PortBindings"] = Value::Object(bindings);
    host["Binds"] = or_null(binds);
    body["HostConfig"] = host;
    body["NetworkingConfig"] = json!({"EndpointsConfig": endpoints});
    Ok(body)
}

/// A list, or null where it is empty: Go's nil slice.
pub(super) fn or_null(list: Vec<String>) -> Value {
    if list.is_empty() {
        Value::Null
    } else {
        list.into()
    }
}

fn attached_streams(matches: &Matches) -> Result<Vec<String>, CliError> {
    let lower = |stream: &String| {
        let stream = stream.to_ascii_lowercase();
        match stream.as_str() {
            "stdin" | "stdout" | "stderr" => Ok(stream),
            _ => Err(CliError::bad_flag(
                &stream,
                "-a, --attach",
                "valid streams are STDIN, STDOUT and STDERR",
            )),
        }
    };
    matches.list("attach").iter().map(lower).collect()
}

fn healthcheck(matches: &Matches) -> Result<Option<Value>, CliError> {
    const TIMES: [(&str, &str); 4] = [
        ("health-interval", "Interval"),
        ("health-timeout", "Timeout"),
        ("health-start-period", "StartPeriod"),
        ("health-start-interval", "StartInterval"),
    ];
    let given = matches
        .given_flags()
        .any(|flag| flag.starts_with("health-"));
    if matches.flag("no-healthcheck") {
        if given {
            return Err(
                CliError::new("--no-healthcheck conflicts with --health-* options").with_code(125),
            );
        }
        return Ok(Some(json!({"Test": ["NONE"]})));
    }
    if !given {
        return Ok(None);
    }
    let mut health = json!({});
    if let Some(command) = matches
        .given_text("health-cmd")
        .filter(|text| !text.is_empty())
    {
        health["Test"] = json!(["CMD-SHELL", command]);
    }
    for (flag, field) in TIMES {
        if let Some(time) = matches.duration(flag) {
            if time < 0 {
                return Err(CliError::new(format!("--{flag} cannot be negative")).with_code(125));
            }
            health[field] = time.into();
        }
    }
    if let Some(retries) = matches.number("health-retries") {
        if retries < 0 {
            return Err(CliError::new("--health-retries cannot be negative").with_code(125));
        }
        health["Retries"] = retries.into();
    }
    Ok(Some(health))
}

/// `--volume`: anonymous volumes, and binds with absolute sources.
fn volumes(matches: &Matches) -> Result<(Map<String, Value>, Vec<String>), CliError> {
    let (mut volumes, mut binds) = (Map::new(), Vec::new());
    for volume in matches.list("volume") {
        if volume.is_empty() {
            return Err(CliError::new("invalid empty volume spec").with_code(125));
        }
        if volume.split(':').any(str::is_empty) && !volume.ends_with(':') {
            let why = format!("invalid spec: {volume}: empty section between colons");
            return Err(CliError::new(why).with_code(125));
        }
        match volume.split_once(':') {
            None => drop(volumes.insert(volume.clone(), json!({}))),
            Some((source, rest)) if source.starts_with('.') => {
                let source = std::path::absolute(source)?;
                binds.push(format!("{}:{rest}", cleaned_path(&source)));
            }
            Some(_) => binds.push(volume.clone()),
        }
    }
    Ok((volumes, binds))
}

/// The environment with the user's proxies, where they are not set in it.
fn with_proxies(context: &Context, mut env: Vec<String>) -> Vec<String> {
    for (name, value) in context.proxies() {
        let is_set = env
            .iter()
            .any(|entry| entry.split('=').next() == Some(name.as_str()));
        if !is_set {
            env.push(format!("{name}={value}"));
        }
    }
    env
}

/// The directory of the credentials that `--use-api-socket` gives a container.
pub(super) const CREDENTIALS_DIR: &str = "/run/secrets/docker";

/// `--use-api-socket`: the daemon's socket within the container, and the caller's credentials.
fn add_api_socket(context: &Context, body: &mut Value, host: &mut Value) -> Result<(), CliError> {
    let Endpoint::Unix(socket) = context.client.endpoint()? else {
        return Err(CliError::new(
            "flag --use-api-socket can only be used when the daemon is reached through a unix socket",
        )
        .with_code(125));
    };
    let mount = json!({
        "Type": "bind", "Source": socket, "Target": "/var/run/docker.sock", "BindOptions": {},
    });
    match host.get_mut("Mounts").and_then(Value::as_array_mut) {
        Some(mounts) => mounts.push(mount),
        None => host["Mounts"] = json!([mount]),
    }
    if !crate::credentials::all(context).is_empty() {
        let mut env: Vec<Value> = body["Env"].as_array().cloned().unwrap_or_default();
        env.push(format!("DOCKER_CONFIG={CREDENTIALS_DIR}").into());
        body["Env"] = env.into();
    }
    Ok(())
}

/// A path without `..`, as Go's `filepath.Abs` cleans it.
fn cleaned_path(path: &std::path::Path) -> String {
    use std::path::Component;
    let mut clean = std::path::PathBuf::new();
    for component in path.components() {
        match component {
            Component::ParentDir => drop(clean.pop()),
            other => clean.push(other),
        }
    }
    clean.display().to_string()
}

#[cfg(test)]
mod tests;
