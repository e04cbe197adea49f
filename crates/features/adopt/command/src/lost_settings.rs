//! Names dockerd's settings from its environment, sockets and configuration file that skep would not have.

use serde_json::Value;

use crate::daemon::{DOCKERS_SETTINGS, Daemon};
use crate::error::{AdoptError, Result};
use crate::finding::Finding;
use crate::host::Api;

/// Options of the default bridge that keep containers private: name, setting, and the value that does not.
const PRIVACY: [(&str, &str, &str); 2] = [
    ("host_binding_ipv4", "ip", "0.0.0.0"),
    ("enable_icc", "icc", "true"),
];

/// Compares the engines by their APIs, so it does not matter where a setting is from.
pub(crate) fn compare(dockerd: &Api, skep: &Api) -> Result<Vec<Finding>> {
    let mut found = Vec::new();
    let bridges = [default_bridge(dockerd)?, default_bridge(skep)?];
    for (option, setting, open) in PRIVACY {
        let key = format!("com.docker.network.bridge.{option}");
        let [had, has] = bridges
            .each_ref()
            .map(|it| it["Options"][&key].as_str().unwrap_or(open));
        if had != open && had != has {
            found.push(Finding::blocker(
                format!("Docker has the setting {setting}={had} and skep has {has}, which would expose containers."),
                format!("Put \"{setting}\" in skep's daemon.json, and restart skep"),
            ));
        }
    }
    let [had, has] = [dockerd.get("/info")?, skep.get("/info")?];
    let is_set = |value: &Value| value.as_str().is_some_and(|it| !it.is_empty());
    if ["HttpProxy", "HttpsProxy"]
        .iter()
        .any(|key| is_set(&had[key]) && !is_set(&has[key]))
    {
        found.push(Finding::warning(
            "Docker reaches registries through a proxy, and skep has none.",
            "Put \"proxies\" in skep's daemon.json",
        ));
    }
    Ok(found)
}

/// Null if the engine has none. Any other error must not pass for a bridge without private ports.
fn default_bridge(engine: &Api) -> Result<Value> {
    let request = "/networks/bridge";
    match engine.wait(engine.client().get(request)) {
        Err(error) if error.is_not_found() => Ok(Value::Null),
        answer => answer.map_err(|error| AdoptError::Api {
            request: request.to_owned(),
            why: error.message,
        }),
    }
}

pub(crate) fn of_flags(dockerd: &Daemon) -> Vec<Finding> {
    let file = dockerd
        .flag("--config-file")
        .filter(|it| *it != DOCKERS_SETTINGS);
    let file = file.map(|it| {
        Finding::warning(
            format!("Docker reads {it}, and skep does not."),
            "Copy its settings to skep's daemon.json",
        )
    });
    let words = dockerd
        .command
        .iter()
        .map(|word| word.trim_start_matches("--host").trim_start_matches("-H"));
    let sockets = words
        .map(|it| it.trim_start_matches('='))
        .filter(|it| it.starts_with("tcp://"));
    let sockets = sockets.map(|it| {
        Finding::warning(
            format!("Docker listens on {it}, and skep does not take that over."),
            "Put \"hosts\" and the TLS settings in skep's daemon.json after the migration",
        )
    });
    file.into_iter().chain(sockets).collect()
}
